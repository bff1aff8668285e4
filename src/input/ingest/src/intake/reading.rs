//! Reads the events of a source into a request. A request that is too large is rejected, unless it fits without its calls.

use super::calls::{CALLS_DROPPED, TOO_MANY_CALLERS};
use super::source::{BodyHash, Content, Hashing, Source};
use super::{Error, Shared};
use crate::admission::Permit;
use crate::request::{Request, partition_of};
use cluster_base::PartitionId;
use hourmark_model::domain::EventTime;
use hourmark_model::format::{Naming, Parsing};
use hourmark_readers::{Expired, Sink};
use std::cell::Cell;

/// A request, the hash of its body, and how its apps are named.
type Read = (Request, u64, Naming);

/// What one attempt does with outgoing calls.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Calls {
    Kept,
    Dropped,
}

/// What all attempts to read one source share.
struct Reading<'a> {
    shared: &'a Shared,
    source: &'a dyn Source,
    hashing: Hashing,
    parsing: Parsing,
    slots: &'a [PartitionId],
    permit: &'a Permit,
    /// Whether the calls of some app were dropped, because there are too many callers.
    lacks_room: Cell<bool>,
}

impl Shared {
    /// Reads a source with as much of each event as the log stores.
    pub(super) fn read(
        &self,
        source: &dyn Source,
        hashing: Hashing,
        parsing: Parsing,
        slots: &[PartitionId],
        permit: &Permit,
    ) -> Result<Read, Error> {
        let reading = Reading { shared: self, source, hashing, parsing, slots, permit, lacks_room: Cell::new(false) };
        let content = source.content();
        let calls = if content != Content::Requests && self.log.stores_calls() { Calls::Kept } else { Calls::Dropped };
        let mut read = reading.attempt(calls);

        // Calls never cause the requests beside them to be rejected.
        let mut warning = reading.lacks_room.get().then_some(TOO_MANY_CALLERS);
        match content {
            Content::Calls if reading.lacks_room.get() => return Err(Error::Unread(TOO_MANY_CALLERS.to_owned())),
            Content::RequestsAndCalls if calls == Calls::Kept && matches!(read, Err(Error::BatchTooLarge(_))) => {
                read = reading.attempt(Calls::Dropped);
                warning = Some(CALLS_DROPPED);
            }
            _ => {}
        }

        let (mut request, hash, naming) = read?;
        request.rejections.warnings.extend(warning.map(str::to_owned));

        // Counted here, because the client may hang up or be rejected before it gets a receipt.
        permit.allowance().count_rejected_lines(request.rejections.count);
        Ok((request, hash, naming))
    }
}

impl Reading<'_> {
    /// Reads the whole source.
    fn attempt(&self, calls: Calls) -> Result<Read, Error> {
        let log = &self.shared.log;
        let expiry = log.expiry();
        let partition_of = partition_of(self.slots);
        let admits_caller = |app: &str| self.admits_caller(app);
        let has_requests = |app: &str| self.shared.has_requests(app);
        let admits_loser = |app: &str| self.admits_loser(app);
        self.shared.builders.with(|builder| {
            let mut sink = Sink::new(builder, self.parsing.limits, Expired::by(expiry.as_deref()), &partition_of);
            sink.use_templates(log.route_templates());
            sink.set_overflow(self.source.overflow());
            if calls == Calls::Kept {
                sink.keep_calls(&admits_caller, &has_requests);
            }
            if self.source.content() != Content::Calls && log.is_upgraded() {
                sink.keep_losses(EventTime(self.shared.environment.clock.now_ms()), &admits_loser);
            }
            sink.keep_only(log.kept_fields());
            if self.parsing.naming == Naming::ByEnvironment {
                sink.split_environments();
            }

            let mut hash = BodyHash::new(self.hashing);
            self.source.read(&mut sink, &mut hash)?;
            let naming = if sink.has_renamed_apps() { Naming::ByEnvironment } else { Naming::AsSent };
            Ok((Request::finish(sink)?, hash.digest(), naming))
        })
    }

    /// Returns whether the losses of an app are kept, although the request has no valid event of it.
    fn admits_loser(&self, app: &str) -> bool {
        let allowance = self.permit.allowance();
        allowance.scope().is_none_or(|scope| scope.has(app))
            && self.shared.has_room_for_loser(app, allowance.key_name().unwrap_or_default())
            && !cluster_base::planted::has("drops-lone-losses")
    }

    /// Returns whether the calls of an app are kept.
    fn admits_caller(&self, app: &str) -> bool {
        // A body with only calls is later rejected for an app outside the key's scope.
        if self.permit.allowance().scope().is_some_and(|scope| !scope.has(app)) {
            return self.source.content() == Content::Calls;
        }
        let key = self.permit.allowance().key_name().unwrap_or_default();
        let has_room = self.shared.has_room_for_caller(app, key);
        self.lacks_room.set(self.lacks_room.get() || !has_room);
        has_room
    }
}
