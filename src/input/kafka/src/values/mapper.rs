//! The field mapping for values: which fields an event is made of, and what stands in for missing ones.

use super::schemas::Schemas;
use crate::records::Record;
use hourmark_auth::Scope;
use hourmark_model::domain::{APP_ID_BYTES_MAX, EventTime, WeightLimit};
use hourmark_model::format::RecordCounts;
use hourmark_otlp::Rules;
use hourmark_readers::spans::entries;
use hourmark_readers::{Field, FieldFilter, LABEL_FIELDS_MAX, LabelField, Layout, NamedField, Options, example};
use memchr::memmem::Finder;
use serde_json::{Map, Value};
use std::sync::Arc;

/// Returns the rules for spans that apply now.
pub type SpanRules = Arc<dyn Fn() -> Rules + Send + Sync>;

/// Tells the node what the sampled roots in some records vouch for, with the scope of their key.
pub type NoteRoots = Arc<dyn Fn(WeightLimit, Option<&Scope>) + Send + Sync>;

/// How the values of records are read. By default, they have the native fields.
#[derive(Clone)]
pub struct Mapper {
    layout: Layout,
    /// The fields for which the record's key and timestamp can stand in.
    app: Option<Name>,
    time: Option<Name>,
    /// The app of all events, if the user has given one.
    pub(super) fixed_app: Option<String>,
    /// Whether a value that is not JSON has lines of a log.
    pub(super) reads_logs: bool,
    /// Older sources reject arrays, and keep doing so.
    pub(crate) opens_arrays: bool,
    /// `None` if OTLP is rejected.
    pub(super) span_rules: Option<SpanRules>,
    /// `None` without a registry.
    pub(crate) schemas: Option<Schemas>,
    /// The optional fields that the user has named.
    route: Option<Name>,
    status: Option<Name>,
    weight: Option<Name>,
    pub(crate) labels: Vec<LabelField>,
    /// A source leaves out earlier events.
    pub(crate) since: Option<EventTime>,
    /// Whether a source names apps `ENVIRONMENT/APP`.
    pub(crate) splits_environments: bool,
}

/// The name or dotted path of a field.
#[derive(Debug, Clone)]
struct Name {
    path: String,
    /// Finds the path as a JSON string.
    quoted: Finder<'static>,
}

impl Default for Mapper {
    fn default() -> Mapper {
        let app = Some(Name::new(Field::AppId.name()));
        Mapper {
            layout: Layout::default(),
            app,
            time: Some(Name::new(Field::Timestamp.name())),
            fixed_app: None,
            reads_logs: false,
            opens_arrays: true,
            span_rules: None,
            schemas: None,
            route: None,
            status: None,
            weight: None,
            labels: Vec::new(),
            since: None,
            splits_environments: false,
        }
    }
}

