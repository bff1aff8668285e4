//! The constants that describe the responses of a route, and the body of its requests.

use crate::http::{PROBLEM_MEDIA_TYPE, Problem};
use serde_json::Value;
use std::collections::BTreeMap;
use utoipa::ToSchema;
use utoipa::openapi::schema::{ArrayBuilder, ObjectBuilder, Schema, Type};
use utoipa::openapi::{Ref, RefOr};

const JSON: &str = "application/json";

/// The most common error.
pub const BAD_PARAMETER: Reply = Reply::problem(400, "`bad_parameter`");

/// The named schemas of the description.
pub(super) type Schemas = BTreeMap<String, RefOr<Schema>>;

/// Returns a schema, and adds the named schemas that it refers to.
pub(super) type Describe = fn(&mut Schemas) -> RefOr<Schema>;

/// Binary data.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct Binary(#[allow(dead_code, reason = "only its schema is used")] Vec<u8>);

/// One of the responses of a route.
#[derive(Clone, Copy)]
pub struct Reply {
    /// `None` stands for all statuses that the route does not list.
    pub(super) status: Option<u16>,
    pub(super) description: &'static str,
    pub(super) note: &'static str,
    pub(super) contents: &'static [Content],
    pub(super) headers: &'static [ReplyHeader],
    pub(super) added_flag: Option<(&'static str, &'static str)>,
}

/// A header of a response.
pub struct ReplyHeader {
    /// Its name.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Type,
    /// What it means.
    pub description: &'static str,
}

/// The body of a request.
#[derive(Clone, Copy)]
pub struct Payload {
    /// What it contains; empty if its schema says enough.
    pub description: &'static str,
    /// The forms that it can have.
    pub contents: &'static [Content],
}

/// One form of a body.
#[derive(Clone, Copy)]
pub struct Content {
    pub(super) media_type: &'static str,
    pub(super) schema: Describe,
    pub(super) example: Option<fn() -> Value>,
}

impl Reply {
    /// A response whose body has one of these forms.
    pub const fn new(status: u16, description: &'static str, contents: &'static [Content]) -> Reply {
        Reply { status: Some(status), ..Reply::otherwise(description, contents) }
    }

    /// The response for all statuses that the route does not list.
    pub const fn otherwise(description: &'static str, contents: &'static [Content]) -> Reply {
        Reply { status: None, description, note: "", contents, headers: &[], added_flag: None }
    }

    /// A response with a `T` as JSON.
    pub const fn json<T: ToSchema>(status: u16, description: &'static str) -> Reply {
        Reply::new(status, description, const { &[Content::of::<T>(JSON)] })
    }

    /// An error. The description names its codes.
    pub const fn problem(status: u16, description: &'static str) -> Reply {
        Reply::problem_as::<Problem>(status, description)
    }

    /// An error whose body `T` has more fields than a [`Problem`].
    pub const fn problem_as<T: ToSchema>(status: u16, description: &'static str) -> Reply {
        Reply::new(status, description, const { &[Content::of::<T>(PROBLEM_MEDIA_TYPE)] })
    }

    /// Adds sentences to the description.
    pub const fn noting(self, note: &'static str) -> Reply {
        Reply { note, ..self }
    }

    /// Sets the headers.
    pub const fn with_headers(self, headers: &'static [ReplyHeader]) -> Reply {
        Reply { headers, ..self }
    }

    /// Describes a boolean field that the route adds to the JSON of the body's type.
    pub const fn adding_flag(self, name: &'static str, description: &'static str) -> Reply {
        Reply { added_flag: Some((name, description)), ..self }
    }
}

impl Payload {
    /// A `T` as JSON.
    pub const fn json<T: ToSchema>() -> Payload {
        Payload { description: "", contents: const { &[Content::of::<T>(JSON)] } }
    }
}

impl Content {
    /// A `T` with this media type.
    pub const fn of<T: ToSchema>(media_type: &'static str) -> Content {
        Content { media_type, schema: reference::<T>, example: None }
    }

    /// A JSON array of `T`.
    pub const fn list<T: ToSchema>() -> Content {
        let schema: Describe = |schemas| ArrayBuilder::new().items(reference::<T>(schemas)).into();
        Content { media_type: JSON, schema, example: None }
    }

    /// Text with this media type.
    pub const fn text(media_type: &'static str) -> Content {
        Content { media_type, schema: |_| ObjectBuilder::new().schema_type(Type::String).into(), example: None }
    }

    /// Sets an example of the body.
    pub const fn example(self, example: fn() -> Value) -> Content {
        Content { example: Some(example), ..self }
    }
}

/// Refers to the schema of `T` by its name.
pub(super) fn reference<T: ToSchema>(schemas: &mut Schemas) -> RefOr<Schema> {
    add_named(schemas, &T::name(), T::schema, T::schemas)
}

type Named = Vec<(String, RefOr<Schema>)>;

fn add_named(schemas: &mut Schemas, name: &str, schema: fn() -> RefOr<Schema>, parts: fn(&mut Named)) -> RefOr<Schema> {
    let mut named = vec![(name.to_owned(), schema())];
    parts(&mut named);
    for (name, schema) in named {
        schemas.entry(name).or_insert(schema);
    }
    Ref::from_schema_name(name).into()
}
