//! Reads the field mapping of a source's definition.

use crate::values::Mapper;
use hourmark_model::domain::{AppId, EventTime, Hour};
use hourmark_model::format::SourceDefinition;
use hourmark_readers::{LabelField, Options};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// The limits of `POST /v1/events`.
const VALUE_CHARACTERS_MAX: usize = 256;
const EXCLUDES_MAX: usize = 32;

/// Returns the mapper for `fields`, which have the names of the parameters of `POST /v1/events`, or `label.NAME`.
/// The error is a message for the user.
pub fn mapper(fields: &BTreeMap<String, String>, exclude: &[String]) -> Result<Mapper, String> {
    let mut options = Options::default();
    let mut weight_field = None;
    let mut since = None;
    for (name, value) in fields {
        if !(1..=VALUE_CHARACTERS_MAX).contains(&value.chars().count()) {
            return Err(format!("{name} must have 1 to {VALUE_CHARACTERS_MAX} characters"));
        }
        if let Some(label) = name.strip_prefix(SourceDefinition::LABEL_PREFIX) {
            options.labels.push(LabelField { name: parse("label", label)?, field: value.clone() });
            continue;
        }
        match name.as_str() {
            "app" if fields.contains_key("fixed_app") => return Err("app cannot be combined with fixed_app".to_owned()),
            "app" => options.mapping.app = Some(value.clone()),
            "fixed_app" => {
                AppId::check(value).map_err(|error| format!("invalid {name}: {error}"))?;
                options.mapping.fixed_app = Some(value.clone());
            }
            "time" => options.mapping.time = Some(value.clone()),
            "value" => options.mapping.value = Some(value.clone()),
            "unit" => options.mapping.unit = Some(parse(name, value)?),
            "timezone" => options.mapping.timezone = Some(parse(name, value)?),
            "date_order" => options.mapping.date_order = Some(parse(name, value)?),
            "decimal" => options.mapping.decimal = Some(parse(name, value)?),
            "route_field" => options.route = Some(value.clone()),
            "status_field" => options.status = Some(value.clone()),
            "trace_id_field" => options.trace_id = Some(value.clone()),
            "error_message_field" => options.error_message = Some(value.clone()),
            "error_status" => options.error_statuses = parse(name, value)?,
            "where" => options.filter = Some(parse(name, value)?),
            "since" => since = Some(start_of_hour(value)?),
            SourceDefinition::SPLIT_ENVIRONMENTS => {}
            "weight_field" => weight_field = Some(value.as_str()),
            "label" => return Err(r#"write each label as "label.NAME": "FIELD""#.to_owned()),
            _ => return Err(format!("{name:?} is not an option for the JSON values of a topic")),
        }
    }
    if exclude.len() > EXCLUDES_MAX {
        return Err(format!("exclude can have at most {EXCLUDES_MAX} patterns"));
    }
    for pattern in exclude {
        options.exclude.push(parse("exclude", pattern)?);
    }
    let mut mapper = Mapper::new(&options)?.with_weights(weight_field);
    mapper.since = since;
    mapper.splits_environments = fields.contains_key(SourceDefinition::SPLIT_ENVIRONMENTS);
    Ok(mapper)
}

/// Only whole hours can be erased, so only they can be replayed.
fn start_of_hour(text: &str) -> Result<EventTime, String> {
    let time = Hour::parse_border(text).filter(|time| time.hour().start() == *time);
    time.ok_or_else(|| "invalid since: expected an hour such as 2026-11-22T20 (UTC)".to_owned())
}

fn parse<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|why| format!("invalid {name}: {why}"))
}
