//! A replica and its tasks.
//!
//! - **Invariant**: a leadership is published only after the leader's own first entry is applied. So everything that was ever
//!   acknowledged is applied here before any query is served. Appends are accepted earlier, and acknowledged once they are applied.
//! - **Invariant**: the log is purged only up to what the state machine holds durably.
//! - [`Replica::close`] ends a replica's tasks. A group that stops by itself stops the node.

use super::leaderships::Leaderships;
use super::read_barrier::{self, Caller, ReadError};
use super::rebuild;
use super::rounds::{self, Proposal};
use crate::log::Space;
use crate::raft::{Group, GroupContext, View};
use cluster_base::environment::lock;
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, NodeId, Offset, PartitionId, ReaderPosition, StateMachine, Term};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

/// Appends in flight are counted in units of this many bytes.
pub(super) const CREDIT_BYTES: usize = 1024;

/// A member counts as caught up if its log lacks at most this many entries. At full load, this many entries are in flight to a member.
const BEHIND_ENTRIES_MAX: usize = 256;

/// The most bytes that a caught-up member may lack. A slow disk (20 MB/s) writes 8 MiB within half a second. If the member becomes the
/// leader, the partition accepts no writes for that long.
const BEHIND_BYTES_MAX: u64 = 8 << 20;

/// The most entries that are kept for a member that is catching up. The log's index keeps each entry in memory.
const HELD_ENTRIES_MAX: u64 = 1 << 22;

/// A voter without a reserve does not report how much room is left. It is taken to have room for this share of the largest entry.
const FULL_VOTER_SHARE: usize = 4;

/// By this time, a leader knows what an entry has left of its voters' room: they report twice a second, and it looks once a second.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(2);

/// The pause before a purge is retried, if members still needed some of its entries.
const PURGE_RETRY: Duration = Duration::from_secs(1);

