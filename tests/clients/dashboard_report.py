"""Browser tests of the pages that `hourmark report --html` and `hourmark simulate --html` write. The pages need no server."""

import itertools
import json
import re
import subprocess
import tempfile
from pathlib import Path

from browsing import Event, cells, chart, click, cluster, harness, hourmark, names, ndjson, send, tile
from playwright.sync_api import Page, expect

MARKUP = '</script><!--<img src=x onerror="document.title=1">&amp; #/?'
# 2025-03-10T12:00:00Z
START = 1_741_608_000_000
REPORT_PORT = 21520


def load_test(checkout_ms: int) -> str:
    checkout = [Event("checkout", START + 100 * n, checkout_ms, 500 if n % 20 == 0 else 200, f"/cart/{n}") for n in range(1201)]
    return ndjson([*checkout, Event(MARKUP, START, 12.75, 200, MARKUP)])


def a_report_is_one_file_with_charts_in_seconds_and_a_comparison(page: Page) -> None:
    requested = []
    page.on("request", lambda request: requested.append(request.url))
    with tempfile.TemporaryDirectory() as directory:
        baseline, html = Path(directory, "old.ndjson"), Path(directory, "report.html")
        baseline.write_text(load_test(100))
        command = [harness.BINARY, "report", "--baseline", baseline, "--html", html, "--fail-if", "p95>200ms"]
        assert subprocess.run(command, input=load_test(300), capture_output=True, text=True, check=False).returncode == 1
        page.goto(html.as_uri())
    expect(tile(page, "p95")).to_have_text("300 ms")
    expect(tile(page, "Rate")).to_have_text("10 /s")
    expect(page.locator(".conditions").first).to_contain_text("Failed --fail-if 'p95>200ms'")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuemax", "120")
    expect(chart(page, "Response time")).to_have_attribute("aria-valuetext", re.compile("p95, baseline 100 ms"))
    expect(chart(page, "Response time heatmap")).to_be_visible()
    expect(page.get_by_role("heading", name="3 differences beyond chance")).to_be_visible()
    expect(names(page)).to_have_text(["checkout", MARKUP])
    click(page, "p95")
    click(page, "checkout")
    expect(cells(page, "/cart/{id}").first).to_have_text("1,201")
    click(page, "All apps")
    click(page, MARKUP)
    expect(page.locator("h1 bdi")).to_have_text(MARKUP)
    expect(page.locator("img")).to_have_count(0)
    assert requested == [html.as_uri()]


def the_report_of_a_cluster_lists_what_got_worse_as_text(page: Page) -> None:
    day = 86_400_000
    events = [Event(MARKUP, START + 60_000 * n - ago * day, ms, 200, "/cart") for ago, ms in ((1, 100), (0, 300)) for n in range(1440)]
    events += [Event(MARKUP, START + 60_000 * n - ago * day, 100, 200) for ago in (1, 0) for n in range(5)]
    with tempfile.TemporaryDirectory() as directory, cluster(1, REPORT_PORT) as made:
        html = Path(directory, "report.html")
        send(made.urls[0], events)
        span = ["--from", "2025-03-10T12:00:00Z", "--to", "2025-03-11T12:00:00Z", "--tz", "Europe/Berlin"]
        hourmark(made.urls[0], "report", "--cluster", *span, "--below", "400", "--html", str(html))
        page.goto(html.as_uri())
    expect(page.locator(".coverage")).to_contain_text("all apps from 2025-03-10 13:00 to 2025-03-11 13:00 Europe/Berlin")
    expect(page.get_by_text("100% of the requests took less than 400 ms.")).to_be_visible()
    expect(page.get_by_role("list", name="What got worse").locator("bdi")).to_have_text([MARKUP, "/cart"])
    expect(page.locator(".card h2").first).to_have_text("What got worse")
    expect(chart(page, "Response time")).to_be_visible()
    click(page, MARKUP)
    expect(cells(page, "/cart").first).to_have_text("1,440")
    expect(page.get_by_text("5 requests had no route.")).to_be_visible()
    expect(page.locator("img")).to_have_count(0)


