//! Decides whether a read of a partition may lack quarantined events or lost requests. The decision goes by apps and hours, not by routes or labels.

use super::message::LeaderRequest;
use super::reader::PartitionReader;
use super::replica::ReadError;
use cluster_base::PartitionId;
use hourmark_model::domain::{AppId, AppKind, Hour};
use hourmark_scan::{ApartHours, AppFilter, AppSelection, ExemplarSelection, SeriesSelection};
use std::ops::Range;

/// Up to this many apps, reading each by its name is cheaper than a scan of all selected apps.
pub(crate) const NAMED_APPS_MAX: usize = 16;

const ALL_HOURS: Range<Hour> = Hour(0)..Hour(u32::MAX);

/// The apps and hours on whose events a read depends.
pub(crate) struct Extent {
    apps: AppFilter,
    hours: Vec<Range<Hour>>,
    /// Whether it reads statistics of requests, which losses would change.
    counts_requests: bool,
}

/// What the results of reads may lack.
#[derive(Debug, Clone, Default)]
pub(crate) struct Marks {
    pub lacks_quarantined: bool,
    /// The apps that may have lost requests. If there are more than [`NAMED_APPS_MAX`], it has only some of them.
    pub lossy_apps: Vec<AppId>,
    /// The hours that combinations of labels have left out.
    pub apart: ApartHours,
    /// The hours in which events may have lost a selected label.
    pub dropped: ApartHours,
}

impl Marks {
    pub fn add(&mut self, other: Marks) {
        self.lacks_quarantined |= other.lacks_quarantined;
        self.apart.add_all(&other.apart);
        self.dropped.add_all(&other.dropped);
        for app in other.lossy_apps {
            if self.lossy_apps.len() <= NAMED_APPS_MAX && !self.lossy_apps.contains(&app) {
                self.lossy_apps.push(app);
            }
        }
    }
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
        Extent { apps: AppFilter::named(app), hours: vec![hours], counts_requests: true }
    }

    pub fn of_apps(selection: &AppSelection) -> Extent {
        let apps = AppFilter::new(selection.prefix.clone(), true);
        Extent { apps, hours: vec![ALL_HOURS], counts_requests: false }
    }

    pub fn of_exemplars(selection: &ExemplarSelection) -> Extent {
        Extent::of_app(&selection.app, selection.period.start.hour()..selection.period.end.next_hour())
    }

    pub fn of_scan(selection: &SeriesSelection) -> Extent {
        let hours = selection.periods.0.iter().map(|period| period.start.hour()..period.end.next_hour());
        let counts_requests = selection.apps.kind == AppKind::Requests;
        Extent { apps: selection.apps.clone(), hours: hours.collect(), counts_requests }
    }
}

impl PartitionReader {
    /// Runs a read, and also returns what its result may lack.
    ///
    /// `is_known` is false for a result that says that the app has no events at all, which a quarantined event or a loss in any hour
    /// contradicts.
    pub(crate) async fn marked<T>(
        &self,
        partition: PartitionId,
        extent: Extent,
        read: impl Future<Output = Result<T, ReadError>>,
        is_known: impl FnOnce(&T) -> bool,
    ) -> Result<(T, Marks), ReadError> {
        // An entry may leave the quarantine during the read, or enter it while the read waits for the aggregator.
        let before = self.stored.quarantined(partition).await?;
        let found = read.await?;
        let after = self.stored.quarantined(partition).await?;
        let hours = if is_known(&found) { &extent.hours[..] } else { &[ALL_HOURS] };
        let is_lacking = [before, after].iter().flatten().any(|quarantined| quarantined.overlaps(&extent.apps, hours));
        let lossy_apps = match extent.counts_requests {
            true => self.stored.lossy_apps(partition, &extent.apps, hours, NAMED_APPS_MAX + 1).await?,
            false => Vec::new(),
        };
        Ok((found, Marks { lacks_quarantined: is_lacking, lossy_apps, ..Marks::default() }))
    }
}
