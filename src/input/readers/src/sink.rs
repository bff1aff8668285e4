//! Where the events of every format and protocol go. The sink applies the time limits and the retention, collects the rejections, and
//! encodes the accepted events as batches.

use crate::call_labels;
use crate::cells::record::shown_line;
use crate::charset::text;
use crate::expired::Expired;
use crate::left_out::{LeftOut, LeftOutSummary};
use crate::losses::{self, Losses, Rejected};
use crate::ndjson::check_time;
use crate::option_values::NeededOption;
use crate::optional::Optional;
use crate::reason::Reason;
use crate::rejections::Rejections;
use bytes::Bytes;
use hourmark_model::domain::{
    Annotation, AnnotationPolicy, AppId, Attribution, CALLS_SUFFIX, Details, Event, EventTime, Loss, LossReason,
    LossRisk, Minute, Outcome, ResponseTime, RouteKind, RouteTemplates, TimeLimits, Weight, app_in_environment,
};
use hourmark_model::format::{Batch, BatchBuilder, Detail, LabelSet, LabelSets, Overflow, Repetitions};
use std::collections::BTreeMap;

/// The partition, the number of events and the batch of each partition that has events, ascending by partition.
pub type Batches = Vec<(u16, u32, Bytes)>;

/// How much of each event a cluster keeps.
#[derive(Clone, Copy)]
pub struct KeptFields {
    /// The parts of annotations that are kept.
    pub annotations: AnnotationPolicy,
    /// Whether events are retained, so that every annotation has a use.
    pub is_retained: bool,
}

/// Receives the records of one request in ascending order. They are numbered from 1, as the client would count them.
pub struct Sink<'s> {
    pub(crate) builder: &'s mut BatchBuilder,
    limits: TimeLimits,
    expired: Expired<'s>,
    partition_of: &'s dyn Fn(&str) -> u16,
    pub(crate) keeps_details: bool,
    /// See [`Layout::legacy`](crate::Layout::legacy).
    pub(crate) is_legacy: bool,
    annotations: AnnotationPolicy,
    /// Says whose calls are kept; `None` if nobody's are.
    admits_caller: Option<&'s dyn Fn(&str) -> bool>,
    is_known: &'s dyn Fn(&str) -> bool,
    /// `None` if losses are not kept.
    pub(crate) losses: Option<Losses>,
    /// Says whose losses are kept, among the apps without an accepted event.
    admits_loser: &'s dyn Fn(&str) -> bool,
    pub(crate) splits_environments: bool,
    has_renamed_apps: bool,
    /// Scratch memory for the name of an app with its environment.
    app_name: String,
    /// Scratch memory for the key under which the labels of a call are remembered.
    call_key: Vec<u8>,
    route_kind: RouteKind,
    /// The result of [`Sink::push_batch`].
    split: Batches,
    pub(crate) left_out: LeftOutSummary,
    /// The first record whose rejection asks for an option, and that option.
    pub(crate) needed_option: Option<(u64, NeededOption)>,
    pub(crate) rejections: Rejections,
}

