//! Fences stale and duplicate nodes: keeps the newest incarnation seen of each other node, in memory and in the file `incarnations`.
//!
//! Raft relies on nodes that remember their votes and acknowledged entries. So a node must not run twice, or return with an older
//! directory. In every handshake, a node sends its incarnation, and how far its log is durable. A new incarnation is accepted only if both
//! conditions hold:
//!
//! - The new incarnation descends from the known incarnation, and the known incarnation ended with at least as much log as was ever seen.
//!   Otherwise the directory is outdated, no matter how much the node has written since.
//! - The known incarnation is over, which means that its connections are closed or silent.
//!
//! The known incarnation is rejected too if it returns with a shorter log, as after a machine was restored from a snapshot with its memory.

use super::file::{self, Kind};
use crate::transport::{Incarnation, IncarnationRefusal, IncarnationWatch};
use cluster_base::NodeId;
use cluster_base::environment::{Environment, lock};
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::watch;

/// An incarnation with open connections counts as over after this much silence, which is five heartbeats.
pub const SILENCE_MAX: Duration = Duration::from_secs(1);

const KIND: Kind = Kind { path: "incarnations", magic: *b"HMLV", version: 1 };

/// The content of the file. For each node, it has the incarnation's number and key, and the log length that the node has last reported.
type Stored = Vec<(NodeId, (u64, u64), u64)>;

/// The newest incarnation of each other node.
#[derive(Debug, Default)]
pub struct Incarnations {
    known: Mutex<BTreeMap<NodeId, Known>>,
    /// The content that was last read from the file, or written to it.
    stored: Mutex<Stored>,
    /// Whether the file was a copy.
    is_copy: bool,
}

#[derive(Debug)]
struct Known {
    /// The incarnation's number and key.
    incarnation: (u64, u64),
    /// How far the node's log went in its last report.
    log: u64,
    /// Dropping this sender ends the connections of the incarnation.
    links: watch::Sender<()>,
}

impl Known {
    fn new(incarnation: (u64, u64), log: u64) -> Known {
        Known { incarnation, log, links: watch::Sender::new(()) }
    }

    /// Checks whether `next` may replace this incarnation.
    fn check(&self, next: &Incarnation, silent_for: Option<Duration>) -> Result<(), IncarnationRefusal> {
        let (number, key) = self.incarnation;
        let descends = next.number > number
            && match next.earlier.get((next.number - number - 1) as usize) {
                Some((earlier, log)) => *earlier == key && *log >= self.log,
                // The peer has restarted more often than its list of earlier incarnations shows, so only the log can be compared.
                None => next.earlier.last().is_some_and(|(_, log)| *log >= self.log),
            };
        let is_over = self.links.receiver_count() == 0 || silent_for.is_none_or(|silent| silent > SILENCE_MAX);
        match () {
            () if cluster_base::planted::has("takes-old-copies") => Ok(()),
            () if !descends => Err(IncarnationRefusal::Older),
            () if !is_over => Err(IncarnationRefusal::AlsoRuns),
            () => Ok(()),
        }
    }
}

