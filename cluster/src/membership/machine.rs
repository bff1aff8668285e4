//! The metadata group's state machine on this node: [`State`] in memory, and a copy in the file `metadata`.
//!
//! The file is written after each change, in the background. After a restart, entries that are newer than the file are applied
//! again from the log.

use super::addresses::Addresses;
use super::command::{Command, Outcome};
use super::file::{self, Kind};
use super::protection::Protection;
use super::state::{Features, Sources, State};
use crate::envelope;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::environment::{Environment, lock};
use cluster_base::history::{self, Observation};
use cluster_base::{
    Committed, Durable, GroupId, KeySource, LogPosition, NodeId, Payload, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot,
    SnapshotChunks, StateMachine,
};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

/// The file, in the data directory.
pub const PATH: &str = "metadata";

const KIND: Kind = Kind { path: PATH, magic: *b"HMMD", version: 1 };
/// Used once the feature level has been raised. The [`Features`] follow the content of version 1. Older builds reject this version.
const KIND_WITH_FEATURES: Kind = Kind { version: 2, ..KIND };
/// Used once there is any [`Protection`], which follows the features.
const KIND_WITH_PROTECTION: Kind = Kind { version: 3, ..KIND };
/// Used once the product has had [`Sources`], which follow the protection.
const KIND_WITH_SOURCES: Kind = Kind { version: 4, ..KIND };
/// Used once there has been a backup. The time of the backup follows the sources.
const KIND_WITH_BACKUP: Kind = Kind { version: 5, ..KIND };
/// Used once the product has had records, which follow the time of the backup.
const KIND_WITH_RECORDS: Kind = Kind { version: 6, ..KIND };

/// Used while any node has a zone. The zones follow the records.
const KIND_WITH_ZONES: Kind = Kind { version: 7, ..KIND };

/// The content of the file and of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    position: LogPosition,
    membership: Bytes,
    /// The state at that position.
    pub state: State,
    /// The node that wrote the file or the snapshot.
    pub node: NodeId,
}

impl Stored {
    fn encode(&self) -> Vec<u8> {
        let State { features, protection, sources, last_backup_ms, records, zones, .. } = &self.state;
        if !zones.0.is_empty() {
            file::encode(KIND_WITH_ZONES, &(self, features, protection, sources, last_backup_ms, records, zones))
        } else if records.revision > 0 {
            file::encode(KIND_WITH_RECORDS, &(self, features, protection, sources, last_backup_ms, records))
        } else if *last_backup_ms > 0 {
            file::encode(KIND_WITH_BACKUP, &(self, features, protection, sources, last_backup_ms))
        } else if *sources != Sources::default() {
            file::encode(KIND_WITH_SOURCES, &(self, features, protection, sources))
        } else if *protection != Protection::default() {
            file::encode(KIND_WITH_PROTECTION, &(self, features, protection))
        } else if *features != Features::default() {
            file::encode(KIND_WITH_FEATURES, &(self, features))
        } else {
            file::encode(KIND, self)
        }
    }

    fn decode(bytes: &[u8]) -> io::Result<Stored> {
        if file::has_version(KIND_WITH_ZONES, bytes) {
            let (stored, features, protection, sources, last_backup_ms, records, zones): (Stored, _, _, _, _, _, _) =
                file::decode(KIND_WITH_ZONES, bytes)?;
            let state = State { features, protection, sources, last_backup_ms, records, zones, ..stored.state };
            return Ok(Stored { state, ..stored });
        }
        if file::has_version(KIND_WITH_RECORDS, bytes) {
            let (stored, features, protection, sources, last_backup_ms, records): (Stored, _, _, _, _, _) =
                file::decode(KIND_WITH_RECORDS, bytes)?;
            let state = State { features, protection, sources, last_backup_ms, records, ..stored.state };
            return Ok(Stored { state, ..stored });
        }
        if file::has_version(KIND_WITH_BACKUP, bytes) {
            let (stored, features, protection, sources, last_backup_ms): (Stored, _, _, _, _) =
                file::decode(KIND_WITH_BACKUP, bytes)?;
            let state = State { features, protection, sources, last_backup_ms, ..stored.state };
            return Ok(Stored { state, ..stored });
        }
        if file::has_version(KIND_WITH_SOURCES, bytes) {
            let (stored, features, protection, sources): (Stored, _, _, _) = file::decode(KIND_WITH_SOURCES, bytes)?;
            return Ok(Stored { state: State { features, protection, sources, ..stored.state }, ..stored });
        }
        let (mut stored, features, protection): (Stored, _, _) = if file::has_version(KIND_WITH_PROTECTION, bytes) {
            file::decode(KIND_WITH_PROTECTION, bytes)?
        } else if file::has_version(KIND_WITH_FEATURES, bytes) {
            let (stored, features) = file::decode(KIND_WITH_FEATURES, bytes)?;
            (stored, features, Protection::default())
        } else {
            return file::decode(KIND, bytes);
        };
        (stored.state.features, stored.state.protection) = (features, protection);
        Ok(stored)
    }
}

