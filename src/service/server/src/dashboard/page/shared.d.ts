// The types that the page's modules share: the state, the data of each view, and what charts draw.

/** A time range in ms since the Unix epoch. `to` is exclusive. */
interface Span {
  from: number;
  to: number;
}
/** One step of a timeline. `point` is absent if the step has no events, and `rate` is per second. */
interface Step extends Span {
  point?: Point;
  rate: number | null;
  isRunning: boolean;
  /** Whether a source has read too little of it for a rate. */
  isUnread: boolean;
  isMissing?: boolean;
}
/** A series with its empty steps filled in. */
interface Timeline extends Span {
  stepMs: number;
  steps: Step[];
}
/** The number of events in a period. */
interface Load extends Span {
  count: number;
}
/** The time of an incident, and its row in a tooltip. */
interface Band extends Span, TooltipRow {}
/** The period that charts compare with. It is `shiftMs` earlier. */
interface Usual {
  timeline: Timeline;
  shiftMs: number;
  name: string;
}
type ChartKind = "Rate" | "Errors" | "Response time";
/** What the time charts of a view share. */
interface ChartOptions {
  /** Replaces the name that screen readers announce. */
  title?: string;
  /** What the tooltip of a rate counts, if not requests. */
  countLabel?: string;
  isLog?: boolean;
  bands?: Band[];
  usual?: Usual;
  deploys?: Deploy[];
  onZoom?: (span: Span) => void;
  onZoomOut?: () => void;
}
interface ChartSeries {
  label: string;
  /** The name of a CSS variable, without the dashes. */
  color: string;
  values: (number | null)[];
  shape: "line" | "dashed" | "area" | "bars" | "none";
  /** Says of each value whether a tooltip marks it as an estimate. */
  estimates?: boolean[];
}
interface TooltipRow {
  label: string;
  value: string;
  color?: string;
}
interface ChartSpec extends ChartOptions {
  label: string;
  x: number[];
  /** The time that each of `x` stands for. */
  steps?: Span[];
  xRange: [number, number];
  /** Labels for an x axis that is not time. */
  xTicks?: { values: number[]; format: (value: number) => string };
  series: ChartSeries[];
  format: (value: number) => string;
  yRange?: [number, number];
  /** The y axis reaches at least this value, and never exceeds `yLimit`. */
  yAtLeast?: number;
  yLimit?: number;
  /** Returns the tooltip for an index of `x`. `y` is the value under the pointer, if the pointer is on this chart. */
  describe: (index: number, y?: number) => { title: string; rows: TooltipRow[] };
  draw?: (plot: uPlot, color: (name: string) => string, pixel: (value: number, scale: "x" | "y") => number) => void;
}

/** Everything that a link stores. An empty string stands for the default. */
type State = Record<
  | "view"
  | "around"
  | "incident"
  | "app"
  | "route"
  | "target"
  | "operation"
  | "label"
  | "split"
  | "version"
  | "baseline"
  | "env"
  | "range"
  | "from"
  | "to"
  | "date"
  | "tab"
  | "search"
  | "by"
  | "order"
  | "min"
  | "rows"
  | "compare"
  | "scale"
  | "slo"
  | "below"
  | "flagged"
  | "tz"
  | "theme"
  | "wall",
  string
>;
/** Query parameters. Empty values are omitted. */
type Params = Record<string, string | number | undefined>;
type Child = Node | string | false | null | undefined | Child[];
type Attributes = Record<string, string | number | boolean | undefined | ((event: any) => void)>;
type SubjectHref = (app: string, route: string, changes: Partial<State>) => string;
type Tone = "good" | "warn" | "bad" | "plain";

