//! Reads the field mapping of a source's definition.

use super::field_keys::FieldKey;
use super::writer::Writer;
use crate::values::{Mapper, Schemas, SpanRules};
use hourmark_model::domain::{EventTime, Hour};
use hourmark_model::format::SourceFields;
use hourmark_model::format::source_fields::{self, LAYOUT, LAYOUT_EXAMPLE, REGISTRY};
use hourmark_otlp::AppTemplate;
use hourmark_readers::{Clock, EXCLUDES_MAX, LABEL_FIELDS_MAX, LabelField, Options};
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::str::FromStr;
use std::sync::Arc;

/// The limit of `POST /v1/events`.
const VALUE_CHARACTERS_MAX: usize = 256;
/// For certificates, examples and the formats of logs.
const TEXT_CHARACTERS_MAX: usize = 64 << 10;

/// What the user has said about the values of a topic.
pub struct Settings {
    pub options: Options,
    since: Option<EventTime>,
    splits_environments: bool,
    schemas: Option<Schemas>,
    span_rules: SpanRules,
}

/// Returns the mapper for `fields`, whose mapping has the names of the parameters of `POST /v1/events`, or `label.NAME`.
/// The error is a message for the user.
pub fn mapper(writer: &Writer, fields: &SourceFields, exclude: &[String]) -> Result<Mapper, String> {
    let settings = settings(writer, fields, exclude)?;
    let mapper = match fields.mapping.get(LAYOUT_EXAMPLE) {
        Some(example) => Mapper::of_example(&settings.options, example).map_err(|why| {
            format!("the stored layout is unusable ({why}); repeat `hourmark source add` with --change-fields")
        })?,
        None => Mapper::new(&settings.options)?,
    };
    Ok(if fields.mapping.contains_key(LAYOUT) {
        settings.for_all_formats(mapper)
    } else {
        settings.for_objects(mapper)
    })
}

/// Checks what can be checked without a record. The error is a message for the user.
pub fn check_fields(writer: &Writer, fields: &SourceFields, exclude: &[String]) -> Result<(), String> {
    settings(writer, fields, exclude).map(drop)
}

impl Settings {
    /// Completes a mapper.
    pub fn for_all_formats(&self, mapper: Mapper) -> Mapper {
        let mut mapper = self.for_objects(mapper).with_spans(self.span_rules.clone());
        mapper.opens_arrays = true;
        mapper.schemas.clone_from(&self.schemas);
        mapper
    }

    /// Completes the mapper of a source that is older than detection.
    fn for_objects(&self, mapper: Mapper) -> Mapper {
        let mut mapper = mapper.with_weights(self.options.weight_field.as_deref());
        mapper.since = self.since;
        mapper.splits_environments = self.splits_environments;
        mapper.opens_arrays = false;
        mapper
    }
}

pub fn settings(writer: &Writer, fields: &SourceFields, exclude: &[String]) -> Result<Settings, String> {
    let mut options = Options::default();
    let clock = AssertUnwindSafe(writer.ranges.environment.clock.clone());
    options.clock = Some(Clock::new(move || EventTime(clock.now_ms())));
    let mut since = None;
    for (name, characters) in fields.credentials.lengths() {
        check_length(name, characters, TEXT_CHARACTERS_MAX)?;
    }
    for (name, value) in &fields.mapping {
        let key = match FieldKey::parse(name) {
            Some(key) => key,
            None if name == "label" => return Err(r#"write each label as "label.NAME": "FIELD""#.to_owned()),
            None => return Err(format!("{name:?} is not an option for the values of a topic")),
        };
        let is_text = matches!(key, FieldKey::Registry | FieldKey::Detected) || name == "log_format";
        let characters_max = if is_text { TEXT_CHARACTERS_MAX } else { VALUE_CHARACTERS_MAX };
        check_length(name, value.chars().count(), characters_max)?;
        match key {
            FieldKey::Reader if name == "app" && fields.mapping.contains_key("fixed_app") => {
                return Err("app cannot be combined with fixed_app".to_owned());
            }
            FieldKey::Reader => set(&mut options, name, value)?,
            FieldKey::Since => since = Some(start_of_hour(value)?),
            FieldKey::Label(label) => {
                options.labels.push(LabelField { name: parse("label", label)?, field: value.clone() })
            }
            FieldKey::SplitEnvironments | FieldKey::Registry | FieldKey::Detected => {}
        }
    }
    if options.labels.len() > LABEL_FIELDS_MAX {
        return Err(format!("at most {LABEL_FIELDS_MAX} fields can be labels"));
    }
    if exclude.len() > EXCLUDES_MAX {
        return Err(format!("exclude can have at most {EXCLUDES_MAX} patterns"));
    }
    for pattern in exclude {
        set(&mut options, "exclude", pattern)?;
    }
    let splits_environments = fields.mapping.contains_key(source_fields::SPLIT_ENVIRONMENTS);
    let schemas = fields.mapping.contains_key(REGISTRY).then(Schemas::default);
    let span_rules = span_rules(writer.span_rules.clone(), options.clone(), splits_environments);
    Ok(Settings { options, since, splits_environments, schemas, span_rules })
}

fn set(options: &mut Options, name: &str, text: &str) -> Result<(), String> {
    options.set(name, text).map_err(|why| format!("invalid {name}: {why}"))
}

fn check_length(name: &str, characters: usize, characters_max: usize) -> Result<(), String> {
    if !(1..=characters_max).contains(&characters) {
        return Err(format!("{name} must have 1 to {characters_max} characters"));
    }
    Ok(())
}

/// Adds a source's options to the rules of `/v1/traces`. The name of an app selects its partition, so only the source decides it.
fn span_rules(of_node: SpanRules, options: Options, splits_environments: bool) -> SpanRules {
    let app = app_template(&options).unwrap_or_default();
    Arc::new(move || {
        let mut rules = of_node();
        rules.app = app.clone();
        rules.splits_environments = splits_environments;
        rules.exclude.extend_from_slice(&options.exclude);
        if !options.labels.is_empty() {
            rules.labels.clone_from(&options.labels);
        }
        if !options.error_statuses.is_empty() {
            rules.error_statuses = options.error_statuses.clone();
        }
        rules
    })
}

/// Returns how spans get their app. The app's field is an attribute of the resource, or a template with such attributes in braces.
pub fn app_template(options: &Options) -> Result<AppTemplate, String> {
    match (&options.app, &options.fixed_app) {
        (Some(attribute), _) if !attribute.contains('{') => parse("app", &format!("{{{attribute}}}")),
        (Some(template), _) | (None, Some(template)) => parse("app", template),
        (None, None) => Ok(AppTemplate::default()),
    }
}

/// Only whole hours can be erased, so only they can be replayed.
fn start_of_hour(text: &str) -> Result<EventTime, String> {
    let time = Hour::parse_border(text).filter(|time| time.hour().start() == *time);
    time.ok_or_else(|| "invalid since: expected an hour such as 2026-11-22T20 (UTC)".to_owned())
}

fn parse<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|why| format!("invalid {name}: {why}"))
}
