//! Finds the apps that have more routes than fit.

use hourmark_model::domain::{Hour, Minute, ROUTES_MAX, Route};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::scan::accumulator::{Ranking, Reduction, SmallSeries};
use hourmark_query::scan::{Scan, filters};
use hourmark_scan::{RouteFilter, Spans};

const NAMED_APPS_MAX: usize = 5;

/// Returns a warning if apps have events in the route `(other)` in this hour or the one before.
pub async fn overflow(query: &Query, hour: Hour) -> Result<Option<String>, Error> {
    let period = Minute::of(Hour(hour.0.saturating_sub(1)))..Minute::all_of(hour).end;
    let by_name = Ranking {
        period: 0,
        criterion: None,
        is_change: false,
        is_ascending: true,
        small_series: SmallSeries::KEPT,
        apps_max: NAMED_APPS_MAX,
    };
    let scan = Scan::new(filters(None, "", ""), Spans(vec![period]), Reduction::TopK(by_name));
    let (found, _) =
        query.run_scan(Scan { routes: RouteFilter::One(Route::other()), ..scan }, &Consistency::Linearizable).await?;
    let mut names: Vec<_> = found.series.iter().map(|series| format!("{:?}", series.app.as_str())).collect();
    let more = found.series_count.saturating_sub(names.len() as u64);
    names.extend((more > 0).then(|| format!("and {more} more")));
    Ok((!names.is_empty()).then(|| {
        format!(
            "recent events of {} count in the route {}. Unless a route was erased, the limit of {ROUTES_MAX} routes is reached; \
             merge similar routes with `hourmark template add`",
            names.join(", "),
            Route::OTHER
        )
    }))
}