/// A partition's replica on this node. Cheap to clone.
#[derive(Clone)]
pub struct Replica {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) context: GroupContext,
    pub(crate) group: Arc<Group>,
    pub(crate) machine: Arc<dyn StateMachine>,
    leaderships: Leaderships,
    /// The credit for live entries that wait for Raft, in units of [`CREDIT_BYTES`].
    pub(super) live_credit: Arc<Semaphore>,
    /// The credit for bulk entries. This credit is separate, because bulk entries hold their credit while they wait for the log's reader.
    pub(super) bulk_credit: Arc<Semaphore>,
    pub(super) proposals: mpsc::UnboundedSender<Proposal>,
    read_callers: mpsc::Sender<Caller>,
    durable_moved: Notify,
    /// How far the log's reader on this node has read ([`super::lag`]).
    pub(super) reader: watch::Sender<ReaderPosition>,
    /// The log should be purged up to here as soon as the state is durable, including entries that would otherwise be kept.
    needed_purge: Mutex<Option<Offset>>,
    is_closing: AtomicBool,
    /// Whether so many voters have reported full disks that every commit needs one of them.
    pub(crate) lacks_quorum_with_room: AtomicBool,
    /// Like `lacks_quorum_with_room`, for the voters whose logs have also used up their reserve.
    pub(crate) lacks_quorum_with_reserve: AtomicBool,
    /// When the last proposal of the leader itself was applied.
    pub(super) proposed_at: Mutex<Option<Instant>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Replica {
    /// Opens the replica of a group over `machine`.
    pub(crate) async fn open(
        context: &GroupContext,
        group: GroupId,
        machine: Arc<dyn StateMachine>,
        leaderships: Leaderships,
    ) -> io::Result<Replica> {
        // A crash may have come between the installation of a fetched state and the change of the log.
        if let Some(durable) = machine.durable().position {
            rebuild::drop_contradictions(&context.log.group(group), durable).await?;
        }
        let group = Arc::new(Group::open(context, group, machine.clone()).await?);
        let (read_callers, requests) = mpsc::channel(read_barrier::WAITING_MAX);
        // The channel needs no bound of its own, because each entry in the channel holds credit.
        let (proposals, arrivals) = mpsc::unbounded_channel();
        let credit = context.config.append_bytes_in_flight_max / CREDIT_BYTES + 1;
        let inner = Arc::new(Inner {
            context: context.clone(),
            group,
            machine,
            leaderships,
            live_credit: Arc::new(Semaphore::new(credit)),
            bulk_credit: Arc::new(Semaphore::new(credit)),
            proposals,
            read_callers,
            durable_moved: Notify::new(),
            reader: watch::Sender::default(),
            needed_purge: Mutex::default(),
            is_closing: AtomicBool::new(false),
            lacks_quorum_with_room: AtomicBool::new(false),
            lacks_quorum_with_reserve: AtomicBool::new(false),
            proposed_at: Mutex::default(),
            tasks: Mutex::default(),
        });
        let tasks = &context.environment.tasks;
        let handles = vec![
            tasks.spawn("leadership", watch_leadership(inner.clone())),
            tasks.spawn(
                "rounds",
                rounds::run(inner.group.clone(), inner.reader.subscribe(), arrivals, context.log.payload_bytes_max()),
            ),
            tasks.spawn("read-barrier", read_barrier::run(inner.group.clone(), requests)),
            tasks.spawn("purge", purge(inner.clone())),
        ];
        *lock(&inner.tasks) = handles;
        inner.durable_moved.notify_one();
        Ok(Replica { inner })
    }

    /// Which partition this is.
    pub fn partition(&self) -> PartitionId {
        self.inner.group.id().partition().expect("only partitions' replicas leave this crate")
    }

    /// Returns a watch of the last applied offset, which is `None` before the first entry and changes with each entry.
    pub fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.inner.group.applied()
    }

    /// The largest payload of one append, in bytes.
    pub fn payload_bytes_max(&self) -> usize {
        self.inner.context.payload_bytes_max()
    }

    /// Returns whether the log is in the last quarter of its files, cannot get another file, and has no room for this many bytes. The
    /// same applies to the logs of other voters if every commit needs one of them.
    pub fn lacks_room_for(&self, bytes: usize) -> bool {
        let inner = &self.inner;
        if inner.context.log.space() == Space::Full {
            return !inner.context.log.admits_entry(bytes);
        }
        // A voter with a reserve has room for one large entry. Whether it has room for another one shows only in its next report.
        let awaits_reports = inner.lacks_quorum_with_room.load(Ordering::Relaxed)
            && lock(&inner.proposed_at).is_some_and(|at| at.elapsed() < REPORT_DELAY_MAX);
        (awaits_reports || inner.lacks_quorum_with_reserve.load(Ordering::Relaxed))
            && bytes > self.payload_bytes_max() / FULL_VOTER_SHARE
    }

    /// Returns the term in which this node leads and may serve, or `None` if it may not serve.
    pub fn leading(&self) -> Option<Term> {
        self.inner.leaderships.of(self.inner.group.id())
    }

    /// Returns the latest time for which this replica knows the commit offset, and that offset. On a leader, this is the last time at which
    /// a majority followed the leader. Other replicas rely on their leader.
    pub fn last_committed(&self) -> Option<(Instant, Offset)> {
        self.inner.group.last_committed()
    }

    /// Call this when [`StateMachine::durable`] has advanced, so that the log can be purged up to the new position.
    pub fn durable_moved(&self) {
        self.inner.durable_moved.notify_one();
    }

    /// Confirms that this node leads (ReadIndex), and waits until all entries that were acknowledged before the call are applied here.
    /// Returns an offset that covers these entries. A read of the state after this call is linearizable.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<Offset, ReadError> {
        read_barrier::wait(&self.inner.read_callers, deadline).await
    }

    /// Requests a purge up to `upto` as soon as the state is durable that far, including entries that would otherwise be kept.
    pub(crate) fn purge_soon(&self, upto: Offset) {
        let mut needed = lock(&self.inner.needed_purge);
        *needed = needed.max(Some(upto));
        drop(needed);
        self.inner.durable_moved.notify_one();
    }

    pub(crate) fn view(&self) -> View {
        self.inner.group.view()
    }

    /// On a leader, returns whether a member's log has all but the newest entries.
    pub(crate) fn is_caught_up(&self, member: NodeId) -> bool {
        let matched = self.view().matched.get(&member).copied().flatten();
        let bytes_max =
            if cluster_base::planted::has("hands-over-blindly") { BEHIND_BYTES_MAX << 10 } else { BEHIND_BYTES_MAX };
        self.inner.group.log().has_at_most_after(matched, BEHIND_ENTRIES_MAX, bytes_max)
    }

    /// Whether the replica has been closed.
    pub(crate) fn is_closing(&self) -> bool {
        self.inner.is_closing.load(Ordering::Acquire)
    }

    /// Stops taking part in the group. Acknowledged entries stay in the log. After this returns, nothing uses the state machine, so the
    /// machine may be removed or opened again.
    pub(crate) async fn close(&self) {
        self.inner.is_closing.store(true, Ordering::Release);
        for task in lock(&self.inner.tasks).drain(..) {
            task.abort();
        }
        self.inner.publish(None);
        self.inner.group.shutdown().await;
    }
}

