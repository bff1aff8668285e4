//! The requests that nodes send to the leaders of partitions, and the responses.
//!
//! | message | bytes |
//! |---|---|
//! | request | version (1), then a [`Request`] in postcard |
//! | response | version (1), then a `Result` of [`LeaderResponse`] or [`ReadError`] in postcard |
//!
//! Rollups are sent in the layout of stored rows (`format::rollup`), checksum included. A rollup that the requesting node has cached in its
//! current version is not sent. The transport adds a checksum for the whole message.

use super::replica::{AppsPage, Progress, ReadError};
use super::scan_message::SeriesResponse;
use crate::scan::accumulator::Reduction;
use crate::state::Version;
use bytes::Bytes;
use hourmark_model::domain::{AppId, Hour, LabelValue, Quantile};
use hourmark_model::format::NodeRequest;
use hourmark_scan::{
    ApartHours, AppSelection, EventGap, EventRun, EventSelection, ExemplarList, ExemplarSelection, Forgotten,
    HourSelection, LinkPage, LinkSelection, SeriesSelection, TimeFilter,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of both layouts.
pub const VERSION: u8 = NodeRequest::Read as u8;

/// The maximum number of hours in one response.
pub const RESPONSE_HOURS_MAX: usize = 1000;

/// A response ends when its rollups have this many bytes, and the rest needs another request. Responses share a connection with heartbeats,
/// and 1 MiB delays these by some 10 ms at 1 Gbit/s.
pub const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// A request to the leader of a partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// How long the requesting node waits for the response, in ms.
    pub timeout_ms: u64,
    /// The query.
    pub query: LeaderRequest,
}

/// What a node can request from a leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum LeaderRequest {
    /// Hours of an app.
    Hours(HoursRequest),
    /// One rollup of a range of hours.
    Summary {
        /// The app.
        app: AppId,
        /// The first hour.
        from: Hour,
        /// The end of the range, which is not in it.
        to: Hour,
        /// If more hours have events, the response is [`LeaderResponse::TooManyHours`].
        hours_max: u64,
    },
    /// The apps that have events.
    Apps(AppSelection),
    /// How far the partition's events are aggregated.
    Progress,
    /// Keeps the position of a request that no node sends.
    RetiredScan(Retired),
    /// Keeps the position of a request that no node sends.
    RetiredSeries(Retired),
    /// Keeps the position of a scan that only 0.8.0 sends, and that decoding converts to `Times`.
    RetiredPage(Retired),
    /// Which minutes have expired, if these include this hour.
    Forgotten(Hour),
    /// The exemplars of an app.
    Exemplars(ExemplarSelection),
    /// Keeps the position of a request that no node sends.
    RetiredLinks(Retired),
    /// Retained events.
    Events(EventSelection),
    /// Keeps the position of a scan that only 0.8.0 sends, and that decoding converts to `Times`.
    RetiredGroups(Retired),
    /// Keeps the position of a scan that only 0.8.0 sends, and that decoding converts to `Times`.
    RetiredNumbers(Retired),
    /// A page of links. If it is the first of its hour, those of some earlier hours follow, back to this one.
    LinkHours(LinkSelection, Hour),
    /// A page of a scan, with its [`SeriesSelection::groups`] and [`SeriesSelection::times`].
    ///
    /// With quantiles, it requests statistics instead of rollups. With groups, [`Reduction::Apps`] then means [`Reduction::Groups`].
    Times(Box<SeriesSelection>, Vec<LabelValue>, TimeFilter, Reduction, Option<Vec<Quantile>>),
}

/// The content of a variant that only keeps its position, because postcard identifies variants by position. It has no values, so a message
/// with such a variant cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Retired {}

/// A request for hours of an app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HoursRequest {
    /// The hours. A response never has more than [`RESPONSE_HOURS_MAX`].
    pub selection: HourSelection,
    /// Versions that the requesting node has cached, oldest hour first. Those that are still current are not sent again.
    pub cached: Vec<(Hour, Version)>,
}

