#!/usr/bin/env python3
"""Uses the dashboard behind nginx: with a single sign-on whose session expires, and without TLS.

    TOOLS/python/bin/python tests/clients/single_sign_on.py

Needs chromium, nginx, oauth2-proxy, openssl, and the binary that HOURMARK_BINARY names. nginx and OAuth2 Proxy are configured as the manual
gives them, except for addresses and the key. The identity provider is a stand-in with a login form.
"""

import base64
import contextlib
import html
import http.server
import json
import os
import random
import re
import shlex
import shutil
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

from browsing import MINUTE, WAIT_MS, Event, click, cluster, harness, hourmark, loaded, now, send, skip_pause, tab
from playwright.sync_api import expect, sync_playwright
from proxy import eventually, is_listening, openssl, prepare_nginx, running

NODE, TLS, PLAIN, OAUTH2_PROXY, PROVIDER = 27500, 27510, 27511, 27512, 27513
# Browsers trust loopback addresses as they trust TLS, so the proxy needs a name.
HOST = "hourmark.test"
SITE, PLAIN_SITE, ISSUER = f"https://{HOST}:{TLS}", f"http://{HOST}:{PLAIN}", f"http://127.0.0.1:{PROVIDER}"
USER = "user@example.com"
# With two such tokens, the cookie exceeds nginx's default buffers for responses (4 KiB) and for requests (8 KiB).
TOKEN_BYTES = 2400


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def tokens():
    # OAuth2 Proxy compresses its cookie.
    filler = random.Random(1)
    claims = {"iss": ISSUER, "aud": "hourmark", "sub": "1", "email": USER, "exp": int(time.time()) + 86_400}
    claims["filler"] = base64url(filler.randbytes(TOKEN_BYTES))
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    Path("token").write_text(signed)
    signature = base64url(openssl("dgst -sha256 -sign provider.key token"))
    return {"id_token": f"{signed}.{signature}", "access_token": base64url(filler.randbytes(TOKEN_BYTES)), "token_type": "Bearer"}


class Provider(http.server.BaseHTTPRequestHandler):
    """As much of OpenID Connect as OAuth2 Proxy needs. It shows its form every time."""

    def do_GET(self):
        if self.path == "/.well-known/openid-configuration":
            paths = {"issuer": "", "authorization_endpoint": "/login", "token_endpoint": "/token", "jwks_uri": "/keys"}
            self.respond(json.dumps({name: ISSUER + path for name, path in paths.items()}))
        elif self.path == "/keys":
            modulus = bytes.fromhex(openssl("rsa -in provider.key -noout -modulus").decode().removeprefix("Modulus="))
            self.respond(json.dumps({"keys": [{"kty": "RSA", "e": "AQAB", "n": base64url(modulus)}]}))
        else:
            # Like a real form, it has an action. Without one, the browser would keep the URL's fragment.
            fields = '<label>Email <input name="email"></label><button>Log in</button>'
            self.respond(f'<form method="post" action="{html.escape(self.path)}">{fields}</form>', "text/html")

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/token":
            self.respond(json.dumps(tokens()))
            return
        query = dict(parse_qsl(urlsplit(self.path).query))
        self.send_response(303)
        self.send_header("Location", f"{query['redirect_uri']}?{urlencode({'code': 'code', 'state': query['state']})}")
        self.end_headers()

    def respond(self, body, media_type="application/json"):
        self.send_response(200)
        self.send_header("Content-Type", media_type)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


def recipe(path, heading, language, replacements):
    """Returns the first block of code in a section of the manual."""
    section = Path(harness.ROOT, "docs", path).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return fill_in(re.search(rf"```{language}\n(.*?)```", section, re.DOTALL)[1], replacements)


def fill_in(text, replacements):
    for printed, actual in replacements.items():
        text = text.replace(printed, actual)
    return text


@contextlib.contextmanager
def provider():
    openssl("genrsa -out provider.key 2048")
    with http.server.ThreadingHTTPServer(("127.0.0.1", PROVIDER), Provider) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


@contextlib.contextmanager
def proxies(url, key):
    actual = {
        "http://10.0.0.1:3600": url,
        "https://login.example.com": ISSUER,
        "https://hourmark.example.com": SITE,
        ":4180": f":{OAUTH2_PROXY}",
        "hm_KEY": key,
    }
    sign_on = fill_in(Path(harness.ROOT, "docs/examples/single-sign-on.conf").read_text(), actual)
    command = recipe("operations/security.md", "Single sign-on", "sh", actual).replace("\\\n", "")
    plain = recipe("guides/dashboard.md", "Reverse proxies and browsers", "nginx", actual)
    prepare_nginx()
    Path("nginx.conf").write_text(f"""
        daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
          access_log off;
          client_body_temp_path body; proxy_temp_path other; fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
          server {{ listen 127.0.0.1:{TLS} ssl; ssl_certificate server.pem; ssl_certificate_key server.key; {sign_on} }}
          server {{ listen 127.0.0.1:{PLAIN}; {plain} location /default/ {{ proxy_pass {url}/; }} }}
        }}""")
    os.environ["OAUTH2_PROXY_CLIENT_SECRET"] = "secret"
    os.environ["OAUTH2_PROXY_COOKIE_SECRET"] = openssl("rand -hex 16").decode().strip()
    with running(shlex.split(command)), running(["nginx", "-p", str(Path.cwd()), "-c", "nginx.conf", "-e", "error.log"]):
        eventually("OAuth2 Proxy", lambda: is_listening(OAUTH2_PROXY))
        eventually("nginx", lambda: is_listening(TLS) and is_listening(PLAIN))
        yield


