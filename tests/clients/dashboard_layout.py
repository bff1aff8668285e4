"""Visits every view with long names, on a phone and on a desktop, in both themes.

Fails for content that overflows, overlaps or is cut too short, for serious findings of axe-core, and for script errors. Only live traffic
gets recorded incidents, so those are mocked. All other responses come from the node.
"""

import re
from urllib.parse import urlencode

from browsing import HOUR, MINUTE, hourmark, iso, loaded, mock_problems, now
from playwright.sync_api import expect

WIDTHS = 390, 1440
START = now() // HOUR * HOUR - 3 * HOUR
SINCE, END = START + 10 * MINUTE, START + 20 * MINUTE
APP, CALLER, WORKER, SEARCH = (f"production_eu_west_{name}_reconciliation_service" for name in ("payments", "checkout", "mail", "search"))
ROUTE = "POST /api/v2/organizations/{id}/subscriptions/{id}/invoices/{id}/adjustments"
DATABASE = "postgresql payments-primary.cluster-c9akciq32.eu-west-1.rds.example.com"
POD, VERSION = "payments_reconciliation_7f9c6d5b8_x2x4z", "2027.01.02-release.candidate.4+a1b2c3d4e5f6"
OPERATION = "SELECT subscription_invoice_adjustments_by_organization"
ERROR = "org.springframework.jdbc.CannotGetJdbcConnectionException: Failed to obtain JDBC Connection"
INCIDENT = "a" * 16

# Returns a sentence for each fault of the layout. A piece is a line of text, an icon or a field, and a frame has a border or a background.
LAYOUT_FAULTS = """() => {
  const [TOLERANCE_PX, CUT_PX_MIN] = [1.5, 90];
  const faults = new Set();
  const name = node => `${(node.tagName ? node : node.parentElement).localName} "${node.textContent.trim().slice(0, 30)}"`;
  const style = element => getComputedStyle(element);
  const isFrame = element => parseFloat(style(element).borderLeftWidth) > 0 || style(element).backgroundColor !== "rgba(0, 0, 0, 0)";
  const common = (one, other) => ({
    left: Math.max(one.left, other.left), right: Math.min(one.right, other.right),
    top: Math.max(one.top, other.top), bottom: Math.min(one.bottom, other.bottom),
  });
  const hasArea = box => box.right - box.left > TOLERANCE_PX && box.bottom - box.top > TOLERANCE_PX;
  const excess = (box, frame) => Math.max(frame.left - box.left, box.right - frame.right, frame.top - box.top, box.bottom - frame.bottom);

  // Returns the part of a box that shows, and reports if it leaves the nearest frame or is cut without an ellipsis.
  function visiblePart(node, box) {
    let isFramed = node.tagName && style(node).position === "absolute";
    let mayBeCut = false;
    for (let parent = node.parentElement; parent !== document.body && hasArea(box); parent = parent.parentElement) {
      const { overflowX, textOverflow, webkitLineClamp, display } = style(parent);
      if (display === "contents") continue;
      const frame = parent.getBoundingClientRect();
      const isOutside = excess(box, frame) > TOLERANCE_PX;
      if (overflowX !== "visible" && display !== "inline") {
        mayBeCut ||= overflowX === "auto" || textOverflow === "ellipsis" || webkitLineClamp !== "none";
        if (isOutside && !mayBeCut) faults.add(`${name(node)} is clipped by ${name(parent)}`);
        const isShortened = textOverflow === "ellipsis" && parent.scrollWidth > parent.clientWidth;
        if (isShortened && parent.clientWidth < CUT_PX_MIN) faults.add(`${name(node)} is cut to ${parent.clientWidth} px`);
        if (overflowX === "auto") isFramed = true;
        box = common(box, frame);
      } else if (!isFramed && isFrame(parent)) {
        if (isOutside) faults.add(`${name(node)} spills out of ${name(parent)}`);
        isFramed = true;
      }
    }
    if (hasArea(box) && (box.left < 0 || box.right > innerWidth + TOLERANCE_PX)) faults.add(`${name(node)} is off the screen`);
    return box;
  }

  const pieces = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_ELEMENT | NodeFilter.SHOW_TEXT);
  for (let node; (node = walker.nextNode()); ) {
    const element = node.tagName ? node : node.parentElement;
    if (!element.checkVisibility() || element.closest(".spoken, #skip, .uplot, option")) continue;
    // An open menu covers the page, and the search field has its icons on top.
    const layer = element.closest("details > div, .search > :not(input)");
    if (node.tagName) {
      const isPiece = node.matches("svg.icon, input, select, hourmark-chart");
      const box = (isPiece || isFrame(node)) && visiblePart(node, node.getBoundingClientRect());
      if (isPiece) pieces.push({ node, layer, box });
    } else if (node.data.trim()) {
      const range = new Range();
      range.selectNodeContents(node);
      // The box of a line is higher than its letters.
      for (const { left, right, top, bottom, height } of range.getClientRects())
        pieces.push({ node, layer, box: visiblePart(node, { left, right, top: top + height / 6, bottom: bottom - height / 6 }) });
    }
  }
  for (const [index, one] of pieces.entries())
    for (const other of pieces.slice(0, index))
      if (one.node !== other.node && one.layer === other.layer && hasArea(common(one.box, other.box)))
        faults.add(`${name(one.node)} overlaps ${name(other.node)}`);
  for (const table of document.querySelectorAll(".hours table, .versions table, .calls table, .budgets table"))
    if (table.parentElement.scrollWidth > table.parentElement.clientWidth) faults.add(`${table.ariaLabel} hides columns`);
  if (document.documentElement.scrollWidth > innerWidth) faults.add("the page scrolls sideways");
  return [...faults];
}"""

