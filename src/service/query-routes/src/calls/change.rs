//! Compares the calls of a route with those of an earlier range, and puts the calls that have slowed the route down first.

use hourmark_query::Query;
use hourmark_query::calls::{CallSelection, Calls, CallsResponse, PerRequest};
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::response::AsOf;
use std::cmp::Ordering;

/// The operations of each target that are compared before the list is cut. Each takes 1 kB of the query's memory.
const OPERATIONS_COMPARED: usize = 200;

/// A rise moves an entry up if it is at least this part of the earlier time per request in all calls. A smaller one is often noise.
const NOTABLE_SHARE: f64 = 0.1;

/// Lists the selected calls, each with its time per request in the range `before`.
pub(super) async fn compared(
    query: &Query,
    selection: &CallSelection,
    before: TimeRange,
    consistency: &Consistency,
) -> Result<(CallsResponse, Vec<AsOf>), Error> {
    let operations_max = selection.operations_max.max(OPERATIONS_COMPARED);
    let uncut = CallSelection { limit: usize::MAX, operations_max, ..selection.clone() };
    let (mut list, as_of) = query.calls(&uncut, consistency).await?;
    match query.calls(&CallSelection { range: before, ..uncut }, consistency).await {
        Ok((earlier, _)) => {
            compare(&mut list.calls, &earlier.calls);
            list.caveats.compared = Some(earlier.times);
        }
        // The earlier range has no whole hour, and its minutes have expired.
        Err(Error::InvalidParameter(_) | Error::Undivided(_)) => {}
        Err(error) => return Err(error),
    }
    list.truncated = list.calls.len() > selection.limit;
    list.calls.truncate(selection.limit);
    for Calls { operations, .. } in &mut list.calls {
        let is_cut = operations.more_operations || operations.operations.len() > selection.operations_max;
        operations.more_operations = is_cut && selection.operations_max > 0;
        operations.operations.truncate(selection.operations_max);
    }
    Ok((list, as_of))
}

fn compare(calls: &mut [Calls], earlier: &[Calls]) {
    // Without any earlier call, the calls of the route may not have been recorded, so their time is unknown instead of zero.
    let times = earlier.iter().map(|entry| entry.dependency.per_request.ms_per_request);
    let Some(total_ms) = times.sum::<Option<f64>>().filter(|_| !earlier.is_empty()) else { return };
    let notable_ms = NOTABLE_SHARE * total_ms;
    for Calls { dependency, operations, .. } in calls.iter_mut() {
        let before = earlier.iter().find(|entry| entry.dependency.target == dependency.target);
        dependency.per_request.earlier_ms_per_request =
            before.map_or(Some(0.0), |entry| entry.dependency.per_request.ms_per_request);
        let listed = before.map_or(&[][..], |entry| &entry.operations.operations);
        let unlisted_ms = before.is_none_or(|entry| !entry.operations.more_operations).then_some(0.0);
        for own in &mut operations.operations {
            let same = listed.iter().find(|other| other.operation == own.operation);
            own.per_request.earlier_ms_per_request = same.map_or(unlisted_ms, |same| same.per_request.ms_per_request);
        }
        operations.operations.sort_by(|one, other| by_rise(&one.per_request, &other.per_request, notable_ms));
    }
    calls.sort_by(|one, other| by_rise(&one.dependency.per_request, &other.dependency.per_request, notable_ms));
}

/// Puts the larger rise first. Entries without a notable rise are equal, so they keep their order.
fn by_rise(one: &PerRequest, other: &PerRequest, notable_ms: f64) -> Ordering {
    let rise_ms = |entry: &PerRequest| {
        let rise = entry.ms_per_request.zip(entry.earlier_ms_per_request).map(|(now, before)| now - before);
        rise.filter(|rise| *rise >= notable_ms).unwrap_or(0.0)
    };
    rise_ms(other).total_cmp(&rise_ms(one))
}
