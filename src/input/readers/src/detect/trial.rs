//! Builds the plan for a detected format, and tries it on the head of the input to see whether it finds an event.

use super::archive::Archive;
use super::plan::{FailedTrial, Plan, Step};
use super::{DetectError, Head, SAMPLED};
use crate::cells::record::VALUE;
use crate::columns::Choice;
use crate::joins::Unfinished;
use crate::kinds::Kinds;
use crate::layout::{Encoded, Layout};
use crate::left_out::LeftOut;
use crate::mapped::{Mapped, Shape};
use crate::ndjson::{exact_line, is_untimed_failure};
use crate::reader::Reader;
use crate::reason::Reason;
use hourmark_model::domain::TimeLimits;

impl Head<'_> {
    pub(super) fn native_plan(&self, name: &str) -> Plan {
        let has_event = self.lines().any(|line| matches!(exact_line(line, &TimeLimits::NONE, None), Ok(Some(_))))
            || self.has_only_untimed_failures();
        Plan { steps: self.steps.clone(), name: name.to_owned(), has_event, ..Plan::default() }
    }

    /// Returns whether native lines without a response time are all that the head begins with, as during an outage.
    pub(super) fn has_only_untimed_failures(&self) -> bool {
        self.lines().next().is_some() && self.lines().take(SAMPLED).all(is_untimed_failure)
    }

    pub(super) fn mapped(&self, shape: Shape, choice: &Choice, name: &str) -> Result<Plan, DetectError> {
        let vague = (choice.is_vague && matches!(shape, Shape::Objects(_))).then(|| choice.names[VALUE].clone());
        let is_log = choice.is_log()
            && match &shape {
                Shape::Objects(_) => !self.steps.iter().any(|step| matches!(step, Step::Document(_))),
                Shape::Log(log) => log.has_distinct_lines(),
                Shape::Table(_) | Shape::Gatling(_) => false,
            };
        let is_fixed = self.options.context.is_strict && self.options.value.is_some();
        let kinds =
            (is_log && !is_fixed).then(|| Kinds::new(self.options, self.all_kinds.unwrap_or(self.whole_lines())));
        let main = Mapped::new(shape, choice, self.options, self.whole_lines())
            .map_err(|why| DetectError::new(&format!("{}, but {why}", self.provenance.name_in_errors(name))))?;
        self.checked_on_head(Plan {
            steps: self.steps.clone(),
            layout: Layout::new(
                Reader { wrapper: self.wrapped.map(|(wrapper, _)| wrapper.clone()), main, kinds },
                choice.weight_name.clone(),
            ),
            later_fields: self.options.context.later_fields.clone(),
            name: choice.tool.unwrap_or(name).to_owned(),
            has_event: false,
            failed_trial: None,
            vague,
            archive: Archive::No,
        })
    }

    /// Returns the lines as the layout will get them.
    pub(super) fn original_lines(&self) -> &[u8] {
        self.wrapped.map(|(_, lines)| lines).or(self.all_kinds).unwrap_or(self.whole_lines())
    }

    /// Returns the plan, unless the plan rejects lines of the head and finds no event there.
    pub(super) fn checked_on_head(&self, mut plan: Plan) -> Result<Plan, DetectError> {
        // The head is treated as the whole input, so that an open quote in the first row does not hide the events below it.
        let records = plan.records(self.original_lines(), true).lines;
        let records = plan.layout.join(&records, &mut Unfinished::default());
        // Most inputs show an event in their first lines.
        let start = memchr::memchr_iter(b'\n', &records).nth(SAMPLED).map(|end| &records[..end]);
        // A record that is deliberately left out confirms the format as well as an event does, unless it is only a message or a repetition.
        let has_event = |encoded: &Encoded| {
            encoded.events > 0
                || encoded.left_out.counts.keys().any(|kind| {
                    !matches!(
                        kind,
                        LeftOut::Message | LeftOut::SameRequest | LeftOut::Repeated | LeftOut::RepeatedFailure
                    )
                })
        };
        plan.has_event = start.is_some_and(|start| has_event(&plan.layout.try_on(start, &mut |_| {})));
        if plan.has_event {
            return Ok(plan);
        }
        let mut needs = None;
        let encoded = plan.layout.try_on(&records, &mut |sink| needs = sink.needed_option);
        plan.has_event = has_event(&encoded);
        // For the message, prefer a line that matches the layout. Its error says more about what is missing than that of an unrelated line.
        let first = encoded
            .rejections
            .listed
            .iter()
            .min_by_key(|(_, reason)| plan.layout.log().is_some() && *reason == Reason::InvalidRow);
        let Some(&(line, reason)) = first.filter(|_| !plan.has_event) else {
            return Ok(plan);
        };
        let title = plan.title(self.provenance.name_in_errors(&plan.name));
        let what = match plan.layout.describe() {
            Some(fields) => format!("{title} ({fields})"),
            None => title,
        };
        let why = encoded.rejections.message(line, reason);
        let needs = needs.filter(|(record, _)| *record == line).map(|(_, option)| option);
        let line = self.lines_skipped + line;
        let why = format!("its first lines contain no valid event. Line {line}: {why}");
        let message = format!("the input looks like {what}, but {why}");
        plan.failed_trial = Some(Box::new(FailedTrial { why, needs }));
        Err(DetectError { message, plan: Some(Box::new(plan)) })
    }
}
