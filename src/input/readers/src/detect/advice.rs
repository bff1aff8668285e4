//! Tries the options that an error asks for, so that the user learns all needed options from one message, or that no option helps.

use super::plan::FailedTrial;
use super::{DetectError, Head};
use crate::option_values::{DateOrder, DecimalMark, NeededOption, Unit};
use crate::options::Options;
use hourmark_model::zone::Zone;

/// The bytes that the options are tried on.
const SAMPLE_BYTES: usize = 16 << 10;

/// The options that the choice of fields may need. The others matter only for the values in these fields.
const OF_FIELDS: [NeededOption; 2] = [NeededOption::FixedApp, NeededOption::Unit];

/// Tries the option that an error asks for, and then the options that further errors ask for. Returns the first error, revised with what
/// these attempts have shown.
pub fn with_all_needed_options(mut error: DetectError, head: &[u8], is_whole: bool, options: &Options) -> DetectError {
    let sample = &head[..head.len().min(SAMPLE_BYTES)];
    let attempt = |options: &Options| Head::new(sample, is_whole && sample.len() == head.len(), options).search().err();
    let is_same = |one: Option<DetectError>, other: &DetectError| one.is_some_and(|one| one.message == other.message);
    if !is_same(attempt(options), &error) {
        return error;
    }
    let (mut options, mut tried) = (options.clone(), Vec::new());
    let mut obstacle = Some(error.clone());
    while let Some(current) = &obstacle {
        let is_new = |option: &NeededOption| !tried.contains(option);
        let removes_obstacle = |option: &NeededOption| !is_same(attempt(&with_option(&options, *option)), current);
        let needed = match failed_trial(current) {
            Some(trial) => trial.needs.filter(is_new),
            None => OF_FIELDS.into_iter().filter(is_new).find(removes_obstacle),
        };
        let Some(needed) = needed else { break };
        options = with_option(&options, needed);
        tried.push(needed);
        obstacle = attempt(&options);
    }
    match obstacle.as_ref().map(failed_trial) {
        None if tried.len() > 1 => {
            let further: Vec<_> = tried[1..].iter().map(|option| usage(&options, *option)).collect();
            error.message += &format!(". The input also needs {}", further.join(" and "));
        }
        // All fields are now found, but a value is invalid. A trial that asks for an option again is ignored, because our arbitrary value
        // caused it, as when UTC does not match a zone's abbreviation.
        Some(Some(FailedTrial { why, needs: None })) if !tried.is_empty() => {
            error.message = format!("the input cannot be read, because {why}");
        }
        _ => {}
    }
    error
}

fn failed_trial(error: &DetectError) -> Option<&FailedTrial> {
    error.plan.as_ref()?.failed_trial.as_deref()
}

/// Sets an option to an arbitrary value. Whether the input can be read hardly depends on the value.
fn with_option(options: &Options, option: NeededOption) -> Options {
    let mut options = options.clone();
    match option {
        NeededOption::FixedApp => (options.app, options.fixed_app) = (None, Some("NAME".to_owned())),
        NeededOption::Unit => options.unit = Some(Unit::Microseconds),
        NeededOption::Timezone => options.timezone = Some(Zone::utc()),
        NeededOption::DateOrder => options.date_order = Some(DateOrder::DayFirst),
        NeededOption::Decimal => options.decimal = Some(DecimalMark::Point),
    }
    options
}

/// Returns an option with its possible values, as the user would write it.
fn usage(options: &Options, option: NeededOption) -> String {
    let (flag, values) = match option {
        NeededOption::FixedApp => ("fixed-app", "NAME"),
        NeededOption::Unit => ("unit", "s|ms|us|ns"),
        NeededOption::Timezone => ("timezone", "ZONE"),
        NeededOption::DateOrder => ("date-order", "dmy|mdy"),
        NeededOption::Decimal => ("decimal", "point|comma"),
    };
    options.voice.option(flag, values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_options_follow_only_an_error_that_asks_for_one() {
        let message = |rows: &str| {
            let input = format!("service,time,duration_ms\n{rows}");
            Options::default().recognise(input.as_bytes(), true).unwrap_err().message
        };
        assert!(message("a,01/02/2026 03:00:00,2\n").contains("also needs --timezone"));
        assert!(!message("a,soon,abc\na,01/02/2026 03:00:00,2\n").contains("also needs"));
    }
}
