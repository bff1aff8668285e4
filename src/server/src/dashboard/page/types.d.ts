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
  curve?: (number | null)[];
}
interface TopResponse extends RangeResponse {
  app_count: number;
  apps: TopRow[];
  route_count?: number;
  routes?: TopRow[];
  count_without_route?: number;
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
interface Traffic {
  count: number;
  error_rate: number | null;
  p95_ms: number | null;
}
interface Finding {
  app_id: string;
  problem: "failing" | "slower" | "silent";
  since: string;
  began_earlier: boolean;
  route: string | null;
  of_route: boolean;
  current: Traffic;
  usual: Traffic | null;
}
interface AttentionResponse {
  at: string;
  app_count: number;
  flagged_count: number;
  all_silent?: boolean;
  apps: Finding[];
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
/** What the time charts of a view share. `since` marks the start of a problem. */
interface ChartOptions {
  isLog?: boolean;
  since?: number;
  onZoom?: (span: Span) => void;
  onZoomOut?: () => void;
}
interface ChartSeries {
  label: string;
  /** The name of a CSS variable, without the dashes. */
  color: string;
  values: (number | null)[];
  shape: "line" | "area" | "bars" | "none";
}
interface ChartSpec extends ChartOptions {
  label: string;
  x: number[];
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
  describe: (index: number, y?: number) => { title: string; rows: { label: string; value: string; color?: string }[] };
  draw?: (plot: uPlot, color: (name: string) => string) => void;
}

/** Everything that a link stores. An empty string stands for the default. */
type State = Record<
  | "view"
  | "app"
  | "route"
  | "range"
  | "from"
  | "to"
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
type Tone = "good" | "warn" | "bad" | "plain";

/** One part of a view's data. Equal keys mean equal requests. `load` may publish a preliminary result before it returns. */
interface Source<T> {
  key: unknown;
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
