// The sortable table of apps, routes or the values of a label.

import { problemChip } from "./attention.js";
import { h } from "./dom.js";
import { compact, countText, duration, elapsed, percent, throughput, visibleName } from "./format.js";
import { PERCENTILES, changeTone, errorRateText, latencyAmount, latencyBadge, rateBadge, sumMark } from "./statistics.js";
import { rejectionRate, rejectsMore } from "./statuses.js";
import { amount, head, meter, nameText, table } from "./widgets.js";

/** This error rate is red even if it has not risen, as in a new app. */
const HIGH_ERROR_RATE = 0.05;
/** A row whose own rate is this many times its part of the total had requests for only a part of the time. */
const BURST_RATIO = 1.2;

/** @param {TopRow} row */
export function rowName(row) {
  return row.value ?? row.route ?? row.app_id ?? "";
}

/** Starts at zero, so that noise looks flat. @param {(number | null)[]} values @param {Tone} tone */
function sparkline(values, tone) {
  const known = values.filter(value => value !== null);
  // A steady line is in the middle.
  const largest = Math.max(...known, (2 * known.reduce((sum, value) => sum + value, 0)) / known.length) || 1;
  const moves = values.map((value, index) => {
    if (value === null) return "";
    const position = `${((100 * (index + 0.5)) / values.length).toFixed(1)} ${(22 - (20 * value) / largest).toFixed(1)}`;
    // A line of zero length is a dot.
    return values[index - 1] == null ? `M${position}h0` : `L${position}`;
  });
  return h(
    `svg.sparkline.${tone}`,
    { viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": "true" },
    h("path", { d: moves.join("") }),
  );
}

/** @param {string} name of a percentile */
function latencyCell(name) {
  return (/** @type {TopRow} */ row) => latencyAmount(row, PERCENTILES[name].of(row));
}

/** Points out a slow tail that the column of changes does not show. @param {TopRow} row */
function tailCell(row) {
  const hasRisen = (/** @type {string} */ name) => changeTone(row.change && PERCENTILES[name].change(row.change)) === "bad";
  return [hasRisen("p99") && !hasRisen("p95") && [latencyBadge(row, "p99"), " "], latencyCell("p99")(row)];
}

/** Any app has some errors, so only a significant rise or a high rate is red. @param {TopRow} row */
function errorCell(row) {
  const isBad = changeTone(row.change?.error_rate) === "bad" || (row.error_rate ?? 0) >= HIGH_ERROR_RATE;
  return h(`span.errors.${isBad ? "bad" : row.error_rate ? "" : "plain"}`, {}, errorRateText(row));
}

/** @param {TopRow} row */
function rejectionCell(row) {
  const rate = rejectionRate(row);
  return h(`span.errors.${rejectsMore(row, row.change?.before) ? "warn" : rate ? "" : "plain"}`, {}, row.statuses ? percent(rate) : "–");
}

/**
 * Adds the rate at which a load test or a stopped app really ran.
 * @param {number | undefined} rate @param {ActiveRate | undefined} own @param {number} largest selects the unit @returns {Child}
 */
function rateCell(rate, own, largest) {
  if (rate === undefined) return "–";
  const isBurst = own && own.perSecond >= BURST_RATIO * rate;
  const burst = isBurst && [" ", h("small.burst", {}, `${throughput(own.perSecond).join(" ")} for ${elapsed(own.activeMs)}`)];
  return [amount(throughput(rate, largest)), burst];
}

/**
 * @param {TopRow[]} rows
 * @param {object} options
 * @param {string} options.subject the heading of the first column
 * @param {string} [options.title]
 * @param {string} [options.selected] the name of a row to highlight
 * @param {Map<string, number>} [options.rates] requests per second, by name
 * @param {Map<string, ActiveRate>} [options.ownRates] over the time in which each row has events
 * @param {Map<string, Finding>} options.findings by name
 * @param {{by: string, order: string}} options.sorting
 * @param {(by: string) => string} options.sortHref
 * @param {(name: string, row: TopRow) => string} options.rowHref
 * @param {(app: string) => string} [options.appHref] adds the app to each route
 */
export function rankingTable(rows, { subject, title = `${subject}s`, selected, rates, ownRates, findings, ...navigation }) {
  const { sorting, sortHref, rowHref, appHref } = navigation;
  const largestRate = Math.max(0, ...(rates?.values() ?? []));
  const largestSum = Math.max(...rows.map(row => row.sum_ms)) || 1;
  const rateOf = (/** @type {string} */ name) => rateCell(rates?.get(name), ownRates?.get(name), largestRate);
  /** A phone has no room for the wide columns. @type {[by: string, label: string, classes: string, cell: (row: TopRow) => Child][]} */
  const allColumns = [
    ["count", "Requests", "wider", row => countText(row)],
    ["rate", "Rate", "wide", row => [rateBadge(row.change), " ", rateOf(rowName(row))]],
    ["error_rate", "Errors", "", errorCell],
    ["", "4xx", "wide", rejectionCell],
    ["median", "Median", "wide", latencyCell("median")],
    ["p95", "p95", "", latencyCell("p95")],
    ["p99", "p99", "wide", tailCell],
    ["sum", "Total time", "wide", row => [sumMark(row), amount(duration(row.sum_ms)), meter(row.sum_ms / largestSum, "wider")]],
    ["p95_change", "p95 change", "versus", row => latencyBadge(row, "p95")],
  ];
  const columns = allColumns.filter(([, label]) => (label !== "4xx" || rows.some(rejectionRate)) && (label !== "Rate" || rates));
  const sortHead = (/** @type {string} */ by, /** @type {string} */ label, /** @type {string} */ classes) =>
    h(
      `th.${classes}`,
      { scope: "col", "aria-sort": sorting.by === by && (sorting.order === "asc" ? "ascending" : "descending") },
      by ? h("a", { href: sortHref(by) }, label) : label,
    );
  const body = rows.map(row => {
    const name = rowName(row);
    const finding = findings.get(name);
    const nameLink = h("a", { href: rowHref(name, row), title: visibleName(name) }, nameText(name));
    const lost = row.coverage?.lost ? h("span.chip.warn", {}, `${compact(row.coverage.lost)} lost`) : undefined;
    const app = row.app_id ?? "";
    const appLine = appHref && h("a.owner", { href: appHref(app), title: visibleName(app) }, nameText(app));
    return h(
      "tr",
      { "aria-current": name === selected && "true" },
      h("th.name", { scope: "row" }, h("div", {}, nameLink, finding && problemChip(finding), lost), appLine),
      columns.map(([, , classes, cell]) => h(`td.number.${classes}`, {}, cell(row))),
      h("td.curve.wide", {}, sparkline(row.curve ?? [], finding?.problem === "slower" ? "warn" : "plain")),
    );
  });
  const heads = columns.map(([by, label, classes]) => sortHead(by, label, `number.${classes}`));
  return table(title, [sortHead("name", subject, "name"), heads, head("p95 trend", "curve.wide")], body);
}
