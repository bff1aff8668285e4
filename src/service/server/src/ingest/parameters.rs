//! Reads the query parameters of a request with events.

use crate::api::{Given, Parameter, QueryString, expanded};
use crate::http::Problem;
use axum::http::Uri;
use hourmark_readers::{OptionShape, OptionStyle, Options, REJECTIONS_LISTED_MAX, ReaderOption};
use std::sync::LazyLock;

/// The longest name of a field, in letters.
const NAME_MAX: usize = 256;

/// The longest `log_format`, in characters.
const LOG_FORMAT_MAX: usize = 2048;

const DEDUPLICATE_CALLS: Parameter = Parameter::flag("deduplicate", "As for `/v1/events`");
const IDEMPOTENCY_KEY: Parameter = Parameter::text(
    "Idempotency-Key",
    "Any text that is new for each request, such as a UUID. Identical requests with the same key count once",
)
.in_header()
.not_empty();
const PRODUCER: Parameter = Parameter::text("Hourmark-Producer", "An ID for the sender, 1 to 256 bytes")
    .in_header()
    .not_empty()
    .no_longer_than(256)
    .example("web-1");
const SEQUENCE: Parameter = Parameter::number(
    "Hourmark-Sequence",
    "The request's sequence number. Never reuse a number for a different body, even after a restart",
)
.with_format("uint64")
.in_header()
.example("1");
const CONTENT_ENCODING: Parameter =
    Parameter::text("Content-Encoding", "The compression of the body: gzip or zstd").in_header();
const ERRORS_MAX: Parameter = Parameter::number(
    "errors_max",
    "The maximum number of rejected lines to list. By default, up to 100 lines that fit into a response of 4 KB",
)
.between(0, 16384);
const DEDUPLICATE: Parameter = Parameter::flag(
    "deduplicate",
    "By default, a repeated body counts once only if it could hardly occur twice by chance. With `true`, every \
     repeated body counts once. With `false`, each one counts. A body is remembered with its URL and content type \
     for two hours, unless its partition has received 630,000 such requests since",
);
const FILE: Parameter = Parameter::flag(
    "file",
    "The body is a whole file, which is recognized as `hourmark send` does it. The same file counts once, and one \
     that has since grown or been corrected gets `sequence_reused`. The format is detected from the content, and the \
     headers for retries are ignored",
);
const STRICT: Parameter = Parameter::flag("strict", "Reject the whole request with status 400 if any line is invalid");
const READER_OPTIONS: Parameter = Parameter::table(reader_options);
const PERIODIC: Parameter = Parameter::flag(
    "Hourmark-Periodic",
    "With `true`, a small request may wait for about a second, so that it shares a round of replication with those \
     of other senders. Set it if a timer sends the request, and nothing waits for the response",
)
.in_header();

/// The parameters of `POST /v1/events`.
pub const EVENTS: &[Parameter] = &[
    ERRORS_MAX,
    DEDUPLICATE,
    FILE,
    STRICT,
    READER_OPTIONS,
    IDEMPOTENCY_KEY,
    PRODUCER,
    SEQUENCE,
    PERIODIC,
    CONTENT_ENCODING,
];

/// [`EVENTS`] with each reader option. Building this list would take a twentieth of the time of a single event.
static ALL_OF_EVENTS: LazyLock<Vec<Parameter>> = LazyLock::new(|| expanded(EVENTS).into_owned());

/// The parameters of `POST /v1/calls`.
pub const CALLS: &[Parameter] = &[DEDUPLICATE_CALLS, IDEMPOTENCY_KEY, PRODUCER, SEQUENCE, CONTENT_ENCODING];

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

impl Parameters {
    /// Reads the parameters. The refusal of an invalid value names its parameter.
    pub fn of(uri: &Uri) -> Result<Parameters, Problem> {
        let Some(query) = uri.query() else { return Ok(Parameters::default()) };
        let given = QueryString { declared: &ALL_OF_EVENTS, uri: uri.clone() }.read()?;
        let errors_max = given.get(&ERRORS_MAX).map(|text| {
            let why = || format!("{text:?} is not a whole number from 0 to {REJECTIONS_LISTED_MAX}");
            let number = text.parse().ok().filter(|number| *number <= REJECTIONS_LISTED_MAX);
            number.ok_or_else(|| Problem::bad_parameter("errors_max", why()))
        });
        let errors_max = errors_max.transpose()?;
        let is_strict = given.get(&STRICT).map_or(Ok(false), str::parse);
        let is_strict = is_strict.map_err(|_| Problem::bad_parameter("strict", "must be true or false"))?;
        let deduplicate = deduplicate(&given)?;
        let is_file = given.flag(&FILE)?;
        // A rejected attempt would leave its claim on the file's beginning behind.
        if is_file && (is_strict || deduplicate.is_some()) {
            return Err(Problem::bad_parameter("file", "cannot be combined with strict or deduplicate"));
        }
        let mut options = options(&given)?;
        let weight_field = options.weight_field.take();
        let options = (!options.is_empty()).then(|| Box::new(options));
        Ok(Parameters { errors_max, is_strict, deduplicate, is_file, query: query.into(), options, weight_field })
    }
}

/// Reads the parameter `deduplicate`, whose absence differs from both of its values.
pub fn deduplicate(given: &Given) -> Result<Option<bool>, Problem> {
    given.has(&DEDUPLICATE).then(|| given.flag(&DEDUPLICATE)).transpose()
}

fn reader_options() -> Vec<Parameter> {
    ReaderOption::all().map(as_parameter).collect()
}

fn as_parameter(option: ReaderOption) -> Parameter {
    let parameter = Parameter::text(option.name, option.description).repeatable(option.count_max);
    match option.shape {
        OptionShape::FieldName => parameter.no_longer_than(NAME_MAX),
        OptionShape::LogFormat => parameter.no_longer_than(LOG_FORMAT_MAX),
        OptionShape::Short(bytes_max) => parameter.no_longer_than(bytes_max),
        OptionShape::Pattern(pattern) => parameter.matching(pattern),
        OptionShape::Other => parameter,
    }
}

fn options(given: &Given) -> Result<Options, Problem> {
    let mut options = Options::new(OptionStyle::Parameters);
    let texts = ReaderOption::all().flat_map(|option| given.all(&as_parameter(option)).map(move |text| (option, text)));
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
