//! Decides which records are requests, for all formats but the native one. The first row that applies leaves a record out:
//!
//! | record | rule |
//! |---|---|
//! | [`LeftOut::Filtered`] | it does not meet the user's condition |
//! | [`LeftOut::Message`] | it has no response time, in a log with messages, and is not a failed request |
//! | [`LeftOut::Message`] | in an export of a server's requests, its response time is -1, or it has none of a request's cells |
//! | [`LeftOut::Connection`] | a proxy has logged neither a method, a path nor a response |
//! | [`LeftOut::OtherTimer`] | its logger is one of [`OTHER_TIMERS`] |
//! | [`LeftOut::InnerSpan`] and the other kinds of spans | see [`spans`](crate::spans) |
//! | [`LeftOut::Transaction`], [`LeftOut::SubResult`] | see [`jmeter_labels`](crate::formats::jmeter_labels) |
//! | [`LeftOut::OutboundSidecar`] | the sidecar of the same app logs inbound requests |
//! | [`LeftOut::WebSocket`] | status 101, or an upgrade without a status, unless a load test has measured the handshake |
//! | [`LeftOut::EventStream`] | a `GET` has returned `text/event-stream` |
//! | [`LeftOut::Excluded`] | its route matches one of the user's patterns |

use crate::cells::record::{APP, Cells, FILTER, KIND, KindField, VALUE};
use crate::charset::text;
use crate::columns::Choice;
use crate::formats::jmeter_labels::Labels;
use crate::left_out::LeftOut;
use crate::optional::Optional;
use crate::options::{FieldFilter, Options, RoutePattern};
use crate::outcome::{NO_RESPONSE, Statuses, is_missing};
use crate::spans::{Kind, SWITCHING_PROTOCOLS, is_excluded_as};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Prefixes of the loggers of Caddy and ASP.NET Core whose lines have the same fields as those of requests.
const OTHER_TIMERS: [&str; 5] = [
    "http.log.error",
    "http.handlers.",
    "Microsoft.AspNetCore.Mvc.",
    "Microsoft.EntityFrameworkCore.",
    "System.Net.Http.",
];

/// The rules for one input.
#[derive(Debug, Clone)]
pub struct Requests {
    filter: Option<FieldFilter>,
    exclude: Vec<RoutePattern>,
    kind: Option<KindField>,
    is_load_test: bool,
    pub has_messages: bool,
    /// Whether the input is the export of a log, in which all rows have the fields of a request.
    pub has_other_rows: bool,
    has_connections: bool,
    /// The apps whose own sidecar logs their requests. `None` if the format has checked that already.
    pub inbound_apps: Option<BTreeSet<Vec<u8>>>,
    /// The labels in the head of the input.
    pub labels: Labels,
}

impl Requests {
    pub fn new(choice: &Choice, options: &Options) -> Requests {
        Requests {
            filter: options.filter.clone(),
            exclude: options.exclude.clone(),
            kind: choice.kind,
            is_load_test: choice.is_load_test,
            has_messages: choice.has_messages,
            has_other_rows: false,
            has_connections: choice.has_connections,
            inbound_apps: None,
            labels: Labels::default(),
        }
    }

    /// Returns why a record does not count, if it does not. `nearby` learns the labels of the lines around it. `name` is scratch memory.
    #[inline]
    pub fn left_out<'l>(
        &self,
        cells: &Cells<'_>,
        optional: &Optional<'_>,
        nearby: impl FnOnce() -> &'l Labels,
        name: &mut String,
    ) -> Option<LeftOut> {
        let has_no_response = optional.status() == Some(NO_RESPONSE);
        if self.is_filtered(cells) {
            return Some(LeftOut::Filtered);
        }
        if self.has_messages && cells[VALUE].is_empty() && !is_failed_request(optional) {
            return Some(LeftOut::Message);
        }
        if self.has_other_rows && is_other_row(cells, optional) {
            return Some(LeftOut::Message);
        }
        if self.has_connections
            && has_no_response
            && [optional.method(), optional.route()].iter().all(|text| is_missing(text.as_bytes()))
        {
            return Some(LeftOut::Connection);
        }
        if let Some(kind) = self.by_kind(cells, optional, nearby) {
            return Some(kind);
        }
        if !self.is_load_test
            && (optional.status() == Some(SWITCHING_PROTOCOLS) || (optional.is_upgrade && has_no_response))
        {
            return Some(LeftOut::WebSocket);
        }
        // A stream in response to a `POST` ends when the response is complete, so its duration is a real response time.
        if optional.is_event_stream && !self.is_load_test && optional.method() == "GET" {
            return Some(LeftOut::EventStream);
        }
        (!self.exclude.is_empty() && self.is_excluded(&cells[APP], optional, name)).then_some(LeftOut::Excluded)
    }

    #[inline]
    fn by_kind<'l>(
        &self,
        cells: &Cells<'_>,
        optional: &Optional<'_>,
        nearby: impl FnOnce() -> &'l Labels,
    ) -> Option<LeftOut> {
        let kind = &cells[KIND][..];
        match (self.kind, optional.left_out) {
            (Some(KindField::Logger), _) if OTHER_TIMERS.iter().any(|prefix| kind.starts_with(prefix.as_bytes())) => {
                Some(LeftOut::OtherTimer)
            }
            (Some(KindField::SpanKind), _) if !Kind::from_name(&text(kind)).is_request(optional.has_parent) => {
                Some(LeftOut::InnerSpan)
            }
            (Some(KindField::Table), _) if !matches!(kind, b"" | b"request" | b"requests" | b"AppRequests") => {
                Some(LeftOut::OtherTable)
            }
            (Some(KindField::Label), marked) => self.labels.left_out(kind, marked, nearby),
            (_, Some(LeftOut::OutboundSidecar))
                if self.inbound_apps.as_ref().is_some_and(|apps| !apps.contains(&cells[APP][..])) =>
            {
                None
            }
            (_, marked) => marked,
        }
    }

    #[inline]
    pub fn is_filtered(&self, cells: &Cells<'_>) -> bool {
        self.filter.as_ref().is_some_and(|filter| !filter.matches(&text(&cells[FILTER])))
    }

    fn is_excluded(&self, app: &[u8], optional: &Optional<'_>, name: &mut String) -> bool {
        // If the path is used as the app, the record has no route, so the patterns are matched against the app.
        let route = match optional.route() {
            "" if app.contains(&b'/') => text(app),
            route => Cow::Borrowed(route),
        };
        is_excluded_as(optional.route_kind, &self.exclude, optional.method(), &route, name)
    }
}

fn is_other_row(cells: &Cells<'_>, optional: &Optional<'_>) -> bool {
    match &cells[VALUE][..] {
        b"-1" => !is_failed_request(optional),
        b"" => optional.route().is_empty() && optional.status().is_none(),
        _ => false,
    }
}

/// Returns whether a record is a failed request. Such a record counts even if it has no response time.
fn is_failed_request(optional: &Optional<'_>) -> bool {
    optional.status().is_some()
        && optional.evidence.status.has_failed(Statuses::Http) == Some(true)
        && !optional.route().is_empty()
}
