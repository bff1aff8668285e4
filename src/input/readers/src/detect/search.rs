//! Searches for requests and labels that the first lines of a log do not show.

use super::plan::Plan;
use super::{DetectError, HEAD_BYTES, Head, SAMPLED};
use crate::formats::logs::{Family, is_header, is_timed_entry};
use crate::formats::wrappers::Wrapper;
use crate::joins::Unfinished;
use crate::kinds::{Kind, Outline};
use crate::mapped::lines;
use crate::options::Options;
use crate::stages::HELD_BYTES_MAX;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// At most this many kinds of lines are tried as the main kind.
const KINDS_MAX: usize = 4;

/// At most this many request lines are sorted into kinds.
const MENTIONS_MAX: usize = 1000;

impl Options {
    /// Returns whether a head in which [`Options::recognise`] has found no event may be the start of a log whose timed requests begin
    /// later. If so, detection searches up to [`HELD_BYTES_MAX`].
    pub fn needs_longer_head(head: &[u8]) -> bool {
        let mut lines = lines(head).map(|(_, line)| line).peekable();
        !head.contains(&0)
            && lines.peek().is_some_and(|first| !is_header(first))
            && (starts_untimed(head) || !lines.any(has_request))
    }
}

impl Head<'_> {
    /// Detects the format like [`Head::recognise`]. If the first lines have no timed request, detection starts at the first line that has
    /// one.
    pub(super) fn search(self) -> Result<Plan, DetectError> {
        let at_start = self.allowing_later_labels();
        let rest = &self.input[..self.input.len().min(HELD_BYTES_MAX)];
        if at_start.as_ref().is_ok_and(|plan| plan.has_event) {
            return at_start;
        }
        // The owner of an access log may have added the response time to its format, as the error about such a log advises.
        let is_wanted = if starts_untimed(self.whole_lines()) {
            |line: &[u8]| is_timed_entry(line) == Some(true)
        } else if rest.len() > HEAD_BYTES && Options::needs_longer_head(self.whole_lines()) {
            has_request
        } else {
            return at_start;
        };
        let Some((number, first)) = lines(rest).find(|(_, line)| is_wanted(line)) else { return at_start };
        let start = first.as_ptr().addr() - rest.as_ptr().addr();
        match (Head { lines_skipped: number - 1, ..Head::new(&rest[start..], self.is_whole, self.options) })
            .allowing_later_labels()
        {
            Ok(plan) if plan.layout.log().is_none() || !plan.is_by_lines() => at_start,
            later => later,
        }
    }

    /// Detects the format like [`Head::text`]. If that finds no requests, tries each kind of request line alone, the most frequent kind
    /// first.
    pub(super) fn among_other_lines(&self) -> Result<Plan, DetectError> {
        let mut result = self.text();
        if result.as_ref().is_ok_and(|plan| plan.has_event && !plan.layout.is_doubtful())
            || self.lines().next().is_none_or(is_header)
        {
            return result;
        }
        let mention = |line| Some((Outline::of(line)?.mention()?.kind, line));
        let mut kinds = BTreeMap::<Kind, Vec<&[u8]>>::new();
        self.lines()
            .filter_map(mention)
            .take(MENTIONS_MAX)
            .for_each(|(kind, line)| kinds.entry(kind).or_default().push(line));
        let mut kinds = Vec::from_iter(kinds.into_iter().filter(|(kind, _)| kind.may_be_timed()));
        kinds.sort_by_key(|(kind, lines)| Reverse((lines.len(), kind.duration.is_some())));
        let sampled = self.lines().take(SAMPLED);
        let mut is_about_requests = 2 * sampled.clone().filter_map(mention).count() > sampled.count();
        for (kind, lines) in
            kinds.into_iter().take(KINDS_MAX).filter(|(_, lines)| self.lines().nth(lines.len()).is_some())
        {
            // Other programs may have logged more requests, without a response time.
            let is_only_chance = kind.family == Family::Words && !is_about_requests && result.is_err();
            let (bytes, all_kinds) = (Cow::Owned(lines.join(&b'\n')), Some(self.whole_lines()));
            match (Head { bytes, is_whole: true, steps: self.steps.clone(), input: &[], all_kinds, ..*self }).text() {
                Ok(plan) if result.as_ref().is_ok_and(|plan| plan.has_event) && plan.layout.is_doubtful() => {}
                Ok(plan)
                    if plan.layout.log().is_some()
                        && plan.steps == self.steps
                        && (self.is_mostly_read(&plan) || (is_only_chance && plan.has_event)) =>
                {
                    return Ok(plan);
                }
                Err(error) if result.as_ref().is_err_and(DetectError::asks_for_option) && !error.asks_for_option() => {}
                Err(error) if result.is_err() && (!is_about_requests || kind.duration.is_some()) => result = Err(error),
                _ => {}
            }
            is_about_requests = true;
        }
        result
    }

    /// Detects the format like [`Head::recognise`], but allows the field of a label to appear only in later lines. A label is an error only
    /// if its field cannot be anywhere in the input.
    fn allowing_later_labels(&self) -> Result<Plan, DetectError> {
        let may_follow = |field: &&String| {
            !self.is_whole
                || memchr::memmem::find(&self.bytes, field.rsplit('.').next().unwrap_or(field).as_bytes()).is_some()
        };
        self.clone().recognise().or_else(|error| {
            let mut options = self.options.clone();
            options
                .context
                .later_fields
                .extend(self.options.labels.iter().map(|label| &label.field).filter(may_follow).cloned());
            if options.context.later_fields.is_empty() {
                Err(error)
            } else {
                Head { options: &options, ..self.clone() }.recognise()
            }
        })
    }

    pub(super) fn is_mostly_read(&self, plan: &Plan) -> bool {
        let lines = plan.layout.join(self.original_lines(), &mut Unfinished::default());
        let encoded = plan.layout.try_on(&lines, &mut |_| {});
        plan.has_event && encoded.rejections.count < encoded.events.max(1)
    }
}

/// Returns whether a line mentions a request, with or without a wrapper.
fn has_request(line: &[u8]) -> bool {
    let is_request = |line: &[u8]| Outline::of(line).is_some_and(|outline| outline.mention().is_some());
    line.contains(&b'/') && (is_request(line) || Wrapper::find_within(line, is_request).is_some())
}

/// Returns whether most of the first lines are entries of an access log without a response time.
fn starts_untimed(head: &[u8]) -> bool {
    let sample = lines(head).take(SAMPLED).map(|(_, line)| is_timed_entry(line));
    2 * sample.clone().filter(|is_timed| *is_timed == Some(false)).count() > sample.count()
}
