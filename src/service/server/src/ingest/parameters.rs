//! Reads the query parameters of a request with events.

use crate::http::parameters::{Pair, deserialize, pairs, repeated, take_all};
use crate::http::{Problem, flag};
use axum::http::Uri;
use hourmark_readers::{OptionShape, OptionStyle, Options, REJECTIONS_LISTED_MAX, ReaderOption};
use serde::Deserialize;

/// The longest name of a field, in letters.
pub const NAME_MAX: usize = 256;

/// The longest `log_format`, in characters.
pub const LOG_FORMAT_MAX: usize = 2048;

/// The parameters, checked.
#[derive(Default)]
pub struct Parameters {
    /// The number of rejected lines to list; `None` for the default.
    pub errors_max: Option<usize>,
    pub is_strict: bool,
    pub deduplicate: Option<bool>,
    /// Whether the body is a whole [file](super::file).
    pub is_file: bool,
    /// The query string, which is a part of the request's identity.
    pub query: Box<str>,
    /// `None` if none of them is given.
    pub options: Option<Box<Options>>,
    /// Not one of the options, because a native body with weights needs no detection.
    pub weight_field: Option<String>,
}

/// The parameters that are not options of the readers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawParameters {
    errors_max: Option<String>,
    strict: Option<String>,
    deduplicate: Option<String>,
    file: Option<String>,
}

impl Parameters {
    /// Reads the parameters. The refusal of an invalid value names its parameter.
    pub fn of(uri: &Uri) -> Result<Parameters, Problem> {
        let Some(query) = uri.query() else { return Ok(Parameters::default()) };
        let mut pairs = pairs(uri)?;
        let texts = take_options(&mut pairs)?;
        let option_names: Vec<&str> = ReaderOption::all().map(|option| option.name).collect();
        let given: RawParameters = deserialize(pairs, &option_names)?;
        let errors_max = given.errors_max.as_ref().map(|text| {
            let why = || format!("{text:?} is not a whole number from 0 to {REJECTIONS_LISTED_MAX}");
            let number = text.parse().ok().filter(|number| *number <= REJECTIONS_LISTED_MAX);
            number.ok_or_else(|| Problem::bad_parameter("errors_max", why()))
        });
        let errors_max = errors_max.transpose()?;
        let is_strict = given.strict.as_deref().map_or(Ok(false), str::parse);
        let is_strict = is_strict.map_err(|_| Problem::bad_parameter("strict", "must be true or false"))?;
        let deduplicate = deduplicate(given.deduplicate.as_deref())?;
        let is_file = flag("file", given.file.as_deref())?;
        // A rejected attempt would leave its claim on the file's beginning behind.
        if is_file && (is_strict || deduplicate.is_some()) {
            return Err(Problem::bad_parameter("file", "cannot be combined with strict or deduplicate"));
        }
        let mut options = options(&texts)?;
        let weight_field = options.weight_field.take();
        let options = (!options.is_empty()).then(|| Box::new(options));
        Ok(Parameters { errors_max, is_strict, deduplicate, is_file, query: query.into(), options, weight_field })
    }
}

/// Reads the parameter `deduplicate`, whose absence differs from both of its values.
pub fn deduplicate(text: Option<&str>) -> Result<Option<bool>, Problem> {
    text.map(|text| flag("deduplicate", Some(text))).transpose()
}

/// Removes the options of the readers from the parameters, and returns each with its text.
fn take_options(pairs: &mut Vec<Pair>) -> Result<Vec<(ReaderOption, String)>, Problem> {
    let mut texts = Vec::new();
    for option in ReaderOption::all() {
        if option.count_max == 1 && pairs.iter().filter(|(name, _)| name == option.name).count() > 1 {
            return Err(repeated(option.name));
        }
        texts.extend(take_all(pairs, option.name, option.count_max)?.into_iter().map(|text| (option, text)));
    }
    Ok(texts)
}

fn options(texts: &[(ReaderOption, String)]) -> Result<Options, Problem> {
    let mut options = Options::new(OptionStyle::Parameters);
    for (option, text) in texts {
        let checked = match option.shape {
            OptionShape::FieldName if text.chars().count() > NAME_MAX => Err("is too long".to_owned()),
            OptionShape::LogFormat if text.chars().count() > LOG_FORMAT_MAX => {
                Err(format!("is longer than {LOG_FORMAT_MAX} characters"))
            }
            _ => options.set(option.name, text),
        };
        checked.map_err(|why| Problem::bad_parameter(option.name, why))?;
    }
    if options.app.is_some() && options.fixed_app.is_some() {
        return Err(Problem::bad_parameter("fixed_app", "cannot be combined with app"));
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_option_is_reported_with_its_name() {
        for (query, name, why) in [
            ("unit=s&unit=".to_owned(), "unit", "must not be repeated"),
            ("exclude=a&".repeat(33), "exclude", "can be given at most 32 times"),
            (format!("trace_id_field={}", "x".repeat(257)), "trace_id_field", "is too long"),
            (format!("weight_field={}", "x".repeat(257)), "weight_field", "is too long"),
            (format!("log_format={}", "x".repeat(2049)), "log_format", "is longer than 2048 characters"),
            ("start=soon".to_owned(), "start", "must be a time such as 2026-11-22T20:15:00Z"),
            ("fixed_app=a&app=b".to_owned(), "fixed_app", "cannot be combined with app"),
        ] {
            let uri = format!("/?{query}").parse().unwrap();
            assert_eq!(Parameters::of(&uri).err(), Some(Problem::bad_parameter(name, why)));
        }
    }

    #[test]
    fn weights_and_empty_options_need_no_detection() {
        let parameters = Parameters::of(&Uri::from_static("/?weight_field=n&unit=")).unwrap();
        assert!(parameters.options.is_none());
        assert_eq!(parameters.weight_field.as_deref(), Some("n"));
    }
}
