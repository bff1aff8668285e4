//! Recognizes a file whose first events were sent before, although it has since grown, or was edited, renamed or compressed.
//!
//! The cluster has the memory, so this works from any machine. It ties each sequence number of a producer to its first body, and a body
//! of blanks counts nothing. A file uses that to claim its beginning:
//!
//! - The producer is a hash of the first event, so a header that all hosts share does not matter.
//! - Each of the [`CHECKPOINTS`] that the file reaches is one request. Its sequence number is a hash of the events up to there.
//! - The body says that the file continues, or at its last checkpoint, which import the file belongs to.
//!
//! If one file is the beginning of another, they make different claims at the last checkpoint of the shorter one, and the cluster
//! rejects the later claim. Files that differ before that checkpoint never conflict. Clusters remember the claims, so the hashes and
//! the checkpoints must not change.
//!
//! A claim cannot be withdrawn, and must precede the events, or a crash in between would let them count twice. Two rules keep it from
//! rejecting files that were never counted:
//!
//! - It is made only when the events are about to be accepted: the cluster has just stored a request, and the key may write the apps.
//! - A follower that has seen only a few events claims that the file continues, because other hosts may begin with the same health check.
//!   It claims the *place* instead, which is a further sequence number: a hash of the host and the inode. All others only say that the
//!   file in that place continues.

use super::fields::Fields;
use super::input::Input;
use super::sender::Sender;
use super::{Arguments, BODY_BYTES, users};
use bytes::Bytes;
use futures::future::try_join_all;
use hourmark_client::{Client, Error};
use hourmark_console::body_format::BodyFormat;
use hourmark_model::domain::SEQUENCES_KEPT;
use hourmark_readers::{HEAD_BYTES, Layout, LeftOut, Unfinished};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

/// Numbers of events. Even a full table of producers keeps this many sequence numbers.
const CHECKPOINTS: [usize; SEQUENCES_KEPT as usize] = [1, 2, 3, 4, 8, 16, 64, 256];

/// The claim that a file has events after a checkpoint.
const CONTINUES: &[u8] = b"\n";

/// A follower claims a beginning from this many events on. Health checks of two hosts rarely agree in so many times and durations.
pub const DISTINCT_EVENTS: usize = 4;

/// The first events of a file.
pub struct Beginning {
    producer: String,
    /// Its producers for the [earlier users](users::earlier).
    earlier_producers: Vec<String>,
    /// The sequence number for each checkpoint that the file reaches.
    sequences: Vec<u64>,
    inode: u64,
}

/// Whether the owner of a claim will see later lines of the file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    Once,
    Following,
}

impl Beginning {
    /// Reads the beginning of a file. Returns `None` if it has no events or cannot be read, which sending it will report.
    pub fn of_file(path: &Path, fields: &Fields) -> Option<Beginning> {
        let Input { lines, plan, .. } = Input::open_quietly(Some(path), None, fields, None).ok()?;
        // Parquet is written once, and cannot grow.
        if plan.name.contains("Parquet") {
            return None;
        }
        let mut head = Vec::new();
        // A compressed file may be cut off. What was read until then is its beginning.
        let _ = lines.take(HEAD_BYTES as u64).read_to_end(&mut head);
        // The last line may still be being written.
        let whole = memchr::memrchr(b'\n', &head).map_or(&head[..], |end| &head[..=end]);
        let inode = path.metadata().ok()?.ino();
        Beginning::of_lines(&plan.layout.join(whole, &mut Unfinished::default()), inode, &plan.layout, fields)
    }

    /// Returns the beginning of a file with these first lines, unless they have no events.
    pub fn of_lines(lines: &[u8], inode: u64, layout: &Layout, fields: &Fields) -> Option<Beginning> {
        // Records that the flags leave out take part, because a later run may have other flags.
        let record = |line| {
            let encoded = layout.encode(line);
            let is_unwanted =
                encoded.left_out.counts.keys().any(|kind| matches!(kind, LeftOut::Excluded | LeftOut::Filtered));
            (encoded.events > 0 || is_unwanted).then_some((<[u8]>::trim_ascii(line), encoded.events > 0))
        };
        let records = lines.split_inclusive(|byte| *byte == b'\n').filter_map(record);
        let mut records: Vec<_> = records.take(CHECKPOINTS[CHECKPOINTS.len() - 1]).collect();
        records.truncate(CHECKPOINTS.into_iter().rfind(|count| *count <= records.len())?);
        // Without an event, these may be the messages with which the program starts on every host.
        if !records.iter().any(|(_, is_event)| *is_event) {
            return None;
        }
        let app = fields.fixed_app.as_deref().unwrap_or_default();
        let producer_of = |user: &str| {
            format!("head-{:032x}", xxh3_128(&[records[0].0, user.as_bytes(), app.as_bytes()].join(&b'\n')))
        };
        let earlier_producers = users::earlier().iter().map(|user| producer_of(user)).collect();
        let hashes = records.iter().scan(0, |hash, (line, _)| {
            *hash = xxh3_64_with_seed(line, *hash);
            Some(*hash >> 1)
        });
        let sequences =
            (1..).zip(hashes).filter(|(count, _)| CHECKPOINTS.contains(count)).map(|(_, hash)| hash).collect();
        Some(Beginning { producer: producer_of(users::SHARED), earlier_producers, sequences, inode })
    }