/// The state machine, which the metadata group shares with all readers of the state.
pub struct Machine {
    environment: Environment,
    node: NodeId,
    held: Mutex<Held>,
    state: watch::Sender<Arc<State>>,
    changed: Notify,
    addresses: Addresses,
    /// Held while the file is written.
    writing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Held {
    applied: Durable,
    durable: Durable,
    /// The revision of the keys in the file.
    durable_keys: u64,
}

/// The API keys in the latest metadata.
pub struct LatestKeys(pub watch::Receiver<Arc<State>>);

impl KeySource for LatestKeys {
    fn revision(&self) -> u64 {
        self.0.borrow().protection.keys_revision
    }

    fn keys(&self) -> (u64, Bytes) {
        let protection = &self.0.borrow().protection;
        (protection.keys_revision, protection.keys.clone())
    }
}

/// Encodes a command as the payload of a log entry.
pub fn encode_command(command: &Command) -> Bytes {
    envelope::encode(command)
}

/// Decodes the outcome from the response to an append.
pub fn decode_outcome(answer: &[u8]) -> io::Result<Outcome> {
    envelope::decode(answer)
}

/// Reads the file; `None` if nothing was written yet.
pub async fn read(environment: &Environment) -> io::Result<Option<Stored>> {
    let disk = environment.disk.clone();
    let bytes = environment.tasks.blocking(move || file::read_bytes(&*disk, KIND)).await?;
    bytes.as_deref().map(Stored::decode).transpose()
}

impl Machine {
    /// Creates the machine with the state from its file.
    pub fn new(environment: &Environment, node: NodeId, stored: Option<Stored>) -> Machine {
        let (durable, state) = match stored {
            Some(stored) => (durable_of(&stored), stored.state),
            None => (Durable::default(), State::default()),
        };
        Machine {
            environment: environment.clone(),
            node,
            held: Mutex::new(Held { applied: durable.clone(), durable, durable_keys: state.protection.keys_revision }),
            state: watch::channel(Arc::new(state)).0,
            changed: Notify::new(),
            addresses: Addresses::default(),
            writing: tokio::sync::Mutex::default(),
        }
    }

    /// Publishes the states to an existing channel, whose receivers were created before the machine. So far, these receivers have seen the
    /// state from the same file.
    pub fn publishing_to(self, state: watch::Sender<Arc<State>>) -> Machine {
        Machine { state, ..self }
    }

    /// The revision of the keys that a restart would begin with.
    pub fn durable_keys(&self) -> u64 {
        self.held().durable_keys
    }

    /// The state now.
    pub fn state(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    /// Returns a watch that receives each change of the state.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.state.subscribe()
    }

    /// Where a node listens for other nodes, if it is known. Nodes that have left are included, because their replicas may still be
    /// moving.
    pub fn address(&self, node: NodeId) -> Option<String> {
        self.addresses.of(node, self.decided_address(node))
    }

    /// Records the address that a node has announced for itself.
    pub fn note_address(&self, node: NodeId, address: &str) {
        if cluster_base::planted::has("forgets-addresses") {
            return;
        }
        self.addresses.note(node, address);
    }

    /// Notes that a node was not reached at an address.
    pub fn note_unreachable(&self, node: NodeId, address: &str) {
        self.addresses.note_unreachable(node, address);
    }

