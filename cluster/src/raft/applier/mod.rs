//! Adapts the product's state machine to openraft.
//!
//! An entry counts as applied for openraft once the product's machine has applied it. After a restart, the machine starts from its durable
//! state, and the later entries are applied again from the log.
//!
//! A "snapshot" that openraft builds only says how far the durable state reaches, so that the log may be purged. The bytes of the state are
//! captured only when another replica needs them.

use super::deferred::{Deferred, DeferredRun};
use super::payloads::Payloads;
use super::types::{
    ApplyResult, Data, Entry, LogId, Members, Snapshot, SnapshotData, SnapshotMeta, StoredMembership, TypeConfig,
    log_id, position,
};
use crate::log::GroupLog;
use cluster_base::environment::{Tasks, lock};
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{
    Begun, Committed, DeferredWork, Durable, GroupId, HISTORY, LogPosition, Offset, Pace, Payload, StateMachine,
};
use futures::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

/// openraft's handle of a group.
pub type Raft = openraft::Raft<TypeConfig, Applier>;

/// Sends the response to the append of an entry.
type Responder = ApplyResponder<TypeConfig>;

/// A group's state machine, with the interface that openraft needs. Cheap to clone.
#[derive(Clone)]
pub struct Applier {
    shared: Arc<Shared>,
}

struct Shared {
    group: GroupId,
    log: GroupLog,
    machine: Arc<dyn StateMachine>,
    tasks: Tasks,
    applied: watch::Sender<Option<Offset>>,
    state: Mutex<State>,
    /// Whether openraft is recovering. During recovery, openraft asks for the current snapshot several times, and no state is captured.
    is_opening: AtomicBool,
    /// Locked while the machine is changed.
    access: tokio::sync::Mutex<MachineAccess>,
}

/// Whether the machine is closed, and the unfinished work of earlier entries.
#[derive(Default)]
struct MachineAccess {
    /// Whether further changes are forbidden. This is needed because openraft's worker keeps running for a while after the group's
    /// shutdown.
    is_closed: bool,
    /// The work that applied entries have deferred.
    deferred: Deferred,
}

/// The state that openraft asks for: the last applied entry, and the newest members.
struct State {
    applied: Option<LogPosition>,
    members: Members,
}

impl Applier {
    /// Creates an applier that starts from the durable state of `machine`.
    pub fn new(group: GroupId, log: GroupLog, machine: Arc<dyn StateMachine>, tasks: Tasks) -> io::Result<Applier> {
        let durable = machine.durable();
        let state = Mutex::new(State { applied: durable.position, members: members_of(group, &durable)? });
        let applied = watch::channel(durable.position.map(|position| position.offset)).0;
        let (is_opening, access) = (AtomicBool::new(false), tokio::sync::Mutex::default());
        Ok(Applier { shared: Arc::new(Shared { group, log, machine, tasks, applied, state, is_opening, access }) })
    }

    /// Waits for running applications and installations, including deferred work. After this returns, the applier never uses the machine
    /// again.
    pub async fn close(&self) {
        let mut access = self.shared.access.lock().await;
        access.is_closed = true;
        access.deferred.finish_now().await;
    }

    /// Waits until the machine may be changed. Fails if the machine is closed.
    async fn begin_change(&self) -> io::Result<tokio::sync::MutexGuard<'_, MachineAccess>> {
        let access = self.shared.access.lock().await;
        if access.is_closed {
            return Err(io::Error::other(format!("the replica of {} is closed", GroupLabel(self.shared.group))));
        }
        Ok(access)
    }

    /// Sets whether openraft is still recovering from this machine.
    pub fn set_opening(&self, is_opening: bool) {
        self.shared.is_opening.store(is_opening, Ordering::Relaxed);
    }

    /// Returns a watch of the last applied offset, which changes with each entry.
    pub fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.shared.applied.subscribe()
    }

    fn meta(&self, durable: &Durable) -> io::Result<SnapshotMeta> {
        let last_membership = members_of(self.shared.group, durable)?.stored()?;
        Ok(SnapshotMeta { last_log_id: durable.position.map(log_id), last_membership })
    }

    /// Applies an entry, and responds to its append either immediately or after the entry's deferred work.
    async fn apply_one(
        &self,
        access: &mut MachineAccess,
        entry: Entry,
        responder: Option<Responder>,
    ) -> io::Result<()> {
        let at = position(&entry.log_id);
        let last = self.state().applied;
        assert!(last.is_none_or(|last| last.offset < at.offset), "entry {at} is applied after {last:?}");
        let payload = match entry.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(Data::Loaded(bytes)) => Payload::Data(bytes),
            EntryPayload::Normal(Data::InLog) => panic!("entry {at} is applied without its payload"),
            EntryPayload::Membership(membership) => {
                let members = Members::new(Some(at), &membership);
                let bytes = members.encode();
                self.state().members = members;
                Payload::Membership(bytes)
            }
        };
        let payload = super::planted::lose_one_entry(self.shared.group, at, payload);
        let hash = fingerprint(&payload);

        // Only a quick entry may overtake the deferred work of earlier entries.
        let pace = match &payload {
            Payload::Data(payload) => self.shared.machine.pace(payload),
            Payload::Membership(_) => Pace::Quick,
            // A new leader serves once this entry is applied, so a half-merged checkpoint has to be finished first.
            Payload::Blank => Pace::InTurn,
        };
        if matches!(payload, Payload::Blank) {
            access.deferred.finish_now().await;
        } else if pace != Pace::Quick {
            access.deferred.finish().await;
        }

        let surcharge_bytes = match &payload {
            Payload::Data(payload) => self.shared.machine.surcharge_bytes(payload),
            Payload::Membership(_) | Payload::Blank => 0,
        };

        // A long entry runs on a blocking thread, so that the entry does not stall the node's other tasks.
        let committed = Committed { position: at, payload };
        let begun = if pace == Pace::Long {
            let machine = self.shared.machine.clone();
            self.shared.tasks.blocking(move || machine.begin(committed)).await
        } else {
            self.shared.machine.apply(committed).map(Begun::Done)
        };
        let begun = begun.inspect_err(|error| self.fail(at, error))?;
        // Only now does a measurement of the disk include the entry.
        self.shared.log.note_surcharge(surcharge_bytes);
        tracing::debug!(
            target: HISTORY,
            group = self.shared.group.0,
            term = at.term.0,
            leader = at.leader.0,
            offset = at.offset.0,
            hash,
            "applied"
        );
        history::record(Observation::EntryApplied { group: self.shared.group, position: at, checksum: hash });
        self.state().applied = Some(at);
        self.shared.applied.send_replace(Some(at.offset));
        match (begun, responder) {
            (Begun::Done(answer), Some(responder)) => responder.send(ApplyResult(answer)),
            (Begun::Done(_), None) => {}
            (Begun::Deferred(work), responder) => self.answer_when_done(at, work, access.deferred.begin(), responder),
        }
        Ok(())
    }

    /// Runs an entry's deferred work in a separate task, and then responds to the entry's append.
    fn answer_when_done(
        &self,
        at: LogPosition,
        work: Box<dyn DeferredWork>,
        mut run: DeferredRun,
        responder: Option<Responder>,
    ) {
        let applier = self.clone();
        self.shared.tasks.spawn("deferred work", async move {
            match (run.run(&applier.shared.tasks, work).await, responder) {
                (Ok(answer), Some(responder)) => responder.send(ApplyResult(answer)),
                (Ok(_), None) => {}
                (Err(error), _) => applier.fail(at, &error),
            }
        });
    }

    /// Stops the node, because a replica that could not apply an entry would differ from the other replicas.
    fn fail(&self, at: LogPosition, error: &io::Error) {
        self.shared.tasks.fail(format!("cannot apply entry {at} of {}: {error}", GroupLabel(self.shared.group)));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.shared.state)
    }
}