impl Inner {
    fn publish(&self, term: Option<Term>) {
        self.leaderships.publish(self.group.id(), term);
        if term.is_none() {
            // The reader ends with the leadership. Appends that wait for the reader must fail, so that they are sent to the new leader.
            self.reader.send_if_modified(|reader| std::mem::take(reader).offset.is_some());
        }
    }

    /// Returns how many durable entries the log keeps. During an upgrade, the log keeps all entries, because an older member may be unable
    /// to read this node's snapshots. Followers keep the entries too, since they may become the leader.
    fn entries_kept(&self) -> u64 {
        if self.is_upgrading() && !self.holds_too_much() { u64::MAX } else { self.context.config.log_entries_kept }
    }

    /// Returns whether another voter runs an older build.
    pub(crate) fn is_upgrading(&self) -> bool {
        let level = self.context.config.build.feature_level;
        let is_older = |member| member != self.context.node && (self.context.levels)(member) < level;
        self.group.view().all_voters().into_iter().any(is_older)
    }

    fn holds_too_much(&self) -> bool {
        self.group.log().bytes() > self.context.config.log_bytes_held_max || self.context.log.must_shrink()
    }

    /// How far the log may be purged now, at most up to `wanted`.
    fn purgeable(&self, wanted: Offset) -> Option<Offset> {
        let view = self.group.view();
        let too_much = self.holds_too_much();
        if too_much && self.context.log.has_room_to_hold() {
            return self.purgeable_beside_catch_ups(&view, wanted);
        }
        if !too_much && !self.group.catch_ups().snapshots().is_empty() {
            return None;
        }
        purgeable(&view, wanted, |member| self.context.is_alive(member), too_much)
    }

    /// Returns how far the log may be purged without dropping entries that advancing members still need. Otherwise a member would get one
    /// snapshot after another, as long as too many entries arrive during each snapshot.
    fn purgeable_beside_catch_ups(&self, view: &View, wanted: Offset) -> Option<Offset> {
        let alive = view.matched.iter().filter(|(member, _)| self.context.is_alive(**member));
        let needed = alive.filter_map(|(member, matched)| self.group.catch_ups().first_needed(*member, *matched));
        let first_kept = needed.filter(|first| wanted.0 < first.0 + HELD_ENTRIES_MAX).fold(wanted.next(), Offset::min);
        first_kept.0.checked_sub(1).map(Offset)
    }

    fn is_unpurged(&self, offset: Offset) -> bool {
        self.group.log().state().purged.is_none_or(|purged| purged.offset < offset)
    }
}

/// Returns the term in which `node` may serve requests. The node must lead, and must have applied an entry of this leadership.
fn may_serve(view: &View, node: NodeId) -> Option<Term> {
    let own = view.applied.filter(|applied| applied.term == view.term && applied.leader == node);
    own.filter(|_| view.is_leader).map(|applied| applied.term)
}

async fn watch_leadership(inner: Arc<Inner>) {
    let mut changes = inner.group.changes();
    loop {
        let view = changes.view();
        let term = may_serve(&view, inner.context.node);
        inner.publish(term);
        // Once this node may serve, only a change of role or vote can end the leadership, and such changes are rarer than other changes.
        let is_settled = view.is_leader == term.is_some();
        let has_ended =
            view.failure.is_some() || !if is_settled { changes.next_role().await } else { changes.next().await };
        if !has_ended {
            continue;
        }
        inner.publish(None);
        if !inner.is_closing.load(Ordering::Acquire) {
            let reason = inner.group.view().failure.unwrap_or_else(|| "its task ended".to_owned());
            let group = GroupLabel(inner.group.id());
            inner.context.environment.tasks.fail(format!("replication of {group} has stopped: {reason}"));
        }
        return;
    }
}

async fn purge(inner: Arc<Inner>) {
    loop {
        inner.durable_moved.notified().await;
        while let Some(durable) = inner.machine.durable().position {
            let wanted = wanted(durable.offset, inner.entries_kept(), *lock(&inner.needed_purge));
            let may_purge = wanted.map(|wanted| inner.purgeable(wanted));
            if let Some(upto) = may_purge.flatten().filter(|upto| inner.is_unpurged(*upto)) {
                assert!(
                    upto <= durable.offset,
                    "a purge up to {upto} would pass the durable offset {}",
                    durable.offset
                );
                match inner.group.purge(upto).await {
                    Ok(()) => {
                        tracing::debug!(group = inner.group.id().0, offset = upto.0, "log purged");
                        history::record(Observation::LogPurged { group: inner.group.id(), through: upto });
                    }
                    Err(error) => tracing::debug!(group = %inner.group.id(), %error, "the log was not purged"),
                }
            }
            // Stop once all wanted entries could be purged. Otherwise members still need some of the entries.
            if wanted.is_none_or(|wanted| may_purge == Some(Some(wanted))) {
                break;
            }
            // Retry after a pause or after the state advances. By then, the members may have caught up, or the log may be too large to
            // keep.
            let _ = timeout(PURGE_RETRY, inner.durable_moved.notified()).await;
        }
    }
}

