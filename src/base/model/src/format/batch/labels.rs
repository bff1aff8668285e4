//! The column of labels in a batch. It has the bit 8, and follows the [other optional columns](super::details).
//!
//! | field | size | meaning |
//! |---|---|---|
//! | labels | varint | how many follow |
//! | label | each | the length and bytes of its name, and of its value |
//! | sets | varint | how many follow |
//! | set | each | the number of its labels (at most 32), and the index of each, strictly ascending by name (varints) |
//! | column | per event | the number of its set, from 1, or 0 (varint) |

use super::label_sets::{LabelSet, LabelSets, LabelTable};
use crate::domain::{EVENT_LABELS_MAX, LABEL_VALUES_MAX, LabelName, LabelValue};
use crate::format::codec::{Error, Reader, put_bytes, put_varint};
use std::cmp::Reverse;
use std::collections::BTreeMap;

pub(super) const LABELS: u8 = 8;

/// How many values each label of an app keeps in successive attempts to make a column fit.
const VALUES_MAX_BY_ATTEMPT: [usize; 5] = [10 * LABEL_VALUES_MAX, LABEL_VALUES_MAX, 100, 10, 0];

/// Encodes the column; `None` if no event has labels. `counts`: the number of events of each app.
///
/// If the labels take more than `bytes_max`, those with the most values lose their rarest ones to
/// `(other)`. If that is not enough either, the batch has no labels.
pub(super) fn encode(
    table: &LabelTable<'_>,
    column: &[LabelSet],
    counts: &(impl Iterator<Item = u32> + Clone),
    bytes_max: usize,
) -> Option<Vec<u8>> {
    if column.iter().all(|set| *set == LabelSet::EMPTY) {
        return None;
    }
    let smaller = VALUES_MAX_BY_ATTEMPT.into_iter().map(|values_max| {
        let mut sets = LabelSets::default();
        let mut limited = Vec::with_capacity(column.len());
        for count in counts.clone() {
            let of_app = &column[limited.len()..][..count as usize];
            let kept = most_frequent(table, of_app, values_max);
            let labels_of = |set| table.members(set).iter().filter_map(|label| kept.get(label).copied());
            limited.extend(of_app.iter().map(|set| sets.number(labels_of(*set))));
        }
        encode_all(&sets.table(), &limited)
    });
    std::iter::once(encode_all(table, column)).chain(smaller).find(|bytes| bytes.len() <= bytes_max)
}

/// Reads the column of `count` events.
pub(super) fn take<'a>(reader: &mut Reader<'a>, count: usize) -> Result<(LabelTable<'a>, Vec<LabelSet>), Error> {
    let mut table = LabelTable::default();
    for _ in 0..reader.length()? {
        let (name, value) = (reader.text()?, reader.text()?);
        if !LabelName::is_valid(name) || !LabelValue::is_valid(value) {
            return Err(reader.invalid("label"));
        }
        table.labels.push((name, value));
    }
    for _ in 0..reader.length()? {
        let mut last_name = "";
        for position in 0..reader.length()? {
            let index = reader.length()?;
            let label = table.labels.get(index).filter(|(name, _)| *name > last_name && position < EVENT_LABELS_MAX);
            last_name = label.ok_or_else(|| reader.invalid("set of labels"))?.0;
            table.members.push(index as u32);
        }
        table.ends.push(table.members.len());
    }
    let mut column = Vec::with_capacity(count);
    for _ in 0..count {
        let set = u32::try_from(reader.varint()?).ok().filter(|set| *set as usize <= table.ends.len());
        column.push(LabelSet(set.ok_or_else(|| reader.invalid("number of a set of labels"))?));
    }
    Ok((table, column))
}

/// Encodes the column with the sets and labels that it uses, in the order of their first events.
fn encode_all(table: &LabelTable<'_>, column: &[LabelSet]) -> Vec<u8> {
    let mut labels = Dictionary::new(table.labels.len());
    let mut sets = Dictionary::new(table.ends.len());
    let mut numbers = Vec::with_capacity(2 * column.len());
    for set in column {
        let write_set = |out: &mut Vec<u8>| {
            put_varint(out, table.members(*set).len() as u128);
            for label in table.members(*set) {
                let (name, value) = table.labels[*label as usize];
                let write_label = |out: &mut Vec<u8>| {
                    put_bytes(out, name.as_bytes());
                    put_bytes(out, value.as_bytes());
                };
                put_varint(out, labels.index(*label, write_label).into());
            }
        };
        put_varint(&mut numbers, set.0.checked_sub(1).map_or(0, |old| sets.index(old, write_set) + 1).into());
    }
    let mut out = Vec::new();
    for dictionary in [labels, sets] {
        put_varint(&mut out, dictionary.count.into());
        out.extend(dictionary.bytes);
    }
    out.extend(numbers);
    out
}

