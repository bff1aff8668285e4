// The response fields that the page reads. /openapi.json describes the responses in full.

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
  /** A histogram has not reported that extreme. */
  min_unknown?: boolean;
  sum_estimated?: boolean;
  /** The failures without a duration. */
  untimed_count?: number;
  max_unknown?: boolean;
  quantiles: { q: number; value_ms: number }[];
  error_count: number | null;
  error_rate: number | null;
  statuses: Record<string, number> | null;
  estimated?: boolean;
  /** Some of the events were generated from histogram buckets. */
  from_buckets?: boolean;
  histogram?: Bucket[];
  below?: { limit_ms: number };
  slo?: { state: BudgetState; undecided_reason?: string; budget: number; spent: number; spent_low: number; spent_high: number };
}
type Verdict = "worse" | "better" | "undecided_buckets" | "undecided_few_requests" | "undecided_chance" | "same";
interface Change {
  ratio: number | null;
  direction: "higher" | "lower" | "within_bounds";
  is_significant?: boolean;
  /** Absent for the count. */
  verdict?: Verdict;
  undecided_reason?: string;
}
interface Comparison {
  undecided_reason?: string;
  before: Statistics;
  count: Change;
  median: Change;
  quantiles: Change[];
  error_rate?: Change;
}
interface Compared extends Statistics {
  change?: Comparison;
}
interface Coverage {
  lost?: number;
  lost_by_reason?: Record<string, number>;
  lost_by_app?: Record<string, number>;
  without_outcome?: number;
  read_until?: string;
  labels_apart?: { label: string; dropped?: boolean; hours: Period[] }[];
}
interface Covered {
  coverage?: Coverage;
  compared_coverage?: Coverage;
}
interface RangeResponse extends Period {
  cut?: { asked: Period; window: string };
}
interface TopRow extends Compared {
  app_id?: string;
  route?: string;
  value?: string;
  curve?: (number | null)[];
  coverage?: Coverage;
}
interface ComparedRange extends RangeResponse {
  compared?: Period;
  compared_incomplete?: { reason: "first_data" | "retention"; data_from: string };
  /** Set by the page, not by the API: the changes were removed, because the earlier period is mostly empty. */
  hidesChanges?: boolean;
}
interface TopResponse extends ComparedRange, Covered {
  app_count: number;
  apps: TopRow[];
  route_count?: number;
  routes?: TopRow[];
  count_without_route?: number;
  group_count?: number;
  groups?: TopRow[];
  count_without_label?: number;
  notices?: string[];
  overflowed?: boolean;
  curves?: Period;
  total?: Statistics;
  change?: Comparison;
}
interface Point extends Period, Statistics, Covered {}
interface SeriesResponse extends RangeResponse, Covered {
  points: Point[];
  missing_points?: Period[];
}
interface SummaryResponse extends ComparedRange, Compared {}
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
  rollback?: boolean;
}
interface DeploysResponse extends Period {
  deploys: Deploy[];
  versions?: string[];
  truncated: boolean;
}
type VersionTest = "errors" | "average" | "median" | "p95" | "p99";
interface VersionRow {
  route?: string;
  current: Statistics | null;
  baseline: Statistics | null;
  verdicts: Record<"overall" | VersionTest, Verdict | null> & { undecided_reason?: string } | null;
}
interface CompareResponse {
  side_by_side?: boolean;
  verdict: Verdict | null;
  undecided_reason?: string;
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
  recovering_since?: string;
  /** Set by the page for the entries of `watching`. */
  isWatched?: boolean;
  /** Set by the page in the list of a past time. */
  isPast?: boolean;
  measured_at?: string;
  until?: string | null;
  severity?: "critical" | "warning";
  muted?: boolean;
  route: string | null;
  of_route: boolean;
  cause?: { label: string; value: string } | null;
  contrast?: { share: number; others_share: number };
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
  from_buckets?: boolean;
  target?: string;
}
interface Incident extends Finding {
  severity_reason?: string;
  page?: string;
  recovered_after?: Finding["deploy"];
  notified?: { at: string; event: string }[];
  actions?: { at: string; action: string; by?: string }[];
  until: string | null;
  ending: string | null;
}
interface Mute {
  app_id: string | null;
  prefix: string | null;
  problem?: string;
  route?: string;
  until: string | null;
}
interface MuteList {
  mutes: Mute[];
}
/** What a list cannot show. */
interface Gap {
  reason: string;
  detail: string;
}
interface IncidentList {
  gaps?: Gap[];
  incidents: Incident[];
  truncated: boolean;
}
interface ObjectiveTarget {
  app_id: string | null;
  prefix?: string | null;
  route: string | null;
  environment?: string;
}
interface ObjectiveStatus extends ObjectiveTarget {
  objective: number;
  below_ms: number | null;
  service_hours?: { hours: string; days: string; tz: string };
  budget: (Budget & { days: number }) | null;
}
interface ObjectiveList {
  objectives: ObjectiveStatus[];
}
/** `app_id` is absent only in the row that the page adds for a prefix without requests. */
interface Budget {
  app_id?: string;
  count: number;
  bad_count: number;
  bad_count_low?: number;
  bad_count_high?: number;
  remaining: number | null;
  state?: BudgetState;
  without_outcome?: number;
  undecided_reason?: string;
  staging_count?: number;
  coverage?: Coverage;
}
type BudgetState = "met" | "missed" | "within_bounds";
interface BudgetedObjective extends ObjectiveStatus {
  budgets: Budget[];
}
interface BudgetList extends RangeResponse {
  objectives: BudgetedObjective[];
  gaps?: Gap[];
}
interface Exemplar {
  app_id: string;
  timestamp: string;
  response_time_ms: number;
  untimed?: boolean;
  route: string | null;
  status: number | null;
  trace_id: string | null;
  error_message: string | null;
  error_group: string | null;
  labels: Record<string, string>;
}
interface ExemplarList {
  gaps?: Gap[];
  exemplars: Exemplar[];
  error_messages: boolean;
}
interface CallStatistics extends Statistics {
  calls_per_request: number | null;
  ms_per_request: number | null;
  earlier_ms_per_request?: number;
  /** Present only in the list of a route. */
  unattributed_share?: number;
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
  gaps?: Gap[];
  calls: Calls[];
  truncated: boolean;
  enabled: boolean;
  /** Present only in the list of a route whose app has calls. */
  unattributed_share?: number;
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
  /** Set by the page if the time range has ended. */
  isPast?: boolean;
  /**
   * Set by the page for one app, or if `apps` is empty: the incidents that were closed by hand, whose problems may last. Absent if it is
   * not known whether there are any.
   */
  closed?: Incident[];
  latest_round?: boolean;
  app_count: number;
  flagged_count: number;
  all_silent?: boolean;
  apps: Finding[];
  others?: Finding[];
  watching?: Finding[];
  unchecked?: { detail: string };
  unavailable?: string;
  /** Set by the page if `unavailable` is the error of the request. */
  hasFailed?: boolean;
}
/** `histograms` has an entry for each listed app that sends request histograms, and for some apps that have events. */
interface MetricsOnly {
  apps: string[];
  apps_with_spans?: string[];
  histograms?: Record<string, { switched: boolean; advice: string | null }>;
}
interface IngestResponse {
  accepted: number;
  duplicate: number;
  rejected: number;
  errors: { line: number; message: string }[];
  warnings?: string[];
}

type Outage = Record<"cause" | "effect", string>;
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
  term: number;
  lag_events: number | null;
  log_bytes: number;
}
interface ReplicaPosition {
  node: number;
  partition: number | null;
  term: number;
  applied_offset: number | null;
}
interface ReplicaPositions {
  metadata_leader: number | null;
  replicas: ReplicaPosition[];
}
interface ClusterResponse {
  node_id: number;
  notice?: string;
  nodes: NodeResponse[];
  partitions: PartitionResponse[];
  disk_used_bytes: number | null;
  settings: { relative_accuracy: number; replication_factor: number };
  security: { needs_key: boolean; https: boolean; nodes_encrypted: boolean; insecure?: boolean; warnings: string[] };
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
  prometheus?: {
    lag_seconds: number | null;
    history_percent: number | null;
    skipped: { app_id: string; reason: string; requests: number }[];
    left_out: string[];
    advice: string[];
  };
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
