// The response fields that the page reads, and the types that its modules share. /openapi.json describes the responses in full.

interface Period {
  from: string;
  to: string;
}
interface Bucket {
  low_ms: number;
  high_ms: number;
  count: number;
}
interface Statistics {
  count: number;
  sum_ms: number;
  average_ms: number;
  min_ms: number;
  median_ms: number;
  max_ms: number;
  quantiles: { q: number; value_ms: number }[];
  error_count: number | null;
  error_rate: number | null;
  statuses: Record<string, number> | null;
  estimated?: boolean;
  histogram?: Bucket[];
  below?: { limit_ms: number };
  slo?: { objective: number; state: "met" | "missed" | "within_bounds"; budget: number; spent: number };
}
interface Change {
  ratio: number | null;
  direction: "higher" | "lower" | "within_bounds";
  is_significant?: boolean;
}
interface Comparison {
  before: Statistics;
  count: Change;
  median: Change;
  quantiles: Change[];
  error_rate?: Change;
}
interface Compared extends Statistics {
  change?: Comparison;
}
interface RangeResponse extends Period {
  cut?: { asked: Period; window: string };
}
interface TopRow extends Compared {
  app_id?: string;
  route?: string;
  value?: string;
  curve?: (number | null)[];
}
interface TopResponse extends RangeResponse {
  app_count: number;
  apps: TopRow[];
  route_count?: number;
  routes?: TopRow[];
  count_without_route?: number;
  group_count?: number;
  groups?: TopRow[];
  count_without_label?: number;
  overflowed?: boolean;
  curves?: Period;
  total?: Statistics;
  change?: Comparison;
}
interface Point extends Period, Statistics {}
interface SeriesResponse extends RangeResponse {
  points: Point[];
}
interface SummaryResponse extends RangeResponse, Compared {}
interface AppsResponse {
  apps: { app_id: string; first_hour: string; last_hour: string }[];
  next: string | null;
}
interface LabelsResponse {
  labels: { name: string }[];
  split_environments?: boolean;
}
interface LabelValuesResponse {
  values: { value: string }[];
}
interface Deploy {
  version: string;
  first_seen: string;
  took_over: string | null;
  previous: string | null;
}
interface DeploysResponse extends Period {
  deploys: Deploy[];
  truncated: boolean;
}
interface VersionRow {
  route?: string;
  current: Statistics | null;
  baseline: Statistics | null;
  significant: Record<"errors" | "median" | "p95" | "p99", "worse" | "better" | null>;
}
interface CompareResponse {
  side_by_side?: boolean;
  total: VersionRow;
  routes: VersionRow[];
}
interface Origin {
  app_id: string;
  target: string | null;
  shared?: boolean;
  operation?: string;
}
interface Finding {
  app_id: string;
  problem: string;
  since: string;
  began_earlier: boolean;
  route: string | null;
  of_route: boolean;
  cause?: { label: string; value: string } | null;
  on_all_routes?: boolean;
  deploy?: { version: string; first_seen: string; rollback?: boolean } | null;
  detail?: string;
  notice?: string;
  id?: string | null;
  origin?: Origin | null;
  origin_detail?: string;
  load_detail?: string;
  acknowledged?: { by: string; at: string };
  via?: string[];
  target?: string;
}
interface Incident extends Finding {
  severity?: "critical" | "warning";
  severity_reason?: string;
  page?: string;
  recovered_after?: Finding["deploy"];
  notified?: { at: string; event: string }[];
  until: string | null;
  ending: string | null;
}
interface Mute {
  app_id: string | null;
  prefix: string | null;
  until: string | null;
}
interface MuteList {
  mutes: Mute[];
}
interface IncidentList {
  incidents: Incident[];
  truncated: boolean;
}
interface ObjectiveStatus {
  route: string | null;
  environment?: string;
  objective: number;
  below_ms: number | null;
  budget: { days: number; count: number; bad_count: number; remaining: number | null } | null;
}
interface ObjectiveList {
  objectives: ObjectiveStatus[];
}
interface Exemplar {
  app_id: string;
  timestamp: string;
  response_time_ms: number;
  route: string | null;
  status: number | null;
  trace_id: string | null;
  error_message: string | null;
  error_group: string | null;
  labels: Record<string, string>;
}
interface ExemplarList {
  exemplars: Exemplar[];
  error_messages: boolean;
}
interface CallStatistics extends Statistics {
  calls_per_request: number | null;
  ms_per_request: number | null;
}
interface Calls extends CallStatistics {
  caller: string;
  target: string;
  app_id: string | null;
  app_ids: string[];
  shared_as?: string;
  operations?: (CallStatistics & { operation: string })[];
  more_operations?: boolean;
}
interface CallList extends RangeResponse {
  calls: Calls[];
  truncated: boolean;
  enabled: boolean;
}
interface LinkList {
  links: { name: string; url: string }[];
}
interface RouteMatch {
  app_id: string;
  route: string;
}
interface AttentionResponse {
  at: string;
  latest_round?: boolean;
  app_count: number;
  flagged_count: number;
  all_silent?: boolean;
  apps: Finding[];
  unchecked?: { detail: string };
  unavailable?: string;
}
interface IngestResponse {
  accepted: number;
  duplicate: number;
  rejected: number;
  errors: { line: number; message: string }[];
  warnings?: string[];
}

