//! The column of annotations in a batch of version 3. It is sparse, because often only failures have one.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | columns | 1 | 1, or 3 if annotations can have links |
//! | messages | varint | how many follow, each with its length |
//! | annotations | varint | how many follow |
//! | annotation | each | twice the number of events skipped before it, plus 1 if it has a message (varint); its [`TraceId`]; the index of its message, if any (varint) |
//!
//! With links, the first number of each annotation is doubled. If it is then odd, the annotation ends with a hash (8 bytes, little endian).

use super::details::Detail;
use super::label_sets::LabelSet;
use super::names::Names;
use crate::domain::{Annotation, Best, EventTime, Exemplar, OutcomeKind, ResponseTime, TraceId, redact};
use crate::format::codec::{Error, Reader, put_bytes, put_varint};
use hashbrown::HashTable;
use std::borrow::Cow;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const ANNOTATIONS: u8 = 1;
const WITH_LINKS: u8 = 3;

/// Where the annotation of an event is in an [`AnnotationTable`]. Each number is 1 more than the position, or 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct AnnotationRef {
    trace_id: u32,
    message: u32,
    /// Links are stored among the trace IDs.
    link: u32,
}

/// What the references of a batch stand for.
#[derive(Default)]
pub(super) struct AnnotationTable<'a> {
    trace_ids: &'a [u8],
    pub messages: Vec<Cow<'a, str>>,
    pub has_links: bool,
}

/// The annotations that a builder has collected.
#[derive(Default)]
pub(super) struct Annotations {
    trace_ids: Vec<u8>,
    /// As their senders wrote them, so that each is redacted only once.
    messages: Names,
    has_links: bool,
    /// How many events have a trace ID or a message.
    pub count: usize,
}

impl AnnotationRef {
    pub fn drop_message(&mut self) {
        self.message = 0;
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.trace_id | self.message | self.link == 0
    }
}

impl Annotations {
    #[inline]
    pub fn add(&mut self, Annotation { trace_id, message }: Annotation<'_>) -> AnnotationRef {
        self.count += 1;
        let start = self.trace_ids.len() as u32;
        AnnotationRef {
            trace_id: if TraceId::write(trace_id, &mut self.trace_ids).is_none() { 0 } else { start + 1 },
            message: if message.is_empty() { 0 } else { self.messages.number(message.as_bytes()) + 1 },
            link: 0,
        }
    }

    #[inline]
    pub fn add_link(&mut self, reference: &mut AnnotationRef, hash: u64) {
        reference.link = self.trace_ids.len() as u32 + 1;
        self.trace_ids.extend(hash.to_le_bytes());
        self.has_links = true;
    }

    pub fn redacted(&self) -> AnnotationTable<'_> {
        let messages = self.messages.iter().map(|message| redact(&String::from_utf8_lossy(message)).into());
        AnnotationTable { trace_ids: &self.trace_ids, messages: messages.collect(), has_links: self.has_links }
    }

    pub fn memory_bytes(&self) -> usize {
        self.trace_ids.capacity() + self.messages.memory_bytes()
    }

    pub fn clear(&mut self) {
        self.trace_ids.clear();
        self.messages.clear();
        self.has_links = false;
        self.count = 0;
    }
}

