//! The labels of one record. They stay text until the sink numbers them, so each distinct set is parsed only once in a request.

use crate::charset::text;
use crate::json::scalar;
use crate::json_members::entries;
use hourmark_model::domain::{LABEL_NAME_BYTES_MAX, LabelName};
use hourmark_model::format::{LabelSet, LabelSets};
use std::borrow::Cow;

/// The field of the native format that has the labels.
pub const LABELS_FIELD: &str = "labels";

/// Enough for three or four typical labels, so that a record allocates once.
const FIELDS_BYTES_TYPICAL: usize = 128;

/// The labels of a record, as the record has written them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawLabels<'a> {
    /// The valid JSON of [`LABELS_FIELD`], which may have any type; empty if the record does not have the field.
    pub json: Cow<'a, [u8]>,
    /// A line `NAME:VALUE` for each field that the user has selected. These take precedence.
    fields: String,
}

impl RawLabels<'_> {
    /// Returns whether the record has no field with labels.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.json.is_empty() && self.fields.is_empty()
    }

    /// Returns a copy that outlives the line.
    pub fn to_static(&self) -> RawLabels<'static> {
        RawLabels { json: Cow::Owned(self.json.to_vec()), fields: self.fields.clone() }
    }

    /// Adds a label whose value is the cell of a table or a log.
    pub fn add_cell(&mut self, name: &LabelName, cell: &[u8]) {
        self.add(name, &text(cell));
    }

    /// Adds a label whose value is valid JSON, unless that is an object, an array or `null`.
    pub fn add_json(&mut self, name: &LabelName, json: &str) {
        self.add(name, &value_of(json));
    }

    /// Returns the number of these labels in `sets`. Calls `on_malformed` if they are new, and some of them are ignored.
    #[inline]
    pub fn number(&self, sets: &mut LabelSets, on_malformed: impl FnOnce()) -> LabelSet {
        let key: Cow<'_, [u8]> = match (&*self.json, self.fields.as_bytes()) {
            (only, []) | ([], only) => Cow::Borrowed(only),
            (json, fields) => Cow::Owned([json, fields].join(&0_u8)),
        };
        sets.number_of_text(&key, |sets| self.parse(sets, on_malformed))
    }

    fn add(&mut self, name: &LabelName, value: &str) {
        // Only these two texts count as missing. Other spellings of a missing value can be real values, such as the region `NA`.
        if matches!(value, "" | "-") {
            return;
        }
        if self.fields.is_empty() {
            self.fields.reserve(FIELDS_BYTES_TYPICAL);
        }
        let value = if value.contains('\n') { Cow::Owned(value.replace('\n', "_")) } else { Cow::Borrowed(value) };
        self.fields.extend([name.as_str(), ":", &*value, "\n"]);
    }

    #[inline(never)]
    fn parse(&self, sets: &mut LabelSets, on_malformed: impl FnOnce()) -> LabelSet {
        let json = std::str::from_utf8(&self.json).unwrap_or_default();
        let mut members = Vec::new();
        let mut is_malformed = false;
        let is_object = entries(json, &mut |name, raw| {
            let value = value_of(raw);
            if !value.is_empty() && (1..=LABEL_NAME_BYTES_MAX).contains(&name.len()) {
                members.push((name.to_owned(), value));
            } else {
                is_malformed |= !matches!(raw, "null" | "\"\"");
            }
        });
        // PHP and Lua write an empty map as an array.
        if is_malformed || !(is_object || matches!(json, "" | "null" | "[]")) {
            // Each batch has its own warnings.
            sets.forget_with_batch();
            on_malformed();
        }
        let fields = self.fields.split('\n').filter_map(|line| line.split_once(':'));
        sets.number(members.iter().map(|(name, value)| (name.as_str(), &**value)).chain(fields))
    }
}

/// Returns the text of a string, a number or a boolean, and an empty text for other JSON.
fn value_of(json: &str) -> Cow<'_, str> {
    if matches!(json, "true" | "false") { Cow::Borrowed(json) } else { scalar(json) }
}

#[cfg(test)]
mod tests {
    use crate::Layout;
    use hourmark_model::format::BatchBuilder;

    #[test]
    fn sets_that_outlive_a_batch_change_neither_later_batches_nor_their_warnings() {
        let text = |labels: &[&str]| {
            let line = |labels| {
                format!(r#"{{"app_id":"a","timestamp":1700000000000,"response_time_ms":1,"labels":{labels}}}"#)
            };
            labels.iter().map(|labels| line(labels) + "\n").collect::<String>().repeat(20)
        };
        let [first, second, malformed] =
            [r#"{"version":"1"}"#, r#"{"version":"2","region":"eu"}"#, r#"{"version":[]}"#];
        let layout = Layout::default();
        for (labels, sets) in [
            (&[first][..], 1),
            (&[second], 2),
            (&[second, first], 2),
            (&[malformed, first], 2),
            (&[malformed, first], 1),
        ] {
            let text = text(labels);
            let kept =
                layout.encode_inspecting(text.as_bytes(), hourmark_model::format::Overflow::Merge, &mut |events| {
                    assert_eq!(events.labels().set_count(), sets, "{labels:?}");
                });
            let fresh = layout.encode_with(&mut BatchBuilder::default(), text.as_bytes());
            assert_eq!(kept.rejections.warnings.len(), usize::from(labels.contains(&malformed)));
            assert_eq!((kept.batch, kept.rejections), (fresh.batch, fresh.rejections));
        }
    }
}
