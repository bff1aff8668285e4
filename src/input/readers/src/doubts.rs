//! Warns about counted records that may have been misinterpreted. This is the safety net for formats without rules of their own.

use crate::Rejections;
use crate::cells::record::{Cells, KIND, KindField, shown};
use crate::charset::text;
use crate::columns::Choice;
use crate::option_values::OptionStyle;
use crate::optional::Optional;
use crate::options::Options;
use crate::outcome::{HTTP_STATUSES, NO_RESPONSE, Status, Statuses};
use crate::spans::Kind;

const MIXED: &str = "the counted records are of different kinds";

/// What is checked in one input.
#[derive(Debug, Clone)]
pub struct Doubts {
    option_style: OptionStyle,
    is_load_test: bool,
    /// The name of the status field, or else of the route field. It is set if a mix of records with and without that field needs a warning.
    request_field: Option<String>,
    has_status_field: bool,
    /// Whether the route of a request comes from an earlier line, so that a request without one should be reported.
    pub needs_routes: bool,
    /// The field that needs a warning if it has several different values.
    kind_field: Option<(KindField, String)>,
}

/// What the earlier records of a chunk were like.
#[derive(Default)]
pub struct Seen {
    has_request_field: Option<bool>,
    kind: Option<Vec<u8>>,
}

/// Everything that the warnings about a record depend on. A second record with the same profile adds no warning.
#[derive(Debug, Clone, PartialEq)]
pub struct Profile {
    lacks_weight: bool,
    lacks_route: bool,
    status: Option<OddStatus>,
    has_request_field: bool,
    kind: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum OddStatus {
    NoResponse,
    NotHttp,
}

impl Doubts {
    pub fn new(choice: &Choice, options: &Options) -> Doubts {
        let may_be_mixed = choice.statuses.is_none() && options.filter.is_none();
        Doubts {
            option_style: options.voice,
            is_load_test: choice.is_load_test,
            request_field: choice
                .status_name
                .clone()
                .or(choice.route_name.clone())
                .filter(|_| may_be_mixed && choice.kind != Some(KindField::SpanKind)),
            has_status_field: choice.status_name.is_some(),
            needs_routes: false,
            kind_field: choice.kind.filter(|_| may_be_mixed).map(|kind| (kind, choice.names[KIND].clone())),
        }
    }

    /// Returns the profile of a record that counts.
    #[inline]
    pub fn profile(&self, cells: &Cells<'_>, optional: &Optional<'_>, statuses: Statuses) -> Profile {
        let evidence = &optional.evidence;
        let status = match evidence.status {
            _ if !evidence.has_only_status() || !matches!(statuses, Statuses::Http | Statuses::Unknown) => None,
            Status::Missing | Status::Word(Some(_)) => None,
            Status::Number(number) if HTTP_STATUSES.contains(&number) => None,
            Status::Number(NO_RESPONSE) if self.is_load_test => None,
            Status::Number(NO_RESPONSE) if statuses == Statuses::Http => Some(OddStatus::NoResponse),
            Status::Number(_) | Status::Word(None) => Some(OddStatus::NotHttp),
        };
        let has_request_field = match self.has_status_field {
            true => evidence.status != Status::Missing || !evidence.has_only_status(),
            false => !optional.route().is_empty(),
        };
        let kind = if self.kind_field.is_some() { cells[KIND].to_vec() } else { Vec::new() };
        let lacks_route = self.needs_routes && optional.route().is_empty();
        Profile { lacks_weight: optional.lacks_weight(), lacks_route, status, has_request_field, kind }
    }

    /// Adds the warnings about a record.
    #[inline]
    pub fn check(&self, profile: &Profile, seen: &mut Seen, warnings: &mut Rejections) {
        if profile.lacks_weight {
            warnings.warn("sampled spans are counted without weights", || {
                let option = OptionStyle::Both.option("weight-field", "tracestate");
                format!(
                    "no root span in this input has their rate, so a caller may have chosen it. If your own sampler has, pass {option}."
                )
            });
        }
        if profile.lacks_route {
            warnings.warn("some requests count without a route", || {
                "the line with their path is missing or ambiguous. Give each line a request ID, in Rails with \
                 config.log_tags = [:request_id], and send the oldest lines first."
                    .to_owned()
            });
        }
        if let Some(status) = profile.status {
            self.warn_of_status(status, warnings);
        }
        if let Some(name) = &self.request_field
            && *seen.has_request_field.get_or_insert(profile.has_request_field) != profile.has_request_field
        {
            warnings.warn(MIXED, || {
                let filter = self.filter(name, "*");
                format!("only some have the field {name}. If the others are not requests, pass {filter}.")
            });
        }
        if let Some((field, name)) = &self.kind_field {
            self.check_kind(*field, name, &profile.kind, seen, warnings);
        }
    }

    fn warn_of_status(&self, status: OddStatus, warnings: &mut Rejections) {
        match status {
            OddStatus::NoResponse => warnings.warn("requests with status 0 count as failures", || {
                let exclude = self.option_style.option("exclude", "ROUTE");
                format!("no response was sent. If they are WebSocket connections, pass {exclude}.")
            }),
            OddStatus::NotHttp => warnings.warn("the status field has values that are not HTTP statuses", || {
                let field = self.option_style.option("status-field", "FIELD");
                let errors = self.option_style.option("error-status", "LIST");
                format!(
                    "with an unknown word or a number below 100, the outcome is unknown. Select another field with \
                     {field}, or list the numbers that are failures with {errors}."
                )
            }),
        }
    }

    fn check_kind(&self, field: KindField, name: &str, kind: &[u8], seen: &mut Seen, warnings: &mut Rejections) {
        let first = &seen.kind.get_or_insert_with(|| kind.to_vec())[..];
        let is_handler = |kind: &[u8]| field == KindField::SpanKind && Kind::from_name(&text(kind)) != Kind::Other;
        if first != kind && !(is_handler(first) && is_handler(kind)) {
            warnings.warn(MIXED, || {
                let [first, other] = [first, kind].map(|kind| shown(&text(kind)));
                format!(
                    "{name} is {first} in some, and {other} in others. To count one kind, pass {}.",
                    self.filter(name, "VALUE")
                )
            });
        }
    }

    fn filter(&self, name: &str, value: &str) -> String {
        let condition = format!("{name}={value}");
        match self.option_style {
            OptionStyle::Flags => format!("--where '{}'", condition.replace('\'', r"'\''")),
            style => style.option("where", &condition),
        }
    }
}