/// A leader's response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum LeaderResponse {
    /// To [`LeaderRequest::Hours`].
    Hours {
        /// Whether the app has events at all.
        is_known: bool,
        /// Oldest first.
        rows: Vec<ResponseRow>,
        /// Whether the range has further hours with events after the last row.
        has_more: bool,
    },
    /// To [`LeaderRequest::Summary`].
    Summary {
        /// Whether the app has events at all.
        is_known: bool,
        /// How many hours have events.
        hours: u64,
        /// Their merged rollup, in the layout of a stored row.
        row: Bytes,
    },
    /// To [`LeaderRequest::Summary`]: too many hours have events.
    TooManyHours,
    /// To [`LeaderRequest::Apps`].
    Apps(AppsPage),
    /// To [`LeaderRequest::Progress`].
    Progress(Progress),
    /// Keeps the position of a response that no node sends.
    RetiredScan(Retired),
    /// To [`LeaderRequest::Times`] without quantiles.
    Series(SeriesResponse),
    /// To [`LeaderRequest::Forgotten`].
    Forgotten(Option<Forgotten>),
    /// To [`LeaderRequest::Exemplars`].
    Exemplars(ExemplarList),
    /// Keeps the position of a response that no node sends.
    RetiredLinks(Retired),
    /// To [`LeaderRequest::Events`].
    Events(Result<EventRun, EventGap>),
    /// To [`LeaderRequest::Times`] with quantiles. Its rows are [numbers](super::numbers_message) instead of rollups.
    Numbers(SeriesResponse),
    /// Contains another encoded response, which may lack quarantined events.
    LacksQuarantined(Bytes),
    /// To [`LeaderRequest::LinkHours`]. Each further page is of the [earlier](LinkPage::earlier) hour of the page before.
    LinkHours(Vec<LinkPage>),
    /// Contains another encoded response, which may lack lost requests of these apps.
    LacksRequests(Vec<AppId>, Bytes),
    /// Contains another encoded response, which leaves out these hours of a combination of labels.
    LeavesOut(ApartHours, Bytes),
}

/// An hour in a response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResponseRow {
    /// The hour.
    pub hour: Hour,
    /// The version of its rollup.
    pub version: Version,
    /// The rollup in the layout of a stored row; `None` if the requesting node has cached this version.
    pub row: Option<Bytes>,
}