    /// Returns the number of events at the last checkpoint that the file reaches.
    pub fn events(&self) -> usize {
        CHECKPOINTS[self.sequences.len() - 1]
    }

    /// Returns the inode of the file from which it was read.
    pub fn inode(&self) -> u64 {
        self.inode
    }

    /// Claims this beginning for the import with the producer `owner`. Returns how many first events it shares with another import,
    /// or 0 if there is no conflict.
    pub async fn claim(
        &self,
        arguments: &Arguments,
        client: &Client,
        owner: &str,
        reading: Reading,
    ) -> Result<usize, Error> {
        let mut shared = 0;
        for producer in self.earlier_producers.iter().chain([&self.producer]) {
            let sender = arguments.sender(client, producer.clone(), BODY_BYTES);
            shared = shared.max(self.claim_with(&sender, owner, reading).await?);
            // A file that is rejected must not become the owner for the other users. A follower may go on after a conflict.
            if shared > 0 && reading == Reading::Once && !arguments.again {
                break;
            }
        }
        Ok(shared)
    }

    /// Like [`Beginning::claim`] for one of its producers.
    async fn claim_with(&self, sender: &Sender<'_>, owner: &str, reading: Reading) -> Result<usize, Error> {
        let ends = &in_blanks(xxh3_64(owner.as_bytes()));
        let conflicts = async |sequence: u64, continues: bool| {
            // A follower may have claimed the file when it was shorter.
            let is_free = continues && !is_taken(sender, sequence, Bytes::from_static(CONTINUES)).await?;
            Ok::<_, Error>(!is_free && is_taken(sender, sequence, ends.clone()).await?)
        };
        let is_early = reading == Reading::Following && self.events() < DISTINCT_EVENTS;
        // This request goes alone. If the cluster hangs, it may be stored long after the command was killed, and must not claim the file.
        let shared_in_place = if conflicts(self.place(), !is_early).await? { self.events() } else { 0 };
        let claim = async |(sequence, events): (&u64, usize)| {
            Ok::<_, Error>(if conflicts(*sequence, is_early || events < self.events()).await? { events } else { 0 })
        };
        let shared = try_join_all(self.sequences.iter().zip(CHECKPOINTS).map(claim)).await?;
        Ok(shared.into_iter().fold(shared_in_place, usize::max))
    }

    /// Fails if the API key may not write the apps of a batch. Claims nothing, and counts nothing: a node checks the key's scope first,
    /// and then finds that the sequence number is used up.
    pub async fn check_scope(&self, arguments: &Arguments, client: &Client, batch: Bytes) -> Result<(), Error> {
        let sender = &arguments.sender(client, self.producer.clone(), BODY_BYTES);
        let place = self.place();
        is_taken(sender, place, Bytes::from_static(CONTINUES)).await?;
        // Only a rejection proves that the batch cannot count. A proxy could have dropped the headers.
        if !is_taken(sender, place, in_blanks(0)).await? {
            return Ok(());
        }
        match sender.request(place, batch, BodyFormat::Binary).await {
            Err(Error::Refused(response)) if response.code != "app_not_allowed" => Ok(()),
            response => response.map(drop),
        }
    }

    /// Returns the sequence number for this file on this host. It has 33 bits, so a full table forgets it before the checkpoints.
    fn place(&self) -> u64 {
        let host = std::fs::read("/proc/sys/kernel/hostname").unwrap_or_default();
        (xxh3_64_with_seed(&host, self.inode) >> 32) | (1 << 32)
    }
}

/// Sends a blank body, and returns whether the sequence number belongs to another body.
async fn is_taken(sender: &Sender<'_>, sequence: u64, body: Bytes) -> Result<bool, Error> {
    match sender.request(sequence, body, BodyFormat::Ndjson).await {
        Ok(_) => Ok(false),
        Err(Error::Refused(response)) if response.code.starts_with("sequence_") => {
            Ok(response.code == "sequence_reused")
        }
        Err(error) => Err(error),
    }
}

/// Writes a number as a blank line.
fn in_blanks(number: u64) -> Bytes {
    (0..u64::BITS).map(|bit| if number >> bit & 1 == 0 { b' ' } else { b'\t' }).chain(*b"\n").collect()
}

/// Explains why nothing of a file was counted, and what the user can do.
pub fn was_sent_before(name: &str, is_followed: bool) -> String {
    let rest = match is_followed {
        true => "If --follow has sent it, continue with the state file of that run: --state FILE",
        false => "To send only the lines that are new, give their numbers: --lines FIRST-LAST",
    };
    format!(
        "the beginning of {name} was sent before, so nothing was counted. The file may since have grown, or been edited or compressed.\n\
         {rest}\n\
         To start over, erase the events that were accepted then with `hourmark erase --file FILE --events NUMBER`. Then send the \
         file with --again, or with --follow --again if it keeps growing."
    )
}