    fn decided_address(&self, node: NodeId) -> Option<String> {
        let state = self.state.borrow();
        state.nodes.get(&node).map(|node| node.address.cluster.clone()).filter(|address| !address.is_empty())
    }

    /// Waits until the state is newer than the file, and then writes the state. The log may then be purged up to that position. After an
    /// error, this method may be called again without losing a change.
    pub async fn persist_next(&self) -> io::Result<()> {
        loop {
            if let Some(stored) = self.unsaved() {
                return self.persist(&stored).await;
            }
            self.changed.notified().await;
        }
    }

    /// Writes the current state if the file is behind. Otherwise returns without yielding.
    pub async fn persist_if_behind(&self) -> io::Result<()> {
        match self.unsaved() {
            Some(stored) => self.persist(&stored).await,
            None => Ok(()),
        }
    }

    /// The current state, if the file does not hold it yet.
    fn unsaved(&self) -> Option<Stored> {
        self.stored().filter(|stored| self.held().durable != durable_of(stored))
    }

    /// Returns the applied state, or `None` before the first entry.
    fn stored(&self) -> Option<Stored> {
        let held = self.held();
        let state = State::clone(&self.state.borrow());
        let membership = held.applied.membership.clone().unwrap_or_default();
        held.applied.position.map(|position| Stored { position, membership, state, node: self.node })
    }

    async fn persist(&self, stored: &Stored) -> io::Result<()> {
        let _writing = self.writing.lock().await;
        if self.held().durable.position > Some(stored.position) {
            return Ok(()); // A snapshot has overtaken it.
        }
        file::write_bytes(&self.environment, KIND, stored.encode()).await?;
        let mut held = self.held();
        (held.durable, held.durable_keys) = (durable_of(stored), stored.state.protection.keys_revision);
        Ok(())
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        lock(&self.held)
    }
}

fn durable_of(stored: &Stored) -> Durable {
    let membership = Some(stored.membership.clone()).filter(|membership| !membership.is_empty());
    Durable { position: Some(stored.position), membership }
}

#[async_trait]
impl StateMachine for Machine {
    fn durable(&self) -> Durable {
        self.held().durable.clone()
    }

    fn apply(&self, entry: Committed) -> io::Result<Bytes> {
        let mut held = self.held();
        held.applied.position = Some(entry.position);
        let answer = match entry.payload {
            Payload::Blank => Bytes::new(),
            Payload::Membership(membership) => {
                held.applied.membership = Some(membership);
                Bytes::new()
            }
            Payload::Data(bytes) => {
                let command: Command = envelope::decode(&bytes)?;
                let mut state = State::clone(&self.state.borrow());
                let outcome = state.apply(command);
                self.state.send_replace(Arc::new(state));
                envelope::encode(&outcome)
            }
        };
        drop(held);
        self.changed.notify_one();
        Ok(answer)
    }

    async fn snapshot(&self) -> io::Result<Snapshot> {
        let stored = self.stored().ok_or_else(|| io::Error::other("there is no metadata to snapshot yet"))?;
        let bytes = Bytes::from(stored.encode());
        Ok(Snapshot { durable: durable_of(&stored), chunks: Box::new(Chunks(bytes)) })
    }

    async fn install(&self, _durable: Durable, mut chunks: Box<dyn SnapshotChunks>) -> io::Result<()> {
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.next().await? {
            bytes.extend_from_slice(&chunk);
        }
        let sent = Stored::decode(&bytes)?;
        let stored = Stored { node: self.node, ..sent };
        self.persist(&stored).await?;
        let durable = durable_of(&stored);
        let offset = durable.position.map(|position| position.offset);
        self.held().applied = durable;
        self.state.send_replace(Arc::new(stored.state));
        tracing::info!(offset = offset.map(|offset| offset.0), "installed a snapshot of the cluster metadata");
        history::record(Observation::SnapshotInstalled { group: GroupId::METADATA, durable: offset });
        Ok(())
    }
}

/// Serves a snapshot from memory, chunk by chunk.
struct Chunks(Bytes);

#[async_trait]
impl SnapshotChunks for Chunks {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let chunk = self.0.split_to(self.0.len().min(SNAPSHOT_CHUNK_BYTES_MAX));
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::command::Confidential;
    use crate::membership::command::NodeAddress;
    use crate::membership::protection::{AuditRecord, JoinToken};
    use cluster_base::{ClusterId, NodeState, Offset, PartitionId, SecretHash, Term};
    use std::collections::BTreeMap;

