// What the page reads of the node's answers, which /openapi.json describes in full, and the types that its modules share.

interface Times {
  from: string;
  to: string;
}
interface Numbers {
  count: number;
  late: number;
  average_ms: number;
  median_ms: number;
  min_ms: number;
  max_ms: number;
  quantiles: { q: number; value_ms: number; low_ms: number; high_ms: number }[];
}
interface Change {
  ratio: number | null;
  direction: "higher" | "lower" | "within_bounds";
}
interface Comparison {
  before: Numbers;
  count: Change;
  average: Change;
  median: Change;
  quantiles: Change[];
}
interface Compared extends Numbers {
  change?: Comparison;
}
interface Covered extends Times {
  compared?: Times;
  cut?: { asked: Times; window: string };
}

interface TopApp extends Compared {
  app_id: string;
  curve?: (number | null)[];
}
interface TopAnswer extends Covered {
  app_count: number;
  apps: TopApp[];
  total?: Numbers;
  change?: Comparison;
}
interface Point extends Times, Numbers {}
interface SeriesAnswer extends Covered {
  points: Point[];
}
interface SummaryAnswer extends Covered, Compared {}
interface HourAnswer extends Numbers {
  hour: string;
  state: "open" | "sealed" | "amended";
}
interface AppsAnswer {
  apps: { app_id: string; first_hour: string; last_hour: string }[];
  next: string | null;
}

interface NodeAnswer {
  id: number;
  name: string;
  http_addr: string;
  alive: boolean;
  standing: string;
  version: string | null;
}
interface PartitionAnswer {
  id: number;
  leader: number | null;
  replicas: number[];
  voters: number[];
  learners: number[];
  lag_events: number | null;
  log_bytes: number;
}
interface ClusterAnswer {
  node_id: number;
  nodes: NodeAnswer[];
  partitions: PartitionAnswer[];
  disk_used_bytes: number | null;
  settings: { relative_accuracy: number; replication_factor: number };
  security: { needs_key: boolean; https: boolean; nodes_encrypted: boolean; warnings: string[] };
}
interface QuarantineAnswer {
  entries: { partition: number; offset: number; events: number; bytes: number; reason: string }[];
}

/** All that a link keeps. The empty text stands for the default. */
type Place = Record<"view" | "app" | "range" | "until" | "search" | "by" | "order" | "min" | "rows" | "tz" | "theme" | "wall", string>;
type Question = Record<string, string | number>;
type Child = Node | string | false | null | undefined | Child[];
type Attributes = Record<string, string | number | boolean | undefined | ((event: any) => void)>;
type FigureName = "average" | "median" | "p95" | "p99";
type Tone = "good" | "warn" | "bad" | "plain";
/** Yields what to show, again whenever it knows more. */
type View = (place: Place, signal: AbortSignal) => AsyncGenerator<Child>;
