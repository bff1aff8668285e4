//! The OpenAPI schema of [`Document`].

use crate::document::{Document, RETENTION, RETENTION_BY_PREFIX, REVISION};
use crate::setting::{Kind, Setting};
use crate::table::SETTINGS;
use hourmark_model::domain::{Tier, Window};
use serde_json::json;
use std::borrow::Cow;
use utoipa::openapi::schema::{AdditionalProperties, RefBuilder, SchemaType};
use utoipa::openapi::{KnownFormat, ObjectBuilder, Ref, RefOr, Schema, SchemaFormat, Type};
use utoipa::{PartialSchema, ToSchema};

const RETENTION_DESCRIPTION: &str =
    "How long an hour is kept after it ends: a whole number of hours or days, or `forever`.";
const RETENTION_BY_PREFIX_DESCRIPTION: &str = "\
    The retention for apps whose names start with a prefix. If several prefixes match, the longest one \
    wins.\n\
    It is required even if it is empty, so that a request cannot delete these rules by accident.";
const REVISION_DESCRIPTION: &str =
    "The number of times that the settings have changed. A request with an outdated revision is rejected.";

impl ToSchema for Document {
    fn name() -> Cow<'static, str> {
        Cow::Borrowed("Settings")
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        schemas.extend([(Window::name().into(), Window::schema()), (Tier::name().into(), Tier::schema())]);
    }
}

impl PartialSchema for Document {
    fn schema() -> RefOr<Schema> {
        let retention = with_example(string(), json!("400d")).description(Some(RETENTION_DESCRIPTION));
        let by_prefix = with_example(map_of(string().into()), json!({"staging-": "7d"}));
        let revision = ObjectBuilder::new()
            .schema_type(SchemaType::from_iter([Type::Integer, Type::Null]))
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
            .minimum(Some(0))
            .description(Some(REVISION_DESCRIPTION));
        let required = ObjectBuilder::new()
            .description(Some("The settings that can change while a cluster runs."))
            .property(RETENTION, retention)
            .required(RETENTION)
            .property(RETENTION_BY_PREFIX, by_prefix.description(Some(RETENTION_BY_PREFIX_DESCRIPTION)))
            .required(RETENTION_BY_PREFIX);
        let all = SETTINGS.iter().fold(required, |object, setting| object.property(setting.name, property(setting)));
        all.property(REVISION, revision).additional_properties(Some(AdditionalProperties::FreeForm(false))).into()
    }
}

fn property(setting: &Setting) -> RefOr<Schema> {
    let description = Some(setting.description);
    let object = match setting.kind {
        Kind::Amount { example, .. } => with_example(string(), example.into()),
        Kind::Switch { .. } => ObjectBuilder::new().schema_type(Type::Boolean),
        Kind::Window => {
            return RefBuilder::new().description(description).ref_location_from_schema_name(Window::name()).into();
        }
        Kind::Environments => {
            with_example(map_of(Ref::from_schema_name(Tier::name()).into()), json!({"sandbox": "staging"}))
        }
    };
    object.description(description).into()
}

fn string() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String)
}

fn map_of(values: RefOr<Schema>) -> ObjectBuilder {
    ObjectBuilder::new().property_names(Some(string())).additional_properties(Some(values))
}

#[expect(deprecated, reason = "the derived schemas also have `example` instead of `examples`")]
fn with_example(object: ObjectBuilder, example: serde_json::Value) -> ObjectBuilder {
    object.example(Some(example))
}
