//! Decides whether a read of a partition may lack quarantined events. The decision goes by apps and hours, not by routes or labels.

use super::message::LeaderRequest;
use super::reader::PartitionReader;
use super::replica::ReadError;
use cluster_base::PartitionId;
use hourmark_model::domain::{AppId, Hour};
use hourmark_scan::{AppFilter, AppSelection, ExemplarSelection, SeriesSelection};
use std::ops::Range;

const ALL_HOURS: Range<Hour> = Hour(0)..Hour(u32::MAX);

/// The apps and hours on whose events a read depends.
pub(crate) struct Extent {
    apps: AppFilter,
    hours: Vec<Range<Hour>>,
}

impl Extent {
    /// Returns the extent of a request; `None` if its response has no statistics of events.
    pub fn of_request(request: &LeaderRequest) -> Option<Extent> {
        match request {
            LeaderRequest::Hours(request) => {
                Some(Extent::of_app(&request.selection.app, request.selection.hours.clone()))
            }
            LeaderRequest::Summary { app, from, to, .. } => Some(Extent::of_app(app, *from..*to)),
            LeaderRequest::Apps(selection) => Some(Extent::of_apps(selection)),
            LeaderRequest::Exemplars(selection) => Some(Extent::of_exemplars(selection)),
            LeaderRequest::Times(page, ..) => Some(Extent::of_scan(page)),
            LeaderRequest::RetiredScan(never)
            | LeaderRequest::RetiredSeries(never)
            | LeaderRequest::RetiredPage(never)
            | LeaderRequest::RetiredGroups(never)
            | LeaderRequest::RetiredNumbers(never) => match *never {},
            // Links only accompany a scan. A reader of retained events gets replayed events when they are replayed.
            LeaderRequest::RetiredLinks(_) | LeaderRequest::LinkHours(..) | LeaderRequest::Events(_) => None,
            LeaderRequest::Progress | LeaderRequest::Forgotten(_) => None,
        }
    }

    pub fn of_app(app: &AppId, hours: Range<Hour>) -> Extent {
        Extent { apps: AppFilter::named(app), hours: vec![hours] }
    }

    pub fn of_apps(selection: &AppSelection) -> Extent {
        let apps = AppFilter::new(selection.prefix.clone(), true);
        Extent { apps, hours: vec![ALL_HOURS] }
    }

    pub fn of_exemplars(selection: &ExemplarSelection) -> Extent {
        Extent::of_app(&selection.app, selection.period.start.hour()..selection.period.end.next_hour())
    }

    pub fn of_scan(selection: &SeriesSelection) -> Extent {
        let hours = selection.periods.0.iter().map(|period| period.start.hour()..period.end.next_hour());
        Extent { apps: selection.apps.clone(), hours: hours.collect() }
    }
}

impl PartitionReader {
    /// Runs a read, and also returns whether its result may lack quarantined events.
    ///
    /// `is_known` is false for a result that says that the app has no events at all, which any quarantined hour contradicts.
    pub(crate) async fn check_quarantine<T>(
        &self,
        partition: PartitionId,
        extent: Extent,
        read: impl Future<Output = Result<T, ReadError>>,
        is_known: impl FnOnce(&T) -> bool,
    ) -> Result<(T, bool), ReadError> {
        // An entry may leave the quarantine during the read, or enter it while the read waits for the aggregator.
        let before = self.stored.quarantined(partition).await?;
        let found = read.await?;
        let after = self.stored.quarantined(partition).await?;
        let hours = if is_known(&found) { &extent.hours[..] } else { &[ALL_HOURS] };
        let is_lacking = [before, after].iter().flatten().any(|quarantined| quarantined.overlaps(&extent.apps, hours));
        Ok((found, is_lacking))
    }
}
