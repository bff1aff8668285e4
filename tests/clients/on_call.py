#!/usr/bin/env python3
"""Follows an incident from an email to a phone's browser, through a failover, and to its closing.

    TOOLS/python/bin/python tests/clients/on_call.py

Needs chromium, nginx, openssl, and the binary that HOURMARK_BINARY names. The mail server is aiosmtpd.
"""

import contextlib
import email
import email.policy
import json
import os
import queue
import re
import ssl
import tempfile
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from browsing import MINUTE, Event, chromium, click, cluster, harness, hourmark, now, send, tab
from playwright.sync_api import expect
from proxy import eventually, prepare_nginx

PORT, SMTP = 27300, 27340
WAIT_SECONDS = 180


class Mailbox(queue.Queue):
    async def handle_RCPT(self, _server, _session, envelope, address, _options):
        if address.startswith("gone@"):
            return "550 no such mailbox"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server, _session, envelope):
        self.put(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"

    def receive(self, start):
        """Skips other messages, which a failover may repeat."""
        while not (message := self.get(timeout=WAIT_SECONDS)).get_content().startswith(start):
            pass
        return message


@contextlib.contextmanager
def mail_server():
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain("server.pem", "server.key")

    def check(_server, _session, _envelope, _mechanism, given):
        return AuthResult(success=(given.login, given.password) == (b"me@example.com", b"p/w%41"), handled=False)

    options = {"tls_context": tls, "require_starttls": True, "auth_required": True, "authenticator": check}
    server = Controller(Mailbox(), "127.0.0.1", SMTP, ready_timeout=WAIT_SECONDS, server_hostname="localhost", **options)
    server.start()
    try:
        yield server.handler
    finally:
        server.stop()


def sign_in(page, link, key):
    page.goto(link)
    page.get_by_label("API key", exact=True).fill(key)
    press(page, "Sign in")


def press(page, name):
    page.get_by_role("button", name=name, exact=True).click()


def expect_taken_and_muted(page):
    expect(page.get_by_role("region", name="Affected apps")).to_contain_text("Acknowledged by <b>équipe (key on-call)")
    expect(page.get_by_text("Notifications for cart are muted until")).to_be_visible()
    expect(page.locator(".coverage")).to_contain_text("open for")
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def the_key_can_do_nothing_else(page, url, key):
    [other] = json.loads(hourmark(url, "incidents", "--app", "mail", "-o", "json"))["incidents"]
    for status, method, path, body, headers in [
        (404, "POST", f"incidents/{other['id']}/acknowledge", None, {}),
        (404, "POST", f"incidents/{other['id']}/close", None, {}),
        (403, "PUT", "mutes", {"prefix": "cart"}, {}),
        (403, "DELETE", "mutes?app_id=mail", None, {}),
        (403, "PUT", "objectives", {"app_id": "mail", "objective": 99}, {}),
        (403, "DELETE", "apps/cart", None, {}),
        (403, "PUT", "mutes", {"app_id": "cart"}, {"Origin": "https://other.example"}),
    ]:
        response = page.request.fetch(f"{url}/v1/{path}", method=method, data=body, headers={"Authorization": f"Bearer {key}", **headers})
        assert response.status == status, (path, response.text())
    [after] = json.loads(hourmark(url, "incidents", "--app", "mail", "--open", "-o", "json"))["incidents"]
    assert "acknowledged" not in after


def run(page, nodes, mailbox):
    nodes.wait_highest_level()
    url = nodes.urls[0]
    os.environ["HOURMARK_KEY"] = hourmark(url, "key", "create", "ops", "--can", "admin").strip()
    key = hourmark(url, "key", "create", "on-call", "--can", "respond", "--apps", "cart").strip()
    receiver = f"--email smtp://me%40example.com@localhost:{SMTP} --secret p/w%41 --from a@example.com --to b@example.com --prefix cart"
    receiver += " --to gone@example.com"
    hourmark(url, "notify", "add", "mail", *receiver.split())
    send(url, [Event(app, now() - 2 * MINUTE, 5, 500) for app in ("mail", "cart")] * 100)
    opening = mailbox.receive("cart has been failing")
    link = re.search(r"http://\S+", opening.get_content())[0]
    sign_in(page, link, key)
    expect(page.get_by_role("region", name="Affected apps")).to_contain_text("Severity for cart: critical. It is critical, because")
    page.get_by_label("Your name").fill("<b>équipe")
    press(page, "Acknowledge")
    expect(page.get_by_label("Your name")).to_have_count(0)
    page.get_by_text("Mute", exact=True).click()
    press(page, "For 1 hour")
    expect_taken_and_muted(page)
    eventually("the other incident", lambda: "mail" in hourmark(url, "incidents"))
    the_key_can_do_nothing_else(page, url, key)

    # The link leads to the node that has sent it, which leads the metadata.
    sender, fragment = link.split("/#")
    nodes.nodes[nodes.urls.index(sender)].kill()
    url = next(other for other in nodes.urls if other != sender)
    hourmark(url, "link", "set", "Logs", url)
    sign_in(page, f"{url}/#{fragment}", key)
    expect_taken_and_muted(page)
    click(page.get_by_role("region", name="Affected apps"), "cart")
    # This tab says that the key hides callers. It appears late, and moves the next one.
    expect(page.locator(".tabs")).to_contain_text("Calls")
    click(page.locator(".tabs"), "Objectives")
    press(page, "Save objective")
    expect(page.get_by_role("heading", name="Objectives")).to_be_visible()
    hourmark(url, "slo", "remove", "cart")

    page.goto(f"{url}/#{fragment}")
    page.get_by_text("Mute this problem").click()
    press(page, "Until unmuted")
    narrow = page.locator(".notice.muted", has_text="the problem “failing” of")
    press(narrow, "Unmute")
    expect(narrow).to_have_count(0)
    page.on("dialog", lambda dialog: dialog.accept())
    press(page, "Close")
    expect(page.locator(".coverage")).to_contain_text("dismissed")
    press(page, "Unmute")
    expect(page.get_by_text("Removed 1 mute.")).to_be_visible()
    closing = mailbox.receive("Closed: cart")
    assert closing["In-Reply-To"] == closing["References"] == opening["Message-ID"] and closing["Subject"] == opening["Subject"]
    records = {(one["what"].split()[0], one["who"]) for one in json.loads(hourmark(url, "audit", "-o", "json"))["records"]}
    assert ("mute", "<b>équipe (key on-call)") in records, records


def main():
    harness.BINARY = str(Path(harness.BINARY).absolute())
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        prepare_nginx()
        os.environ["SSL_CERT_FILE"] = f"{directory}/ca.pem"
        with mail_server() as mailbox, cluster(3, PORT) as nodes, chromium() as browser, tab(browser, 360, 740, is_mobile=True) as page:
            run(page, nodes, mailbox)
    harness.say("on call: passed")


if __name__ == "__main__":
    main()
