//! The statistics of the busiest apps, for `/metrics`.

use crate::execute::Query;
use crate::promql::exposition;
use crate::request::Consistency;
use crate::scan::accumulator::{Criterion, Ranking, Reduction, SmallSeries};
use crate::scan::{Scan, filters};
use futures::future::BoxFuture;
use hourmark_model::domain::{EventTime, Resolution, Statistic};
use hourmark_scan::Spans;
use std::time::Duration;

/// Longer than an election, and well within the 10 s after which Prometheus would give up the node's own metrics as well.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(4);

impl Query {
    /// The metrics of the `apps_max` apps with this prefix that have the most events in the running window, as the text of a scrape.
    /// If the leaders do not respond in time, `hourmark_apps_up` reports that.
    pub fn scrape<'a>(&'a self, prefix: &'a str, apps_max: usize) -> BoxFuture<'a, String> {
        Box::pin(async move {
            // All scrapes together count as one API key, under a name that no key can have.
            let query = self.for_request(Some("/metrics"));
            let now = self.conditions().now();
            let busiest = |window: Resolution| {
                let running = window.floor(now)..window.ceil(EventTime(now.0 + 1));
                let criterion = Some(Criterion::Latency(Statistic::Count));
                let ranking = Ranking {
                    period: 0,
                    criterion,
                    is_change: false,
                    is_ascending: false,
                    small_series: SmallSeries::KEPT,
                    apps_max,
                };
                let (apps, periods) = (filters(None, prefix, ""), Spans(vec![running]));
                query.run_scan(Scan::new(apps, periods, Reduction::TopK(ranking)), &Consistency::Linearizable)
            };
            let gauge = |name, help, value| format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}\n");
            let up =
                |value| gauge("hourmark_apps_up", "1 if the statistics of apps could be read, otherwise 0.", value);
            let Ok(Ok((found, _))) = tokio::time::timeout(SCRAPE_TIMEOUT, self.in_windows(busiest)).await else {
                return up(0);
            };
            let left_out = found.series_count - found.series.len() as u64;
            let left_out = gauge(
                "hourmark_apps_left_out",
                "Number of apps that have events in the window but are omitted from this scrape.",
                left_out,
            );
            let sketch = self.settings().sketch.clone();
            up(1) + &left_out + &query.compute(move || exposition(&found.series, &sketch)).await
        })
    }
}
