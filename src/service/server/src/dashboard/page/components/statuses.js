// Compares the statuses of two sets of requests. Quick rejections make an app look faster and more reliable than it is.

/** A status whose share moves by this much can move p95 by itself. */
const STATUS_SHIFT_MIN = 0.05;

/**
 * Returns the share of some statuses among the requests that have one.
 * @param {Statistics} statistics @param {(code: string) => boolean} matches
 */
export function statusShare({ statuses }, matches) {
  const entries = Object.entries(statuses ?? {});
  return statusTotal(entries.filter(([code]) => matches(code))) / (statusTotal(entries) || 1);
}

/** @param {string} code */
export function statusClass(code) {
  return /^[2-5]\d\d$/.test(code) ? `${code[0]}xx` : "other";
}

/** Returns the share of 4xx responses. @param {Statistics} statistics */
export function rejectionRate(statistics) {
  return statusShare(statistics, code => statusClass(code) === "4xx");
}

/** @param {Statistics | null} now @param {Statistics | null | undefined} before */
export function rejectsMore(now, before) {
  return Boolean(now && before?.statuses && rejectionRate(now) - rejectionRate(before) >= STATUS_SHIFT_MIN);
}

/** @param {Statistics | null} now @param {Statistics | null | undefined} before */
export function hasOtherStatuses(now, before) {
  if (!now?.statuses || !before?.statuses) return false;
  const gain = (/** @type {string} */ code) => statusShare(now, one => one === code) - statusShare(before, one => one === code);
  return Object.keys(now.statuses).reduce((sum, code) => sum + Math.max(gain(code), 0), 0) >= STATUS_SHIFT_MIN;
}

/** @param {[string, number][]} entries */
function statusTotal(entries) {
  return entries.reduce((total, [, count]) => total + count, 0);
}
