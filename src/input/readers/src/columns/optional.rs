//! Chooses the optional fields of an event, and the fields that distinguish requests from other records.

use super::{Choice, Chosen, Fields, fit_name};
use crate::cells::record::{KindField, VALUE};
use crate::columns::tools::{
    GRPC_NAMES, LEVEL_NAMES, LOGGER_NAMES, MESSAGE_NAMES, METHOD_NAMES, ROUTE_NAMES, STATUS_NAMES, TEMPLATE_NAMES,
    Tool, WEIGHT_NAMES,
};
use crate::named_field::{NamedField, Names};
use crate::optional::OptionalField::{
    self, ContentType, Error, Exception, GrpcStatus, Method, Operation, OtherApp, OtherError, Parent, Request,
    ResponseFlags, Route, Samples, SpanStatus, Status, Success, Upgrade, Weight,
};
use crate::optional::{path_after_host, request_parts};
use crate::options::Options;
use crate::outcome::span_has_failed;
use crate::spans::Kind;

/// These fields are also read if only later records have them.
pub const EXACT_NAMES: [(OptionalField, &str); 9] = [
    (Route, "route"),
    (Method, "method"),
    (Status, "status"),
    (Error, "error"),
    (Success, "success"),
    (ContentType, "content_type"),
    (OtherError, "err"),
    (OtherError, "exception"),
    (GrpcStatus, "grpc_status"),
];

const CONTENT_TYPE_NAMES: &[&str] = &[
    "senthttpcontenttype",
    "responsecontenttype",
    "responseheaderscontenttype",
    "downstreamcontenttype",
    "contenttype",
];

/// A table of spans may have a prefix before the names of attributes.
const OPERATION_NAMES: [&str; 2] = ["messaging.operation", "messaging.operation.type"];