/// Returns what each label of one app's events becomes if only its most frequent names and values are kept.
fn most_frequent<'a>(
    table: &LabelTable<'a>,
    events: &[LabelSet],
    values_max: usize,
) -> BTreeMap<u32, (&'a str, &'a str)> {
    let mut all: Vec<u32> = events.iter().flat_map(|set| table.members(*set)).copied().collect();
    all.sort_unstable();
    let mut by_name: BTreeMap<&str, Vec<&[u32]>> = BTreeMap::new();
    for uses in all.chunk_by(u32::eq) {
        by_name.entry(table.labels[uses[0] as usize].0).or_default().push(uses);
    }
    let mut by_name = Vec::from_iter(by_name);
    by_name.sort_by_cached_key(|(_, values)| Reverse(values.iter().map(|uses| uses.len()).sum::<usize>()));
    let mut kept = BTreeMap::new();
    for (name, mut values) in by_name.into_iter().take(EVENT_LABELS_MAX) {
        values.sort_by_key(|uses| Reverse(uses.len()));
        for (rank, uses) in values.into_iter().enumerate() {
            let value = if rank < values_max { table.labels[uses[0] as usize].1 } else { LabelValue::OTHER };
            kept.insert(uses[0], (name, value));
        }
    }
    kept
}

/// The encoded entries of a table that are used, with new indexes.
struct Dictionary {
    indexes: Vec<Option<u32>>,
    count: u32,
    bytes: Vec<u8>,
}

impl Dictionary {
    fn new(entries: usize) -> Dictionary {
        Dictionary { indexes: vec![None; entries], count: 0, bytes: Vec::new() }
    }

    /// Returns the new index of an entry, and calls `write` when it is first used.
    #[inline]
    fn index(&mut self, old: u32, write: impl FnOnce(&mut Vec<u8>)) -> u32 {
        *self.indexes[old as usize].get_or_insert_with(|| {
            write(&mut self.bytes);
            self.count += 1;
            self.count - 1
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::domain::{Details, EventTime, ResponseTime};
    use crate::format::{Batch, BatchBuilder, golden};
    use std::collections::BTreeMap;

    fn add(builder: &mut BatchBuilder, app: &str, labels: &[(&str, &str)]) {
        builder.add(app, EventTime(builder.len() as u64), ResponseTime(1));
        builder.describe_last(&Details { route: "/", ..Details::default() });
        let set = builder.label_sets().number(labels.iter().copied());
        builder.label_last(set);
    }

    fn events(bytes: &[u8]) -> Vec<String> {
        let (batch, mut all) = (Batch::decode(bytes).unwrap(), Vec::new());
        batch.for_each_app_with_labels(|app, _, _, sets| {
            for set in sets {
                all.push(
                    batch
                        .labels()
                        .of(*set)
                        .fold(app.to_owned(), |text, (name, value)| format!("{text} {name}:{value}")),
                );
            }
        });
        all
    }

    #[test]
    fn events_keep_their_labels_when_a_batch_is_grouped_and_split() {
        let mut builder = BatchBuilder::default();
        add(&mut builder, "a", &[("version", "0"), ("instance", "pod"), ("version", "1"), ("", "x")]);
        add(&mut builder, "b", &[("tenant", "secret")]);
        add(&mut builder, "a", &[("version", "1")]);
        add(&mut builder, "a", &[]);
        let bytes = builder.finish();
        golden::check("batch-v2-labels", &bytes);
        assert_eq!(events(&bytes), ["a instance:pod version:1", "a version:1", "a", "b tenant:secret"]);
        let split = Batch::decode(&bytes).unwrap().split_by(|app| u16::from(app == "b"), |_, time| time.0 > 0);
        assert_eq!(events(&split[0].2), ["a version:1", "a"]);
        assert_eq!(events(&split[1].2), ["b tenant:secret"]);
        assert!(!String::from_utf8_lossy(&split[0].2).contains("secret"));
    }

    #[test]
    fn an_event_with_too_many_labels_keeps_the_standard_ones() {
        let names: Vec<_> = (0..99).map(|number| number.to_string()).chain(["version".to_owned()]).collect();
        let mut builder = BatchBuilder::default();
        add(&mut builder, "a", &names.iter().map(|name| (name.as_str(), "x")).collect::<Vec<_>>());
        let event = events(&builder.finish()).remove(0);
        assert_eq!((event.matches(':').count(), event.ends_with(" version:x")), (32, true));
    }

    #[test]
    fn a_label_that_does_not_fit_affects_no_other_label_or_app() {
        let mut builder = BatchBuilder::default();
        for number in 0..20_000 {
            add(&mut builder, "a", &[("id", &format!("{number:0250}")), ("instance", "busy")]);
        }
        add(&mut builder, "a", &[("instance", "rare")]);
        add(&mut builder, "b", &[("id", "rare")]);
        let mut counts = BTreeMap::new();
        events(&builder.finish()).into_iter().for_each(|event| *counts.entry(event).or_insert(0) += 1);
        let expected = ["a id:(other) instance:busy", "a instance:rare", "b id:rare"];
        assert_eq!((expected.map(|event| counts[event]), counts.len()), ([10_000, 1, 1], 10_003));
    }
}
