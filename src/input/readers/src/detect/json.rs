//! Detects how a JSON input holds its objects, and which of their fields make an event.

use super::plan::{Plan, Step};
use super::{DetectError, HEAD_BYTES, Head, SAMPLED, SAMPLED_MAX, has_own_names};
use crate::charset::text;
use crate::columns::{Column, add_later_fields, choose};
use crate::formats::objects::{self, Objects};
use crate::json_members::entries;
use crate::labels::LABELS_FIELD;
use crate::mapped::{Shape, lines};
use crate::named_field::NamedField;
use crate::ndjson::LINE_BYTES_MAX;
use crate::optional::OptionalField;
use crate::outcome::Statuses;
use crate::stages::HELD_BYTES_MAX;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::io::{BufRead, BufReader, Read};

/// Up to this many lines in the native format are rejected individually, even if none is an event. A few specific errors
/// help more than one general message.
const FEW: usize = 20;

impl<'a> Head<'a> {
    /// Returns the plan for an input that begins with an object.
    pub(super) fn json(&self) -> Result<Plan, DetectError> {
        let mut values = serde_json::Deserializer::from_slice(self.start()).into_iter::<IgnoredAny>();
        let is_by_lines = match values.next() {
            Some(Ok(_)) => {
                let (first, rest) = self.start().split_at(values.byte_offset());
                !first.contains(&b'\n')
                    && !matches!(rest.iter().find(|byte| !matches!(byte, b' ' | b'\t')), Some(b'{' | b','))
            }
            // An invalid first line still counts as NDJSON, unless it is a lone brace, which begins an indented document.
            _ => self.start()[0] == b'{' && self.lines().next().is_some_and(|line| line.trim_ascii().len() > 1),
        };
        let plain = match is_by_lines {
            true => self.objects(""),
            false => self.after(Step::JsonValues { opens_envelopes: false })?.records("JSON objects"),
        };
        if plain.as_ref().is_ok_and(|plan| plan.has_event || !plan.layout.is_usual())
            || self.options.context.has_no_envelopes
        {
            return plain;
        }
        let opened = self.after(Step::JsonValues { opens_envelopes: true })?;
        let has_list = opened.bytes.len() > 1 && memchr::memmem::find(&self.bytes, b"[").is_some();
        match opened.records("a nested JSON array") {
            Ok(plan) if has_list && plan.has_event => Ok(plan),
            // An object with an array of records, such as `{"events":[…]}`, is an envelope. The useful error is then about the records, not
            // about the outer object.
            Err(unread) if has_list && self.after(Step::JsonValues { opens_envelopes: false })?.is_envelope() => {
                Err(unread)
            }
            _ => plain,
        }
    }

    /// Returns whether the first object looks like an envelope: it continues beyond the head, or has an array of objects and at most two
    /// other fields.
    fn is_envelope(&self) -> bool {
        let Some(first) = self.lines().next().map(text) else { return true };
        let (mut has_list, mut others) = (false, 0);
        entries(&first, &mut |_, value| match value.strip_prefix('[').map(str::trim_start) {
            Some(elements) if elements.starts_with('{') => has_list = true,
            _ => others += 1,
        });
        has_list && others < 3
    }

    /// Like [`Head::objects`] for objects that a step has put on lines of their own, and that may be the records of a shipper.
    pub(super) fn records(&self, name: &'static str) -> Result<Plan, DetectError> {
        self.with_any_wrapper(|head| head.objects(name))
    }

    /// Returns the plan for an input with one JSON object per line. `name` is the format before the steps, and is empty for NDJSON.
    pub(super) fn objects(&self, name: &'static str) -> Result<Plan, DetectError> {
        let nested = if self.lines().next().is_some_and(has_own_names) { None } else { self.nested() };
        match nested {
            Some(Ok(plan)) if plan.has_event => Ok(plan),
            Some(Err(error)) => Err(error),
            _ => self.outermost_objects(name),
        }
    }

    fn outermost_objects(&self, name: &'static str) -> Result<Plan, DetectError> {
        let recognised = self.sampled_objects(name);
        let plan = recognised.as_ref().map_or_else(|error| error.plan.as_deref(), Some);
        if plan.is_some_and(|plan| !plan.layout.is_usual()) {
            return recognised;
        }
        self.at_named_fields().map_or(recognised, |head| head.sampled_objects(name))
    }

