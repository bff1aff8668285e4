//! The series selectors that a source sends, such as `{job=~"a|b\\.c",quantile=""}`. Their patterns only list literal values.

use super::process::Labels;

/// The allowed values of some labels.
pub(super) struct Selector(Vec<(String, Vec<String>)>);

impl Selector {
    /// Parses the selector at the start of `text`, and returns it with the rest of the text.
    pub(super) fn parse(text: &str) -> Option<(Selector, &str)> {
        let mut matchers = Vec::new();
        let mut rest = text.strip_prefix('{')?;
        while !rest.starts_with('}') {
            let (name, value) = rest.split_once('=')?;
            let quoted = value.strip_prefix('~').unwrap_or(value);
            let mut strings = serde_json::Deserializer::from_str(quoted).into_iter::<String>();
            let pattern = strings.next()?.ok()?;
            matchers
                .push((name.to_owned(), if value.starts_with('~') { alternatives(&pattern) } else { vec![pattern] }));
            rest = quoted[strings.byte_offset()..].trim_start_matches(',');
        }
        Some((Selector(matchers), &rest[1..]))
    }

    /// Whether it selects a series. A missing label has the empty value.
    pub(super) fn matches(&self, labels: &Labels) -> bool {
        self.0.iter().all(|(name, values)| {
            let value = labels.get(name.as_str()).map_or("", String::as_str);
            values.iter().any(|allowed| allowed == value)
        })
    }
}

/// No generated label has a backslash or a `|`, so removing all backslashes undoes the escaping.
fn alternatives(pattern: &str) -> Vec<String> {
    pattern.split('|').map(|value| value.replace('\\', "")).collect()
}