impl<'s> Sink<'s> {
    /// Accepts events that are within `limits` and have not `expired`. Clears `builder`, and uses its memory.
    pub fn new(
        builder: &'s mut BatchBuilder,
        limits: TimeLimits,
        expired: Expired<'s>,
        partition_of: &'s dyn Fn(&str) -> u16,
    ) -> Sink<'s> {
        builder.clear();
        builder.routes().templates = RouteTemplates::default();
        builder.set_overflow(Overflow::Merge);
        Sink {
            builder,
            // A batch cannot hold later times.
            limits: TimeLimits { latest: limits.latest.min(EventTime(EventTime::end().0 - 1)), ..limits },
            expired,
            partition_of,
            keeps_details: true,
            is_legacy: false,
            annotations: AnnotationPolicy::All,
            admits_caller: None,
            is_known: &|_| false,
            losses: None,
            admits_loser: &|_| false,
            splits_environments: false,
            has_renamed_apps: false,
            app_name: String::new(),
            call_key: Vec::new(),
            route_kind: RouteKind::Raw,
            split: Vec::new(),
            left_out: LeftOutSummary::default(),
            needed_option: None,
            rejections: Rejections::default(),
        }
    }

    /// Accepts events of any time, into a single batch.
    pub fn unlimited(builder: &'s mut BatchBuilder) -> Sink<'s> {
        Sink::new(builder, TimeLimits::NONE, Expired::default(), &|_| 0)
    }

    /// Names routes by these templates. The sink must not have events yet.
    pub fn use_templates(&mut self, templates: RouteTemplates) {
        self.builder.routes().templates = templates;
    }

    /// Says what becomes of the routes and labels that do not fit into a batch.
    pub fn set_overflow(&mut self, overflow: Overflow) {
        self.builder.set_overflow(overflow);
    }

    /// Says what the routes of the following events are.
    #[inline]
    pub fn set_route_kind(&mut self, kind: RouteKind) {
        self.route_kind = kind;
    }

    /// Drops all optional fields, because the hash that identifies a request must not depend on them. The sink must not have events yet,
    /// and must not get an encoded batch, which has [`Batch::without_details`] for this.
    pub fn drop_details(&mut self) {
        self.keeps_details = false;
        // Without its outcome, a stored time could not say that a failure has no duration.
        self.is_legacy = true;
        self.annotations = AnnotationPolicy::Nothing;
    }

    /// Drops what a cluster does not keep, from single events and from encoded batches. The sink must not have events yet.
    pub fn keep_only(&mut self, kept: KeptFields) {
        self.annotations = kept.annotations;
        self.builder.set_retained(kept.is_retained);
    }

    /// Names apps `ENVIRONMENT/APP`. The sink must not have events yet.
    pub fn split_environments(&mut self) {
        self.splits_environments = true;
    }

    /// Returns whether an accepted or rejected event was named by its environment.
    pub fn has_renamed_apps(&self) -> bool {
        self.has_renamed_apps
    }

    /// Returns the table that assigns numbers to sets of labels for [`Sink::push`].
    #[inline]
    pub fn label_sets(&mut self) -> &mut LabelSets {
        self.builder.label_sets()
    }

    /// Accepts the event of a record, or rejects the record. The event may have any values.
    ///
    /// Returns the number of its route, 0 if it has none, or `None` if the record was rejected.
    #[inline(always)]
    pub fn push(&mut self, record: u64, event: &Event<'_>) -> Option<u32> {
        let Event { app_id, time, response_time: _, is_untimed: _, details, labels, annotation, link } = *event;
        let response_time = if self.is_legacy { event.response_time } else { event.stored_time() };
        let index = self.builder.len();
        if labels != LabelSet::EMPTY && self.splits_environments {
            self.add_in_environment(record, app_id, time, response_time, &details, labels);
        } else {
            self.add(record, app_id, time, response_time, &details);
        }
        if self.builder.len() == index {
            return None;
        }
        if labels != LabelSet::EMPTY && self.keeps_details {
            self.builder.label_last(labels);
        }
        if !annotation.is_empty() {
            self.annotate_last(annotation);
        }
        self.link_last(link);
        Some(self.builder.details().get(index).map_or(0, |detail| detail.route))
    }

    /// Like [`Sink::push`] for an event whose labels and annotation are still text in `optional`.
    #[inline]
    pub(crate) fn push_parsed(&mut self, record: u64, event: &Event<'_>, optional: &Optional<'_>) {
        let labels = self.label_set(&optional.labels);
        let raw = &optional.annotation;
        let annotation = Annotation { trace_id: &raw.trace_id, message: &text(raw.message()) };
        if self.push(record, &Event { labels, annotation, ..*event }).is_some() && optional.lacks_weight() {
            self.lose_weight_of_last();
        }
    }

    /// Like [`Sink::push`] for equal events, whose route has a number from [`Sink::route_number`]. Returns whether they were accepted.
    /// If not, the caller must [lose](Sink::lose) them.
    #[inline]
    pub fn push_repeated(&mut self, record: u64, event: &Event<'_>, route: u32, repetitions: Repetitions) -> bool {
        let losses = self.losses.take();
        let is_accepted = self.push(record, event).is_some();
        self.losses = losses;
        if is_accepted {
            self.builder.route_last(route);
            self.builder.repeat_last(repetitions);
        }
        is_accepted
    }

    #[inline]
    fn add(&mut self, record: u64, app_id: &str, time: EventTime, response_time: ResponseTime, details: &Details<'_>) {
        let known = || Rejected { app: app_id, time: Some(time), weight: Some(details.weight) };
        if response_time > ResponseTime::MAX {
            return self.reject_known(record, Reason::ResponseTimeOutOfRange, known());
        }
        if self.check(app_id.as_bytes(), time).is_err()
            || !self.builder.add_known(app_id.as_bytes(), time, response_time)
        {
            let checked = AppId::check(app_id).map_err(|_| Reason::BadAppId);
            if let Err(reason) = checked.and_then(|()| self.check(app_id.as_bytes(), time)) {
                return self.reject_known(record, reason, known());
            }
            self.builder.add(app_id, time, response_time);
        }
        self.rejections.warn_if_implausible(app_id, response_time);
        self.describe_last(details);
    }

    /// Annotates the event that was just accepted.
    #[inline]
    pub(crate) fn annotate_last(&mut self, annotation: Annotation<'_>) {
        match self.annotations {
            AnnotationPolicy::Nothing => {}
            AnnotationPolicy::TraceIds => self.builder.annotate_last(Annotation { message: "", ..annotation }),
            AnnotationPolicy::All => self.builder.annotate_last(annotation),
        }
    }

    /// Keeps the outgoing calls of the apps that `admits` accepts. `is_known` accepts the apps that have had requests before.
    pub fn keep_calls(&mut self, admits: &'s dyn Fn(&str) -> bool, is_known: &'s dyn Fn(&str) -> bool) {
        self.admits_caller = Some(admits);
        self.is_known = is_known;
    }

    /// Returns whether an app has had requests before, if calls are kept.
    pub fn knows_app(&self, app: &str) -> bool {
        (self.is_known)(app)
    }

    /// Returns whether it keeps any calls.
    pub fn keeps_calls(&self) -> bool {
        self.admits_caller.is_some()
    }

    /// Accepts an outgoing call. The call's route is the final name of its target, and its method is the name of its operation, or empty.
    /// Of the labels, only the environment matters. The route of `request` is the number that [`Sink::push`] has returned for that
    /// request. All requests must be pushed before any call, because a request's app name could otherwise be accepted as the name of a
    /// known companion.
    pub fn push_call(&mut self, call: &Event<'_>, request: Option<Attribution>) -> Result<(), Reason> {
        let Event { app_id, time, response_time: _, is_untimed: _, details, labels, annotation: _, link } = *call;
        let response_time = call.stored_time();
        if response_time > ResponseTime::MAX {
            return Err(Reason::ResponseTimeOutOfRange);
        }
        let is_split = self.splits_environments && labels != LabelSet::EMPTY;
        if is_split
            && app_in_environment(app_id, self.builder.label_sets().environment(labels), &mut self.app_name).is_some()
        {
            self.has_renamed_apps = true;
        } else {
            app_id.clone_into(&mut self.app_name);
        }
        self.check(self.app_name.as_bytes(), time)?;
        let caller = ..self.app_name.len();
        self.app_name.push(CALLS_SUFFIX);
        if !self.builder.add_known(self.app_name.as_bytes(), time, response_time) {
            AppId::check(&self.app_name[caller]).map_err(|_| Reason::BadAppId)?;
            if !self.admits_caller.is_some_and(|admits| admits(&self.app_name[caller])) {
                return Ok(());
            }
            self.builder.add(&self.app_name, time, response_time);
        }
        self.builder.describe_last(&Details { method: "", route: "", ..details });
        self.builder.name_last(details.route);
        self.label_last_call(request, details.route, details.method);
        self.link_last(link);
        Ok(())
    }

    /// Labels the call that was just accepted with its operation, and with its site if its request is known.
    fn label_last_call(&mut self, request: Option<Attribution>, target: &str, operation: &str) {
        if request.is_some() || !operation.is_empty() {
            let labels = call_labels::number(self.builder, request, target, operation, &mut self.call_key);
            self.builder.label_last(labels);
        }
    }

    /// Returns the number that [`Sink::push`] would return for a request with this route.
    pub fn route_number(&mut self, kind: RouteKind, method: &str, route: &str) -> u32 {
        self.builder.routes().number(kind, method, route)
    }

    /// Returns the attribution of a call that names the method and the route of its request, if it does.
    pub(crate) fn attribution(&mut self, details: &Details<'_>) -> Option<Attribution> {
        let route = self.builder.routes().number(RouteKind::Raw, details.method, details.route);
        (route != 0).then_some(Attribution { route, risk: LossRisk::default() })
    }

    /// Links are stored with the exemplars, so they are turned off with them.
    #[inline]
    fn link_last(&mut self, link: Option<u64>) {
        if let Some(hash) = link.filter(|_| self.keeps_calls() && self.annotations != AnnotationPolicy::Nothing) {
            self.builder.link_last(hash);
        }
    }

    /// Rejects a record that is not an event. `app` is empty if it is unknown.
    #[cold]
    pub fn reject(&mut self, record: u64, reason: Reason, app: &str) {
        self.reject_known(record, reason, Rejected { app, ..Rejected::default() });
    }

    /// Like [`Sink::reject`] for a record of which more is known.
    #[cold]
    pub fn reject_known(&mut self, record: u64, reason: Reason, known: Rejected<'_>) {
        self.rejections.add(record, reason, known.app);
        self.lose_record(reason, known, LabelSet::EMPTY);
    }

    /// Like [`Sink::reject_known`] for a line with a message of its own.
    #[cold]
    pub(crate) fn reject_line(
        &mut self,
        record: u64,
        reason: Reason,
        line: &[u8],
        known: Rejected<'_>,
        message: String,
    ) {
        // The app of a line without a layout is a guess, which is good enough for a loss, but not for the metrics.
        let has_layout = reason.field().is_some();
        self.rejections.add_explained(record, reason, if has_layout { known.app } else { "" }, message);
        let is_named = has_layout || self.losses.is_none() || self.builder.has_app(known.app);
        let app = if is_named { None } else { losses::app_among_words(line, self.builder) };
        self.lose_record(reason, Rejected { app: app.unwrap_or(known.app), ..known }, LabelSet::EMPTY);
    }

    /// Counts rejected records as lost requests. `admits` accepts the apps that may have losses without an accepted event.
    pub fn keep_losses(&mut self, now: EventTime, admits: &'s dyn Fn(&str) -> bool) {
        self.losses = Some(Losses::new(now));
        self.admits_loser = admits;
    }

    /// Adds lost requests that are no rejected record, if losses are kept. A minute that is too far ahead becomes the present one.
    pub fn lose(&mut self, loss: Loss, requests: u64) {
        if let Some(losses) = self.losses.as_mut().filter(|_| requests > 0 && AppId::check(&loss.app).is_ok()) {
            let minute = if loss.minute.start() > self.limits.latest { losses.present() } else { loss.minute };
            losses.add(Loss { minute, ..loss }, requests);
        }
    }

    /// Adds the loss of the event that was just accepted, which is a span whose sampling rate is not trusted.
    pub fn lose_weight_of_last(&mut self) {
        if let Some((app, time, _)) = self.builder.event(self.builder.len().wrapping_sub(1)) {
            self.lose(Loss::new(app, Minute::at(time), LossReason::Sampled), 1);
        }
    }

    /// Returns whether [`Sink::finish`] may encode losses.
    pub fn has_losses(&self) -> bool {
        self.losses.as_ref().is_some_and(|losses| !losses.is_empty())
    }

    /// Removes the losses that would be stored, and returns them with their numbers of requests.
    pub fn take_losses(&mut self) -> BTreeMap<Loss, u64> {
        let mut losses = self.losses.as_mut().map(|losses| losses.take(self.builder)).unwrap_or_default();
        if self.splits_environments && !losses.is_empty() {
            losses = losses::in_each_environment(losses, self.builder);
        }
        losses.retain(|loss, _| {
            !self.expired.contains(loss.app.as_bytes(), loss.minute.start())
                && (self.builder.has_app(&loss.app) || (self.admits_loser)(&loss.app))
        });
        losses
    }

    /// Counts a rejected record with these labels as a loss.
    pub(crate) fn lose_record(&mut self, reason: Reason, known: Rejected<'_>, labels: LabelSet) {
        let Some(losses) = &mut self.losses else { return };
        let mut name = String::new();
        let environment = self.builder.label_sets().environment(labels).filter(|_| self.splits_environments);
        let app = app_in_environment(known.app, environment, &mut name).unwrap_or(known.app);
        let time = known.time.filter(|time| *time <= self.limits.latest);
        losses.add_rejected(reason, Rejected { app, time, ..known }, self.builder);
    }

    /// Returns how many records of each kind were valid, but did not become events.
    pub fn left_out(&self) -> &BTreeMap<LeftOut, u64> {
        &self.left_out.counts
    }

    /// Counts a record that does not become an event. The first one of each kind adds a warning.
    pub(crate) fn leave_out(&mut self, kind: LeftOut) {
        self.leave_out_line(kind, b"");
    }

    /// Like [`Sink::leave_out`]. The warning quotes the line if the kind alone does not say what it is.
    pub(crate) fn leave_out_line(&mut self, kind: LeftOut, line: &[u8]) {
        let count = self.left_out.counts.entry(kind).or_default();
        *count += 1;
        if *count == 1 {
            let example = kind.needs_example().then(|| shown_line(&text(line)));
            self.rejections.warnings.push(kind.warning(example.as_deref()));
            self.left_out.examples.extend(example.map(|example| (kind, example)));
        }
    }

    /// Accepts or rejects the events of an encoded batch, numbered by their position in it. The request must have no other events.
    ///
    /// The columns are copied without looking up the app of each event, which is what makes batches the fastest format.
    pub fn push_batch(&mut self, bytes: &[u8]) {
        match Batch::decode(bytes) {
            Ok(batch) => self.push_decoded(batch),
            Err(_) if bytes.is_empty() => {}
            Err(_) => self.reject(1, Reason::InvalidBatch, ""),
        }
    }

    /// Like [`Sink::push_batch`] for a decoded batch.
    pub fn push_decoded(&mut self, mut batch: Batch<'_>) {
        if batch.has_calls_or_links() || Batch::has_repetitions(batch.bytes()) {
            return self.reject(1, Reason::InvalidBatch, "");
        }
        batch.restrict_annotations(self.annotations);
        batch.set_overflow(self.builder.overflow());
        if self.has_losses() || (self.splits_environments && batch.labels().has_environments()) {
            return self.push_each(&batch);
        }
        let templates = self.builder.routes().templates.clone();
        if batch.times().all(|time| check_time(&self.limits, time.0).is_ok() && !self.expired.may_contain(time)) {
            self.split = batch.name_and_split(&templates, self.route_kind, self.partition_of, |_, _| true);
            return;
        }
        if self.losses.is_some() && batch.times().any(|time| check_time(&self.limits, time.0).is_err()) {
            return self.push_each(&batch);
        }
        let mut record = 0;
        batch.for_each_app(|app, events| {
            for (time, _) in events {
                record += 1;
                if let Err(reason) = self.check(app.as_bytes(), *time) {
                    self.reject(record, reason, app);
                }
            }
        });
        self.split = batch.name_and_split(&templates, self.route_kind, self.partition_of, |app, time| {
            self.check(app.as_bytes(), time).is_ok()
        });
    }

    /// Encodes the accepted events and the losses, and leaves the builder empty.
    pub fn finish(mut self) -> (Batches, Rejections) {
        for (loss, requests) in self.take_losses() {
            losses::write(&loss, requests, self.builder);
        }
        if self.builder.is_empty() {
            return (self.split, self.rejections);
        }
        assert!(self.split.is_empty(), "a request with a batch must have no other events");
        (self.builder.finish_by(self.partition_of), self.rejections)
    }

    /// The events that were accepted one by one.
    pub(crate) fn events(&self) -> &BatchBuilder {
        self.builder
    }

    /// The event times that are accepted.
    pub(crate) fn limits(&self) -> TimeLimits {
        self.limits
    }

    pub(crate) fn templates(&mut self) -> &RouteTemplates {
        &self.builder.routes().templates
    }

    pub(crate) fn route_kind(&self) -> RouteKind {
        self.route_kind
    }

    /// Like [`Sink::push`] with the final name of a route. Returns the numbers of the app and the route of an accepted event.
    pub(crate) fn push_named(&mut self, record: u64, event: &Event<'_>, route: &str) -> Option<[u32; 2]> {
        self.push(record, event)?;
        Some(self.builder.name_last(if self.keeps_details { route } else { "" }))
    }

    /// Returns whether an event may have expired or may need renaming. Both decisions need the name of its app.
    #[inline(always)]
    pub(crate) fn needs_app(&self, time: EventTime, labels: LabelSet) -> bool {
        self.expired.may_contain(time) || (self.splits_environments && labels != LabelSet::EMPTY)
    }

    /// Accepts an event that is within the time limits, using numbers that [`Sink::push_named`] has returned for an earlier event. Neither
    /// of the two events may [need its app](Sink::needs_app).
    #[inline(always)]
    pub(crate) fn push_numbered(
        &mut self,
        app: u32,
        time: EventTime,
        value: ResponseTime,
        mut detail: Detail,
        labels: LabelSet,
    ) {
        if !self.keeps_details {
            std::hint::cold_path();
            detail = Detail::default();
        }
        self.builder.add_numbered(app, time, self.stored_time(value, detail.outcome), detail);
        if labels != LabelSet::EMPTY && self.keeps_details {
            self.builder.label_last(labels);
        }
    }

    /// Adds an event under the name that its app has in the environment of these labels.
    #[inline(never)]
    fn add_in_environment(
        &mut self,
        record: u64,
        app_id: &str,
        time: EventTime,
        response_time: ResponseTime,
        details: &Details<'_>,
        labels: LabelSet,
    ) {
        let mut name = std::mem::take(&mut self.app_name);
        let renamed = app_in_environment(app_id, self.builder.label_sets().environment(labels), &mut name);
        self.has_renamed_apps |= renamed.is_some();
        self.add(record, renamed.unwrap_or(app_id), time, response_time, details);
        self.app_name = name;
    }

    /// Pushes the events of a batch one by one, because those of one app may belong to several environments, or because losses join them.
    fn push_each(&mut self, batch: &Batch<'_>) {
        let table = batch.labels();
        let mut own_sets: BTreeMap<&[u32], LabelSet> = BTreeMap::new();
        let mut record = 0;
        batch.for_each_app_with_labels(|app_id, events, details, sets| {
            for (place, &(time, stored)) in events.iter().enumerate() {
                let Detail { route, outcome, weight } = details.get(place).copied().unwrap_or_default();
                let route = (route as usize).checked_sub(1).map_or("", |index| batch.routes()[index]);
                let details = Details { method: "", route, outcome, weight };
                let set = sets.get(place).copied().unwrap_or(LabelSet::EMPTY);
                let labels =
                    *own_sets.entry(table.members(set)).or_insert_with(|| self.label_sets().number(table.of(set)));
                let (trace_id, message) = batch.annotation(record as usize);
                let trace_id = if trace_id.is_none() { String::new() } else { trace_id.to_string() };
                let annotation = Annotation { trace_id: trace_id.as_bytes(), message };
                record += 1;
                self.push(record, &Event { labels, annotation, ..Event::of_stored(app_id, time, stored, details) });
            }
        });
    }

    /// Sets the optional fields of the event that was just accepted.
    #[inline]
    fn describe_last(&mut self, details: &Details<'_>) {
        let has_any = details.weight != Weight::ONE || !details.route.is_empty() || details.outcome != Outcome::UNKNOWN;
        if self.keeps_details && has_any {
            self.builder.describe_last_as(self.route_kind, details);
        }
    }

    /// Forgets all events and rejections. The events become losses.
    pub fn clear(&mut self) {
        if let Some(losses) = &mut self.losses {
            for (app, time, weight) in (0..).map_while(|place| self.builder.event(place)) {
                let known = Rejected { app, time: Some(time), weight: Some(weight) };
                losses.add_rejected(Reason::InvalidJson, known, self.builder);
            }
        }
        self.builder.clear();
        self.has_renamed_apps = false;
        self.left_out = LeftOutSummary::default();
        self.needed_option = None;
        self.rejections = Rejections::default();
    }

    #[inline(always)]
    fn stored_time(&self, duration: ResponseTime, outcome: Outcome) -> ResponseTime {
        if duration.0 > 0 || self.is_legacy { duration } else { duration.stored(outcome) }
    }

    #[inline(always)]
    fn check(&self, app: &[u8], time: EventTime) -> Result<(), Reason> {
        check_time(&self.limits, time.0)?;
        if self.expired.contains(app, time) { Err(Reason::Expired) } else { Ok(()) }
    }
}