def the_only_regression_comes_first_and_long_names_are_whole(page: Page) -> None:
    def route(number):
        return f"/storefront/catalog/departments/products/recommendations/{'abcdefghij'[number // 10]}{'klmnopqrst'[number % 10]}"

    def run(took_ms, failures):
        faster = [Event("shop", START + 100 * n, took_ms, 200, route(number)) for number in range(30) for n in range(500)]
        return ndjson(faster + [Event("shop", START + 100 * n, 50, 500 if n < failures else 200, route(30)) for n in range(200)])

    with tempfile.TemporaryDirectory() as directory:
        baseline, html = Path(directory, "old.ndjson"), Path(directory, "report.html")
        baseline.write_text(run(200, 0))
        command = [harness.BINARY, "report", "--baseline", baseline, "--html", html]
        subprocess.run(command, input=run(100, 60), capture_output=True, text=True, check=True)
        page.goto(html.as_uri())
    rows = page.get_by_role("table", name="Differences").locator("tbody tr")
    expect(rows).to_have_count(50)
    expect(rows.filter(has_text="higher")).to_have_text([re.compile(f"{route(30)}Error rate0%30%"), re.compile("^shopError rate")])
    expect(rows.first).to_contain_text(route(30))
    size = page.viewport_size
    for width in 390, 1280:
        page.set_viewport_size({"width": width, "height": 800})
        cut = "names => names.filter(name => name.scrollWidth > name.clientWidth + 1 || name.scrollHeight > name.clientHeight + 1).length"
        assert page.locator(".name, .name div, .name div > a").evaluate_all(cut) == 0, width
    page.set_viewport_size(size)


def route_name(number: int) -> str:
    """Digits would be taken for an ID."""
    return "/" + str(number).translate(str.maketrans("0123456789", "klmnopqrst"))


