//! Tries the options that an error asks for, so that the user learns all needed options from one message, or that no option helps.

use super::trial::NO_EVENT;
use super::{DetectError, Head};
use crate::mapping::{DateOrder, DecimalMark, Mapping, OptionStyle, Unit};
use crate::options::Options;
use hourmark_model::zone::Zone;

/// The bytes that the options are tried on.
const SAMPLE_BYTES: usize = 16 << 10;

/// An option that only the user can decide.
struct Question {
    option: &'static str,
    values: &'static str,
    /// Sets the option to an arbitrary value. Whether the input can be read hardly depends on the value.
    answer: fn(&mut Mapping),
}

const QUESTIONS: [Question; 5] = [
    Question {
        option: "fixed-app",
        values: "NAME",
        answer: |mapping| (mapping.app, mapping.fixed_app) = (None, Some("NAME".to_owned())),
    },
    Question { option: "unit", values: "s|ms|us|ns", answer: |mapping| mapping.unit = Some(Unit::Microseconds) },
    Question { option: "timezone", values: "ZONE", answer: |mapping| mapping.timezone = Some(Zone::utc()) },
    Question {
        option: "date-order",
        values: "dmy|mdy",
        answer: |mapping| mapping.date_order = Some(DateOrder::DayFirst),
    },
    Question { option: "decimal", values: "point|comma", answer: |mapping| mapping.decimal = Some(DecimalMark::Point) },
];

/// Tries the option that an error asks for, and then the options that further errors ask for. Returns the first error, revised with what
/// these attempts have shown.
pub fn with_all_needed_options(mut error: DetectError, head: &[u8], is_whole: bool, options: &Options) -> DetectError {
    let style = options.mapping.voice;
    let sample = &head[..head.len().min(SAMPLE_BYTES)];
    let attempt = |options: &Options| Head::new(sample, is_whole && sample.len() == head.len(), options).search().err();
    if attempt(options).is_none_or(|on_sample| on_sample.message != error.message) {
        return error;
    }
    let asks_for = |message: &str, option: &str| OptionStyle::is_mentioned(option, message);
    let (mut options, mut open, mut answered) = (options.clone(), Vec::from_iter(&QUESTIONS), Vec::new());
    let mut obstacle = Some(error.clone());
    while let Some(at) = obstacle
        .as_ref()
        .and_then(|obstacle| open.iter().position(|question| asks_for(&obstacle.message, question.option)))
    {
        let question = open.remove(at);
        (question.answer)(&mut options.mapping);
        answered.push(style.option(question.option, question.values));
        obstacle = attempt(&options);
    }
    match obstacle {
        None if answered.len() > 1 => {
            error.message += &format!(". The input also needs {}", answered[1..].join(" and "))
        }
        // All fields are now found, but a value is invalid. An error that asks for an option again is ignored, because our arbitrary value
        // caused it, as when UTC does not match a zone's abbreviation.
        Some(DetectError { message, plan: Some(_) })
            if !answered.is_empty() && !QUESTIONS.iter().any(|question| asks_for(&message, question.option)) =>
        {
            if let Some((_, why)) = message.split_once(NO_EVENT) {
                error.message = format!("the input cannot be read, because {NO_EVENT}{why}");
            }
        }
        _ => {}
    }
    error
}
