//! Detects the plain text formats: Gatling's text log, other logs, and tables.

use super::plan::Plan;
use super::{DetectError, Head};
use crate::cells::record::shown;
use crate::charset::text;
use crate::columns::{Choice, choose, tool_of};
use crate::formats::table::HEADER_LINES_MAX;
use crate::formats::{gatling, logs, table};
use crate::mapped::Shape;

impl Head<'_> {
    /// Returns the plan for a text log, or `None` if the lines are not a text log.
    pub(super) fn log(&self, sample: &[&[u8]]) -> Option<Result<Plan, DetectError>> {
        logs::recognise(sample, self.options).map(|recognised| self.of_log(recognised))
    }

    fn of_log(&self, recognised: Result<logs::Recognised, String>) -> Result<Plan, DetectError> {
        let logs::Recognised { log, choice, name } =
            recognised.map_err(|message| DetectError { message, plan: None })?;
        self.mapped(Shape::Log(log), &Choice { tool: None, ..choice }, &name)
    }

    /// Returns the plan for an input that does not begin with JSON.
    pub(super) fn words(&self, sample: &[&[u8]]) -> Result<Plan, DetectError> {
        if let Some(columns) = gatling::columns(self.lines()) {
            let choice = choose(&columns, tool_of(&columns), self.options)
                .map_err(|why| DetectError::unclear((gatling::NAME, why)))?;
            return self.mapped(Shape::Gatling(gatling::Lines::new(&choice)), &choice, gatling::NAME);
        }
        // The rows of a table may contain log messages, so an error is reported only if no other format fits.
        let log = match self.log(sample) {
            Some(Ok(plan)) => return Ok(plan),
            log => log.and_then(Result::err),
        };
        let table = match table::recognise(&sample[..sample.len().min(HEADER_LINES_MAX + 10)], self.options) {
            Some(Ok((table, choice))) => {
                let name = table.name();
                return self.mapped(Shape::Table(table), &choice, name);
            }
            Some(Err((name, why))) => Some(DetectError::unclear((self.provenance.name_in_errors(name), why))),
            None => None,
        };
        // Programs print a banner before their lines of JSON.
        if (self.options.describes_required_fields() || self.lines().any(|line| line.starts_with(b"{\"")))
            && let Ok(plan) = self.objects("")
            && plan.has_event
        {
            return Ok(plan);
        }
        let free_text = logs::free_text::recognise(sample, self.options).filter(|_| !logs::is_header(sample[0]));
        let log = match free_text.map(|recognised| self.of_log(recognised)) {
            Some(Ok(plan)) if log.is_none() || self.is_mostly_read(&plan) => return Ok(plan),
            // An error that has a plan is preferred, because it only asks for an option.
            Some(Err(error)) if log.as_ref().is_none_or(|log| log.plan.is_none() && error.plan.is_some()) => {
                Some(error)
            }
            _ => log,
        };
        Err(log.or(table).unwrap_or_else(|| {
            let first = shown(&text(sample.first().copied().unwrap_or(self.start())));
            let what = if self.start().starts_with(b"<") {
                "XML other than JMeter results"
            } else {
                "text in an unknown format"
            };
            let option = self.options.voice.option("log-format", "FORMAT");
            DetectError::new(&format!("{what}, starting with {first}; send JSON, CSV with a header, or an access log. For another log, pass {option}"))
        }))
    }
}
