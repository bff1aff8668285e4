//! Adapts scans to nodes at feature levels 3 and 4, which know neither routes, outcomes nor minutes.

use super::scan_message::{EncodedAccumulator, SeriesResponse};
use crate::scan::accumulator::{Criterion, Ranking, Reduction};
use hourmark_model::domain::{AppId, Hour, Statistic};
use hourmark_scan::{Cursor, ScanSelection, SeriesSelection};
use serde::{Deserialize, Serialize};

/// Requests a page of a scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScanRequest(pub ScanSelection, pub Reduction<Statistic>);

/// A page of a scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScanResponse {
    /// What was wanted of it.
    pub kept: EncodedAccumulator,
    /// The next page begins after this name; `None` if there is none.
    pub through: Option<AppId>,
    /// See [`Scanned::is_undivided`](hourmark_scan::Scanned::is_undivided).
    pub is_undivided: bool,
}

impl ScanRequest {
    /// Returns the same request in this form; `None` if it needs a later level.
    pub fn of(selection: &SeriesSelection, reduction: &Reduction) -> Option<ScanRequest> {
        let reduction =
            reduction.clone().map(|by| if let Criterion::Latency(statistic) = by { Some(statistic) } else { None });
        Some(ScanRequest(ScanSelection::of(selection)?, reduction?))
    }

    /// Returns the same request in the current form.
    pub fn into_series(self) -> (SeriesSelection, Reduction) {
        let reduction = self.1.map(|statistic| Some(Criterion::Latency(statistic))).expect("every statistic converts");
        ((&self.0).into(), reduction)
    }
}

impl From<SeriesResponse> for ScanResponse {
    fn from(page: SeriesResponse) -> ScanResponse {
        let through = page.through.map(|through| through.app);
        ScanResponse { kept: page.kept, through, is_undivided: page.undivided.is_some() }
    }
}

impl From<ScanResponse> for SeriesResponse {
    fn from(page: ScanResponse) -> SeriesResponse {
        SeriesResponse {
            kept: page.kept,
            routes: Vec::new(),
            group_events: 0,
            has_overflow: false,
            through: page.through.map(Cursor::after_app),
            undivided: page.is_undivided.then_some(Hour(0)),
        }
    }
}

impl<By> Reduction<By> {
    /// Converts what it ranks by; `None` if `convert` fails.
    pub(super) fn map<Other>(self, convert: impl FnOnce(By) -> Option<Other>) -> Option<Reduction<Other>> {
        Some(match self {
            Reduction::Apps => Reduction::Apps,
            Reduction::Totals => Reduction::Totals,
            Reduction::TopK(Ranking { period, criterion, is_change, is_ascending, small_series, apps_max }) => {
                let criterion = match criterion {
                    Some(criterion) => Some(convert(criterion)?),
                    None => None,
                };
                Reduction::TopK(Ranking { period, criterion, is_change, is_ascending, small_series, apps_max })
            }
        })
    }
}
