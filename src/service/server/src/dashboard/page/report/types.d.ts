// The data that `hourmark report --html` embeds in its page.

interface RunSource extends Period {
  files: string[];
  active_seconds?: number;
  /** The range of a cluster, in words. */
  period?: string;
}
interface ReportRow extends TopRow {
  rate_per_second: number | null;
  below?: { limit_ms: number; share: number };
}
interface ReportApp extends ReportRow {
  app_id: string;
  routes: ReportRow[];
  route_count: number;
  count_without_route: number;
  overflowed: boolean;
}
interface RunReport extends RunSource {
  app_count: number;
  apps: ReportApp[];
  total: ReportRow;
  change?: Comparison;
  compared?: RunSource;
  caveat?: string;
  errors: (Exemplar & { count: number })[];
  errors_uncounted: number;
  slowest: Exemplar[];
  mismatch?: string;
  missing?: { app_id: string; route: string | null }[];
  conditions: { condition: string; failed: boolean; reasons: string[]; notes?: string[] }[];
  /** Only the report of a cluster has these two fields. It has no example requests. */
  tz?: string;
  notes?: string[];
}
interface ReportItem {
  status: string;
  tone: Tone;
  subject: string;
  detail: string;
  routes?: ReportItem[];
}
interface ReportSection {
  title: string;
  items: ReportItem[];
  notes: string[];
}
/** `points` and `histogram` are empty for an app without these charts. Only the points of the total have histograms. */
interface ReportCharts {
  histogram: Bucket[];
  points: Point[];
  baseline_points: Point[];
}
/** `apps` is in the order of `report.apps`. */
interface ReportData {
  report: RunReport;
  sections: ReportSection[];
  step_ms: number;
  baseline_step_ms: number | null;
  has_selected_hours: boolean;
  total: ReportCharts;
  apps: ReportCharts[];
}
/** A significant change of one statistic. `size` grows with its factor, in either direction. */
interface Difference {
  name: string;
  cells: Child[];
  isWorse: boolean;
  size: number;
}
