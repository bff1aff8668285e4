//! Warns of fields that the native format ignores, although other formats read them as the route or the status.

use super::line::Line;
use crate::columns::tools::{ROUTE_NAMES, STATUS_NAMES};
use crate::json::scalar;
use crate::json_members::entries;
use crate::outcome::Status;
use crate::rejections::Rejections;

/// A longer name is never a look-alike.
const NAME_BYTES_MAX: usize = 64;

/// How deep objects are searched, as for `http.response.status_code`.
const DEPTH_MAX: usize = 3;

/// A request gets no further warnings about look-alikes once it has this many warnings of any kind.
const WARNINGS_MAX: usize = 16;

/// What a field may be meant as.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Meanings {
    pub is_route: bool,
    pub is_status: bool,
}

impl Meanings {
    /// Returns what a top-level field may be or contain. A name such as `http` is the beginning of a known name.
    pub fn within(name: &str) -> Meanings {
        Meanings::matching(name, |known, key| key.len() >= "req".len() && known.starts_with(key))
    }

    /// Returns whether the field may be the route or the status.
    pub fn has_any(self) -> bool {
        self.is_route || self.is_status
    }

    fn matching(path: &str, fits: impl Fn(&[u8], &[u8]) -> bool) -> Meanings {
        let mut letters = [0; NAME_BYTES_MAX];
        let (mut length, mut last_start) = (0, 0);
        if path.len() > NAME_BYTES_MAX {
            return Meanings::default();
        }
        for byte in path.bytes() {
            match byte {
                b'.' => last_start = length,
                b'_' | b'-' | b' ' => {}
                _ if byte.is_ascii_alphanumeric() => {
                    letters[length] = byte.to_ascii_lowercase();
                    length += 1;
                }
                _ => return Meanings::default(),
            }
        }
        let (whole, last) = (&letters[..length], &letters[last_start..length]);
        let is_any =
            |names: &[&str]| names.iter().any(|known| fits(known.as_bytes(), whole) || known.as_bytes() == last);
        Meanings { is_route: is_any(ROUTE_NAMES), is_status: is_any(STATUS_NAMES) }
    }
}

/// Warns once for each field of an accepted `line` that looks like the route or the status which its event lacks.
#[inline]
pub fn warn_of_lookalikes(record: &Line<'_>, line: &[u8], rejections: &mut Rejections) {
    let optional = &record.optional;
    if optional.has_lookalike {
        let lacking =
            Meanings { is_route: optional.route().is_empty(), is_status: optional.evidence.status == Status::Missing };
        if let Some(text) = str::from_utf8(line).ok().filter(|_| lacking.has_any()) {
            entries(text.trim_start_matches('\u{feff}').trim(), &mut |name, value| {
                if !matches!(name, "route" | "status") && Meanings::within(name).has_any() {
                    search(name, value, lacking, 1, rejections);
                }
            });
        }
    }
}

#[cold]
fn search(path: &str, value: &str, lacking: Meanings, depth: usize, rejections: &mut Rejections) {
    if value.starts_with('{') {
        if depth < DEPTH_MAX {
            entries(value, &mut |name, value| search(&format!("{path}.{name}"), value, lacking, depth + 1, rejections));
        }
        return;
    }
    let (meanings, text) = (Meanings::matching(path, |known, key| known == key), scalar(value));
    let (field, flag) = match () {
        () if lacking.is_route && meanings.is_route && text.contains('/') => ("route", "--route-field"),
        () if lacking.is_status && meanings.is_status && text.parse::<u16>().is_ok() => ("status", "--status-field"),
        () => return,
    };
    if rejections.warnings.len() < WARNINGS_MAX {
        rejections.warn(&format!("the field `{path}` is ignored"), || {
            format!("events with `app_id` have their {field} in `{field}`. Rename the field, or send a file with {flag} {path}.")
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::Layout;

    fn line(more: &str) -> String {
        format!(r#"{{"app_id":"a","timestamp":"2026-11-22T20:15:03Z","response_time_ms":5{more}}}"#) + "\n"
    }

    fn ignored(layout: &Layout, text: &str) -> Vec<String> {
        let warnings = layout.encode(text.as_bytes()).rejections.warnings;
        warnings.iter().map(|warning| warning.split('`').nth(1).unwrap().to_owned()).collect()
    }

    #[test]
    fn each_lookalike_is_named_once_wherever_it_stands() {
        let layout = Layout::default();
        for (more, fields) in [
            (r#","path":"/x","status_code":500"#, &["path", "status_code"][..]),
            (r#","route":"/x","url":"http://a/x","statusCode":"500""#, &["statusCode"]),
            (r#","status":200,"http":{"target":"/x","response":{"status_code":500}}"#, &["http.target"]),
            (r#","http.response.status_code":500"#, &["http.response.status_code"]),
            (r#","route":"/x","status":200,"path":"/x/7","status_code":200"#, &[]),
            (r#","request":"a1b2","res":{"bytes":200},"user":"/x","labels":{"path":"/x"}"#, &[]),
        ] {
            assert_eq!(ignored(&layout, &line(more)), fields, "{more}");
            // The second round finds the plain line in the executor's cache, and all steps predicted.
            let text = [line("").repeat(100), line(more).repeat(3), line("").repeat(100)].concat();
            (0..2).for_each(|_| assert_eq!(ignored(&layout, &text), fields, "{more} among others"));
        }
    }
}