impl Mapper {
    /// Reads the fields that the options name, and the native fields for the rest. The error is a message for the user.
    pub fn new(options: &Options) -> Result<Mapper, String> {
        if options.is_empty() {
            return Ok(Mapper::default());
        }
        if options.log_format.is_some() || options.start.is_some() {
            return Err(
                "a log format or a start time needs a layout that was detected from the topic's records".to_owned()
            );
        }
        if options.labels.len() > LABEL_FIELDS_MAX {
            return Err(format!("at most {LABEL_FIELDS_MAX} fields can be labels"));
        }
        let mut options = options.clone();
        // In the example below, a label's field could be detected as something else, such as the status.
        let labels = std::mem::take(&mut options.labels);
        let named = |name: &mut Option<String>, field: Field| name.get_or_insert_with(|| field.name().into()).clone();
        let app = options.fixed_app.is_none().then(|| named(&mut options.app, Field::AppId));
        let time = named(&mut options.time, Field::Timestamp);
        let value = named(&mut options.value, Field::ResponseTime);

        // The readers make a layout from an input. Real records would make it depend on which of them come first.
        let (date, clock) = time.split_once('+').map_or((time.as_str(), None), |(date, clock)| (date, Some(clock)));
        let annotating = NamedField::ALL.into_iter().filter(|field| field.only_annotates() && !field.is_of_failures());
        let annotating = annotating.map(|field| options[field].as_deref());
        let filtered = options.filter.as_ref().map(FieldFilter::field);
        let empty = [filtered].into_iter().chain(annotating).map(|name| (name, ""));
        let fields = [
            (app.as_deref(), "app"),
            (Some(date), if clock.is_some() { "2026-01-01" } else { "2026-01-01T00:00:00Z" }),
            (clock, "00:00:00Z"),
            (Some(value.as_str()), "1"),
            (options[NamedField::Route].as_deref(), "route"),
            (options[NamedField::Method].as_deref(), "GET"),
            (options[NamedField::Error].as_deref(), ""),
            (options[NamedField::Success].as_deref(), "true"),
            // An HTTP status here would be taken as evidence that 0 means no response.
            (options[NamedField::Status].as_deref(), "0"),
        ];
        let example: Map<String, Value> =
            empty.chain(fields).filter_map(|(name, text)| Some((name?.to_owned(), Value::from(text)))).collect();
        let example = format!("{}\n", Value::Object(example));
        let plan = options.recognise_lines(example.as_bytes(), true).map_err(|error| {
            // The start of the message describes the example, which the user has never seen.
            error.message.split_once(", but ").map_or(error.message.as_str(), |(_, why)| why).to_owned()
        })?;
        let [app, route, status] = [&app, &options[NamedField::Route], &options[NamedField::Status]]
            .map(|name| name.as_deref().map(Name::new));
        let layout = plan.layout.with_labels(&labels);
        let fixed_app = options.fixed_app.clone();
        Ok(Mapper { layout, app, time: Some(Name::new(date)), fixed_app, route, status, labels, ..Mapper::default() })
    }

    /// Reads lines like those of a stored [`example`].
    pub(crate) fn of_example(options: &Options, example: &str) -> Result<Mapper, String> {
        let layout = example::detect(options, example.as_bytes())?.layout;
        // Only the fields of the outermost object can be added, or counted as missing.
        let outer = |path: &str| {
            let has_path = |line: &str| entries(line, &mut |_, _| {}) && has_paths(line, [Some(path)]) == [true];
            example.lines().any(has_path).then(|| Name::new(path))
        };
        // A field that the whole sample lacks may be mistyped, so it is counted too.
        let is_unseen = |path: &str| !example.contains(path.rsplit('.').next().unwrap_or_default());
        let counted = |path: &str| outer(path).or_else(|| is_unseen(path).then(|| Name::new(path)));
        let named = |name: &Option<String>, field: Field| outer(name.as_deref().unwrap_or(field.name()));
        Ok(Mapper {
            layout: if named(&options.value, Field::ResponseTime).is_some() { layout.with_labels(&[]) } else { layout },
            app: named(&options.app, Field::AppId).filter(|_| options.fixed_app.is_none()),
            time: named(&options.time, Field::Timestamp),
            fixed_app: options.fixed_app.clone(),
            route: options[NamedField::Route].as_deref().and_then(counted),
            status: options[NamedField::Status].as_deref().and_then(counted),
            labels: options.labels.clone(),
            ..Mapper::verbatim()
        })
    }

    /// Adds nothing to the lines, so that detection sees them as they were written.
    pub(crate) fn verbatim() -> Mapper {
        Mapper { app: None, time: None, reads_logs: true, ..Mapper::default() }
    }

    /// Also reads the values that are OTLP exports of spans.
    pub fn with_spans(self, rules: SpanRules) -> Mapper {
        Mapper { span_rules: Some(rules), ..self }
    }

