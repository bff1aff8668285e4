//! The notice that the dashboard shows in its header, such as "Staging".
//!
//! It is a file in the data directory, so it stays with the data that it describes.

use super::certificates::ReadFile;
use hourmark_attention::DetectionPause;
use std::io::ErrorKind;
use std::sync::Arc;

/// The file in a node's data directory whose first line is the notice. The node reads it when it starts.
pub const NOTICE_FILE: &str = "notice.txt";

/// The demo keeps this file in each data directory until its history is complete. A node that has started with the file shows its first
/// line as the notice, and checks no app for problems, because history that has not arrived yet looks like an outage.
pub const LOADING_FILE: &str = "loading.txt";

/// The header has room for a label, not for a paragraph.
const CHARS_MAX: usize = 200;

/// What the files in a data directory say about its data.
pub struct Notices {
    notice: Option<String>,
    /// `None` unless the file existed when the node started, so that no other node reads it again.
    loading: Option<(String, ReadFile)>,
}

impl Notices {
    pub fn read(data_dir: &str, read_file: &ReadFile) -> Notices {
        let loading_path = format!("{data_dir}/{LOADING_FILE}");
        Notices {
            notice: read(&format!("{data_dir}/{NOTICE_FILE}"), read_file),
            loading: read(&loading_path, read_file).map(|_| (loading_path, read_file.clone())),
        }
    }

    /// Returns the text for the dashboard's header.
    pub fn current(&self) -> Option<String> {
        self.loading().or_else(|| self.notice.clone())
    }

    /// Returns a reason to check no app for problems until [`LOADING_FILE`] is removed.
    pub fn pause(self: &Arc<Notices>) -> DetectionPause {
        let notices = self.clone();
        Arc::new(move || notices.loading())
    }

    fn loading(&self) -> Option<String> {
        let (path, read_file) = self.loading.as_ref()?;
        read(path, read_file)
    }
}

fn read(path: &str, read_file: &ReadFile) -> Option<String> {
    match read_file(path) {
        Ok(bytes) => first_line(&String::from_utf8_lossy(&bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(path, %error, "cannot read the notice, so the dashboard shows none");
            None
        }
    }
}

fn first_line(text: &str) -> Option<String> {
    Some(text.trim_start().lines().next()?.trim_end().chars().take(CHARS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_is_one_short_line() {
        assert_eq!(first_line("\n Staging \r\nmore\n").as_deref(), Some("Staging"));
        assert_eq!(first_line(" \n"), None);
        assert_eq!(first_line(&"é".repeat(CHARS_MAX + 1)), Some("é".repeat(CHARS_MAX)));
    }
}
