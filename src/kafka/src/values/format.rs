//! Tells text from the binary formats that are common in Kafka, so that the operator learns what a producer sends.
//!
//! Neither Avro nor Protobuf can be recognized with certainty without its schema. The name only selects a message.

use hourmark_readers::BYTE_ORDER_MARK;

/// Why a value is not given to the readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unreadable {
    Empty,
    Avro,
    Protobuf,
    Binary,
}

impl Unreadable {
    /// The label of the rejection in the metrics.
    pub(crate) fn code(self) -> &'static str {
        match self {
            Unreadable::Empty => "empty_value",
            Unreadable::Avro => "avro_value",
            Unreadable::Protobuf => "protobuf_value",
            Unreadable::Binary => "binary_value",
        }
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Unreadable::Empty => "the value is empty or null: send a JSON object",
            Unreadable::Avro => {
                "the value looks like Avro, which is not supported: send JSON, with no schema ID or with Confluent's"
            }
            Unreadable::Protobuf => "the value looks like Protobuf, which is not supported: send JSON",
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
    let last = bytes.iter().take(10).position(|byte| *byte < 0x80)?;
    let value = bytes[..=last].iter().rev().fold(0_u64, |value, byte| (value << 7) | u64::from(byte & 0x7f));
    Some((value, &bytes[last + 1..]))
}
