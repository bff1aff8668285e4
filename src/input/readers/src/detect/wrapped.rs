//! Detects the wrapper around the lines, and which parts of an event it supplies.

use super::plan::Plan;
use super::{DetectError, Head, Provenance, SAMPLED, SAMPLED_MAX};
use crate::cells::record::{APP, FILTER, TIME};
use crate::formats::logs::is_header;
use crate::formats::rows::Rows;
use crate::formats::wrappers::Wrapper;
use crate::joins::{Joins, Unfinished};
use crate::kinds::Outline;
use crate::mapped::lines;
use crate::stages::Stage as _;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The fields of a wrapper that are used if the line has no timestamp or no app, the likeliest first.
const TIME_FIELDS: &[&str] =
    &["time", "timestamp", "@timestamp", "date", "__REALTIME_TIMESTAMP", "_time", "TimeGenerated"];
const APP_FIELDS: &[&str] = &[
    "service",
    "container",
    "container_name",
    "kubernetes.container_name",
    "kubernetes.container.name",
    "ContainerAppName_s",
    "ContainerName_s",
    "ContainerName",
];

impl Head<'_> {
    /// Returns the first plan that finds an event. It tries a container's log first, then `plain`, and then any other wrapper.
    pub(super) fn with_any_wrapper(
        &self,
        plain: impl FnOnce(&Self) -> Result<Plan, DetectError>,
    ) -> Result<Plan, DetectError> {
        let container = self.container();
        let in_container = match container.as_ref().map(|wrapper| self.joined(wrapper).within(wrapper)) {
            Some(Ok(plan)) if plan.has_event => return Ok(plan),
            other => other,
        };
        // A line that starts like a wrapper may be a whole record. For example, the line of a load balancer starts with its time.
        let mut best = plain(self).or_else(|error| in_container.unwrap_or(Err(error)));
        if best.as_ref().is_ok_and(is_final) || !self.may_be_wrapped() {
            return best;
        }
        for table in Wrapper::of_table(&Vec::from_iter(self.lines().take(SAMPLED_MAX))) {
            let rows = self.joined(&table);
            let wrappers = [table.clone()].into_iter().chain(rows.guesses_within(&table));
            best = rows.first_within(wrappers, (0, 0), best);
            if best.as_ref().is_ok_and(|plan| plan.has_event && plan.layout.is_table()) {
                return best;
            }
        }
        if self.lines().next().is_none_or(is_header) {
            return best;
        }
        let container = container.unwrap_or_default();
        let joined = self.joined(&container);
        joined.first_within(joined.guesses_within(&container), requests_in(&joined.unwrapped(&container)), best)
    }

    fn guesses_within(&self, outer: &Wrapper) -> Vec<Wrapper> {
        outer.guesses(&Vec::from_iter(self.lines().take(SAMPLED_MAX)))
    }

    /// Returns the first plan that finds an event within one of the wrappers. Otherwise returns the error about the layer with the most
    /// requests, because that error is the most helpful. `best` is the result so far, for a layer with `most` requests.
    fn first_within(
        &self,
        wrappers: impl IntoIterator<Item = Wrapper>,
        mut most: (usize, usize),
        mut best: Result<Plan, DetectError>,
    ) -> Result<Plan, DetectError> {
        for wrapper in wrappers {
            let requests = requests_in(&self.unwrapped(&wrapper));
            // An error that only asks for an option, such as the zone of a wrapper's time, is the nearest to a result.
            let is_nearer = |error: &DetectError| match (
                error.asks_for_option(),
                best.as_ref().is_err_and(DetectError::asks_for_option),
            ) {
                (true, false) => requests > most || (best.is_err() && requests.1 > 0),
                (false, true) => false,
                _ => requests > most,
            };
            match self.within(&wrapper) {
                Ok(plan) if plan.has_event && plan.layout.is_last_resort() => {
                    (best, most) = (Ok(plan), (0, usize::MAX))
                }
                Ok(plan) if plan.has_event => return Ok(plan),
                Err(error) if is_nearer(&error) => (best, most) = (Err(error), requests),
                _ => {}
            }
        }
        best
    }

    /// Returns the head with split lines rejoined, so that each record of the wrapper holds one whole line of the program.
    pub(super) fn joined(&self, wrapper: &Wrapper) -> Head<'_> {
        let bytes = if let Some(table) = wrapper.table() {
            let mut rows = Vec::new();
            // The rows before a header with other columns are enough for detection.
            let _ = Rows::new(table).step(self.whole_lines(), true, &mut rows);
            Cow::Owned(rows)
        } else {
            Joins { wrapper: Some(wrapper), has_halves: false }.apply(self.whole_lines(), &mut Unfinished::default())
        };
        Head { bytes, steps: self.steps.clone(), ..*self }
    }

    pub(super) fn container(&self) -> Option<Wrapper> {
        self.may_be_wrapped().then(|| Wrapper::of_container(&Vec::from_iter(self.lines().take(SAMPLED))))?
    }

    /// Returns the plan for the lines within a wrapper. Their own fields take precedence over the wrapper's.
    pub(super) fn within(&self, wrapper: &Wrapper) -> Result<Plan, DetectError> {
        let mut result = self.inner_plan(wrapper);
        if result.as_ref().is_ok_and(|plan| is_final(plan) && plan.later_fields.is_empty()) {
            return result;
        }
        let fields = self.fields_of(wrapper);
        for lender in self.lenders(wrapper, &fields) {
            let has_plan = result.as_ref().map_or_else(|error| error.plan.is_some(), |_| true);
            match self.inner_plan(&lender) {
                Ok(plan) if is_final(&plan) => return Ok(plan),
                Ok(plan) if plan.has_event && !result.as_ref().is_ok_and(|first| first.has_event) => result = Ok(plan),
                _ if has_plan => {}
                other => result = other,
            }
        }
        result.map_err(|mut error| {
            if !self.options.labels.is_empty() {
                error.message +=
                    &format!(". Fields around the lines: {}", Vec::from_iter(fields.into_iter().take(30)).join(", "));
            }
            error
        })
    }

    fn may_be_wrapped(&self) -> bool {
        // With the app `first`, the container's name at the start of the line is the app, so the wrapper must not be removed.
        self.wrapped.is_none()
            && matches!(self.provenance, Provenance::Input)
            && self.options.app.as_deref() != Some("first")
    }

    fn unwrapped(&self, wrapper: &Wrapper) -> Vec<u8> {
        let (mut bytes, mut scratch) = (Vec::new(), Vec::new());
        // If the first lines are all excluded, they are still the best guess for the later ones.
        let is_selected = |line: &[u8]| wrapper.filter.is_none() || !wrapper.excludes(&wrapper.fields(line));
        let has_selected = self.lines().any(is_selected);
        for line in self.lines().filter(|line| !has_selected || is_selected(line)) {
            bytes.extend_from_slice(wrapper.unwrap(line, &mut scratch).unwrap_or_default());
            bytes.push(b'\n');
        }
        bytes
    }

    fn fields_of(&self, wrapper: &Wrapper) -> BTreeSet<String> {
        let mut fields = BTreeSet::new();
        let is_wrapped = |line: &&[u8]| wrapper.unwrap(line, &mut Vec::new()) != Ok(line);
        for line in self.lines().take(SAMPLED_MAX).filter(is_wrapped) {
            wrapper.for_each_field(line, &mut |name, _| fields.extend([name.to_owned()]));
        }
        fields
    }

    /// Returns variants of a wrapper that supply fields to the lines within it. The first supplies only the fields that the user has named.
    /// The others add the wrapper's time, its app, or both.
    fn lenders(&self, wrapper: &Wrapper, fields: &BTreeSet<String>) -> Vec<Wrapper> {
        let options = self.options;
        let mut named = wrapper.clone();
        let filter = options.filter.as_ref().map(|filter| filter.field.clone());
        for (place, name) in [(APP, &options.app), (TIME, &options.time), (FILTER, &filter)] {
            named.cells[place] = name.clone().filter(|name| fields.contains(name)).or(named.cells[place].take());
        }
        named.filter = options.filter.clone().filter(|_| named.cells[FILTER].is_some());
        named.labels.extend(options.labels.iter().filter(|label| fields.contains(&label.field)).cloned());
        let mut lenders = vec![named];
        let has_app = options.app.is_some() || options.fixed_app.is_some();
        for (place, names, is_given) in [(TIME, TIME_FIELDS, options.time.is_some()), (APP, APP_FIELDS, has_app)] {
            // Azure appends the time zone to a name, as in `TimeGenerated [UTC]`.
            let is_named = |field: &str, name: &str| {
                field.split(" [").next().is_some_and(|start| start.eq_ignore_ascii_case(name))
            };
            let in_any_case = |name: &&str| fields.iter().find(|field| is_named(field, name));
            let found = names.iter().find_map(|name| fields.get(*name)).or_else(|| names.iter().find_map(in_any_case));
            // Several wrappers can lie around an object, as in `_source.@timestamp`.
            let at_any_depth = |name: &&str| fields.iter().find(|field| field.ends_with(&format!(".{name}")));
            let found = found.or_else(|| names.iter().filter(|_| wrapper.nested.is_some()).find_map(at_any_depth));
            let Some(name) = found.filter(|_| !is_given) else { continue };
            for mut lender in lenders.clone() {
                lender.cells[place] = Some(name.clone());
                lenders.push(lender);
            }
        }
        lenders.retain(Wrapper::has_used_fields);
        lenders
    }

    fn inner_plan(&self, wrapper: &Wrapper) -> Result<Plan, DetectError> {
        let mut options = self.options.clone();
        options.context.outer = wrapper.cells.clone();
        options.labels.retain(|label| !wrapper.labels.contains(label));
        options.context.later_fields.retain(|field| options.labels.iter().any(|label| label.field == *field));
        if let Some(nested) = &wrapper.nested {
            options = options.within(&nested.path);
            options.context.has_messages = nested.has_messages;
        }
        let wrapped = Some((wrapper, self.whole_lines()));
        let head = Head {
            bytes: Cow::Owned(self.unwrapped(wrapper)),
            steps: self.steps.clone(),
            input: &[],
            options: &options,
            wrapped,
            ..*self
        };
        let named = |plan: Plan| {
            let name = format!("{} in {}", plan.name, wrapper.name());
            (plan.steps == self.steps && !plan.layout.is_usual()).then_some(Plan { name, ..plan })
        };
        let no_requests = || DetectError::new(&format!("{}, but its first lines are not requests", wrapper.name()));
        match head.among_other_lines() {
            Ok(plan) => named(plan).ok_or_else(no_requests),
            Err(DetectError { message, plan }) => {
                Err(DetectError { message, plan: plan.and_then(|plan| named(*plan)).map(Box::new) })
            }
        }
    }
}

/// Returns whether a plan is good enough that no other wrapper, and no field of a wrapper, could improve it.
fn is_final(plan: &Plan) -> bool {
    plan.has_event && !plan.layout.is_last_resort()
}

/// Counts the first lines with a request and a named response time, and all first lines with a request.
fn requests_in(text: &[u8]) -> (usize, usize) {
    let mentions = lines(text).filter_map(|(_, line)| Outline::of(line)?.mention()).take(SAMPLED);
    mentions.fold((0, 0), |(timed, all), mention| (timed + usize::from(mention.kind.duration.is_some()), all + 1))
}