/// The bytes are no message of a known version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode the {0}: it is corrupt or has an unsupported version")]
pub struct Unreadable(&'static str);

impl LeaderRequest {
    /// Returns the request for a page of rollups, or with `quantiles` for their statistics.
    pub fn scan(selection: SeriesSelection, reduction: Reduction, quantiles: Option<Vec<Quantile>>) -> LeaderRequest {
        let groups = selection.groups.clone();
        let times = selection.times.clone();
        LeaderRequest::Times(Box::new(selection), groups, times, reduction, quantiles)
    }
}

impl Request {
    /// Writes it.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads it.
    pub fn decode(bytes: &[u8]) -> Result<Request, Unreadable> {
        decode(bytes).or_else(|| decode_earlier_scan(bytes)).ok_or(Unreadable("read request"))
    }
}

/// Encodes a leader's response.
pub fn encode_response(response: &Result<LeaderResponse, ReadError>) -> Bytes {
    encode(response)
}

/// Decodes a leader's response.
pub fn decode_response(bytes: &[u8]) -> Result<Result<LeaderResponse, ReadError>, Unreadable> {
    decode(bytes).ok_or(Unreadable("read response"))
}

/// Decodes the three shorter forms of a scan that nodes of 0.8.0 send during an upgrade.
fn decode_earlier_scan(bytes: &[u8]) -> Option<Request> {
    /// The timeout, and the position of the variant.
    type Head = (u64, u32);
    const PAGE: u32 = 6;
    const GROUPS: u32 = 11;
    const NUMBERS: u32 = 12;

    let ((timeout_ms, position), _): (Head, _) = postcard::take_from_bytes(bytes.get(1..)?).ok()?;
    let query = match position {
        PAGE => {
            let (_, selection, reduction): (Head, _, _) = decode(bytes)?;
            LeaderRequest::scan(selection, reduction, None)
        }
        GROUPS => {
            let (_, selection, groups, reduction): (Head, SeriesSelection, _, _) = decode(bytes)?;
            LeaderRequest::scan(SeriesSelection { groups, ..selection }, reduction, None)
        }
        NUMBERS => {
            let (_, selection, reduction, quantiles): (Head, _, _, _) = decode(bytes)?;
            LeaderRequest::scan(selection, reduction, Some(quantiles))
        }
        _ => return None,
    };
    Some(Request { timeout_ms, query })
}

fn encode(message: &impl Serialize) -> Bytes {
    hourmark_model::format::codec::with_value(vec![VERSION], message).into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (version, rest) = bytes.split_first()?;
    if *version != VERSION {
        return None;
    }
    let (message, rest) = postcard::take_from_bytes(rest).ok()?;
    rest.is_empty().then_some(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::scan_message::EncodedAccumulator;
    use crate::scan::accumulator::{Criterion, Ranking, SmallSeries};
    use crate::state::HourState;
    use cluster_base::Offset;
    use hourmark_model::domain::{Minute, OutcomeKind, Route};
    use hourmark_model::format::golden;
    use hourmark_scan::{AppFilter, AppHours, Cursor, RouteFilter, SeriesSelection, Spans};
    use proptest::prelude::*;

    fn app() -> AppId {
        AppId::new("checkout/ü").unwrap()
    }

    const VERSION_OF_ROW: Version = Version { revision: 7, count: 1234, late: 2, state: HourState::Amended };

    fn requests() -> Vec<(&'static str, Request)> {
        let cached = vec![(Hour(498_740), VERSION_OF_ROW)];
        let selection = HourSelection { app: app(), hours: Hour(498_740)..Hour(498_764), hours_max: 24 };
        let hours = HoursRequest { selection, cached };
        let apps = AppSelection { prefix: "ch".to_owned(), after: Some("checkin".to_owned()), apps_max: 100 };
        vec![
            ("read-hours-v1", LeaderRequest::Hours(hours)),
            ("read-summary-v1", LeaderRequest::Summary { app: app(), from: Hour(0), to: Hour(9), hours_max: 1_000 }),
            ("read-apps-v1", LeaderRequest::Apps(apps)),
            ("read-progress-v1", LeaderRequest::Progress),
        ]
        .into_iter()
        .map(|(name, query)| (name, Request { timeout_ms: 9_999, query }))
        .collect()
    }

    fn responses() -> Vec<(&'static str, Result<LeaderResponse, ReadError>)> {
        let row = |hour, row| ResponseRow { hour: Hour(hour), version: VERSION_OF_ROW, row };
        let rows = vec![row(498_740, None), row(498_741, Some(Bytes::from_static(b"row")))];
        let apps = vec![AppHours { app: app(), first: Hour(3), last: Hour(498_740) }];
        let periods = vec![(1, Bytes::from_static(b"row"))];
        let kept = EncodedAccumulator { apps: vec![(app(), periods.clone())], app_count: 7, totals: periods };
        let route = Route::new("GET /cart");
        let series = SeriesResponse {
            kept,
            routes: vec![route.clone()],
            group_events: 5,
            has_overflow: true,
            through: Some(Cursor { app: app(), route }),
            undivided: Some(Hour(3)),
        };
        vec![
            ("answer-series-v1", Ok(LeaderResponse::Series(series))),
            ("answer-hours-v1", Ok(LeaderResponse::Hours { is_known: true, rows, has_more: true })),
            (
                "answer-summary-v1",
                Ok(LeaderResponse::Summary { is_known: true, hours: 9, row: Bytes::from_static(b"row") }),
            ),
            ("answer-too-many-hours-v1", Ok(LeaderResponse::TooManyHours)),
            ("answer-apps-v1", Ok(LeaderResponse::Apps(AppsPage { apps, has_more: false }))),
            (
                "answer-progress-v1",
                Ok(LeaderResponse::Progress(Progress { consumed: Some(Offset(7)), lag_events: 12 })),
            ),
            ("answer-not-leader-v1", Err(ReadError::NotLeader)),
            ("answer-unavailable-v1", Err(ReadError::Unavailable("no majority".to_owned()))),
        ]
    }

    #[test]
    fn layouts_never_change() {
        for (name, request) in requests() {
            golden::check(name, &request.encode());
            assert_eq!(Request::decode(&golden::read(name)), Ok(request));
        }
        for (name, response) in responses() {
            golden::check(name, &encode_response(&response));
            assert_eq!(decode_response(&golden::read(name)), Ok(response));
        }
    }

    /// Returns a page of a scan, and the request for it from a node of 0.8.0.
    fn page() -> (SeriesSelection, Reduction, Vec<u8>) {
        let route = Route::new("GET /cart").unwrap();
        let periods = Spans(vec![Minute(60)..Minute(120), Minute(1500)..Minute(1545)]);
        let selection = SeriesSelection {
            routes: RouteFilter::One(route.clone()),
            outcome: Some(OutcomeKind::Error),
            after: Some(Cursor { app: app(), route: Some(route) }),
            ..SeriesSelection::new(AppFilter::named(&app()), periods, 4096)
        };
        let reduction = Reduction::TopK(Ranking {
            period: 1,
            criterion: Some(Criterion::ErrorRate),
            is_change: true,
            is_ascending: false,
            small_series: SmallSeries::LeftOutBelow(5),
            apps_max: 10,
        });
        // The retired request has the position before that of a page, and lacks only the labels before the reduction.
        let mut bytes = golden::read("read-series-v1");
        bytes[3] += 1;
        bytes.insert(bytes.len() + 1 - encode(&reduction).len(), 0);
        (selection, reduction, bytes)
    }

    /// Returns the request of [`page`] as the variant at `position`, with further fields around its reduction.
    fn page_as(position: u8, before: &[u8], after: &[u8]) -> Vec<u8> {
        let (_, reduction, mut bytes) = page();
        bytes[3] = position;
        let reduction = bytes.split_off(bytes.len() + 1 - encode(&reduction).len());
        [&bytes, before, &reduction, after].concat()
    }

    #[test]
    fn the_layout_of_a_scan_never_changes() {
        let (selection, reduction, _) = page();
        let request = Request { timeout_ms: 9_999, query: LeaderRequest::scan(selection, reduction, None) };
        // No groups, and one span from the first minute to the last whole hour.
        let bytes = page_as(14, &[0, 1, 0, 0xf0, 0xff, 0xff, 0xff, 0x0f], &[0]);
        assert_eq!(request.encode(), bytes);
        assert_eq!(Request::decode(&bytes), Ok(request));
    }

    #[test]
    fn the_scans_of_the_previous_release_are_converted() {
        let (selection, reduction, of_page) = page();
        let of_group = SeriesSelection { groups: vec![LabelValue::new("v2").unwrap()], ..selection.clone() };
        let quantiles = vec![Quantile::MEDIAN];
        for (mut bytes, selection, quantiles) in [
            (of_page, selection.clone(), None),
            (page_as(11, &encode(&of_group.groups)[1..], &[]), of_group, None),
            (page_as(12, &[], &encode(&quantiles)[1..]), selection, Some(quantiles)),
        ] {
            let query = LeaderRequest::scan(selection, reduction.clone(), quantiles);
            assert_eq!(Request::decode(&bytes), Ok(Request { timeout_ms: 9_999, query }));
            bytes.push(0);
            assert!(Request::decode(&bytes).is_err());
        }
    }

    #[test]
    fn a_filter_for_calls_is_sent_with_a_suffix() {
        let searched = AppFilter { part: "out".to_owned(), ..AppFilter::all() };
        for (filter, sent) in [
            (searched.clone(), ("", true, "out")),
            (searched.calls(), ("", true, "out\u{1f}")),
            (AppFilter::named(&app()).calls().calls(), ("checkout/ü\u{1f}", false, "\u{1f}")),
        ] {
            assert_eq!((encode(&filter), decode(&encode(&sent))), (encode(&sent), Some(filter)));
        }
    }

    #[test]
    fn retired_messages_are_rejected() {
        assert!(Request::decode(&golden::read("read-scan-v1")).is_err());
        assert!(Request::decode(&golden::read("read-series-v1")).is_err());
        assert!(decode_response(&golden::read("answer-scan-v1")).is_err());
    }

    #[test]
    fn errors_keep_their_positions() {
        let reason = || "why".to_owned();
        let with_reason = [ReadError::Unavailable(reason()), ReadError::Failed(reason()), ReadError::Behind(reason())];
        for (position, error) in (0..).zip([ReadError::NotLeader, ReadError::NoReplica].into_iter().chain(with_reason))
        {
            let bytes = encode_response(&Err(error.clone()));
            assert_eq!((bytes[2], decode_response(&bytes)), (position, Ok(Err(error))));
        }
    }

    #[test]
    fn a_newer_version_and_trailing_bytes_are_rejected() {
        let mut bytes = requests()[0].1.encode().to_vec();
        bytes.push(0);
        assert!(Request::decode(&bytes).is_err());
        bytes.pop();
        bytes[0] = 2;
        assert!(Request::decode(&bytes).is_err());
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(mut bytes: Vec<u8>) {
            bytes.insert(0, VERSION);
            let _ = Request::decode(&bytes);
            let _ = decode_response(&bytes);
        }

        #[test]
        fn requests_round_trip(name in "[^\\x00-\\x1f\\x7f]{1,20}", from: u32, to: u32, hours_max in 0usize..5000, revision: u64, count: u64, late: u64) {
            let version = Version { revision, count, late, state: HourState::Open };
            let selection = HourSelection { app: AppId::new(&name).unwrap(), hours: Hour(from)..Hour(to), hours_max };
            let query = HoursRequest { selection, cached: vec![(Hour(from), version); 3] };
            let request = Request { timeout_ms: count, query: LeaderRequest::Hours(query) };
            prop_assert_eq!(Request::decode(&request.encode()), Ok(request));
        }
    }
}
