// The queries about labels, deploys and environments. Every view must work without their results.

import { ifAvailable, query, serverNow } from "./api.js";
import { DAY, HOUR, MINUTE, iso, localTime, parseLocalTime, spanOf } from "./components/format.js";
import { rowName } from "./components/ranking.js";
import { SPLIT_COLORS } from "./components/split.js";
import { isApart, ratesEnd, stepOf } from "./components/timeline.js";
import { STEPS, curveStep, rangeParams, rankingParams, rankingSource, readCurves, readRange, rowsOf } from "./sources.js";
import { canGroupBy } from "./state.js";

/** Their tables come first. */
const STANDARD_LABELS = ["version", "instance", "region", "environment"];
/** Marks the events that were generated from histograms. The page marks their numbers instead of offering a breakdown. */
const BUCKETS_LABEL = "from_buckets";
/** The most values in a dropdown. */
const CHOICES_MAX = 200;

/** @param {State} state @param {string} path @param {Params} params @param {AbortSignal} signal @returns {Promise<any>} */
function readIfAvailable(state, path, params, signal) {
  return ifAvailable(readRange(state, range => query(path, { app_id: state.app, ...params, ...range }, signal)));
}

/** @param {State} state @param {AbortSignal} signal */
async function readEnvironments(state, signal) {
  /** @type {LabelValuesResponse | undefined} */
  const response = await readIfAvailable(state, "v1/labels/values", { name: "environment", limit: CHOICES_MAX }, signal);
  return response?.values.map(({ value }) => value).filter(value => value !== "(other)") ?? [];
}

/**
 * Lists the labels of the app, and ranks the values of those that the view can show.
 * @param {State} state @returns {Source<LabelsResult>}
 */
export function labelsSource(state) {
  return {
    key: ["labels", state.label, rankingSource(state, "version").key],
    isOptional: true,
    async load(signal) {
      /** @type {LabelsResponse | undefined} */
      const response = await readIfAvailable(state, "v1/labels", {}, signal);
      const found = response?.labels.map(({ name }) => name).filter(name => name !== BUCKETS_LABEL) ?? [];
      const names = [...new Set([...STANDARD_LABELS.filter(name => found.includes(name)), ...found.toSorted()])];
      const mayMix = names.includes("environment") && !response?.split_environments;
      const environments = mayMix ? await readEnvironments(state, signal) : [];
      const tables = [];
      // One at a time, so that a dozen labels do not delay the charts.
      for (const name of names.filter(one => canGroupBy(state, one))) {
        tables.push({ name, ranking: await ifAvailable(rankingSource(state, name).load(signal, () => {})) });
      }
      return { names, tables, environments };
    },
  };
}

/**
 * Lists the deploys, and compares two versions: by default, the newest one and its predecessor.
 * @param {State} state @returns {Source<VersionsResult>}
 */
export function versionsSource(state) {
  // The comparison is by route.
  const canCompare = canGroupBy(state, "route");
  return {
    key: ["versions", state.app, state.version, state.baseline, canCompare, rangeParams(state, MINUTE)],
    isOptional: true,
    async load(signal) {
      /** @type {DeploysResponse | undefined} */
      const response = await readIfAvailable(state, "v1/deploys", {}, signal);
      const deploys = response?.deploys ?? [];
      const deploysFrom = response?.truncated ? Date.parse(response.from) : undefined;
      const choices = response?.versions?.slice(0, CHOICES_MAX) ?? [];
      const version = state.version || choices[0];
      const previous = deploys.findLast(deploy => deploy.version === version)?.previous;
      const baseline = [state.baseline, previous, choices[choices.indexOf(version) + 1], ...choices].find(one => one && one !== version);
      if (!canCompare || !version || !baseline) return { deploys, deploysFrom, choices };
      const comparison = await readIfAvailable(state, "v1/compare", { version, baseline }, signal);
      return { deploys, deploysFrom, choices, pair: { version, baseline }, comparison };
    },
  };
}

/**
 * Returns the start of a step of a curve. Days and weeks start in the time zone.
 * @param {number} from @param {string} step @param {number} index
 */
function stepStart(from, step, index) {
  if (STEPS[step] <= HOUR) return (Math.floor(from / STEPS[step]) + index) * STEPS[step];
  const day = new Date(localTime(from).slice(0, 10));
  const daysSinceStart = step === "week" ? (day.getUTCDay() + 6) % 7 : 0;
  return parseLocalTime(iso(day.getTime() - daysSinceStart * DAY + index * STEPS[step]).slice(0, 16));
}

/** Returns a row's curve by the starts of its steps. @param {{top: TopResponse, step: string}} curves @param {string} name */
function curveByTime({ top, step }, name) {
  const curve = rowsOf(top).find(row => rowName(row) === name)?.curve ?? [];
  const { from } = spanOf(top.curves ?? top);
  return new Map(curve.map((value, index) => [stepStart(from, step, index), value]));
}

/** Loads the charts of the first rows of a label's table. @param {State} state @returns {Source<DetailData["curves"]>} */
export function splitSource(state) {
  const ranking = rankingParams(state, state.split);
  return {
    key: ["split", ranking, rangeParams(state, MINUTE)],
    isOptional: true,
    async load(signal) {
      const read = (/** @type {string} */ curve) =>
        readCurves(state, ranking, { curve, limit: SPLIT_COLORS.length }, curveStep(state), signal);
      const [counts, errors, p95] = (await ifAvailable(Promise.all(["count", "error_rate", "p95"].map(read)))) ?? [];
      const names = counts ? rowsOf(counts.top).map(rowName) : [];
      if (!names.length) return { coverage: counts?.top.coverage };
      const range = spanOf(counts.top.curves ?? counts.top);
      const starts = [...curveByTime(counts, names[0]).keys()];
      const spans = starts.map((start, index) => ({ from: Math.max(start, range.from), to: starts[index + 1] ?? range.to }));
      const now = serverNow();
      const readUntil = ratesEnd(counts.top, now, state.app);
      const steps = spans.map(span => ({ ...stepOf(span, 0, now, readUntil), isMissing: isApart(counts.top, span) }));
      const lines = names.map(value => {
        // A new minute may begin between the queries, so their steps are matched by time.
        const byTime = [counts, errors, p95].map(one => curveByTime(one, value));
        const curves = byTime.map(curve => starts.map(start => curve.get(start) ?? null));
        const rates = steps.map((step, index) => (step.isMissing ? null : stepOf(step, curves[0][index] ?? 0, now, readUntil).rate));
        const isFromBuckets = rowsOf(p95.top).some(row => rowName(row) === value && row.from_buckets);
        return { value, isFromBuckets, counts: curves[0], rates, errors: curves[1], p95: curves[2] };
      });
      const timeline = { ...range, stepMs: STEPS[counts.step], steps };
      return { split: { timeline, lines, valueCount: counts.top.group_count ?? 0 }, coverage: counts.top.coverage };
    },
  };
}

/** Lists the environments, if they are part of the apps' names. @param {State} state @returns {Source<string[]>} */
export function environmentsSource(state) {
  return {
    key: ["environments", rangeParams(state, MINUTE)],
    isOptional: true,
    // The query reads all apps, and its result rarely changes.
    keepMs: MINUTE,
    async load(signal) {
      /** Hardly any app has this prefix, so the query only reads the setting. @type {LabelsResponse | undefined} */
      const response = await ifAvailable(query("v1/labels", { prefix: "~" }, signal));
      return response?.split_environments ? readEnvironments(state, signal) : [];
    },
  };
}
