//! The schemas of a registry, and how they turn a value into JSON. No I/O.
//!
//! Each value is decoded with the schema that has written it, and the readers then find its fields by name. So schemas can evolve freely
//! as long as the used fields keep their names.

use super::format::Unreadable;
use crate::records::Headers;
use cluster_base::environment::lock;
use serde_avro_fast::de::read::SliceRead;
use serde_avro_fast::de::{DeserializerConfig, DeserializerState};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead as _};
use std::sync::{Arc, Mutex};

/// A topic has a few dozen versions. Beyond this, all are fetched again.
const SCHEMAS_MAX: usize = 1024;

/// Records, arrays, maps and unions each count as a level. [`Unreadable::message`] names this number.
const DEPTH_MAX: usize = 32;

/// A few bytes can stand for a billion nulls, so the JSON may take this much for names, and a multiple of the value, up to a limit.
const NAMES_BYTES_MAX: usize = 64 << 10;
const EXPANSION_MAX: usize = 32;
const JSON_BYTES_MAX: usize = 4 << 20;

/// The header in which Confluent's serializers can put the ID, instead of before the value.
const ID_HEADER: &[u8] = b"__value_schema_id";

/// Identifies a schema in a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// It is unique only within one context of the registry.
    Number(u32),
    /// It is unique in all registries.
    Guid(u128),
}

/// A schema of a registry.
#[derive(Debug)]
pub enum Schema {
    /// The values are Avro.
    Avro(serde_avro_fast::Schema),
    /// The values are JSON, which needs no schema.
    Json,
    /// The values are Protobuf, and are rejected.
    Protobuf,
}

/// The schemas that were fetched, by their IDs. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Schemas(Arc<Mutex<BTreeMap<SchemaId, Arc<Schema>>>>);

/// A value needs the schema with this ID, which has not been fetched.
#[derive(Debug, Clone, Copy)]
pub struct UnknownSchema(pub SchemaId);

/// Fails instead of growing beyond a limit.
struct Limited<'a> {
    bytes: &'a mut Vec<u8>,
    bytes_max: usize,
}

impl SchemaId {
    /// Returns the ID of a record's schema, and its value without that ID. A header comes first, because a value can begin like an ID.
    pub(super) fn of<'a>(value: &'a [u8], headers: Headers<'_>) -> Option<(SchemaId, &'a [u8])> {
        match headers.last(ID_HEADER).and_then(SchemaId::split) {
            Some((id, [])) => Some((id, value)),
            _ => SchemaId::split(value).filter(|(id, _)| matches!(id, SchemaId::Number(_))),
        }
    }

    /// Reads a byte for the kind of ID, and then the ID.
    fn split(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
        match bytes.split_first()? {
            (0, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Number(u32::from_be_bytes(*id)), rest)),
            (1, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Guid(u128::from_be_bytes(*id)), rest)),
            _ => None,
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => write!(f, "{number}"),
            SchemaId::Guid(guid) => {
                let digits = format!("{guid:032x}");
                f.write_str(&[0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-"))
            }
        }
    }
}

impl Schemas {
    pub fn get(&self, id: SchemaId) -> Result<Arc<Schema>, UnknownSchema> {
        lock(&self.0).get(&id).cloned().ok_or(UnknownSchema(id))
    }

    pub fn insert(&self, id: SchemaId, schema: Schema) {
        let mut all = lock(&self.0);
        if all.len() == SCHEMAS_MAX {
            all.clear();
        }
        all.insert(id, Arc::new(schema));
    }
}

impl Schema {
    /// Parses an Avro schema that may use the named types of `references`. Its work is bounded, and the error names a limit that it exceeds.
    pub fn avro(schema: &str, references: &[String]) -> Result<Schema, String> {
        super::avro::parse(schema, references).map(Schema::Avro)
    }

    /// Returns a value without its prefix as JSON, which may be written to `scratch`.
    pub(super) fn json_of<'a>(&self, payload: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<&'a [u8], Unreadable> {
        let schema = match self {
            Schema::Avro(schema) => schema,
            Schema::Json => return Ok(payload.trim_ascii()),
            Schema::Protobuf => return Err(Unreadable::Protobuf),
        };
        let mut config = DeserializerConfig::new(schema);
        config.allowed_depth = DEPTH_MAX;
        let mut avro = DeserializerState::with_config(SliceRead::new(payload), config);
        scratch.clear();
        let bytes_max = JSON_BYTES_MAX.min(NAMES_BYTES_MAX + EXPANSION_MAX * payload.len());
        let mut json = serde_json::Serializer::new(Limited { bytes: scratch, bytes_max });
        serde_transcode::transcode(avro.deserializer(), &mut json).map_err(|_| Unreadable::InvalidAvro)?;
        // Avro has no checksum. Bytes that are left over are the best sign that this is the wrong schema.
        match avro.fill_buf() {
            Ok([]) => Ok(scratch),
            _ => Err(Unreadable::InvalidAvro),
        }
    }
}

impl io::Write for Limited<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_names_the_schema_even_if_the_value_begins_like_an_id() {
        let guid: Vec<u8> = [1].into_iter().chain(0xa0..0xb0).collect();
        // Each length is a zigzag varint. The first header has no value.
        let encoded = [&[4, 2, b'k', 1, 34], ID_HEADER, &[34], &guid].concat();
        let value = [0, 0, 0, 0, 7, 9];
        let (id, payload) = SchemaId::of(&value, Headers(&encoded)).unwrap();
        assert_eq!((id.to_string().as_str(), payload), ("a0a1a2a3-a4a5-a6a7-a8a9-aaabacadaeaf", &value[..]));
        for cut in 0..encoded.len() {
            assert_eq!(SchemaId::of(&value, Headers(&encoded[..cut])), Some((SchemaId::Number(7), &[9][..])));
        }
    }
}