interface NodeResponse {
  id: number;
  name: string;
  http_addr: string;
  alive: boolean;
  standing: string;
  version: string | null;
}
interface PartitionResponse {
  id: number;
  leader: number | null;
  replicas: number[];
  voters: number[];
  learners: number[];
  lag_events: number | null;
  log_bytes: number;
}
interface ClusterResponse {
  node_id: number;
  notice?: string;
  nodes: NodeResponse[];
  partitions: PartitionResponse[];
  disk_used_bytes: number | null;
  settings: { relative_accuracy: number; replication_factor: number };
  security: { needs_key: boolean; https: boolean; nodes_encrypted: boolean; warnings: string[] };
}
interface ClusterWarning {
  code: string;
  /** Commands are between backticks. */
  detail: string;
  /** Absent if the warning is about the whole cluster. */
  node?: string;
}
interface SourceStatus {
  name: string;
  topic: string;
  state: "starting" | "running" | "retrying" | "paused" | "stopped";
  node: number | null;
  lag_records: number | null;
  accepted: number | null;
  rejected: number | null;
  last_rejection: string | null;
  error: string | null;
}
interface SourceStatuses {
  sources: SourceStatus[];
}
interface NotificationHealth {
  open_incidents: number;
  receivers: number;
  failing: { name: string; since: string; pending: number; error: string }[];
  muted: boolean;
  detection?: { detail: string }[];
}
/** `apps` has the first of the `count` apps. `receivers` counts only those that get incidents. */
interface UncoveredApps {
  apps: string[];
  count: number;
  receivers: number;
}
interface QuarantineResponse {
  entries: { partition: number; offset: number; events: number; bytes: number; reason: string }[];
}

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
type ChartKind = "Rate" | "Errors" | "Duration";
/** What the time charts of a view share. */
interface ChartOptions {
  /** Replaces the name that screen readers announce. */
  title?: string;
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
  draw?: (plot: uPlot, color: (name: string) => string) => void;
}

/** Everything that a link stores. An empty string stands for the default. */
type State = Record<
  | "view"
  | "around"
  | "incident"
  | "app"
  | "route"
  | "label"
  | "split"
  | "version"
  | "baseline"
  | "env"
  | "range"
  | "from"
  | "to"
  | "date"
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
/** `rates` has the requests per second of each row, by name. `latest` is present if the range has no events. */
interface RankingResult {
  top: TopResponse;
  rates: Map<string, number>;
  params: Params;
  latest?: Extent;
}
/** The time that has events. `span` is absent if there are none. `isComplete` is false if there were too many apps to check. */
interface Extent {
  span?: Span;
  isComplete: boolean;
}
/** Has `latest` instead of `summary` if the range has no events. */
interface SummaryResult {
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
}
/** `valueCount` includes the values that have no line. */
interface Split {
  timeline: Timeline;
  lines: SplitLine[];
  valueCount: number;
}
/** `points` is absent if the query failed. */
interface HoursResult {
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
  curves?: { split?: Split };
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
}
/** An incident, which is absent if it was not found, with all incidents of its page. `evidence` arrives later, and never for a notice. */
interface Fault {
  incident?: Incident;
  members: Incident[];
  evidence?: Evidence;
}
/** A part is absent if its query failed. */
interface Evidence {
  /** The requests that the incident's numbers describe. */
  symptom?: Timeline;
  /** The calls to the origin, or the requests with the label that is the cause. */
  blamed?: { name: string; timeline: Timeline };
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
  metricsOnly?: { apps: string[]; apps_with_spans?: string[] };
}
interface ClusterData {
  status: { cluster?: ClusterResponse };
  quarantined: { quarantine?: QuarantineResponse };
  kafka: { statuses?: SourceStatuses };
  notifications?: NotificationHealth;
  uncovered?: UncoveredApps;
}