impl Incarnations {
    /// Reads the file. A damaged file counts as empty.
    pub async fn read(environment: &Environment) -> io::Result<Incarnations> {
        let read = file::read_original::<Stored>(environment, KIND).await;
        let (stored, is_copy) = match read {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::warn!(
                    %error,
                    "cannot read the `incarnations` file, so an outdated copy of another node may go undetected"
                );
                Default::default()
            }
            stored => stored?.unwrap_or_default(),
        };
        let known = stored.iter().map(|(node, incarnation, log)| (*node, Known::new(*incarnation, *log)));
        Ok(Incarnations { known: Mutex::new(known.collect()), stored: Mutex::new(stored), is_copy })
    }

    /// Returns whether the file was a copy when it was read. The file is replaced every second while entries are acknowledged. So this also
    /// detects a backup that was made after the last start, and then copied over the newer files.
    pub fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// Forgets all incarnations. Backups that are restored together may be from slightly different times, and the newer nodes would
    /// otherwise reject the older nodes.
    pub fn forget(&self) {
        lock(&self.known).clear();
    }

    /// Writes the file if its content has changed. `is_forced` forces the write, which a node does when it starts and when it stops.
    pub async fn write(&self, environment: &Environment, is_forced: bool) -> io::Result<()> {
        let news: Stored =
            lock(&self.known).iter().map(|(node, known)| (*node, known.incarnation, known.log)).collect();
        if is_forced || news != *lock(&self.stored) {
            file::write_original(environment, KIND, news.clone()).await?;
            *lock(&self.stored) = news;
        }
        Ok(())
    }

    /// Accepts or rejects the incarnation in a node's handshake. `silent_for` is the time since the last frame from that node.
    /// `is_in_order` says whether the handshake came on the same lane as the node's reports, so that no report can have overtaken the
    /// handshake.
    pub fn admit(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        silent_for: Option<Duration>,
        is_in_order: bool,
    ) -> Result<IncarnationWatch, IncarnationRefusal> {
        let mut all = lock(&self.known);
        let known = all.entry(node).or_insert_with(|| Known::new((incarnation.number, incarnation.key), 0));
        if (incarnation.number, incarnation.key) == known.incarnation {
            if is_in_order && incarnation.log < known.log {
                return Err(IncarnationRefusal::Older);
            }
        } else {
            known.check(&incarnation, silent_for)?;
            *known = Known::new((incarnation.number, incarnation.key), known.log);
        }
        Ok(known.links.subscribe())
    }

    /// Records a node's report of how far its log goes.
    pub fn note_log(&self, node: NodeId, log: u64) {
        if let Some(known) = lock(&self.known).get_mut(&node) {
            known.log = known.log.max(log);
        }
    }

    /// Checks whether [`Incarnations::admit`] would accept an incarnation that has not begun yet. Records nothing.
    pub fn check(
        &self,
        node: NodeId,
        next: &Incarnation,
        silent_for: Option<Duration>,
    ) -> Result<(), IncarnationRefusal> {
        lock(&self.known).get(&node).map_or(Ok(()), |known| known.check(next, silent_for))
    }

    /// Returns whether a running incarnation comes from an older directory than the newest directory seen of that node.
    pub fn is_older(&self, node: NodeId, begun: &Incarnation) -> bool {
        lock(&self.known).get(&node).is_some_and(|known| {
            known.incarnation != (begun.number, begun.key) && known.check(begun, None) == Err(IncarnationRefusal::Older)
        })
    }

    /// Whether any incarnation of a node was seen.
    pub fn knows(&self, node: NodeId) -> bool {
        lock(&self.known).contains_key(&node)
    }

    /// Returns whether `node` has open connections to this node.
    pub fn is_connected(&self, node: NodeId) -> bool {
        lock(&self.known).get(&node).is_some_and(|known| known.links.receiver_count() > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);
    const NOW: Option<Duration> = Some(Duration::ZERO);

    /// An incarnation that has just begun, after one with the key before its own.
    fn incarnation(number: u64, key: u64, log: u64) -> Incarnation {
        Incarnation { number, key, log, earlier: vec![(key - 1, log)] }
    }

    #[test]
    fn a_restarted_node_is_met_as_soon_as_its_last_incarnation_is_over() {
        let incarnations = Incarnations::default();
        let first = incarnations.admit(NODE, incarnation(1, 7, 0), None, true).unwrap();
        assert!(incarnations.admit(NODE, incarnation(1, 7, 0), NOW, true).is_ok(), "another connection");
        assert_eq!(
            incarnations.admit(NODE, incarnation(2, 8, 0), NOW, true).unwrap_err(),
            IncarnationRefusal::AlsoRuns
        );
        drop(first);
        let second = incarnations.admit(NODE, incarnation(2, 8, 0), NOW, true).unwrap();
        assert!(second.has_changed().is_ok());
        let third = incarnations.admit(NODE, incarnation(3, 9, 0), Some(Duration::from_secs(2)), true);
        assert!(third.is_ok(), "the last one is silent, as after a power cut");
        assert!(second.has_changed().is_err(), "its connections end");
        assert_eq!(
            incarnations.admit(NODE, incarnation(2, 8, 0), NOW, true).unwrap_err(),
            IncarnationRefusal::Older,
            "it was only paused"
        );
    }

    #[test]
    fn a_running_incarnation_is_older_only_if_it_neither_is_the_known_one_nor_descends_from_it() {
        let incarnations = Incarnations::default();
        assert!(!incarnations.is_older(NODE, &incarnation(1, 7, 0)), "nothing is known");
        let _link = incarnations.admit(NODE, incarnation(4, 7, 100), None, true).unwrap();
        incarnations.note_log(NODE, 150);
        let begun = [incarnation(4, 7, 100), incarnation(5, 8, 150), incarnation(5, 8, 149), incarnation(4, 9, 900)];
        assert_eq!(begun.map(|begun| incarnations.is_older(NODE, &begun)), [false, false, true, true]);
    }

    #[test]
    fn an_older_directory_is_refused() {
        let incarnations = Incarnations::default();
        drop(incarnations.admit(NODE, incarnation(4, 7, 100), None, true).unwrap());
        incarnations.note_log(NODE, 150);
        assert_eq!(
            incarnations.admit(NODE, incarnation(4, 8, 150), None, true).unwrap_err(),
            IncarnationRefusal::Older,
            "a copy started first"
        );
        assert_eq!(
            incarnations.admit(NODE, incarnation(5, 8, 149), None, true).unwrap_err(),
            IncarnationRefusal::Older
        );
        assert!(incarnations.admit(NODE, incarnation(5, 8, 150), None, true).is_ok());
    }

    #[tokio::test]
    async fn what_was_seen_outlives_the_process() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let incarnations = Incarnations::read(&environment).await.unwrap();
        drop(incarnations.admit(NODE, incarnation(4, 7, 100), None, true).unwrap());
        incarnations.note_log(NODE, 150);
        incarnations.write(&environment, false).await.unwrap();
        let incarnations = Incarnations::read(&environment).await.unwrap();
        assert_eq!(
            incarnations.admit(NODE, incarnation(5, 8, 149), None, true).unwrap_err(),
            IncarnationRefusal::Older
        );
        assert!(incarnations.admit(NODE, incarnation(5, 8, 150), None, true).is_ok());
    }

    #[test]
    fn a_node_that_was_set_back_with_its_memory_is_refused() {
        let incarnations = Incarnations::default();
        drop(incarnations.admit(NODE, incarnation(4, 7, 100), None, true).unwrap());
        incarnations.note_log(NODE, 150);
        assert!(
            incarnations.admit(NODE, incarnation(4, 7, 149), NOW, false).is_ok(),
            "a report may have overtaken this"
        );
        assert_eq!(incarnations.admit(NODE, incarnation(4, 7, 149), NOW, true).unwrap_err(), IncarnationRefusal::Older);
        assert!(incarnations.admit(NODE, incarnation(4, 7, 150), NOW, true).is_ok());
    }

    #[test]
    fn bytes_are_the_golden_ones() {
        let stored: (Option<u64>, Stored) = (Some(7), vec![(NODE, (3, 9), 101)]);
        let golden = include_bytes!("../../tests/golden/incarnations.v1");
        assert_eq!(file::encode(KIND, &stored), golden);
        assert_eq!(file::decode::<(Option<u64>, Stored)>(KIND, golden).unwrap(), stored);
    }

    #[test]
    fn an_older_directory_stays_refused_however_much_it_has_run_since() {
        let incarnations = Incarnations::default();
        drop(incarnations.admit(NODE, incarnation(4, 7, 100), None, true).unwrap());
        incarnations.note_log(NODE, 150);
        let check = |number, known| {
            incarnations.check(NODE, &Incarnation { number, key: 1, log: 900, earlier: vec![(2, 800), known] }, None)
        };
        assert_eq!(check(6, (7, 149)), Err(IncarnationRefusal::Older), "copied within the known incarnation");
        assert_eq!(check(6, (3, 700)), Err(IncarnationRefusal::Older), "copied before it");
        assert_eq!(
            [check(6, (7, 150)), check(99, (3, 150)), check(99, (3, 149))],
            [Ok(()), Ok(()), Err(IncarnationRefusal::Older)]
        );
        assert!(incarnations.admit(NODE, incarnation(5, 8, 150), None, true).is_ok(), "asking has changed nothing");
    }
}