    fn address(name: &str) -> NodeAddress {
        NodeAddress { name: name.into(), http: format!("{name}:3600"), cluster: format!("{name}:3601") }
    }

    fn commands() -> Vec<(&'static str, Command)> {
        let create = Command::Create {
            cluster: ClusterId(7),
            settings: Bytes::from_static(b"settings"),
            partitions: 2,
            replication_factor: 3,
            node: address("a"),
        };
        let placement = BTreeMap::from([(PartitionId(0), vec![NodeId(1)]), (PartitionId(1), vec![NodeId(2)])]);
        vec![
            ("create", create),
            ("add-node", Command::AddNode { entry: 300, node: address("b") }),
            ("update-node", Command::UpdateNode { id: NodeId(2), node: address("c") }),
            ("place", Command::Place { base: 1, placement }),
            ("set-standing", Command::SetStanding { id: NodeId(2), from: NodeState::Active, to: NodeState::Draining }),
            ("remove-node", Command::RemoveNode { id: NodeId(1) }),
        ]
    }

    #[test]
    fn bytes_are_the_golden_ones() {
        let mut state = State::default();
        let mut lines = Vec::new();
        for (name, command) in commands() {
            let bytes = encode_command(&command);
            lines.push(format!("{name} {}\n", hex(&bytes)));
            assert_eq!(envelope::decode::<Command>(&bytes).unwrap(), command);
            let outcome = state.apply(command);
            assert_eq!(decode_outcome(&envelope::encode(&outcome)).unwrap(), outcome);
        }
        // All slots would make the golden file long.
        state.slots.truncate(4);
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let stored = Stored { position, membership: Bytes::from_static(b"members"), state, node: NodeId(2) };
        let bytes = stored.encode();
        lines.push(format!("metadata {}\n", hex(&bytes)));
        assert_eq!(lines.concat(), include_str!("../../tests/golden/metadata.v1"));
        assert_eq!(Stored::decode(&bytes).unwrap(), stored);

        let mut raised = stored;
        let raise = |members: &[NodeId]| Command::RaiseLevel { level: 2, members: members.iter().copied().collect() };
        assert_eq!(raised.state.apply(raise(&[])), Outcome::Refused, "a member has not said what it understands");
        let change = Command::ChangeSettings { base: 0, settings: Bytes::from_static(b"s") };
        for (command, golden) in [(raise(&[NodeId(2)]), "0106020102"), (change, "0107000173")] {
            assert_eq!(hex(&encode_command(&command)), golden);
            raised.state.apply(command);
        }
        assert_eq!(raised.encode()[20..], [&bytes[20..], &[2, 1, 1, b's']].concat());
        assert_eq!(Stored::decode(&raised.encode()).unwrap(), raised);
        assert!(file::decode::<Stored>(KIND, &raised.encode()).is_err(), "an old build refuses it");
    }

    #[test]
    fn bytes_of_the_third_level_are_the_golden_ones() {
        let mut state = State::default();
        commands().into_iter().for_each(|(_, command)| _ = state.apply(command));
        state.slots.truncate(4);
        let (hash, token) = (SecretHash::of(b"token"), JoinToken { expires_ms: 9, uses: 2 });
        let (who, from, what, outcome) = ("w".to_owned(), "f".to_owned(), "x".to_owned(), Some("done".to_owned()));
        let commands = [
            Command::ChangeKeys { base: 0, keys: Bytes::from_static(b"k") },
            Command::Encrypt { certified: [(NodeId(2), "c".to_owned())].into(), invitations: vec![(hash, token)] },
            Command::AddToken { hash, token, now_ms: 1 },
            Command::AddCertifiedNode { entry: 5, node: address("d"), name: "d".into(), tokens: vec![hash], now_ms: 2 },
            Command::RevokeTokens(vec![hash]),
            Command::Audit(AuditRecord { id: 4, at_ms: 3, who, from, node: NodeId(2), what, outcome }),
        ];
        let mut lines = String::new();
        for command in commands {
            lines += &format!("{}\n", hex(&encode_command(&command)));
            assert_ne!(state.apply(command), Outcome::Refused);
        }
        assert_eq!(state.apply(Command::AddNode { entry: 6, node: address("e") }), Outcome::Refused);
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let stored = Stored { position, membership: Bytes::new(), state, node: NodeId(2) };
        lines += &format!("{}\n", hex(&stored.encode()));
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/metadata.v3");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(path, &lines).unwrap();
        }
        assert_eq!(lines, std::fs::read_to_string(path).unwrap());
        assert_eq!(Stored::decode(&stored.encode()).unwrap(), stored);
    }

