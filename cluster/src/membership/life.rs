//! A node's incarnation, called its *life*: the file `life`, written at each start before the node talks to others.
//!
//! Each start makes the next life, with a key of its own. So the others notice if two processes run as one node, or if a node comes back
//! with an older directory ([`super::lives`]). The file also tells a directory from its copy.

use super::file::{self, Kind};
use crate::environment::{Environment, is_exhausted};
use crate::transport::{EARLIER_LIVES_MAX, Life};
use std::io;

const KIND: Kind = Kind { path: "life", magic: *b"HMLF", version: 1 };

/// The life that a starting node is about to begin. Nothing of it is on the disk yet.
#[derive(Debug)]
pub struct NextLife {
    /// The last one of this directory: life 0 if it has no such file.
    last: Life,
    /// The next one.
    pub life: Life,
    /// Whether the file is a copy, and may be older than the node was.
    pub is_copy: bool,
}

impl NextLife {
    /// Draws the life that follows the one in the file. `log`: how far the node's log goes.
    pub async fn draw(environment: &Environment, log: u64) -> io::Result<NextLife> {
        let (last, is_copy) = read(environment).await?;
        let earlier =
            [(last.key, log)].into_iter().chain(last.earlier.iter().copied()).take(EARLIER_LIVES_MAX).collect();
        let life = Life { number: last.number + 1, key: environment.entropy.next_u64(), log, earlier };
        Ok(NextLife { last, life, is_copy })
    }

    /// Begins it, durably. On a full disk the last life goes on instead: without its start the node could not make any room.
    pub async fn begin(self, environment: &Environment) -> io::Result<Life> {
        match file::write_original(environment, KIND, self.life.clone()).await {
            Err(error) if is_exhausted(&error) && read(environment).await?.0 == self.last => {
                tracing::warn!(%error, "this start is not noted on the disk");
                Ok(self.last)
            }
            written => written.map(|()| self.life),
        }
    }
}

/// The life in the file, and whether that is a copy.
async fn read(environment: &Environment) -> io::Result<(Life, bool)> {
    let read = file::read_original(environment, KIND).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => {
            let advice =
                "others cannot tell this node from a copy of it any more: start it with an empty directory and --join";
            io::Error::new(error.kind(), format!("{error}; {advice}"))
        }
        _ => error,
    });
    Ok(read?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn bytes_are_the_golden_ones() {
        let stored = (Some(7u64), Life { number: 3, key: 9, log: 100, earlier: vec![(8, 100), (5, 40)] });
        let golden = include_bytes!("../../tests/golden/life.v1");
        assert_eq!(file::encode(KIND, &stored), golden);
        assert_eq!(file::decode::<(Option<u64>, Life)>(KIND, golden).unwrap(), stored);
    }

    async fn draw(directory: &Path) -> NextLife {
        NextLife::draw(&Environment::system(directory).unwrap(), 7).await.unwrap()
    }

    async fn begin(directory: &Path) -> Life {
        draw(directory).await.begin(&Environment::system(directory).unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn a_copy_of_a_directory_is_noticed_until_it_has_begun_a_life() {
        let (one, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (first, second) = (begin(one.path()).await, begin(one.path()).await);
        assert_eq!((first.number, second.number, second.earlier[0]), (1, 2, (first.key, 7)));
        assert!(!draw(one.path()).await.is_copy);
        std::fs::copy(one.path().join("life"), other.path().join("life")).unwrap();
        for _ in 0..2 {
            let copy = draw(other.path()).await;
            assert_eq!((copy.life.number, copy.is_copy), (3, true));
        }
        begin(other.path()).await;
        assert!(!draw(other.path()).await.is_copy);
    }

    #[tokio::test]
    async fn a_backup_that_is_copied_over_newer_files_is_noticed() {
        let (directory, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        begin(directory.path()).await;
        std::fs::copy(directory.path().join("life"), backup.path().join("life")).unwrap();
        begin(directory.path()).await;
        std::fs::copy(backup.path().join("life"), directory.path().join("life")).unwrap();
        assert!(draw(directory.path()).await.is_copy);
    }
}
