//! The notice that the dashboard shows in its header, such as "Staging".
//!
//! It is a file in the data directory, so it stays with the data that it describes.

use super::certificates::ReadFile;
use std::io::ErrorKind;

/// The file in a node's data directory whose first line is the notice. The node reads it when it starts.
pub const NOTICE_FILE: &str = "notice.txt";

/// The header has room for a label, not for a paragraph.
const CHARS_MAX: usize = 200;

/// Returns the node's notice, if it has one.
pub fn read(data_dir: &str, read_file: &ReadFile) -> Option<String> {
    let path = format!("{data_dir}/{NOTICE_FILE}");
    match read_file(&path) {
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
