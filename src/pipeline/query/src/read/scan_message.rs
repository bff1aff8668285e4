//! A page of a scan as a leader sends it, with its rollups in the layout of stored rows, or with their
//! [numbers](super::numbers_message).

use crate::scan::accumulator::Accumulator;
use bytes::Bytes;
use hourmark_model::domain::{AppId, Hour, Rollup, Route};
use hourmark_model::format;
use hourmark_model::format::StoredRollup;
use hourmark_scan::{Cursor, SeriesRollups};
use serde::{Deserialize, Serialize};

type EncodedRollups = Vec<(usize, Bytes)>;

/// A page of a scan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesResponse {
    /// What was wanted of it.
    pub kept: EncodedAccumulator,
    /// The route of each series in `kept`. Series beyond the end have none.
    pub routes: Vec<Option<Route>>,
    /// See [`Accumulator::group_events`].
    pub group_events: u64,
    /// See [`Accumulator::has_overflow`].
    pub has_overflow: bool,
    /// The next page begins here; `None` if there is none.
    pub through: Option<Cursor>,
    /// See [`SeriesPage::undivided`](hourmark_scan::SeriesPage::undivided).
    pub undivided: Option<Hour>,
}

/// The series and totals of an [`Accumulator`], with encoded rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EncodedAccumulator {
    pub(super) apps: Vec<(AppId, EncodedRollups)>,
    pub(super) app_count: u64,
    pub(super) totals: EncodedRollups,
}

impl SeriesResponse {
    /// Encodes the totals, and series until they have `bytes_max`. The page ends earlier than at `through` if others are left out.
    pub fn encode(
        found: Accumulator,
        through: Option<Cursor>,
        undivided: Option<Hour>,
        bytes_max: usize,
        encode_row: impl Fn(Rollup) -> Bytes,
    ) -> SeriesResponse {
        let encode = |rollups: Vec<(usize, Rollup)>| -> EncodedRollups {
            rollups.into_iter().map(|(place, rollup)| (place, encode_row(rollup))).collect()
        };
        let Accumulator { series, series_count, totals, group_events, has_overflow } = found;
        let kept = EncodedAccumulator { apps: Vec::new(), app_count: series_count, totals: encode(totals) };
        let mut page = SeriesResponse { kept, routes: Vec::new(), group_events, has_overflow, through, undivided };
        let mut bytes = 0;
        for SeriesRollups { app, route, rollups } in series {
            // No cursor stands between an app as a whole and its first route.
            if bytes >= bytes_max
                && let Some(((last, _), last_route)) = page.kept.apps.last().zip(page.routes.last())
                && (last_route.is_some() || *last != app)
            {
                page.through = Some(Cursor { app: last.clone(), route: last_route.clone() });
                page.kept.app_count = page.kept.apps.len() as u64;
                break;
            }
            let rows = encode(rollups);
            bytes += rows.iter().map(|(_, row)| row.len()).sum::<usize>();
            page.kept.apps.push((app, rows));
            page.routes.push(route);
        }
        page
    }

    /// Decodes the rollups.
    pub fn decode(mut self) -> Result<Accumulator, format::Error> {
        let (series_count, group_events, has_overflow) = (self.kept.app_count, self.group_events, self.has_overflow);
        let totals = decode(std::mem::take(&mut self.kept.totals))?;
        let series = self
            .into_series()
            .map(|(app, route, rows)| decode(rows).map(|rollups| SeriesRollups { app, route, rollups }));
        Ok(Accumulator { series: series.collect::<Result<_, _>>()?, series_count, totals, group_events, has_overflow })
    }

    /// Returns the app, the route and the encoded rows of each series.
    pub fn into_series(self) -> impl Iterator<Item = (AppId, Option<Route>, EncodedRollups)> {
        let routes = self.routes.into_iter().chain(std::iter::repeat(None));
        self.kept.apps.into_iter().zip(routes).map(|((app, rows), route)| (app, route, rows))
    }

    /// Returns the encoded rows of the totals.
    pub fn into_totals(self) -> EncodedRollups {
        self.kept.totals
    }
}

/// Encodes a rollup for [`SeriesResponse::decode`].
pub fn encode_rollup(rollup: Rollup) -> Bytes {
    StoredRollup { revision: 0, rollup }.encode()
}

fn decode(rows: EncodedRollups) -> Result<Vec<(usize, Rollup)>, format::Error> {
    rows.into_iter().map(|(place, row)| Ok((place, StoredRollup::decode(&row)?.rollup))).collect()
}