/** One part of a view's data. Equal keys mean equal requests. `load` may publish a preliminary result before it returns. */
interface Source<T> {
  key: unknown;
  /** The view is useful without this part, so `load` returns an empty result for most errors. */
  isOptional?: boolean;
  /** A result that is younger is not loaded again. */
  keepMs?: number;
  load: (signal: AbortSignal, publish: (result: T) => void) => Promise<T>;
}
interface LoadedResult {
  value: unknown;
  at: number;
  lacksEvents: boolean;
  isLocal: boolean;
  isOutdated: boolean;
}
/** A view loads its sources in parallel, and is rendered again whenever a result arrives. */
interface View<Data> {
  sources: (state: State) => { [Name in keyof Data]: Source<Data[Name]> };
  heading: (state: State, data: Partial<Data>) => Child;
  content: (state: State, data: Partial<Data>) => Child;
}
/** `activeMs` is the time that has events. `params` are those of the request that succeeded. */
interface SeriesResult {
  timeline: Timeline;
  activeMs: number;
  isHourly: boolean;
  params: Params;
}
/** A rate over the time that has events, which is `activeMs`. */
interface ActiveRate {
  perSecond: number;
  activeMs: number;
}
/** `ownRates` has the rows with dense traffic, by name. `latest` is present if the range has no events. */
interface RankingResult {
  top: TopResponse;
  ownRates: Map<string, ActiveRate>;
  params: Params;
  latest?: Extent;
}
type AllRoutesResult = Omit<RankingResult, "ownRates">;
interface BudgetRow {
  goal: BudgetedObjective;
  budget: Budget;
}
/** The time that has events. `span` is absent if there are none. `isComplete` is false if there were too many apps to check. */
interface Extent {
  span?: Span;
  isComplete: boolean;
}
/** Has `latest` instead of `summary` if the range has no events. */
interface SummaryResult {
  top: TopResponse;
  summary?: SummaryResponse;
  latest?: Extent;
}
/** A table has no `ranking` if its query failed. `environments` are those whose events the app merges. */
interface LabelsResult {
  names: string[];
  tables: { name: string; ranking?: RankingResult }[];
  environments: string[];
}
type VersionPair = Record<"version" | "baseline", string>;
/** `choices` has the newest version first. `pair` is absent if there is nothing to compare, and `comparison` also if its query failed. */
interface VersionsResult {
  deploys: Deploy[];
  /** Present if the deploys before this time were omitted. */
  deploysFrom?: number;
  choices: string[];
  pair?: VersionPair;
  comparison?: CompareResponse;
}
/** The statistics of one value of a label, for each step. */
interface SplitLine extends Record<"counts" | "rates" | "errors" | "p95", (number | null)[]> {
  value: string;
  isFromBuckets: boolean;
}
/** `valueCount` includes the values that have no line. */
interface Split {
  timeline: Timeline;
  lines: SplitLine[];
  valueCount: number;
}
/** `points` is absent if the query failed. */
interface HoursResult extends Covered {
  points?: Point[];
  params: Params;
}
interface DetailData {
  mutes?: MuteList;
  attention: AttentionResponse;
  totals: SummaryResult;
  series: SeriesResult;
  routes?: RankingResult;
  hours: HoursResult;
  curves?: Covered & { split?: Split };
  labels: LabelsResult;
  versions: VersionsResult;
  usual?: Usual;
  incidents?: IncidentList;
  objectives?: ObjectiveList;
  links?: LinkList;
  failed?: ExemplarList;
  slowest?: ExemplarList;
  calls?: CallList;
  callers?: CallList;
  routeCalls?: CallList;
  metricsOnly?: MetricsOnly;
}
/** A group of panels at the end of an app's page. `name` is its value of the parameter `tab`. */
interface DetailTab {
  name: string;
  label: Child;
  cards: Child[];
}
type CallColumn = [label: string, classes: string, cell: (calls: CallStatistics) => Child];
/** `calls` are those of one app, and `graph` has those of all apps. */
interface TargetData {
  calls: CallList;
  series: SeriesResult;
  usual?: Usual;
  graph?: CallList;
}
/** An incident, which is absent if it was not found, with all incidents of its page. `evidence` arrives later, and never for a notice. */
interface Fault {
  incident?: Incident;
  members: Incident[];
  /** Whether the API key may not read some apps, so that members and an origin can be missing. */
  isScoped?: boolean;
  evidence?: Evidence;
}
/** A part is absent if its query failed. */
interface Evidence {
  /** The requests that the incident's numbers describe. */
  symptom?: Timeline;
  /** The calls to the origin, or the requests with the label that is the cause. */
  blamed?: { name: string; timeline: Timeline; isLabel?: boolean };
  /** All requests of the origin's app, to which `deploys` belong too. */
  origin?: Timeline;
  deploys?: Deploy[];
  /** Present if the deploys before this time were omitted. */
  deploysFrom?: number;
  failed?: ExemplarList;
  slowest?: ExemplarList;
}
/** What the cards of an incident share. */
interface Story extends Fault {
  incident: Incident;
  href: SubjectHref;
  optionsFor: (app: string, timeline: Timeline) => ChartOptions;
}
interface HistoryEntry {
  at: number;
  text: string;
  tone: Tone;
  apps: string[];
}
interface IncidentData {
  mutes?: MuteList;
  fault: Fault;
  links?: LinkList;
}
/** An app, a queue that leads to apps, or a target that leads to none. */
interface MapNode {
  id: string;
  name: string;
  kind: "app" | "queue" | "target";
}
interface MapEdge {
  from: MapNode;
  to: MapNode;
  calls: Calls[];
}
/** `lines` are those of the edge's label. An idle edge has no recent calls. */
interface EdgeLook {
  tone: Tone;
  lines: string[];
  isIdle: boolean;
}
/** The last minutes of a time range, as they were known `at` this time. */
interface Present {
  attention: AttentionResponse;
  calls: CallList;
  top: TopResponse;
  /** The last minutes that sources have read, if `top` has later ones. */
  readTop?: TopResponse;
  at: number;
}
/** The present, by the parts of a graph. `origins` has the worst finding of each node's ID, and `findings` that of each app. */
interface MapHealth {
  origins: Map<string, Finding>;
  findings: Map<string, Finding>;
  callsOf: (edge: MapEdge) => Statistics[];
  requestsOf: (app: string) => Statistics[];
  rateText: (parts: Statistics[], kind: "calls" | "requests") => string;
}
interface MapData {
  graph: CallList;
  present: Present;
}
interface OverviewData {
  mutes?: MuteList;
  attention: AttentionResponse;
  ranking: RankingResult;
  series: SeriesResult;
  environments: string[];
  usual?: Usual;
  incidents?: IncidentList;
  matches?: RouteMatch[];
  metricsOnly?: MetricsOnly;
}
interface RoutesData {
  ranking: AllRoutesResult;
  environments: string[];
}
interface Health {
  /** From the last check that succeeded. It is absent if the API key may not view the cluster. */
  cluster?: ClusterResponse;
  /** The time of that check, or 0. */
  at: number;
  /** Why the cluster cannot be checked now. */
  error?: import("./api.js").ApiError;
  /** Why the view's last round of queries failed. It stays until a whole round succeeds. */
  viewError?: import("./api.js").ApiError;
  /** Absent while they are not known. */
  warnings?: ClusterWarning[];
}
/** `doubt` says why a list of problems may be incomplete, or is empty. */
interface Outlook {
  now: number;
  doubt: string;
}
/** A list shows its first `rows` rows, and `moreHref` leads to the rest. */
interface ListOptions {
  href: SubjectHref;
  rows: number;
  moreHref: string;
}
/** A Raft group. `replicas` are the nodes that are up to date. `holders` have any replica, and are all such nodes if `isComplete`. */
interface ReplicaGroup {
  leader: number | null;
  replicas: number[];
  holders: number[];
  positions: ReplicaPosition[];
  isComplete: boolean;
}
interface ClusterData {
  positions?: ReplicaPositions;
  quarantined: { quarantine?: QuarantineResponse };
  kafka: { statuses?: SourceStatuses };
  notifications?: NotificationHealth;
  uncovered?: UncoveredApps;
}