SERIOUS_VIOLATIONS = """async options => (await axe.run({resultTypes: ["violations"], ...options})).violations
  .filter(violation => ["serious", "critical"].includes(violation.impact))
  .map(violation => `${violation.id}: ${violation.nodes[0].html.slice(0, 120)}`)"""


def send_traffic(page, url):
    events, calls = [], []
    for at in range(START, END, MINUTE // 4):
        is_late = at >= SINCE
        shared = {"timestamp": at, "response_time_ms": 1234.5 if is_late else 20}
        labels = {"version": VERSION if is_late else "1.0", "instance": POD}
        request = {**shared, "route": ROUTE, "status": 503 if is_late else 404, "labels": labels, "trace_id": f"{at:032x}"}
        events += [{**request, "app_id": app, "error_message": ERROR} for app in (APP, CALLER, WORKER, SEARCH)]
        hops = (CALLER, APP), (CALLER, SEARCH), (APP, DATABASE), (WORKER, DATABASE)
        calls += [{**shared, "app_id": app, "target": target, "error": is_late} for app, target in hops]
        query = {**shared, "app_id": APP, "target": DATABASE, "operation": OPERATION, "error": is_late}
        calls += [query, {**query, "route": ROUTE}]
    for path, body in ("events", events), ("calls", calls):
        assert page.request.post(f"{url}/v1/{path}", data=body).ok
    assert page.request.put(f"{url}/v1/mutes", data={"app_id": APP, "duration": "1d"}).ok
    hourmark(url, "slo", "set", APP, "--route", ROUTE, "--objective", "99.9")
    hourmark(url, "slo", "set", CALLER, "--objective", "10", "--below", "1500")
    hourmark(url, "link", "set", "Logs", f"{url}/logs")


def mock_incidents(page):
    def incident(letter, app, origin, **more):
        found = {"id": letter * 16, "page": INCIDENT, "app_id": app, "problem": "failing", "since": iso(SINCE), "until": None}
        found |= {"severity": "critical", "severity_reason": "It is critical, because of its kind."}
        numbers = {"route": ROUTE, "of_route": True, "detail": "100% errors (mostly 503) now, 100% at worst, usually 0.01%"}
        calls = {"origin": origin, "origin_detail": f"calls to {DATABASE} ({OPERATION}) have 100% errors, usually 0%"}
        return {**found, **numbers, **calls, **more}

    origin = {"app_id": APP, "target": DATABASE, "shared": True}
    explained = {"cause": {"label": "instance", "value": POD}, "deploy": {"version": VERSION, "first_seen": iso(SINCE)}}
    explained["load_detail"] = f"It gets 2.4 times its usual requests, because {CALLER} calls it 2.6 times per request, usually once."
    handled = {"acknowledged": {"by": POD, "at": iso(END)}, "notified": [{"at": iso(SINCE + MINUTE), "event": "opened"}]}
    members = [
        incident("a", APP, origin, **explained),
        incident("b", CALLER, origin, **handled),
        incident("c", WORKER, {**origin, "app_id": WORKER}, problem="burning"),
    ]
    other = incident("d", SEARCH, {"app_id": SEARCH, "target": None}, problem="slower", **explained)
    past = incident("e", APP, None, since=iso(START), until=iso(SINCE), ending="dismissed", **explained)

    def attention(route):
        app = re.search(r"app_id=(\w+)", route.request.url)
        apps = [one for one in [*members, other] if not app or one["app_id"] == app[1]]
        route.fulfill(json={"at": iso(END), "app_count": 4, "flagged_count": len(apps), "apps": apps})

    def with_operations(route):
        body = route.fetch().json()
        for calls in body["calls"]:
            calls |= {"operations": [{**calls, "operation": OPERATION}], "more_operations": True}
        route.fulfill(json=body)

    page.route(re.compile("/v1/attention"), attention)
    page.route(re.compile(r"/v1/incidents\?"), lambda route: route.fulfill(json={"incidents": [*members, past], "truncated": False}))
    page.route(re.compile("/v1/incidents/a"), lambda route: route.fulfill(json=members[0]))
    page.route(re.compile(r"/v1/calls\?.*app_id"), with_operations)


def views():
    """Yields the name of each view, its link, what shows that it is complete, and the menu to open."""
    period = {"from": iso(START), "to": iso(END)}
    yield "apps", period, ".findings", None
    yield "search", {**period, "search": "adjustments"}, ".matches", ".picker"
    yield "no events", {"range": "5m"}, ".dropzone", None
    yield "routes", {"from": iso(SINCE - MINUTE), "to": iso(END), "view": "routes"}, ".owner", None
    yield "objectives", {"view": "objectives"}, ".budgets", None
    yield "app", {**period, "app": APP}, ".tabs .chip", None
    tabs = {"slowest": ".request", "statuses": ".statuses", "calls": ".calls", "labels": "table", "objectives": ".budget"}
    for tab, landmark in tabs.items():
        yield f"app with {tab}", {**period, "app": APP, "tab": tab}, f".tabbed {landmark}", None
    yield "hours", {"app": APP, "range": "5m", "date": iso(START)[:10]}, ".hours table", None
    yield "route", {**period, "app": APP, "route": ROUTE, "split": "version"}, ".lines a", None
    yield "calls", {**period, "app": APP, "view": "calls"}, ".calls", None
    yield "target", {**period, "app": APP, "view": "calls", "target": DATABASE}, ".calls", None
    yield "operation", {**period, "app": APP, "view": "calls", "target": DATABASE, "operation": OPERATION}, ".tile", None
    yield "label", {**period, "app": APP, "label": f"instance:{POD}"}, ".filter", None
    yield "unknown app", {"app": f"{APP}_2"}, ".message", ".mute"
    yield "incident", {**period, "incident": INCIDENT}, ".error-text", ".mute"
    yield "unknown incident", {"incident": "f" * 16}, ".message", None
    yield "map", {**period, "view": "map"}, ".graph", None
    yield "cluster", {"view": "cluster"}, "table", None
    yield "wall", {**period, "wall": "on"}, ".findings", None


def faults_of(page, view):
    """The themes differ only in their colors, so the second one needs only the rules for colors."""
    for theme, rules in ("light", {}), ("dark", {"runOnly": ["color-contrast", "link-in-text-block"]}):
        page.emulate_media(color_scheme=theme)
        for fault in page.evaluate(LAYOUT_FAULTS) + page.evaluate(SERIOUS_VIOLATIONS, rules):
            yield f"{view}, {page.viewport_size['width']} px, {theme}: {fault}"


def faults_of_closed_incidents(page, url):
    """The overview lists closed incidents only while it has no problem."""
    closed = {"id": INCIDENT, "app_id": APP, "problem": "failing", "route": ROUTE, "since": iso(START), "until": iso(SINCE)}
    closed |= {"ending": "dismissed", "actions": [{"at": iso(SINCE), "action": "closed", "by": POD}]}
    mock_problems(page, {"at": iso(END), "app_count": 4, "flagged_count": 0, "apps": []}, [closed])
    page.goto("about:blank")
    page.goto(f"{url}/#from={iso(START)}&to={iso(END)}")
    expect(page.locator("main[aria-busy=false] .closed")).to_be_visible()
    faults = list(faults_of(page, "closed incidents"))
    mock_incidents(page)
    return faults


def check_that_planted_faults_are_found(page):
    """Plants them in the brand, which the page never renders again."""
    for style, words in ("margin-right: -4rem", "overlaps"), ("translate: 0 2rem", "spills out of"), ("color: #ccc", "color-contrast"):
        page.locator(".brand").evaluate("(element, style) => element.style.cssText = style", style)
        assert any(words in fault for fault in faults_of(page, "planted")), style


def every_view_fits_and_is_accessible(page, url, axe):
    send_traffic(page, url)
    mock_incidents(page)
    page.add_init_script(axe)
    faults = []
    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": 900})
        for view, state, landmark, menu in views():
            # Without a new document, the previous view could pass for this one.
            page.goto("about:blank")
            page.goto(f"{url}/#{urlencode(state)}")
            expect(page.locator(f"main[aria-busy=false] {landmark}").first).to_be_visible()
            faults += faults_of(page, view)
            if menu:
                summaries = page.locator(f"{menu} summary")
                expect(summaries.first).to_be_visible()
                for summary in summaries.all():
                    summary.click()
                    faults += faults_of(page, f"{view} with a menu")
                    summary.click()
        faults += faults_of_closed_incidents(page, url)
        page.route("**/v1/**", lambda route: route.fulfill(status=401, json={"code": "key_required", "detail": "a key is required"}))
        page.reload()
        loaded(page)
        faults += faults_of(page, "sign-in")
        page.unroute("**/v1/**")
    assert not faults, "\n".join(faults)
    page.goto(f"{url}/#incident={'f' * 16}")
    loaded(page)
    expect(page.get_by_role("navigation")).to_be_visible()
    check_that_planted_faults_are_found(page)