impl AnnotationTable<'_> {
    #[inline]
    pub fn get(&self, AnnotationRef { trace_id, message, .. }: AnnotationRef) -> (TraceId<'_>, &str) {
        (
            trace_id.checked_sub(1).map_or(TraceId::NONE, |start| TraceId::at(&self.trace_ids[start as usize..])),
            message.checked_sub(1).and_then(|index| self.messages.get(index as usize)).map_or("", |text| text),
        )
    }

    #[inline]
    pub fn link(&self, reference: AnnotationRef) -> Option<u64> {
        self.trace_ids[reference.link.checked_sub(1)? as usize..].first_chunk().copied().map(u64::from_le_bytes)
    }

    /// Removes the trace IDs and messages of an app's events that cannot become exemplars. Events with different `labels` do not compete.
    pub fn keep_candidates(
        &self,
        column: &mut [AnnotationRef],
        events: &[(EventTime, ResponseTime)],
        details: &[Detail],
        labels: &[LabelSet],
    ) {
        /// A window with its route, and a label set.
        type Key = (u64, Option<u32>);
        // The order of the windows does not matter, because each event is in only one.
        let mut windows: HashTable<(Key, [Best<_>; 2])> = HashTable::new();
        let hash = |(window, set): Key| xxh3_64_with_seed(&window.to_le_bytes(), set.unwrap_or(0).into());
        for (index, reference) in column.iter_mut().enumerate().filter(|(_, reference)| !reference.is_empty()) {
            let (time, response_time) = events[index];
            let Detail { route, outcome, .. } = details.get(index).copied().unwrap_or_default();
            // Reading a trace ID misses the cache, and only the rank of a failure depends on it.
            let has_failed = outcome.kind() == Some(OutcomeKind::Error);
            let (trace_id, message) = if has_failed { self.get(*reference) } else { (TraceId::NONE, "") };
            let is_annotated = reference.trace_id != 0 || !message.is_empty();
            let item = (index as u32, std::mem::take(&mut reference.trace_id), std::mem::take(&mut reference.message));
            if is_annotated {
                let event = Exemplar { time, response_time, outcome, trace_id, message, labels: "" };
                let key = (event.window() << 32 | u64::from(route), labels.get(index).map(|set| set.0));
                let window = windows.entry(hash(key), |(other, _)| *other == key, |(other, _)| hash(*other));
                event.compete(&mut window.or_insert_with(|| (key, Default::default())).into_mut().1, item);
            }
        }
        for (index, trace_id, message) in windows.iter().flat_map(|(_, best)| best).flat_map(Best::items).flatten() {
            column[index as usize] = AnnotationRef { trace_id, message, ..column[index as usize] };
        }
    }

    /// Appends the column if any event has an annotation, and returns whether it did. Only failures keep their messages.
    ///
    /// Annotations must not get a request rejected, so those that would make `out` longer than `bytes_max` are left out.
    pub fn put(&self, out: &mut Vec<u8>, column: &[AnnotationRef], details: &[Detail], bytes_max: usize) -> bool {
        /// More than the start of the column and the numbers of one annotation.
        const OVERHEAD_BYTES: usize = 40;
        let room = bytes_max.saturating_sub(out.len() + OVERHEAD_BYTES);
        let mut messages = Names::default();
        let mut entries = Vec::new();
        let mut count = 0;
        let mut next = 0;
        for (index, reference) in column.iter().enumerate().filter(|(_, reference)| !reference.is_empty()) {
            let (trace_id, message) = self.get(*reference);
            let has_failed =
                || details.get(index).is_some_and(|detail| detail.outcome.kind() == Some(OutcomeKind::Error));
            let used = entries.len() + messages.total_bytes() + 2 * messages.len() + trace_id.bytes().len();
            let has_message = !message.is_empty() && has_failed() && used + message.len() <= room;
            let link = self.link(*reference);
            if has_message || ((!trace_id.is_none() || link.is_some()) && used <= room) {
                let head = 2 * (index - next) + usize::from(has_message);
                put_varint(&mut entries, ((head << u8::from(self.has_links)) + usize::from(link.is_some())) as u128);
                entries.extend_from_slice(trace_id.bytes());
                if has_message {
                    put_varint(&mut entries, messages.number(message.as_bytes()).into());
                }
                if let Some(hash) = link {
                    entries.extend(hash.to_le_bytes());
                }
                count += 1;
                next = index + 1;
            }
        }
        if count > 0 {
            out.push(if self.has_links { WITH_LINKS } else { ANNOTATIONS });
            put_varint(out, messages.len() as u128);
            messages.iter().for_each(|message| put_bytes(out, message));
            put_varint(out, count);
            out.extend(entries);
        }
        count > 0
    }
}

