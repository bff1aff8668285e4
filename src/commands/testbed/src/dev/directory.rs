//! The data directory of a local cluster: a given one, which is kept, or a temporary one.

use cluster::environment::{Entropy as _, SystemEntropy};
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::tell;
use std::path::{Path, PathBuf};

/// The directory of a cluster, with a directory for each node.
pub struct Directory {
    path: PathBuf,
    is_temporary: bool,
    is_fresh: bool,
}

impl Directory {
    /// Opens the `given` directory, or a new temporary one. Fails if it has data of more than `nodes` nodes.
    pub fn open(given: Option<&Path>, nodes: u16) -> Result<Directory, Failure> {
        let path = match given {
            Some(path) => path.to_owned(),
            None => std::env::temp_dir().join(format!("hourmark-dev-{:08x}", SystemEntropy.next_u64() as u32)),
        };
        std::fs::create_dir_all(&path)
            .map_err(|error| Failure::io(format!("creating the data directory {}", path.display()), &error))?;
        let directory = Directory { is_temporary: given.is_none(), is_fresh: !path.join("node-1").exists(), path };
        match (nodes + 1..=9).rev().find(|number| directory.of_node(*number).exists()) {
            Some(held) => Err(Failure::new(
                Exit::Usage,
                format!("{} contains the data of {held} nodes; pass --nodes {held}", directory.path.display()),
            )),
            None => Ok(directory),
        }
    }

    /// Whether it is removed at the end.
    pub fn is_temporary(&self) -> bool {
        self.is_temporary
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of a node, counted from 1.
    pub fn of_node(&self, number: u16) -> PathBuf {
        self.path.join(format!("node-{number}"))
    }

    /// Whether it had no data when it was opened.
    pub fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Says where the data is and whether it is kept.
    pub fn sentence(&self) -> String {
        let path = self.path.display();
        if self.is_temporary {
            format!("Data is in {path} and is deleted on exit. To keep data, use --data-dir DIR.")
        } else {
            format!("Data is in {path} and is kept on exit.")
        }
    }

    /// Removes the directory if it is temporary.
    pub fn close(self) {
        if self.is_temporary
            && let Err(error) = std::fs::remove_dir_all(&self.path)
        {
            tell(format_args!("cannot delete {}: {error}", self.path.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_directory_is_removed_and_a_given_one_stays() {
        let temporary = Directory::open(None, 3).unwrap();
        let path = temporary.path.clone();
        assert!(path.exists() && temporary.is_fresh());
        temporary.close();
        assert!(!path.exists());
        let given = tempfile::tempdir().unwrap();
        Directory::open(Some(given.path()), 3).unwrap().close();
        assert!(given.path().exists());
    }

    #[test]
    fn a_used_directory_is_known_and_not_started_in_part() {
        let given = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(given.path().join("node-1")).unwrap();
        std::fs::create_dir_all(given.path().join("node-3")).unwrap();
        assert!(!Directory::open(Some(given.path()), 3).unwrap().is_fresh());
        let rejection = Directory::open(Some(given.path()), 2).err().unwrap();
        assert_eq!(rejection.exit, Exit::Usage);
        assert!(rejection.message.contains("--nodes 3"), "{}", rejection.message);
    }
}
