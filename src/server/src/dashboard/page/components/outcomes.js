// Shows how requests ended: their status codes, and the error budget of an SLO.

import { h } from "./dom.js";
import { compact, growth, percent, whole } from "./format.js";
import { totalCount } from "./timeline.js";
import { meter } from "./widgets.js";

const STATUS_ROWS_MAX = 6;

/** @param {Statistics} statistics */
export function statusCodes(statistics) {
  const all = Object.entries(statistics.statuses ?? {}).map(([code, count]) => ({ code, count }));
  if (!all.length) return h("p.remark", {}, "To see status codes, send events with a ", h("code", {}, "status"), " field.");
  all.sort((one, other) => other.count - one.count);
  const rest = all.length > STATUS_ROWS_MAX ? all.slice(STATUS_ROWS_MAX - 1) : [];
  const rows = all.slice(0, all.length - rest.length).toSorted((one, other) => Number(one.code) - Number(other.code));
  if (rest.length) rows.push({ code: "Other", count: totalCount(rest) });
  return h(
    "ul.statuses",
    {},
    rows.map(({ code, count }) => {
      const share = count / totalCount(all);
      const tone = /^5\d\d$/.test(code) ? "bad" : /^[23]\d\d$/.test(code) ? "" : "plain";
      return h("li", {}, h("b", {}, code), " ", meter(share, tone), h("span", {}, compact(count)), " ", h("span.unit", {}, percent(share)));
    }),
  );
}

/**
 * @param {Statistics} statistics of a query with `below` and `slo`
 * @param {"example" | "chosen"} origin missing an objective that nobody chose is no reason for a color
 */
export function errorBudget({ slo, count }, origin) {
  if (!slo) return null;
  const bad = Math.round(slo.spent * slo.budget);
  const [tone, verdict] = { met: ["good", "Met"], missed: ["bad", "Missed"], within_bounds: ["warn", "Too close to tell"] }[slo.state];
  const shownTone = origin === "chosen" ? tone : "plain";
  const allowed = `the budget for this range is ${whole(Math.floor(slo.budget))}`;
  const overspent = slo.spent >= 2 ? ` (${growth(slo.spent)} spent)` : "";
  return h(
    "div.budget",
    {},
    h(
      "p",
      {},
      h("strong", {}, percent(Math.max(0, 1 - slo.spent))),
      ` of the error budget remains${overspent}`,
      h(`span.chip.${shownTone}`, {}, verdict),
    ),
    meter(1 - slo.spent, origin === "chosen" ? tone : ""),
    h("p", {}, `${percent(1 - bad / count)} of requests were good. ${whole(bad)} failed or were too slow, and ${allowed}.`),
  );
}