    #[test]
    fn sources_change_by_revision_and_follow_the_earlier_layouts() {
        let change = |base, sources: &'static [u8]| Command::ChangeSources {
            base,
            sources: Confidential(Bytes::from_static(sources)),
        };
        assert_eq!(hex(&encode_command(&change(0, b"s"))), "010e000173");
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let mut stored = Stored { position, membership: Bytes::new(), state: State::default(), node: NodeId(2) };
        stored.state.apply(Command::ChangeKeys { base: 0, keys: Bytes::from_static(b"k") });
        let before = stored.encode();
        assert_eq!(stored.state.apply(change(0, b"s")), Outcome::Revision(1));
        assert_eq!(stored.state.apply(change(0, b"s")), Outcome::Revision(1), "a repeat");
        assert_eq!(stored.state.apply(change(0, b"t")), Outcome::Refused);
        assert_eq!(stored.encode()[20..], [&before[20..], &[1, 1, b's']].concat());
        assert_eq!(Stored::decode(&stored.encode()).unwrap(), stored);
    }

    #[test]
    fn credentials_are_not_in_debug_output_and_leave_the_file_with_their_source() {
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let mut stored = Stored { position, membership: Bytes::new(), state: State::default(), node: NodeId(2) };
        for (base, sources) in [(0, "hunter2"), (1, "none")] {
            let command = Command::ChangeSources { base, sources: Confidential(Bytes::from(sources)) };
            stored.state.apply(command.clone());
            assert!(!format!("{command:?} {stored:?}").contains("hunter2"));
            assert_eq!(String::from_utf8_lossy(&stored.encode()).contains("hunter2"), base == 0);
        }
    }

    #[test]
    fn the_time_of_the_last_backup_never_goes_back_and_follows_the_earlier_layouts() {
        assert_eq!(hex(&encode_command(&Command::RecordBackup { began_ms: 9 })), "010f09");
        assert_eq!(hex(&encode_command(&Command::RemoveDrained { id: NodeId(2), base: 3 })), "01100203");
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let mut stored = Stored { position, membership: Bytes::new(), state: State::default(), node: NodeId(2) };
        stored.state.sources.revision = 1;
        let before = stored.encode();
        for began_ms in [7, 9, 8] {
            assert_eq!(stored.state.apply(Command::RecordBackup { began_ms }), Outcome::Done);
        }
        assert_eq!(stored.encode()[20..], [&before[20..], &[9]].concat());
        assert_eq!(Stored::decode(&stored.encode()).unwrap(), stored);
    }

    #[test]
    fn records_follow_the_earlier_layouts_and_are_not_in_debug_output() {
        let changes = vec![("a".to_owned(), Some(Confidential(Bytes::from("hunter2")))), ("b".to_owned(), None)];
        let command = Command::ChangeRecords { id: 9, base: 0, changes };
        assert_eq!(hex(&encode_command(&command)), "01110900020161010768756e74657232016200");
        let position = LogPosition { term: Term(2), leader: NodeId(1), offset: Offset(300) };
        let mut stored = Stored { position, membership: Bytes::new(), state: State::default(), node: NodeId(2) };
        stored.state.last_backup_ms = 1;
        let before = stored.encode();
        assert_eq!(stored.state.apply(command.clone()), Outcome::Done);
        let after = stored.encode();
        assert_eq!(&after[..8], b"HMMD\x06\0\0\0");
        assert_eq!(hex(&after[20..]), hex(&before[20..]) + "0101090101610768756e74657232");
        assert_eq!(Stored::decode(&after).unwrap(), stored);
        assert!(!format!("{command:?} {stored:?}").contains("hunter2"));
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