/// Reads the column of `count` events.
pub(super) fn take<'a>(
    reader: &mut Reader<'a>,
    count: usize,
) -> Result<(AnnotationTable<'a>, Vec<AnnotationRef>), Error> {
    let has_links = match reader.byte()? {
        ANNOTATIONS => false,
        WITH_LINKS => true,
        _ => return Err(reader.invalid("columns")),
    };
    let message_count =
        Some(reader.length()?).filter(|messages| *messages <= count).ok_or(reader.invalid("messages"))?;
    let messages: Vec<_> = (0..message_count).map(|_| reader.text().map(Cow::from)).collect::<Result<_, _>>()?;
    let trace_ids = reader.peek();
    let mut column = vec![AnnotationRef::default(); count];
    let mut rest = column.iter_mut();
    for _ in 0..reader.length()? {
        let head = reader.length()?;
        let (head, has_link) = if has_links { (head / 2, head % 2 == 1) } else { (head, false) };
        let reference = rest.nth(head / 2).ok_or_else(|| reader.invalid("event of an annotation"))?;
        reference.trace_id = (trace_ids.len() - reader.remaining() + 1) as u32;
        TraceId::take(reader)?;
        if head % 2 == 1 {
            let index = Some(reader.length()?).filter(|index| *index < messages.len());
            reference.message = index.ok_or_else(|| reader.invalid("index of a message"))? as u32 + 1;
        }
        if has_link {
            reference.link = (trace_ids.len() - reader.remaining() + 1) as u32;
            reader.take(size_of::<u64>())?;
        }
    }
    Ok((AnnotationTable { trace_ids, messages, has_links }, column))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{AnnotationPolicy, Details, Outcome};
    use crate::format::{Batch, BatchBuilder, codec, golden};
    use bytes::Bytes;

    const EVENTS: [(&str, u64, &str, &str); 5] = [
        ("a", 200, "0af7", "no failure"),
        ("b", 500, "T-1", "unknown user a@example.com"),
        ("a", 200, "not valid", ""),
        ("a", 503, "", "pwd is abc"),
        ("b", 200, "", ""),
    ];

    fn encode(events: &[(&str, u64, &str, &str)]) -> Bytes {
        let mut builder = BatchBuilder::default();
        for (app, status, trace_id, message) in events {
            builder.add(app, EventTime(1000), ResponseTime(5));
            builder.describe_last(&Details { outcome: Outcome::new(Some(*status), None), ..Details::default() });
            builder.annotate_last(Annotation { trace_id: trace_id.as_bytes(), message });
        }
        builder.finish()
    }

    fn texts(bytes: &[u8]) -> Vec<String> {
        let batch = Batch::decode(bytes).unwrap();
        (0..batch.events() as usize)
            .map(|event| batch.annotation(event))
            .map(|(id, message)| format!("{id}|{message}"))
            .collect()
    }

    #[test]
    fn the_layout_never_changes_and_the_hash_of_a_request_ignores_annotations() {
        golden::check("batch-v3", &encode(&EVENTS));
        assert_eq!(texts(&golden::read("batch-v3")), ["0af7|", "|", "|pwd is abc", "T-1|unknown user {id}", "|"]);
        let hashed = |bytes: Bytes| Batch::decode(&bytes).unwrap().without_details();
        assert_eq!(hashed(encode(&EVENTS)), hashed(encode(&EVENTS.map(|(app, status, ..)| (app, status, "", "")))));
    }

    #[test]
    fn a_part_has_only_its_own_annotations_as_the_policy_allows_and_the_sender_is_not_trusted() {
        let mut bytes = encode(&EVENTS).to_vec();
        let start = bytes.windows(3).position(|word| word == b"pwd").unwrap();
        bytes[start + 3..][..4].copy_from_slice(b"=xyz");
        let bytes = codec::seal(bytes);
        for (policy, expected) in [
            (AnnotationPolicy::All, ["0af7|", "|", "|pwd={secret}"]),
            (AnnotationPolicy::TraceIds, ["0af7|", "|", "|"]),
            (AnnotationPolicy::Nothing, ["|"; 3]),
        ] {
            let mut batch = Batch::decode(&bytes).unwrap();
            batch.restrict_annotations(policy);
            let part = batch.split_by(|_| 0, |app, _| app == "a").remove(0).2;
            assert_eq!(texts(&part), expected);
            assert_eq!(Batch::has_annotations(&part), policy != AnnotationPolicy::Nothing);
            assert!(!String::from_utf8_lossy(&part).contains("unknown"));
        }
    }

    #[test]
    fn a_large_batch_keeps_the_exemplars_of_every_app() {
        let id = "x".repeat(64);
        let events = [vec![("a", 500, &*id, "failed"); 70_000], vec![("a", 500, "", "rare"), ("b", 200, "7", "")]];
        let mut texts = texts(&encode(&events.concat()));
        texts.retain(|text| text != "|");
        assert_eq!(texts[2..], ["|rare", "7|"]);
    }

    #[test]
    fn a_full_batch_loses_annotations_and_no_event() {
        let (id, apps) = ("x".repeat(64), Vec::from_iter((0..70_000).map(|app| app.to_string())));
        let texts = texts(&encode(&Vec::from_iter(apps.iter().map(|app| (&**app, 500, &*id, "failed")))));
        assert_eq!((texts.len(), texts[0].len(), &*texts[69_999]), (70_000, 71, "|"));
    }
}
