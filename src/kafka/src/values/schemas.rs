//! The schemas of a registry, and how they turn a value into JSON. No I/O.
//!
//! Each value is decoded with the schema that has written it, and the readers then find its fields by name. So schemas can evolve freely
//! as long as the used fields keep their names.

use super::format::Unreadable;
use cluster_base::environment::lock;
use serde_avro_fast::de::read::SliceRead;
use serde_avro_fast::de::{DeserializerConfig, DeserializerState};
use std::collections::BTreeMap;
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
pub struct Schemas(Arc<Mutex<BTreeMap<u32, Arc<Schema>>>>);

/// A value needs the schema with this ID, which has not been fetched.
#[derive(Debug, Clone, Copy)]
pub struct UnknownSchema(pub u32);

/// Fails instead of growing beyond a limit.
struct Limited<'a> {
    bytes: &'a mut Vec<u8>,
    bytes_max: usize,
}

impl Schemas {
    pub fn get(&self, id: u32) -> Result<Arc<Schema>, UnknownSchema> {
        lock(&self.0).get(&id).cloned().ok_or(UnknownSchema(id))
    }

    pub fn insert(&self, id: u32, schema: Schema) {
        let mut all = lock(&self.0);
        if all.len() == SCHEMAS_MAX {
            all.clear();
        }
        all.insert(id, Arc::new(schema));
    }
}

impl Schema {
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
