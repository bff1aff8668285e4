//! The media types and content encodings that events can arrive in.

/// The format of the events in a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// One JSON object a line.
    Lines,
    /// One JSON object, or an array of them.
    Json,
    /// A columnar [batch](hourmark_model::format::Batch).
    Batch,
}

impl Format {
    /// The format that a `Content-Type` header names. The parameters of the header are ignored.
    pub fn named(media_type: &str) -> Option<Format> {
        let essence = media_type.split(';').next().unwrap_or_default();
        look_up(&FORMATS, essence.trim())
    }

    /// Returns the bytes that are hashed after a body, so that the same text in another format counts as a different body.
    pub fn hash_suffix(self) -> &'static [u8] {
        match self {
            Format::Lines => b"",
            Format::Json => b"application/json",
            Format::Batch => b"application/vnd.hourmark.batch",
        }
    }
}

const FORMATS: [(&str, Format); 9] = [
    ("application/x-ndjson", Format::Lines),
    ("application/ndjson", Format::Lines),
    ("application/jsonl", Format::Lines),
    ("application/json", Format::Json),
    ("application/vnd.hourmark.batch", Format::Batch),
    // Nodes that cannot read version 2 reject this type before they use up the sequence number.
    ("application/vnd.hourmark.batch.v2", Format::Batch),
    // Nodes that cannot read the column of labels reject this type in the same way.
    ("application/vnd.hourmark.batch.v2.labels", Format::Batch),
    ("application/vnd.hourmark.batch.v3", Format::Batch),
    ("application/vnd.hourmark.batch.losses", Format::Batch),
];

/// How a body is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Not at all.
    Identity,
    /// gzip, one or more members.
    Gzip,
    /// Zstandard, one or more frames.
    Zstd,
    /// Snappy. Senders use one name for both a single block and the framing format.
    Snappy,
}

impl Encoding {
    /// The encoding that a `Content-Encoding` header names.
    pub fn named(name: &str) -> Option<Encoding> {
        look_up(&ENCODINGS, name.trim())
    }
}

const ENCODINGS: [(&str, Encoding); 7] = [
    ("", Encoding::Identity),
    ("identity", Encoding::Identity),
    ("gzip", Encoding::Gzip),
    ("x-gzip", Encoding::Gzip),
    ("zstd", Encoding::Zstd),
    ("snappy", Encoding::Snappy),
    ("x-snappy-framed", Encoding::Snappy),
];

/// Looks up a name, ignoring its case.
pub fn look_up<T: Copy>(table: &[(&str, T)], name: &str) -> Option<T> {
    table.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| *value)
}
