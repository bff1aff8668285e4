// Tests which requests the dashboard sends, and what it shows for responses that only an old cluster gives. Needs no binary or browser:
//
//   node --test tests/clients/dashboard_queries.mjs

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { createContext, runInContext } from "node:vm";

const YEAR = { from: "2025-01-01T00:00:00Z", to: "2026-01-01T00:00:00Z" };
const MORNING = "from=2025-06-01T06:00:00Z&to=2025-06-01T12:00:00Z";
const CLUSTER = { nodes: [], partitions: [], disk_used_bytes: 0, settings: { replication_factor: 1 }, security: { warnings: [] } };
const WARNINGS = [
  { code: "disk_low", detail: "the disk is nearly full: run `hourmark settings`", node: "n1" },
  { code: "key_expires", detail: 'the key "<b>`x</b>" expires' },
];

/** The part of an element that `h` uses. */
class FakeElement {
  classList = new Set();
  children = [];
  childNodes = [];
  style = {};
  setAttribute() {}
  append(...children) {
    this.children.push(...children);
  }
  toString() {
    return this.children.join("");
  }
}

function readSource(path) {
  return readFileSync(new URL(`../../src/service/server/src/dashboard/${path}`, import.meta.url), "utf8");
}

/** Joins the scripts in the server's order, without those that need a browser. */
function joinedScript() {
  const paths = readSource("document.rs").match(/(?<=include_str!\(")page\/(?!vendor|report|main).*?\.js/g);
  return paths.map(readSource).join("\n").replace(/^import .*|^export /gm, "");
}

/** `responses` has, for each path, a body, an error status, or a function from the parameters to a body. Other paths return 404. */
function openPage(hash, responses) {
  const requests = [];
  const clock = { ms: 0 };
  const context = createContext({
    AbortController, AbortSignal, Headers, URL, URLSearchParams,
    HTMLElement: FakeElement,
    customElements: { define() {} },
    document: {
      createElement: () => new FakeElement(),
      createElementNS: () => new FakeElement(),
      createTextNode: String,
      getElementById: () => new FakeElement(),
    },
    location: new URL(`http://hourmark.invalid/#${hash}`),
    performance: { now: () => clock.ms },
    async fetch(url) {
      requests.push(url.pathname + url.search);
      const response = responses[url.pathname] ?? 404;
      if (typeof response === "number") return Response.json({}, { status: response });
      return Response.json(typeof response === "function" ? response(url.searchParams) : response);
    },
  });
  const run = code => runInContext(code, context);
  run(joinedScript());
  const state = run("currentState()");
  const load = async view => {
    const { signal } = new AbortController();
    const sources = Object.entries(run(view).sources(state));
    return Object.fromEntries(await Promise.all(sources.map(async ([name, source]) => [name, await source.load(signal, () => {})])));
  };
  return { requests, clock, run, load, text: (view, data) => String(run(view).content(state, data)) };
}

/** The responses of a cluster that no longer has the minutes of the range. */
function hourlyResponses() {
  const range = { ...YEAR, cut: { asked: YEAR, window: "hour" } };
  return {
    "/v1/attention": { at: YEAR.to, apps: [] },
    "/v1/series": { ...range, points: [] },
    "/v1/top": { ...range, total: { count: 1 }, apps: [{ app_id: "shop", count: 1 }] },
    "/v1/labels": { ...range, labels: [{ name: "version" }, { name: "instance" }] },
    "/v1/deploys": { ...range, deploys: [], versions: ["2", "1"], truncated: false },
  };
}

function appsAt(count, hour) {
  const time = `2025-06-01T${hour}:00:00Z`;
  return Array.from({ length: count }, (_, index) => ({ app_id: `${hour}-${index}`, first_hour: time, last_hour: time }));
}

async function overviewOf(apps) {
  const list = params => {
    const start = Number(params.get("cursor"));
    const end = start + Number(params.get("limit") ?? 1000);
    return { apps: apps.slice(start, end), next: end < apps.length ? String(end) : null };
  };
  const page = openPage(MORNING, { ...hourlyResponses(), "/v1/apps": list });
  const { series } = await page.load("overviewView");
  return { step: series.params.step, pages: page.requests.filter(path => path.startsWith("/v1/apps")).length };
}

test("only the apps of the range decide the overview's step", async () => {
  const outside = [...appsAt(600, "05"), ...appsAt(300, "12")];
  assert.deepEqual(await overviewOf([...outside, ...appsAt(200, "06")]), { step: "5m", pages: 2 });
  assert.deepEqual(await overviewOf([...outside, ...appsAt(201, "06")]), { step: "hour", pages: 2 });
});

test("the overview stops listing apps when it has found many, or after ten pages", async () => {
  assert.deepEqual(await overviewOf(appsAt(3000, "11")), { step: "hour", pages: 1 });
  assert.deepEqual(await overviewOf(appsAt(10_001, "05")), { step: "hour", pages: 10 });
});

test("an app's page says from when deploys are shown only if some were omitted", async () => {
  for (const truncated of [true, false]) {
    const page = openPage("app=shop&range=1y", { ...hourlyResponses(), "/v1/deploys": { ...YEAR, deploys: [], truncated } });
    page.run('setTimeZone("UTC")');
    const { versions } = await page.load("detailView");
    assert.equal(page.text("detailView", { versions }).includes("Deploys are shown from Wed 1 Jan 2025, 00:00."), truncated);
  }
});

test("a year that starts within an hour needs no more requests than the last year", async () => {
  const live = openPage("app=shop&range=1y", hourlyResponses());
  const fixed = openPage("app=shop&from=2025-01-01T00:10:00Z&to=2026-01-01T00:10:00Z", hourlyResponses());
  await Promise.all([live.load("detailView"), fixed.load("detailView")]);
  assert.deepEqual(live.requests, [...new Set(live.requests)]);
  assert.equal(fixed.requests.length, live.requests.length);
});

test("warnings are listed as text, and change the health unless a node is down", async () => {
  const responses = { "/v1/cluster": CLUSTER, "/v1/cluster/warnings": { warnings: WARNINGS } };
  const page = openPage("view=cluster", responses);
  await page.run("Promise.all([checkWarnings(), checkWarnings()]).then(checkWarnings).then(checkCluster)");
  assert.deepEqual(page.requests, ["/v1/cluster/warnings?all=true", "/v1/availability", "/v1/cluster"]);
  const text = page.text("clusterView", {});
  assert.match(text, /n1: the disk is nearly full: run hourmark settings/);
  assert.match(text, /Cluster: the key "<b>`x<\/b>" expires/);
  assert.equal(page.run("clusterVerdict()").text, "2 cluster warnings");
  responses["/v1/cluster"] = { ...CLUSTER, nodes: [{ name: "n2", alive: false }] };
  await page.run("checkCluster()");
  assert.equal(page.run("clusterVerdict()").text, "n2 is down");
});

test("a cluster whose warnings cannot be loaded is not healthy", async () => {
  for (const status of [401, 403, 404, 502, 503]) {
    const responses = { "/v1/cluster": CLUSTER, "/v1/cluster/warnings": { warnings: [] } };
    const page = openPage("view=cluster", responses);
    await page.run("checkCluster().then(checkWarnings)");
    assert.equal(page.run("clusterVerdict()").text, "Cluster healthy");
    responses["/v1/cluster/warnings"] = status;
    page.clock.ms += 30_000;
    await page.run("checkWarnings()");
    assert.deepEqual({ ...page.run("clusterVerdict()") }, { tone: "plain", text: "Warnings not checked" });
  }
});

test("hours that lack a label are not blamed on its combination", () => {
  const coverage = { labels_apart: [{ label: "pod", dropped: true, hours: [YEAR] }] };
  assert.match(openPage("", {}).run(`apartText(${JSON.stringify({ coverage })})`), /when “pod” was not stored for all requests/);
});

const timeOf = minute => new Date(minute * 60_000).toISOString();

test("a rate ends where a source has read, unless the source lags beside other apps", () => {
  const { run } = openPage(MORNING, {});
  const points = [6000, 6000, 6000, 2259].map((count, minute) => ({ from: timeOf(minute), to: timeOf(minute + 1), count }));
  const ratesAt = (minute, app) => {
    const series = JSON.stringify({ from: timeOf(0), to: timeOf(5), points, coverage: { read_until: timeOf(3.1) } });
    const now = minute * 60_000;
    const timeline = `timelineOf(${series}, 60000, ${now}, ratesEnd(${series}, ${now}, "${app}"))`;
    const average = run(`averageRate({ timeline: ${timeline}, activeMs: activeTime(loadsOf(${timeline}), ${now}) })`);
    return [...run(timeline).steps.map(step => step.rate), average];
  };
  assert.deepEqual(ratesAt(5.5, ""), [100, 100, 100, null, null, 100]);
  assert.deepEqual(ratesAt(20, "shop"), [100, 100, 100, null, null, 100]);
  assert.deepEqual(ratesAt(20, "").slice(3, 5), [37.65, 0]);
});
