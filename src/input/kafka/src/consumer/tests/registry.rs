//! A schema registry in memory.

use crate::consumer::SchemaRegistry;
use crate::values::{Schema, SchemaId};
use async_trait::async_trait;
use cluster_base::environment::lock;
use hourmark_model::format::SourceFields;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The Avro schemas, by ID.
#[derive(Default)]
pub struct Registry(pub Mutex<BTreeMap<u32, Value>>);

#[async_trait]
impl SchemaRegistry for Registry {
    async fn schema(&self, _: &SourceFields, _: &str, id: SchemaId) -> Result<Schema, String> {
        let SchemaId::Number(id) = id else { panic!("the records have no headers") };
        Schema::avro(&lock(&self.0).get(&id).ok_or("the registry is down")?.to_string(), &[])
    }
}