def open_comparison(page: Page, before: list[Event], now: list[Event]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        baseline, html = Path(directory, "old.ndjson"), Path(directory, "report.html")
        baseline.write_text(ndjson(before))
        command = [harness.BINARY, "report", "--baseline", baseline, "--html", html]
        subprocess.run(command, input=ndjson(now), capture_output=True, text=True, check=True)
        page.goto(html.as_uri())


def spread(route: str, count: int, took_ms: int = 50, failing_tenths: int = 0, app: str = "shop") -> list[Event]:
    """Returns requests that fill a minute evenly."""
    statuses = (500 if n * failing_tenths % 10 < failing_tenths else 200 for n in range(count))
    return [Event(app, START + 60_000 * n // count, took_ms, status, route) for n, status in enumerate(statuses)]


def the_least_busy_of_many_rows_is_listed_if_it_got_worse(page: Page) -> None:
    routes = [event for number in range(229) for event in spread(route_name(number), 61)]
    apps = [event for number in range(205) for event in spread("/", 61, app=f"app{route_name(number)[1:]}")]
    before = spread("/refund", 60) + spread("/", 60, app="small")
    now = spread("/refund", 60, failing_tenths=5) + spread("/", 60, took_ms=100, app="small")
    open_comparison(page, routes + apps + before, routes + apps + now)
    expect(page.get_by_role("list", name="What got worse").locator("bdi")).to_have_text(["shop", "/refund", "small"])
    expect(page.get_by_role("table", name="Differences").locator("tbody tr").first).to_contain_text("/refundError rate0%50%")
    expect(page.get_by_text("Showing 201: the busiest, and those that got worse or fail most.")).to_be_visible()
    expect(cells(page, "small").first).to_have_text("60")
    click(page, "shop")
    expect(page.get_by_role("heading", name="230 routes")).to_be_visible()
    expect(page.get_by_role("heading", name=re.compile("^At least .* beyond chance"))).to_be_visible()
    expect(cells(page, "/refund").first).to_have_text("60")


def what_got_worse_is_on_the_first_screen_with_the_largest_rise_first(page: Page) -> None:
    before = [event for number in range(35) for event in spread(route_name(number), 300)]
    tenths = {0: 2, 1: 9, 2: 1, 3: 5}
    now = [event for number in range(35) for event in spread(route_name(number), 300, failing_tenths=tenths.get(number, 0))]
    open_comparison(page, before, now + spread("/export", 1200, took_ms=2000))
    worse = page.get_by_role("list", name="What got worse")
    expect(worse.locator("bdi")).to_have_text(["shop", route_name(1), route_name(3), "/export"])
    expect(worse).to_contain_text("5 routes got worse, these 3 most")
    expect(worse).to_be_in_viewport(ratio=1)
    rises = page.get_by_role("table", name="Differences").locator("tbody tr", has_text="from 0").locator("th")
    expect(rises).to_have_text([*(f"shop · {route_name(number)}" for number in (1, 3, 0, 2)), "shop"])


def runs_that_do_not_match_are_not_called_free_of_regressions(page: Page) -> None:
    open_comparison(page, spread("/", 60, app="old"), spread("/cart", 60, app="new"))
    expect(page.get_by_role("heading", name="The runs cannot be compared")).to_be_visible()
    expect(page.get_by_role("heading", name="What got worse")).to_have_count(0)


def a_timeline_shows_a_pause_and_a_solid_leader_only_while_it_can_commit(page: Page) -> None:
    leader = {"who": {"leader_of": 0}, "ms": 1500}
    plan = [{"nodes": 3, "partitions": 8}, {"at_ms": 1000, "fault": "mute", **leader}, {"at_ms": 6000, "fault": "cut_off", **leader}]
    plan += [{"at_ms": 11_000, "fault": "pause", "who": node, "ms": 1500} for node in (1, 2)]
    with tempfile.TemporaryDirectory() as directory:
        schedule, html = Path(directory, "plan.jsonl"), Path(directory, "run.html")
        schedule.write_text("\n".join(map(json.dumps, plan)))
        subprocess.run([harness.BINARY, "simulate", "--schedule", schedule, "--html", html], capture_output=True, check=True)
        page.goto(html.as_uri())
    page.locator("[data-tip^='n1 paused']").hover()
    expect(page.locator("#tip")).to_contain_text("n1 paused")
    tips = page.locator("#chart rect[data-tip]").evaluate_all("bars => bars.map(bar => bar.dataset.tip)")
    terms = [found.groups() for tip in tips if (found := re.fullmatch(r"(n\d) leads .+, (\S+) s to (\S+) s", tip))]

    def leaders(at):
        return {node for node, start, end in terms if float(start) <= at < float(end)}

    for at, pattern in (1, r"the messages of (n\d)"), (6, r"(n\d) is cut off from all"):
        node = re.search(pattern, "\n".join(tips))[1]
        assert node in leaders(at - 0.1) and node not in leaders(at + 0.1), terms
    assert leaders(10.9) and not leaders(11.1), terms
    colors = page.locator("#groups i").evaluate_all("marks => marks.map(mark => getComputedStyle(mark).backgroundColor)")
    assert len(set(colors)) == 9


def a_leader_is_hatched_while_its_own_replicas_cannot_write(page: Page) -> None:
    def solid_leaders(plan, times):
        with tempfile.TemporaryDirectory() as directory:
            schedule, html = Path(directory, "plan.jsonl"), Path(directory, "run.html")
            schedule.write_text("".join(json.dumps(line) + "\n" for line in plan))
            subprocess.run([harness.BINARY, "simulate", "--schedule", schedule, "--html", html], capture_output=True, check=True)
            page.goto(html.as_uri())
        tips = page.locator("#chart rect[data-tip]").evaluate_all("bars => bars.map(bar => bar.dataset.tip)")
        terms = [found.groups() for tip in tips if (found := re.fullmatch(r"n\d leads (partition \d), (\S+) s to (\S+) s", tip))]
        return [{name for name, start, end in terms if float(start) <= at < float(end)} for at in times]

    hang = [{"at_ms": 2000, "fault": "hang_disk", "who": node, "ms": 500} for node in (1, 2)]
    slow = {"at_ms": 6000, "fault": "slow_processor", "who": "leader", "runs_ms": 200, "stops_ms": 200, "ms": 800}
    leaders = solid_leaders([{"nodes": 3}, *hang, slow], [1.9, 2.2, 5.9, 6.1, 6.3])
    assert ["partition 0" in solid for solid in leaders] == [True, False, True, False, True], leaders

    # Whichever three of five nodes hold a partition, some pair of nodes is its majority without its leader.
    pairs = list(itertools.combinations(range(1, 6), 2))
    pauses = [{"at_ms": 20_000 + 1000 * n, "fault": "pause", "who": node, "ms": 200} for n, pair in enumerate(pairs) for node in pair]
    leaders = solid_leaders([{"nodes": 5}, *pauses], [20.1 + n for n in range(len(pairs))])
    # The leader is in four pairs, and its two followers are one more.
    assert sum("partition 0" not in solid for solid in leaders) == 5, leaders


TESTS = [
    a_report_is_one_file_with_charts_in_seconds_and_a_comparison,
    the_report_of_a_cluster_lists_what_got_worse_as_text,
    the_only_regression_comes_first_and_long_names_are_whole,
    the_least_busy_of_many_rows_is_listed_if_it_got_worse,
    what_got_worse_is_on_the_first_screen_with_the_largest_rise_first,
    runs_that_do_not_match_are_not_called_free_of_regressions,
    a_timeline_shows_a_pause_and_a_solid_leader_only_while_it_can_commit,
    a_leader_is_hatched_while_its_own_replicas_cannot_write,
]