/// Returns the checksum of an entry for its [`HISTORY`] line and its observation, or 0 if nobody reads either.
fn fingerprint(payload: &Payload) -> u32 {
    if !history::is_observed() && !tracing::enabled!(target: HISTORY, tracing::Level::DEBUG) {
        return 0;
    }
    match payload {
        Payload::Data(bytes) | Payload::Membership(bytes) => crc32c::crc32c(bytes),
        Payload::Blank => 0,
    }
}

/// The members at the position of a durable state.
fn members_of(group: GroupId, durable: &Durable) -> io::Result<Members> {
    match (&durable.position, &durable.membership) {
        (_, Some(bytes)) => Members::decode(bytes),
        (None, None) => Ok(Members::default()),
        (Some(at), None) => {
            let reason = format!("the state of {} at entry {at} has no membership record", GroupLabel(group));
            Err(io::Error::new(io::ErrorKind::InvalidData, reason))
        }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Applier {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let meta = self.meta(&self.shared.machine.durable())?;
        Ok(Snapshot { meta, snapshot: SnapshotData(None) })
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Applier;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let state = self.state();
        Ok((state.applied.map(log_id), state.members.stored()?))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut access = self.begin_change().await?;
        let batch: Vec<_> = entries.try_collect().await?;
        let Some((last, _)) = batch.last() else { return Ok(()) };
        let mut payloads = Payloads::new(&self.shared.log, Offset(last.log_id.index).next());
        for (mut entry, responder) in batch {
            if let EntryPayload::Normal(data @ Data::InLog) = &mut entry.payload {
                *data = Data::Loaded(payloads.take(position(&entry.log_id)).await?);
            }
            self.apply_one(&mut access, entry, responder).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Applier {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let Some(chunks) = snapshot.0 else {
            return Err(io::Error::other("cannot install an empty snapshot"));
        };
        let mut access = self.begin_change().await?;
        access.deferred.finish_now().await;
        let members = Members::of_stored(&meta.last_membership);
        let at = meta.last_log_id.as_ref().map(position);
        let durable = Durable { position: at, membership: Some(members.encode()) };
        self.shared.machine.install(durable, chunks).await.map_err(|error| {
            self.shared.tasks.fail(format!("cannot install a snapshot of {}: {error}", GroupLabel(self.shared.group)));
            error
        })?;
        *self.state() = State { applied: at, members };
        self.shared.applied.send_replace(at.map(|at| at.offset));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        if self.shared.is_opening.load(Ordering::Relaxed) {
            let durable = self.shared.machine.durable();
            let meta = self.meta(&durable)?;
            return Ok(durable.position.map(|_| Snapshot { meta, snapshot: SnapshotData(None) }));
        }
        if self.shared.machine.durable().position.is_none() {
            return Ok(None);
        }
        let captured = match self.shared.machine.snapshot().await {
            Ok(captured) => captured,
            // Returning an error would stop the node, although the replica may only be waiting to be closed and rebuilt. A snapshot without
            // data only fails the transfer, which is then retried.
            Err(error) => {
                tracing::debug!(group = %GroupLabel(self.shared.group), %error, "cannot capture a snapshot at the moment");
                return Ok(Some(Snapshot {
                    meta: self.meta(&self.shared.machine.durable())?,
                    snapshot: SnapshotData(None),
                }));
            }
        };
        let meta = self.meta(&captured.durable)?;
        Ok(Some(Snapshot { meta, snapshot: SnapshotData(Some(captured.chunks)) }))
    }
}

#[cfg(test)]
mod tests;