    /// The head that starts at the first line with all fields that the user has named, anywhere in the input.
    ///
    /// A log shipper's request may have megabytes of other log lines before its first event.
    fn at_named_fields(&self) -> Option<Head<'a>> {
        let options = self.options;
        let named = [&options.app, &options.time, &options.value].into_iter().flatten();
        // Of `DATE+TIME`, the date is enough.
        let fields: Vec<[&str; 2]> =
            named.map(|name| [name.trim(), name.split(['+', ' ']).next().unwrap_or_default()]).collect();
        if fields.is_empty() {
            return None;
        }
        let staged = Plan { steps: self.steps.clone(), ..Plan::default() }.lines(self.input);
        let mut reader = BufReader::new(staged.take(HELD_BYTES_MAX as u64));
        let (mut bytes, mut lines_skipped) = (Vec::new(), 0);
        while !lines(&bytes).any(|(_, line)| objects::has_fields(line, &fields)) {
            lines_skipped += u64::from(bytes.ends_with(b"\n"));
            bytes.clear();
            reader.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut bytes).ok().filter(|read| *read > 0)?;
        }
        // A read error is ignored here, because the caller gets the same error when it reads the input. A truncated last line only spoils
        // one sample.
        let _ = reader.take(HEAD_BYTES as u64).read_to_end(&mut bytes);
        Some(Head { bytes: Cow::Owned(bytes), is_whole: true, steps: self.steps.clone(), lines_skipped, ..*self })
    }

    /// Returns a plan like [`Head::objects`], but looks only at the fields of the first lines.
    fn sampled_objects(&self, name: &'static str) -> Result<Plan, DetectError> {
        let is_few = self.lines().nth(FEW).is_none();
        if self.lines().next().is_none() || (self.may_be_native() && self.lines().any(has_own_names)) {
            let plan = self.native_plan(name);
            return if plan.has_event || is_few { Ok(plan) } else { self.checked_on_head(plan) };
        }
        let shown_name = if name.is_empty() { "NDJSON" } else { name };
        let mut why = None;
        for count in [SAMPLED, SAMPLED_MAX] {
            let Some((mut columns, tool)) = objects::sample(self.lines().take(count), self.options) else { continue };
            let of_failures = self.options.named_fields().filter(|(field, _)| field.is_of_failures());
            add_later_fields(&mut columns, of_failures.map(|(_, name)| name), self.options);
            let are_own = columns
                .iter()
                .all(|column| ["app_id", "timestamp", "response_time_ms"].contains(&column.name.as_str()));
            match choose(&columns, tool, self.options) {
                Ok(mut choice) => {
                    // An option such as `exclude` must not change what native lines mean.
                    if tool.is_none()
                        && self.options[NamedField::Status].is_none()
                        && self.lines().next().is_some_and(has_own_names)
                    {
                        choice = choice.defined_as(Statuses::Native);
                    }
                    if self.has_native_fields(&columns) {
                        choice.unseen.push((OptionalField::Labels, LABELS_FIELD.to_owned()));
                    }
                    return self.mapped(Shape::Objects(Objects::new(&columns, &choice)), &choice, shown_name);
                }
                Err(_) if is_few && self.may_be_native() && are_own => {
                    return Ok(self.native_plan(name));
                }
                Err(unclear) => why = Some(unclear),
            }
        }
        match why {
            Some(_) if self.may_be_native() && self.has_only_untimed_failures() => Ok(self.native_plan(name)),
            Some(why) => Err(DetectError::unclear((shown_name, why))),
            None if is_few && self.may_be_native() => Ok(self.native_plan(name)),
            None => self.checked_on_head(self.native_plan(name)),
        }
    }

    /// Returns whether these are the fields of native lines. Only then is `labels` read, because other programs put anything into a field
    /// of that name.
    fn has_native_fields(&self, columns: &[Column]) -> bool {
        let has = |name: &str| columns.iter().any(|column| column.name == name);
        (has("app_id") || self.options.fixed_app.is_some()) && has("timestamp") && has("response_time_ms")
    }

    /// Whether lines with the native names can be passed on as they are.
    fn may_be_native(&self) -> bool {
        self.options.is_empty() && self.wrapped.is_none()
    }
}