@contextlib.contextmanager
def chromium():
    """Starts the system's Chromium, which can reach no host but this one, and knows it also as `HOST`."""
    expect.set_options(timeout=WAIT_MS)
    flags = ["--disable-gpu", "--no-proxy-server", f"--host-resolver-rules=MAP {HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags) as browser:
        yield browser


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def open_login_form(page):
    # At the end of the page, a script adds the URL's fragment to the form.
    page.wait_for_url(re.compile("/oauth2/sign_in"))
    button(page, "Sign in with OpenID Connect").click()
    page.get_by_label("Email").fill(USER)


def submit_login_form(page):
    with page.expect_response(re.compile("/oauth2/callback")) as callback:
        button(page, "Log in").click()
    assert callback.value.status == 302, callback.value.status


def log_in(page):
    open_login_form(page)
    submit_login_form(page)


def mute(page):
    page.get_by_text("Mute", exact=True).click()
    button(page, "For 1 hour").click()


def expire_session(page):
    loaded(page)
    page.context.clear_cookies()
    skip_pause(page)
    expect(page.get_by_text("Your session has expired. Showing data from")).to_be_visible()


def a_link_opens_its_incident_after_the_login_form(page, link):
    page.goto(link)
    log_in(page)
    expect(page).to_have_url(link)
    expect(page.get_by_role("region", name="Affected apps")).to_contain_text("cart")
    assert sum(len(cookie["value"]) for cookie in page.context.cookies()) > 8192


def an_expired_session_offers_to_sign_in_and_returns_to_the_view(page, link):
    expire_session(page)
    button(page, "Acknowledge").click()
    expect(page.get_by_text("Sign in, then try again.")).to_be_visible()
    button(page, "Sign in").click()
    log_in(page)
    expect(page).to_have_url(link)


def the_proxy_names_the_user(page):
    page.get_by_label("Your name").fill("someone else")
    button(page, "Acknowledge").click()
    expect(page.get_by_role("region", name="Affected apps")).to_contain_text(f"Acknowledged by {USER} (key sso)")


def an_old_window_does_not_disturb_signing_in_and_recovers(page, link):
    expire_session(page)
    with page.context.new_page() as other:
        other.goto(link)
        open_login_form(other)
        # A query that starts another login would replace the cookie that protects this one.
        with page.expect_response("**/v1/**") as query:
            click(page, "Map")
        assert query.value.status == 401, query.value.status
        expect(page.get_by_role("heading", name="Your session has expired")).to_be_visible()
        expect(button(page, "Sign in")).to_be_visible()
        submit_login_form(other)
        expect(other).to_have_url(link)
    expect(page.get_by_text("Your session has expired")).to_have_count(0)


def the_buttons_need_the_host_header_without_tls(page, key):
    for prefix, outcome in [("default", "proxy_set_header Host $http_host"), ("hourmark", "Muted cart for 1 hour.")]:
        page.goto(f"{PLAIN_SITE}/{prefix}/#app=cart")
        page.get_by_label("API key", exact=True).fill(key)
        button(page, "Sign in").click()
        mute(page)
        expect(page.get_by_text(outcome)).to_be_visible()


def a_redirected_query_also_offers_to_sign_in(page):
    page.route("**/v1/**", lambda route: route.fulfill(status=302, headers={"Location": f"{ISSUER}/login"}))
    expire_session(page)
    expect(button(page, "Sign in")).to_be_visible()
    page.unroute_all(behavior="ignoreErrors")


def incidents(url):
    return json.loads(hourmark(url, "incidents", "--app", "cart", "-o", "json"))["incidents"]


def run(page, nodes):
    nodes.wait_highest_level()
    url = nodes.urls[0]
    os.environ["HOURMARK_KEY"] = hourmark(url, "key", "create", "ops", "--can", "admin").strip()
    key = hourmark(url, "key", "create", "sso", "--can", "respond").strip()
    send(url, [Event("cart", now() - 2 * MINUTE, 5, 500)] * 100)
    with provider(), proxies(url, key):
        eventually("the incident", lambda: incidents(url))
        link = f"{SITE}/#incident={incidents(url)[0]['id']}"
        a_link_opens_its_incident_after_the_login_form(page, link)
        an_expired_session_offers_to_sign_in_and_returns_to_the_view(page, link)
        the_proxy_names_the_user(page)
        an_old_window_does_not_disturb_signing_in_and_recovers(page, link)
        the_buttons_need_the_host_header_without_tls(page, key)
        a_redirected_query_also_offers_to_sign_in(page)
    records = {(one["what"].split()[0], one["who"]) for one in json.loads(hourmark(url, "audit", "-o", "json"))["records"]}
    assert ("acknowledge", f"{USER} (key sso)") in records, records


def main():
    harness.BINARY = str(Path(harness.BINARY).absolute())
    with (
        tempfile.TemporaryDirectory() as directory,
        contextlib.chdir(directory),
        cluster(1, NODE, "--cors-origins", PLAIN_SITE) as nodes,
        chromium() as browser,
        tab(browser, ignore_https_errors=True) as page,
    ):
        run(page, nodes)
    harness.say("single sign-on: passed")


if __name__ == "__main__":
    main()
