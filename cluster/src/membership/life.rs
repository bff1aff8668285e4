//! A node's incarnation, called its *life*: the file `life`, written at each start before the node talks to others.
//!
//! Each start makes the next life, with a key of its own. So the others notice if two processes run as one node, or if a node comes back
//! with an older directory ([`super::lives`]). The file also tells a directory from its copy.

use super::file::{self, Kind};
use crate::environment::{Environment, is_exhausted};
use crate::transport::Life;
use serde::{Deserialize, Serialize};
use std::io;

const KIND: Kind = Kind { path: "life", magic: *b"HMLF", version: 1 };

/// The content of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Stored {
    number: u64,
    key: u64,
    /// Whether the directory is a copy that is not known to be the newest.
    is_copy: bool,
}

/// A life that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Begun {
    number: u64,
    key: u64,
    /// Whether the directory is a copy, which may lack the node's latest votes and entries.
    pub is_copy: bool,
    /// Whether this life is durable. Only then may it be sent to other nodes.
    is_written: bool,
}

impl Begun {
    /// What others are told, if there was room to write it down. `log`: how far the node's log goes.
    pub fn life(&self, log: u64) -> Option<Life> {
        self.is_written.then_some(Life { number: self.number, key: self.key, log })
    }

    /// Notes that the directory is the newest. Until then each start finds that it is a copy.
    pub async fn trust(&self, environment: &Environment) -> io::Result<()> {
        self.write(environment, false).await
    }

    async fn write(&self, environment: &Environment, is_copy: bool) -> io::Result<()> {
        let Begun { number, key, .. } = *self;
        file::write_original(environment, KIND, Stored { number, key, is_copy }).await
    }
}

/// Begins the next life, durably. `is_copy`: whether another file has shown that the directory is a copy.
///
/// On a full disk the node runs without a life until its next start: it speaks version 1 of the handshake, which checks none. It must not
/// wait for space, because only a running node can free any.
pub async fn begin(environment: &Environment, is_copy: bool) -> io::Result<Begun> {
    let last = file::read_original::<Stored>(environment, KIND).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => {
            let advice =
                "others cannot tell this node from a copy of it any more: start it with an empty directory and --join";
            io::Error::new(error.kind(), format!("{error}; {advice}"))
        }
        _ => error,
    })?;
    let is_copy = is_copy || last.is_some_and(|(last, is_copy)| is_copy || last.is_copy);
    let number = last.map_or(0, |(last, _)| last.number) + 1;
    let mut begun = Begun { number, key: environment.entropy.next_u64(), is_copy, is_written: true };
    match begun.write(environment, is_copy).await {
        Err(error) if is_exhausted(&error) => {
            tracing::error!(%error, "others are not told of this start: if this node runs twice, that may go unnoticed");
            begun.is_written = false;
        }
        written => written?,
    }
    Ok(begun)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn bytes_are_the_golden_ones() {
        let stored = (Some(7u64), Stored { number: 3, key: 0x0123_4567_89ab_cdef, is_copy: false });
        let golden = include_bytes!("../../tests/golden/life.v1");
        assert_eq!(file::encode(KIND, &stored), golden);
        assert_eq!(file::decode::<(Option<u64>, Stored)>(KIND, golden).unwrap(), stored);
    }

    async fn begin(directory: &Path) -> Begun {
        super::begin(&Environment::system(directory).unwrap(), false).await.unwrap()
    }

    #[tokio::test]
    async fn a_copy_of_a_directory_is_noticed_until_it_is_trusted() {
        let (one, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (first, second) = (begin(one.path()).await, begin(one.path()).await);
        assert_eq!((first.number, second.number, second.is_copy), (1, 2, false));
        std::fs::copy(one.path().join("life"), other.path().join("life")).unwrap();
        let copy = begin(other.path()).await;
        assert_eq!((copy.number, copy.is_copy), (3, true));
        let copy = begin(other.path()).await;
        assert_eq!((copy.number, copy.is_copy), (4, true));
        copy.trust(&Environment::system(other.path()).unwrap()).await.unwrap();
        assert!(!begin(other.path()).await.is_copy);
    }

    #[tokio::test]
    async fn a_backup_that_is_copied_over_newer_files_is_noticed() {
        let (directory, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        begin(directory.path()).await;
        std::fs::copy(directory.path().join("life"), backup.path().join("life")).unwrap();
        begin(directory.path()).await;
        std::fs::copy(backup.path().join("life"), directory.path().join("life")).unwrap();
        assert!(begin(directory.path()).await.is_copy);
    }
}
