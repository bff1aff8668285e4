//! Fences stale and duplicate nodes: keeps the newest life (incarnation) seen of each other node, in memory and in the file `lives`.
//!
//! Raft relies on nodes that remember their votes and acked entries, so a node must not run twice, nor come back with an older directory.
//! In every handshake a node sends its life, and how far its log is durable now. A life other than the known one is accepted only if
//!
//! - it descends from the known one, and that had all of the log at its end that it was ever seen to have: otherwise the directory is an
//!   older one, however much it has written since;
//! - the known life is over: its connections are closed, or silent.
//!
//! The known life, too, is refused if it comes back with a shorter log, as after restoring a snapshot of a machine with its memory.

use super::file::{self, Kind};
use crate::environment::{Environment, lock};
use crate::ids::NodeId;
use crate::transport::{Life, LifeRefusal, LifeWatch};
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::watch;

/// A life whose connections are open but have been silent for so long is over: five heartbeats.
pub const SILENCE_MAX: Duration = Duration::from_secs(1);

const KIND: Kind = Kind { path: "lives", magic: *b"HMLV", version: 1 };

/// The content of the file: of each node the number and key of its life, and how far its log went when last heard.
type Stored = Vec<(NodeId, (u64, u64), u64)>;

/// The newest life of each other node.
#[derive(Debug, Default)]
pub struct Lives {
    known: Mutex<BTreeMap<NodeId, Known>>,
    /// What was last read or written.
    stored: Mutex<Stored>,
    /// Whether the file was a copy.
    is_copy: bool,
}

#[derive(Debug)]
struct Known {
    /// Its number and key.
    life: (u64, u64),
    /// How far its log went when last heard.
    log: u64,
    /// Connections of this life end when this is dropped.
    links: watch::Sender<()>,
}

impl Known {
    fn new(life: (u64, u64), log: u64) -> Known {
        Known { life, log, links: watch::Sender::new(()) }
    }

    /// Whether another life may take the place of this one.
    fn check(&self, next: &Life, silent_for: Option<Duration>) -> Result<(), LifeRefusal> {
        let (number, key) = self.life;
        let descends = next.number > number
            && match next.earlier.get((next.number - number - 1) as usize) {
                Some((earlier, log)) => *earlier == key && *log >= self.log,
                // This node was away for more lives than are told.
                None => next.earlier.last().is_some_and(|(_, log)| *log >= self.log),
            };
        let is_over = self.links.receiver_count() == 0 || silent_for.is_none_or(|silent| silent > SILENCE_MAX);
        match () {
            () if crate::planted::has("takes-old-copies") => Ok(()),
            () if !descends => Err(LifeRefusal::Older),
            () if !is_over => Err(LifeRefusal::AlsoRuns),
            () => Ok(()),
        }
    }
}

