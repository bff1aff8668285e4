//! Reads the [`Beginning`] of a file on this host, and claims it over HTTP.

use super::arguments::{Arguments, BODY_BYTES};
use super::fields::Fields;
use super::input::Input;
use super::users;
use bytes::Bytes;
use hourmark_client::{Client, Error};
use hourmark_console::body_format::BodyFormat;
use hourmark_file_identity::{Beginning, Reading, SHARED_USER, Sequences};
use hourmark_readers::Layout;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The cluster in which beginnings are claimed.
pub struct Claims<'a> {
    pub arguments: &'a Arguments,
    pub client: &'a Client,
}

/// Returns the beginning of a file, and its inode. Returns `None` if it has no events or cannot be read, which sending it will report.
pub fn of_file(path: &Path, fields: &Fields) -> Option<(Beginning, u64)> {
    let Input { lines, plan, .. } = Input::open_quietly(Some(path), None, fields, None).ok()?;
    // Parquet is written once, and cannot grow.
    if plan.name.contains("Parquet") {
        return None;
    }
    let beginning = Beginning::read(lines, &plan.layout, fields.fixed_app.as_deref())?;
    let inode = path.metadata().ok()?.ino();
    Some((beginning.at(&host(), inode), inode))
}

/// Returns the beginning of a file with these first lines, unless they have no events.
pub fn of_lines(lines: &[u8], inode: u64, layout: &Layout, fields: &Fields) -> Option<Beginning> {
    Some(Beginning::of_lines(lines, layout, fields.fixed_app.as_deref())?.at(&host(), inode))
}

fn host() -> Vec<u8> {
    std::fs::read("/proc/sys/kernel/hostname").unwrap_or_default()
}

impl Claims<'_> {
    /// Like [`Beginning::claim`], also for the [earlier users](users::earlier).
    pub async fn claim(&self, beginning: &Beginning, owner: &str, reading: Reading) -> Result<usize, Error> {
        let mut shared = 0;
        for user in users::earlier().iter().map(String::as_str).chain([SHARED_USER]) {
            shared = shared.max(beginning.claim(self, user, owner, reading).await?);
            // A file that is rejected must not become the owner for the other users. A follower may go on after a conflict.
            if shared > 0 && reading == Reading::Once && !self.arguments.again {
                break;
            }
        }
        Ok(shared)
    }

    /// Fails if the API key may not write the apps of a batch. Claims nothing, and counts nothing.
    pub async fn check_scope(&self, beginning: &Beginning, batch: Bytes) -> Result<(), Error> {
        let Some((producer, sequence)) = beginning.used_sequence(self).await? else { return Ok(()) };
        match self
            .arguments
            .sender(self.client, producer, BODY_BYTES)
            .request(sequence, batch, BodyFormat::Binary)
            .await
        {
            Err(Error::Refused(response)) if response.code != "app_not_allowed" => Ok(()),
            response => response.map(drop),
        }
    }
}

impl Sequences for Claims<'_> {
    type Error = Error;

    async fn is_taken(&self, producer: &str, sequence: u64, body: Bytes) -> Result<bool, Error> {
        let sender = self.arguments.sender(self.client, producer.to_owned(), BODY_BYTES);
        match sender.request(sequence, body, BodyFormat::Ndjson).await {
            Ok(_) => Ok(false),
            Err(Error::Refused(response)) if response.code.starts_with("sequence_") => {
                Ok(response.code == "sequence_reused")
            }
            Err(error) => Err(error),
        }
    }
}

/// Explains why nothing of a file was counted, and what the user can do.
pub fn was_sent_before(name: &str, is_followed: bool) -> String {
    let rest = match is_followed {
        true => "If --follow has sent it, continue with the state file of that run: --state FILE",
        false => "To send only the lines that are new or corrected, give their numbers: --lines FIRST-LAST",
    };
    format!(
        "the beginning of {name} was sent before, so nothing was counted. The file may since have grown, or been edited or compressed.\n\
         {rest}\n\
         To start over, erase the events that were accepted then with `hourmark erase --file FILE --events NUMBER`. Then send the \
         file with --again, or with --follow --again if it keeps growing."
    )
}