    /// Also reads the weight of each event from this field, if one is given.
    pub fn with_weights(self, field: Option<&str>) -> Mapper {
        Mapper { layout: self.layout.with_weights(field), weight: field.map(Name::new), ..self }
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Counts the named optional fields that an object lacks.
    pub(super) fn count_missing_fields(&self, object: &[u8], counts: &mut RecordCounts) {
        self.check_fields(object, [None; 2], counts);
    }

    /// Like [`Mapper::count_missing_fields`], and returns whether the object has the app and the time, if their names are given.
    fn check_fields(&self, object: &[u8], [app, time]: [Option<&Name>; 2], counts: &mut RecordCounts) -> [bool; 2] {
        let [b'{', inside @ .., b'}'] = object else { return [true; 2] };
        let names = [app, time, self.route.as_ref(), self.status.as_ref(), self.weight.as_ref()];
        // The names usually come before any labels, route template or escape. Then the object need not be parsed.
        let flat = &inside[..memchr::memchr2(b'{', b'\\', inside).unwrap_or(inside.len())];
        let mut found = names.map(|name| name.is_none_or(|name| name.is_in_flat(flat)));
        if flat.len() < inside.len() && found != [true; 5] {
            found = has_paths(str::from_utf8(object).unwrap_or_default(), names.map(|name| Some(name?.path.as_str())));
        }
        let [has_app, has_time, has_route, has_status, has_weight] = found;
        counts.no_route_field += u64::from(self.route.is_some() && !has_route);
        counts.no_status_field += u64::from(self.status.is_some() && !has_status);
        counts.no_weight_field += u64::from(self.weight.is_some() && !has_weight);
        [has_app, has_time]
    }

    /// Adds the record's key and timestamp to the object in `lines[start..]`, if that lacks the app or the time.
    pub(super) fn add_missing_fields(
        &self,
        lines: &mut Vec<u8>,
        start: usize,
        record: &Record<'_>,
        counts: &mut RecordCounts,
    ) {
        let app = self.app.as_ref().filter(|_| record.key.is_some());
        let [has_app, has_time] = self.check_fields(&lines[start..], [app, self.time.as_ref()], counts);
        let app = app.zip(record.key).filter(|_| !has_app);
        // A key that cannot be an app is left out, so the record is rejected for its missing app.
        let app = app.and_then(|(name, key)| {
            Some((name, std::str::from_utf8(key).ok().filter(|key| key.len() <= APP_ID_BYTES_MAX)?))
        });
        let time = self.time.as_ref().filter(|_| record.timestamp_ms >= 0 && !has_time);
        counts.key_as_app += u64::from(app.is_some());
        counts.record_time += u64::from(time.is_some());
        if let Some((name, key)) = app {
            name.add_to(lines, key);
        }
        if let Some(name) = time {
            name.add_to(lines, record.timestamp_ms);
        }
    }
}

impl Name {
    fn new(path: &str) -> Name {
        Name { path: path.to_owned(), quoted: Finder::new(Value::from(path).to_string().as_bytes()).into_owned() }
    }

    /// Like [`has_paths`] for the first fields of an object, which must have no inner objects and no escapes.
    fn is_in_flat(&self, mut fields: &[u8]) -> bool {
        // `find_iter` would copy the finder for each record.
        while let Some(at) = self.quoted.find(fields) {
            fields = fields[at + self.quoted.needle().len()..].trim_ascii_start();
            if fields.starts_with(b":") {
                return true;
            }
        }
        false
    }

    /// Adds this field to the object with which `lines` ends. The readers also accept a dotted path as one name.
    fn add_to(&self, lines: &mut Vec<u8>, value: impl serde::Serialize) {
        lines.pop();
        if !lines.trim_ascii_end().ends_with(b"{") {
            lines.push(b',');
        }
        lines.extend_from_slice(self.quoted.needle());
        lines.push(b':');
        serde_json::to_writer(&mut *lines, &value).expect("writing to memory does not fail");
        lines.push(b'}');
    }
}

/// Returns whether an object has a field at each path. Invalid JSON counts as having all, so that it is reported as it was sent.
fn has_paths<const N: usize>(object: &str, paths: [Option<&str>; N]) -> [bool; N] {
    let mut found = [false; N];
    let is_object = entries(object, &mut |name, value| {
        let rests = paths.map(|path| path?.strip_prefix(name));
        let inner = rests.map(|rest| rest?.strip_prefix('.').filter(|_| value.starts_with('{')));
        let has_inner = if inner == [None; N] { [false; N] } else { has_paths(value, inner) };
        found = std::array::from_fn(|at| found[at] || has_inner[at] || rests[at] == Some(""));
    });
    if is_object { found } else { [true; N] }
}
