//! Reads the query parameters of a request with events.

use crate::http::{Problem, flag, read_parameters};
use axum::http::Uri;
use hourmark_model::domain::AppId;
use hourmark_readers::{Mapping, OptionStyle, REJECTIONS_LISTED_MAX};
use serde::Deserialize;
use std::fmt::Display;
use std::str::FromStr;

/// The longest name of a field, in letters.
const NAME_MAX: usize = 256;

/// The parameters, checked.
#[derive(Default)]
pub struct Parameters {
    /// The number of rejected lines to list; `None` for the default.
    pub errors_max: Option<usize>,
    pub is_strict: bool,
    /// With `deduplicate=true`, the query string, which is a part of the request's identity.
    pub deduplicate: Option<Box<str>>,
    /// `None` if no option of it is given.
    pub mapping: Option<Box<Mapping>>,
    /// Not a part of the mapping, because it also applies to the native format.
    pub weight_field: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawParameters {
    errors_max: Option<String>,
    strict: Option<String>,
    deduplicate: Option<String>,
    app: Option<String>,
    fixed_app: Option<String>,
    time: Option<String>,
    value: Option<String>,
    weight_field: Option<String>,
    unit: Option<String>,
    timezone: Option<String>,
    date_order: Option<String>,
    decimal: Option<String>,
}

impl Parameters {
    /// Reads the parameters. The refusal of an invalid value names its parameter.
    pub fn of(uri: &Uri) -> Result<Parameters, Problem> {
        if uri.query().is_none() {
            return Ok(Parameters::default());
        }
        let given: RawParameters = read_parameters(uri)?;
        let errors_max = given.errors_max.as_ref().map(|text| {
            let why = || format!("{text:?} is not a whole number from 0 to {REJECTIONS_LISTED_MAX}");
            let number = text.parse().ok().filter(|number| *number <= REJECTIONS_LISTED_MAX);
            number.ok_or_else(|| Problem::bad_parameter("errors_max", why()))
        });
        let errors_max = errors_max.transpose()?;
        let is_strict = given.strict.as_deref().map_or(Ok(false), str::parse);
        let is_strict = is_strict.map_err(|_| Problem::bad_parameter("strict", "must be true or false"))?;
        let deduplicate = flag("deduplicate", given.deduplicate.as_deref())?;
        let deduplicate = uri.query().filter(|_| deduplicate).map(Box::from);
        let weight_field = field("weight_field", given.weight_field.clone())?;
        let mapping = given.mapping()?;
        let mapping = (!mapping.is_empty()).then(|| Box::new(mapping));
        Ok(Parameters { errors_max, is_strict, deduplicate, mapping, weight_field })
    }
}

impl RawParameters {
    fn mapping(self) -> Result<Mapping, Problem> {
        if let Some(app) = &self.fixed_app {
            AppId::check(app).map_err(|error| Problem::bad_parameter("fixed_app", error))?;
            if self.app.is_some() {
                return Err(Problem::bad_parameter("fixed_app", "cannot be combined with app"));
            }
        }
        Ok(Mapping {
            app: field("app", self.app)?,
            fixed_app: self.fixed_app,
            time: field("time", self.time)?,
            value: field("value", self.value)?,
            unit: parse("unit", self.unit)?,
            timezone: parse("timezone", self.timezone)?,
            date_order: parse("date_order", self.date_order)?,
            decimal: parse("decimal", self.decimal)?,
            voice: OptionStyle::Parameters,
        })
    }
}

fn field(parameter: &str, name: Option<String>) -> Result<Option<String>, Problem> {
    match name {
        Some(name) if name.chars().count() > NAME_MAX => Err(Problem::bad_parameter(parameter, "is too long")),
        name => Ok(name),
    }
}

fn parse<T: FromStr<Err: Display>>(name: &str, text: Option<String>) -> Result<Option<T>, Problem> {
    text.map(|text| text.parse().map_err(|why| Problem::bad_parameter(name, why))).transpose()
}