impl Lives {
    /// What the file holds; nothing if it is damaged.
    pub async fn read(environment: &Environment) -> io::Result<Lives> {
        let read = file::read_original::<Stored>(environment, KIND).await;
        let (stored, is_copy) = match read {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::warn!(%error, "an older copy of another node may go unnoticed");
                Default::default()
            }
            stored => stored?.unwrap_or_default(),
        };
        let known = stored.iter().map(|(node, life, log)| (*node, Known::new(*life, *log)));
        Ok(Lives { known: Mutex::new(known.collect()), stored: Mutex::new(stored), is_copy })
    }

    /// Whether the file was a copy when it was read. It is replaced every second while entries are acked, so this shows also a backup that
    /// was made since the last start and copied over the newer files.
    pub fn is_copy(&self) -> bool {
        self.is_copy
    }

    /// Forgets all lives. Backups that are restored together may be of slightly different times, and the newer would refuse the older.
    pub fn forget(&self) {
        lock(&self.known).clear();
    }

    /// Writes the file if its content has changed. `is_forced` forces the write, which a node does when it starts and when it stops.
    pub async fn write(&self, environment: &Environment, is_forced: bool) -> io::Result<()> {
        let news: Stored = lock(&self.known).iter().map(|(node, known)| (*node, known.life, known.log)).collect();
        if is_forced || news != *lock(&self.stored) {
            file::write_original(environment, KIND, news.clone()).await?;
            *lock(&self.stored) = news;
        }
        Ok(())
    }

    /// Accepts or refuses the life in a node's handshake. `silent_for`: how long nothing has come from that node. `is_in_order`: whether
    /// the handshake came on the same lane as the node's reports, so that no report can have overtaken it.
    pub fn admit_life(
        &self,
        node: NodeId,
        life: Life,
        silent_for: Option<Duration>,
        is_in_order: bool,
    ) -> Result<LifeWatch, LifeRefusal> {
        let mut all = lock(&self.known);
        let known = all.entry(node).or_insert_with(|| Known::new((life.number, life.key), 0));
        if (life.number, life.key) == known.life {
            if is_in_order && life.log < known.log {
                return Err(LifeRefusal::Older);
            }
        } else {
            known.check(&life, silent_for)?;
            *known = Known::new((life.number, life.key), known.log);
        }
        Ok(known.links.subscribe())
    }

    /// A node reports how far its log goes.
    pub fn note_log(&self, node: NodeId, log: u64) {
        if let Some(known) = lock(&self.known).get_mut(&node) {
            known.log = known.log.max(log);
        }
    }

    /// Whether [`Lives::admit_life`] would accept a life that has not begun yet. Notes nothing.
    pub fn check(&self, node: NodeId, next: &Life, silent_for: Option<Duration>) -> Result<(), LifeRefusal> {
        lock(&self.known).get(&node).map_or(Ok(()), |known| known.check(next, silent_for))
    }

    /// Whether a node has open connections to this one.
    pub fn is_connected(&self, node: NodeId) -> bool {
        lock(&self.known).get(&node).is_some_and(|known| known.links.receiver_count() > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);
    const NOW: Option<Duration> = Some(Duration::ZERO);

    /// A life that has just begun, after one with the key before its own.
    fn life(number: u64, key: u64, log: u64) -> Life {
        Life { number, key, log, earlier: vec![(key - 1, log)] }
    }

    #[test]
    fn a_restarted_node_is_met_as_soon_as_its_last_life_is_over() {
        let lives = Lives::default();
        let first = lives.admit_life(NODE, life(1, 7, 0), None, true).unwrap();
        assert!(lives.admit_life(NODE, life(1, 7, 0), NOW, true).is_ok(), "another connection");
        assert_eq!(lives.admit_life(NODE, life(2, 8, 0), NOW, true).unwrap_err(), LifeRefusal::AlsoRuns);
        drop(first);
        let second = lives.admit_life(NODE, life(2, 8, 0), NOW, true).unwrap();
        assert!(second.has_changed().is_ok());
        let third = lives.admit_life(NODE, life(3, 9, 0), Some(Duration::from_secs(2)), true);
        assert!(third.is_ok(), "the last one is silent, as after a power cut");
        assert!(second.has_changed().is_err(), "its connections end");
        assert_eq!(
            lives.admit_life(NODE, life(2, 8, 0), NOW, true).unwrap_err(),
            LifeRefusal::Older,
            "it was only paused"
        );
    }

    #[test]
    fn an_older_directory_is_refused() {
        let lives = Lives::default();
        drop(lives.admit_life(NODE, life(4, 7, 100), None, true).unwrap());
        lives.note_log(NODE, 150);
        assert_eq!(
            lives.admit_life(NODE, life(4, 8, 150), None, true).unwrap_err(),
            LifeRefusal::Older,
            "a copy started first"
        );
        assert_eq!(lives.admit_life(NODE, life(5, 8, 149), None, true).unwrap_err(), LifeRefusal::Older);
        assert!(lives.admit_life(NODE, life(5, 8, 150), None, true).is_ok());
    }

    #[tokio::test]
    async fn what_was_seen_outlives_the_process() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let lives = Lives::read(&environment).await.unwrap();
        drop(lives.admit_life(NODE, life(4, 7, 100), None, true).unwrap());
        lives.note_log(NODE, 150);
        lives.write(&environment, false).await.unwrap();
        let lives = Lives::read(&environment).await.unwrap();
        assert_eq!(lives.admit_life(NODE, life(5, 8, 149), None, true).unwrap_err(), LifeRefusal::Older);
        assert!(lives.admit_life(NODE, life(5, 8, 150), None, true).is_ok());
    }

    #[test]
    fn a_node_that_was_set_back_with_its_memory_is_refused() {
        let lives = Lives::default();
        drop(lives.admit_life(NODE, life(4, 7, 100), None, true).unwrap());
        lives.note_log(NODE, 150);
        assert!(lives.admit_life(NODE, life(4, 7, 149), NOW, false).is_ok(), "a report may have overtaken this");
        assert_eq!(lives.admit_life(NODE, life(4, 7, 149), NOW, true).unwrap_err(), LifeRefusal::Older);
        assert!(lives.admit_life(NODE, life(4, 7, 150), NOW, true).is_ok());
    }

    #[test]
    fn bytes_are_the_golden_ones() {
        let stored: (Option<u64>, Stored) = (Some(7), vec![(NODE, (3, 9), 101)]);
        let golden = include_bytes!("../../tests/golden/lives.v1");
        assert_eq!(file::encode(KIND, &stored), golden);
        assert_eq!(file::decode::<(Option<u64>, Stored)>(KIND, golden).unwrap(), stored);
    }

    #[test]
    fn an_older_directory_stays_refused_however_much_it_has_run_since() {
        let lives = Lives::default();
        drop(lives.admit_life(NODE, life(4, 7, 100), None, true).unwrap());
        lives.note_log(NODE, 150);
        let check =
            |number, known| lives.check(NODE, &Life { number, key: 1, log: 900, earlier: vec![(2, 800), known] }, None);
        assert_eq!(check(6, (7, 149)), Err(LifeRefusal::Older), "copied within the known life");
        assert_eq!(check(6, (3, 700)), Err(LifeRefusal::Older), "copied before it");
        assert_eq!(
            [check(6, (7, 150)), check(99, (3, 150)), check(99, (3, 149))],
            [Ok(()), Ok(()), Err(LifeRefusal::Older)]
        );
        assert!(lives.admit_life(NODE, life(5, 8, 150), None, true).is_ok(), "asking has changed nothing");
    }
}
