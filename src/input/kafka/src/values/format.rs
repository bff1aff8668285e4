//! Tells text from the binary formats that are common in Kafka, so that the operator learns what a producer sends.
//!
//! Neither Avro nor Protobuf can be recognized with certainty without its schema. The name only selects a message.

use hourmark_otlp::Encoding;
use hourmark_readers::BYTE_ORDER_MARK;
use integer_encoding::VarInt as _;

/// Why a value is not given to the readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unreadable {
    Empty,
    Avro,
    InvalidAvro,
    Protobuf,
    Binary,
}

impl Unreadable {
    /// The label of the rejection in the metrics.
    pub(crate) fn code(self) -> &'static str {
        match self {
            Unreadable::Empty => "empty_value",
            Unreadable::Avro => "avro_value",
            Unreadable::InvalidAvro => "invalid_avro",
            Unreadable::Protobuf => "protobuf_value",
            Unreadable::Binary => "binary_value",
        }
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Unreadable::Empty => "the value is empty or null: send a JSON object",
            Unreadable::Avro => {
                "the value looks like Avro, which only a source with --schema-registry reads, and only with Confluent's schema ID"
            }
            Unreadable::InvalidAvro => {
                "the value does not fit its Avro schema, is nested more than 32 levels deep, or is too large"
            }
            Unreadable::Protobuf => {
                "the value looks like Protobuf, which is not supported except for OTLP spans: send JSON or Avro"
            }
            Unreadable::Binary => {
                "the value is binary, such as Avro without a schema ID: send JSON, with no schema ID or with Confluent's"
            }
        }
    }
}

/// Returns the text of a value, without surrounding whitespace and without the prefix of a schema registry.
pub(super) fn text_of(value: &[u8]) -> Result<&[u8], Unreadable> {
    // A schema registry's prefix is a zero and the schema's ID.
    if let [0, _, _, _, _, payload @ ..] = value {
        return match payload {
            _ if is_braced(payload.trim_ascii()) => Ok(payload.trim_ascii()),
            // The zero selects the schema's first message type.
            [0, message @ ..] if is_protobuf(message) => Err(Unreadable::Protobuf),
            _ => Err(Unreadable::Avro),
        };
    }
    let text = value.strip_prefix(BYTE_ORDER_MARK).unwrap_or(value).trim_ascii();
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    match value {
        _ if is_braced(text) => Ok(text),
        _ if text.is_empty() => Err(Unreadable::Empty),
        [b'O', b'b', b'j', 1, ..] | [0xC3, 1, ..] => Err(Unreadable::Avro),
        _ if !text.iter().any(is_control) && std::str::from_utf8(text).is_ok() => Ok(text),
        _ if is_protobuf(value) => Err(Unreadable::Protobuf),
        _ => Err(Unreadable::Binary),
    }
}

/// Returns whether a value can be lines of a log, which may have colors and need not be UTF-8.
pub(super) fn is_log(value: &[u8]) -> bool {
    const ESCAPE: u8 = 0x1B;
    value.iter().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace() || *byte == ESCAPE)
}

/// Returns the encoding of a value that is an OTLP export of spans.
pub(super) fn encoding_of_spans(value: &[u8]) -> Option<Encoding> {
    match value {
        [b'{', rest @ ..] => {
            let name = rest.trim_ascii_start().strip_prefix(b"\"resource")?;
            (name.starts_with(b"Spans\"") || name.starts_with(b"_spans\"")).then_some(Encoding::Json)
        }
        // Logs and metrics are nested alike, but only a span begins with a trace ID and a span ID.
        [0x0A, ..] => {
            let mut spans =
                fields(value, 1).flat_map(|resource| fields(resource, 2)).flat_map(|scope| fields(scope, 2));
            let has_ids =
                |span| [1, 2].map(|number| fields(span, number).next().map(<[u8]>::len)) == [Some(16), Some(8)];
            spans.any(has_ids).then_some(Encoding::Protobuf)
        }
        _ => None,
    }
}

/// Returns the contents of the length-delimited fields with this number, up to the first malformed field.
fn fields(message: &[u8], number: u64) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(message), |rest| skip_field(rest)).filter_map(move |field| {
        let (_, rest) = varint(field).filter(|(tag, _)| *tag == ((number << 3) | 2))?;
        let (length, content) = varint(rest)?;
        content.get(..usize::try_from(length).ok()?)
    })
}

fn is_braced(text: &[u8]) -> bool {
    matches!(text, [b'{', .., b'}'])
}

/// Returns whether the bytes are one or more complete fields.
fn is_protobuf(mut rest: &[u8]) -> bool {
    while let Some(after) = skip_field(rest) {
        if after.is_empty() {
            return true;
        }
        rest = after;
    }
    false
}

fn skip_field(bytes: &[u8]) -> Option<&[u8]> {
    let (tag, rest) = varint(bytes).filter(|(tag, _)| *tag >= 8)?;
    match tag & 7 {
        0 => varint(rest).map(|(_, rest)| rest),
        1 => rest.get(8..),
        2 => varint(rest).and_then(|(length, rest)| rest.get(usize::try_from(length).ok()?..)),
        5 => rest.get(4..),
        _ => None,
    }
}

fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    u64::decode_var(bytes).map(|(value, length)| (value, &bytes[length..]))
}
