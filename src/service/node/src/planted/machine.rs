//! Planted bugs in what replicas apply.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::environment::lock;
use cluster::planted::has;
use cluster::{Committed, Durable, LogPosition, Payload, Snapshot, SnapshotChunks, StateMachine};
use hourmark_model::domain::Hour;
use hourmark_model::format::{Checkpoint, CheckpointReader, Command, CommandEntry, Entry};
use hourmark_model::segment;
use std::io;
use std::sync::{Arc, Mutex};

/// Adds the planted bug, if there is one here. `seed` differs between nodes.
pub fn machine(machine: Arc<dyn StateMachine>, seed: u64) -> Arc<dyn StateMachine> {
    let bug = match () {
        () if has("purge-too-far") => Bug::PurgeTooFar { applied: Mutex::default() },
        () if has("never-purges") => Bug::NeverPurges { opened: Mutex::new(machine.durable()) },
        () if has("diverging-replica") => {
            Bug::Changed { change: Change::Checkpoint(diverge), is_hit: seed.is_multiple_of(2) }
        }
        () if has("skips-erasure") => {
            Bug::Changed { change: Change::Command(only_count), is_hit: seed.is_multiple_of(3) }
        }
        () if has("lost-quarantine") => Bug::Changed { change: Change::Checkpoint(lose_quarantine), is_hit: true },
        () if has("early-week") => Bug::Changed { change: Change::Checkpoint(early_week), is_hit: true },
        () if has("shifted-hour") => Bug::Changed { change: Change::Checkpoint(shift_hour), is_hit: true },
        () => return machine,
    };
    Arc::new(Faulty { machine, bug })
}

enum Bug {
    /// Reports everything that was applied as durable.
    PurgeTooFar { applied: Mutex<Option<LogPosition>> },
    /// Reports for ever what was durable when it was opened.
    NeverPurges { opened: Mutex<Durable> },
    /// Applies other entries than the log holds.
    Changed { change: Change, is_hit: bool },
}

struct Faulty {
    machine: Arc<dyn StateMachine>,
    bug: Bug,
}

#[async_trait]
impl StateMachine for Faulty {
    fn durable(&self) -> Durable {
        match &self.bug {
            Bug::PurgeTooFar { applied } => {
                let durable = self.machine.durable();
                let applied = *lock(applied);
                Durable { position: durable.position.and(applied.or(durable.position)), ..durable }
            }
            Bug::NeverPurges { opened } => lock(opened).clone(),
            Bug::Changed { .. } => self.machine.durable(),
        }
    }

    fn apply(&self, mut entry: Committed) -> io::Result<Bytes> {
        if let Bug::Changed { change, is_hit: true } = &self.bug
            && let Payload::Data(payload) = &entry.payload
            && let Some(changed) = changed(payload, *change)
        {
            entry.payload = Payload::Data(changed);
        }
        let position = entry.position;
        let response = self.machine.apply(entry)?;
        if let Bug::PurgeTooFar { applied } = &self.bug {
            *lock(applied) = Some(position);
        }
        Ok(response)
    }

    fn admits(&self, payload: &Bytes) -> bool {
        self.machine.admits(payload)
    }

    fn surcharge_bytes(&self, payload: &Bytes) -> u64 {
        self.machine.surcharge_bytes(payload)
    }

    async fn snapshot(&self) -> io::Result<Snapshot> {
        self.machine.snapshot().await
    }

    async fn install(&self, durable: Durable, chunks: Box<dyn SnapshotChunks>) -> io::Result<()> {
        self.machine.install(durable, chunks).await?;
        if let Bug::NeverPurges { opened } = &self.bug {
            *lock(opened) = self.machine.durable();
        }
        Ok(())
    }
}

/// What a bug does to the entries of one kind.
#[derive(Clone, Copy)]
enum Change {
    Checkpoint(fn(Checkpoint) -> Checkpoint),
    Command(fn(Command) -> Command),
}

/// Returns the changed entry. A checkpoint keeps its routes and minutes.
fn changed(payload: &Bytes, change: Change) -> Option<Bytes> {
    match (Entry::decode(payload).ok()?, change) {
        (Entry::Checkpoint(bytes), Change::Checkpoint(change)) => {
            let reader = CheckpointReader::new(&bytes).ok()?;
            let checkpoint = change(Checkpoint::decode(&bytes).ok()?);
            Some(segment::checkpoint_entry(&checkpoint, reader.limits(), &segment::checkpoint_runs(&reader).ok()??))
        }
        (Entry::Command(CommandEntry { envelope, command }, None), Change::Command(change)) => {
            Some(CommandEntry { envelope, command: change(command) }.encode(None))
        }
        _ => None,
    }
}

/// The event time that checkpoints carry is a millisecond later than on other nodes.
fn diverge(checkpoint: Checkpoint) -> Checkpoint {
    Checkpoint { watermark_ms: checkpoint.watermark_ms + 1, ..checkpoint }
}

fn lose_quarantine(checkpoint: Checkpoint) -> Checkpoint {
    Checkpoint { quarantined: Vec::new(), ..checkpoint }
}

/// Moves the first hour of each week to the hour before, unless the checkpoint has that one, too. (Weeks begin on Thursdays,
/// like the epoch.)
fn early_week(mut checkpoint: Checkpoint) -> Checkpoint {
    let mut before = None;
    for (app, hour, _) in &mut checkpoint.deltas {
        let earlier = Hour(hour.0.saturating_sub(1));
        if hour.0.is_multiple_of(168) && before != Some((app.clone(), earlier)) {
            *hour = earlier;
        }
        before = Some((app.clone(), *hour));
    }
    checkpoint
}

/// Moves the last rollup of every eleventh checkpoint to the next hour.
fn shift_hour(mut checkpoint: Checkpoint) -> Checkpoint {
    if checkpoint.through.is_multiple_of(11)
        && let Some((_, hour, _)) = checkpoint.deltas.last_mut()
    {
        hour.0 += 1;
    }
    checkpoint
}

/// Counts what it should erase.
fn only_count(command: Command) -> Command {
    Command::Count(command.selection().clone())
}