/// Returns how far the log should be purged, which is never beyond `durable`. The last `kept` durable entries stay, except for the entries
/// up to `needed`, which the log must drop to free space.
fn wanted(durable: Offset, kept: u64, needed: Option<Offset>) -> Option<Offset> {
    let usual = durable.0.checked_sub(kept).map(Offset);
    usual.max(needed.map(|needed| needed.min(durable)))
}

/// Returns how much of `wanted` may be purged now. A leader keeps the entries that live members still lack, unless that is `too_much` to
/// keep.
fn purgeable(view: &View, wanted: Offset, is_alive: impl Fn(NodeId) -> bool, too_much: bool) -> Option<Offset> {
    let members = view.all_voters().into_iter().chain(view.learners.iter().copied());
    let held = members.filter(|member| is_alive(*member)).map(|member| view.matched.get(&member).copied().flatten());
    match held.min() {
        Some(held) if view.is_leader && !too_much => held.map(|held| held.min(wanted)),
        _ => Some(wanted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::LogPosition;

    fn view(is_leader: bool, applied: (u64, u64)) -> View {
        let applied = LogPosition { term: Term(applied.0), leader: NodeId(applied.1), offset: Offset(9) };
        View { is_leader, term: Term(3), applied: Some(applied), ..View::default() }
    }

    #[test]
    fn a_leader_serves_only_after_an_entry_of_its_own_leadership_is_applied() {
        assert_eq!(may_serve(&view(true, (3, 1)), NodeId(1)), Some(Term(3)));
        assert_eq!(may_serve(&view(true, (2, 1)), NodeId(1)), None, "an older term of its own");
        assert_eq!(may_serve(&view(true, (3, 2)), NodeId(1)), None, "another leader of the same term");
        assert_eq!(may_serve(&view(false, (3, 1)), NodeId(1)), None, "no longer leading");
        assert_eq!(may_serve(&View { applied: None, ..view(true, (3, 1)) }, NodeId(1)), None);
    }

    /// A leader of nodes 1 and 2, with 3 learning; how far their logs match.
    fn leader_of(matched: [Option<u64>; 3]) -> View {
        let matched = matched.into_iter().zip(1..).map(|(at, id)| (NodeId(id), at.map(Offset)));
        View {
            voters: vec![[NodeId(1), NodeId(2)].into()],
            learners: [NodeId(3)].into(),
            matched: matched.collect(),
            ..view(true, (3, 1))
        }
    }

    #[test]
    fn entries_are_kept_behind_what_is_durable_unless_the_log_has_to_shrink() {
        assert_eq!(wanted(Offset(300), 128, None), Some(Offset(172)));
        assert_eq!(wanted(Offset(300), 128, Some(Offset(100))), Some(Offset(172)));
        assert_eq!(wanted(Offset(300), 128, Some(Offset(250))), Some(Offset(250)));
        assert_eq!(wanted(Offset(300), 128, Some(Offset(400))), Some(Offset(300)), "no further than what is durable");
        assert_eq!(wanted(Offset(100), 128, None), None);
        assert_eq!(wanted(Offset(100), 128, Some(Offset(40))), Some(Offset(40)));
    }

    #[test]
    fn a_leader_keeps_what_a_living_member_still_needs() {
        let view = leader_of([Some(100), Some(50), None]);
        let all = |_| true;
        assert_eq!(purgeable(&view, Offset(80), all, false), None, "the learner has nothing yet");
        assert_eq!(purgeable(&view, Offset(80), |node| node != NodeId(3), false), Some(Offset(50)));
        assert_eq!(purgeable(&view, Offset(40), |node| node != NodeId(3), false), Some(Offset(40)));
        assert_eq!(purgeable(&view, Offset(80), all, true), Some(Offset(80)), "there is too much to keep");
        let follower = View { is_leader: false, ..view };
        assert_eq!(purgeable(&follower, Offset(80), all, false), Some(Offset(80)));
    }
}