impl Fields<'_> {
    /// Chooses the optional fields: those that the user names, those of the tool, those with the native names, then common names.
    pub(super) fn choose_optional(
        &self,
        choice: &mut Choice,
        tool: Option<&Tool<'_>>,
        options: &Options,
    ) -> Result<(), String> {
        let chosen = choice.columns;
        let is_app_given = self.options.app.is_some() || self.options.fixed_app.is_some();
        let of_tool = tool.map_or(&[][..], |tool| tool.optional).iter().copied();
        let of_tool = of_tool.filter(|(field, _)| *field != OtherApp || !is_app_given);

        let mut found = self.given(&chosen, options)?;
        found.extend(of_tool.clone().map(|(field, name)| (field, self.exactly(name))));
        found.extend(self.by_name(&chosen));
        let mut purposes = Vec::new();
        let mut is_first = |field: OptionalField| {
            let is_first = field == OtherError || !purposes.contains(&purpose(field));
            purposes.push(purpose(field));
            is_first
        };
        for (field, column) in found {
            let unused = column.filter(|column| choice.optional.iter().all(|(_, other)| other != column));
            choice.optional.extend(unused.filter(|_| is_first(field)).map(|column| (field, column)));
        }
        let unseen =
            of_tool.chain(EXACT_NAMES).filter(|(field, name)| self.exactly(name).is_none() && is_first(*field));
        choice.unseen = unseen.map(|(field, name)| (field, name.to_owned())).collect();

        let name_of = |fields: &[OptionalField]| {
            choice
                .optional
                .iter()
                .find(|(field, _)| fields.contains(field))
                .map(|(_, column)| fit_name(&self.columns[*column].name))
        };
        choice.weight_name = name_of(&[Weight, Samples]);
        choice.status_name = name_of(&[Status]);
        choice.route_name = name_of(&[Route, Request]);
        choice.has_connections = name_of(&[ResponseFlags]).is_some() && name_of(&[Method, Route, Request]).is_some();
        let unread = self.common(&chosen, WEIGHT_NAMES, |text| text.parse::<u32>().is_ok()).filter(|_| tool.is_none());
        choice.unread_weight = unread.map(|column| fit_name(&self.columns[column].name));
        self.choose_annotations(choice, options)
    }

    /// Chooses the fields that only annotate an event. They come last, so that they never take a column on which a statistic depends.
    fn choose_annotations(&self, choice: &mut Choice, options: &Options) -> Result<(), String> {
        for named in NamedField::ALL {
            let Some(Names { native, common }) = named.annotation_names() else { continue };
            let (field, given) = (named.optional(), self.named(&options[named], named.flag())?);
            match given.or_else(|| self.exactly(native)).or_else(|| self.common(&choice.columns, common, |_| true)) {
                Some(column) if choice.optional.iter().any(|(_, other)| *other == column) => {}
                Some(column) => choice.optional.push((field, column)),
                None => choice.unseen.push((field, native.to_owned())),
            }
        }
        Ok(())
    }

    /// Returns the column that says what kind of record a line is.
    pub(super) fn kind(&self, chosen: &Chosen) -> Option<(usize, KindField)> {
        let logger = || self.common(chosen, LOGGER_NAMES, |_| true).zip(Some(KindField::Logger));
        self.span_kind(chosen).zip(Some(KindField::SpanKind)).or_else(logger)
    }

    /// Returns whether the records have a level and a message, as those of an application's log do.
    pub(super) fn has_messages(&self) -> bool {
        [LEVEL_NAMES, MESSAGE_NAMES].iter().all(|names| self.keys.iter().any(|key| names.contains(&key.last.as_str())))
    }

    fn given(&self, chosen: &Chosen, options: &Options) -> Result<Vec<(OptionalField, Option<usize>)>, String> {
        let counted = NamedField::ALL.into_iter().filter(|named| !named.only_annotates());
        let given = |named: NamedField| {
            let column = self.named(&options[named], named.flag())?;
            let field = match (named.optional(), column) {
                (Route, Some(column)) if is_request(&self.columns[column].sample) => Request,
                (Status, Some(column)) if self.keys[column].whole.contains("grpc") => GrpcStatus,
                (Status, Some(_)) if column == self.span_status(chosen) => SpanStatus,
                (field, _) => field,
            };
            Ok((field, column))
        };
        counted.map(given).collect()
    }

    /// Returns candidates, the likeliest first.
    fn by_name(&self, chosen: &Chosen) -> Vec<(OptionalField, Option<usize>)> {
        let any = |names: &[&str]| self.common(chosen, names, |_| true);
        let exact =
            EXACT_NAMES.map(|(field, name)| (field, self.exactly(name).filter(|at| !chosen.contains(&Some(*at)))));
        // Loggers also use `status` for a level, such as "info", beside a field with the code.
        let is_code = |(field, column): &(OptionalField, Option<usize>)| {
            *field != Status
                || column
                    .is_some_and(|column| self.columns[column].sample.starts_with(|first: char| first.is_ascii_digit()))
        };
        let mut found = vec![(SpanStatus, self.span_status(chosen))];
        found.extend(exact.into_iter().filter(is_code));
        found.extend([
            (Request, self.common(chosen, ROUTE_NAMES, is_request)),
            (Method, any(METHOD_NAMES)),
            (
                Status,
                self.common(chosen, STATUS_NAMES, |text| {
                    text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_digit())
                }),
            ),
            (Success, any(&["success"])),
            (GrpcStatus, any(GRPC_NAMES)),
            (OtherError, self.exactly("error.message").filter(|at| !chosen.contains(&Some(*at)))),
            (
                Operation,
                self.span_kind(chosen).and(
                    self.columns
                        .iter()
                        .position(|column| OPERATION_NAMES.iter().any(|name| column.name.ends_with(name))),
                ),
            ),
            (Upgrade, any(&["httpupgrade"])),
            (ContentType, any(CONTENT_TYPE_NAMES)),
            (Parent, self.span_kind(chosen).and(any(&["parentspanid", "parentid"]))),
        ]);
        found.extend(exact);
        found.push((Request, self.common(chosen, ROUTE_NAMES, |text| path_after_host(text).is_some())));
        found.push((Request, self.common(chosen, TEMPLATE_NAMES, is_request)));
        // The first rows of a table may all be messages.
        found.push((
            Request,
            self.common(chosen, ROUTE_NAMES, str::is_empty).filter(|at| self.columns[*at].records == 0),
        ));
        found.push((Status, any(STATUS_NAMES)));
        let code = self.common(chosen, &["code"], |text| matches!(text.parse::<u16>(), Ok(100..600)));
        found.push((Status, any(METHOD_NAMES).and(code)));
        found
    }

    fn span_kind(&self, chosen: &Chosen) -> Option<usize> {
        let names: &[&str] = if self.has_span_ids() { &["spankind", "kind"] } else { &["spankind"] };
        self.common(chosen, names, |text| Kind::parse(text).is_some())
    }

    fn span_status(&self, chosen: &Chosen) -> Option<usize> {
        // An application's log can have the IDs of spans too.
        let are_spans = self.span_kind(chosen).is_some() || (self.has_span_ids() && !self.has_messages());
        let names = ["otelstatuscode", "statuscode", "statusstatuscode", "spanstatus", "status"];
        self.common(chosen, &names, |text| span_has_failed(text.as_bytes()).is_some()).filter(|_| are_spans)
    }

    fn has_span_ids(&self) -> bool {
        self.keys.iter().any(|key| key.last == "spanid")
    }

    fn exactly(&self, name: &str) -> Option<usize> {
        self.columns.iter().rposition(|column| column.name == name)
    }

    /// Returns the free column with the likeliest of these names whose sample fits.
    fn common(&self, chosen: &Chosen, names: &[&str], fits: fn(&str) -> bool) -> Option<usize> {
        // Loggers put the fields of a request into one object, as in `Properties.Elapsed` and `Properties.StatusCode`.
        let object = |column: usize| self.columns[column].name.rsplit_once('.').map(|(object, _)| object);
        let is_beside_value = |column: usize| chosen[VALUE].is_some_and(|value| object(value) == object(column));
        let fits = |column: usize| fits(&self.columns[column].sample);
        let named = |name: &&str| self.free(chosen).find(|at| self.keys[*at].whole == *name && fits(*at));
        let beside = |name: &&str| {
            self.free(chosen).find(|at| self.keys[*at].last == *name && is_beside_value(*at) && fits(*at))
        };
        names.iter().find_map(named).or_else(|| names.iter().find_map(beside))
    }
}

/// Returns the purpose of a field. Only one field is read for each purpose.
fn purpose(field: OptionalField) -> OptionalField {
    match field {
        Request => Route,
        Exception => Error,
        other => other,
    }
}

fn is_request(text: &str) -> bool {
    request_parts(text).is_some()
}
