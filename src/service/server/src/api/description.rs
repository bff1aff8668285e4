//! Builds `/openapi.json` from the rows of the routes.

use super::endpoint::{Row, TAGS, Verb};
use super::parameter::{Kind, Parameter, Place, expanded};
use super::reply::{Binary, Content, Payload, Reply, ReplyHeader, Schemas};
use crate::http::{PROBLEM_MEDIA_TYPE, Problem};
use serde_json::Value;
use utoipa::OpenApi as _;
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::{RequestBody, RequestBodyBuilder};
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaFormat, Type};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{self, ContentBuilder, HeaderBuilder, OpenApi, RefOr, Required, Response, ResponseBuilder};

const ANY_ERROR: Reply = Reply::otherwise(
    "Any request can fail with `400` (`tls_required`), `401` (`key_required`, `unknown_key`, `key_expired`), `403` \
     (`not_allowed`, `app_not_allowed`, `foreign_origin`), `408` (`request_timeout`), `411` (`length_required`), `500` \
     (`internal`) or `503` with `Retry-After` (`not_ready`: the node is starting; `unavailable`: the node has reached \
     its connection limit)",
    &[Content::of::<Problem>(PROBLEM_MEDIA_TYPE)],
);

const RETRY_AFTER: &ReplyHeader = &ReplyHeader {
    name: "Retry-After",
    kind: Type::Integer,
    description: "The number of seconds to wait before retrying",
};

#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "Hourmark",
        description = "Hourmark computes counts, errors and response-time statistics per app and route, by UTC \
                       hour and minute. Any node accepts any request. Errors are `application/problem+json` with a \
                       stable `code`."
    ),
    servers((url = ".", description = "Relative to this document, so that it also works behind a proxy with a path prefix")),
    components(schemas(Problem, Binary))
)]
struct Api;

/// Describes the routes that have a section.
pub fn describe(rows: &[&Row]) -> OpenApi {
    let mut api = Api::openapi();
    let components = api.components.get_or_insert_default();
    for &(tag, name, description) in TAGS {
        api.tags.get_or_insert_default().push(TagBuilder::new().name(name).description(Some(description)).build());
        for row in rows.iter().filter(|row| row.tag == tag) {
            api.paths.add_path_operation(row.path, methods(row.verb), operation(row, name, &mut components.schemas));
        }
    }
    components.add_security_scheme("key", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
    // The empty requirement is that of an open cluster.
    api.security = Some(vec![SecurityRequirement::default(), SecurityRequirement::new("key", Vec::<String>::new())]);
    api
}

fn methods(verb: Verb) -> Vec<HttpMethod> {
    match verb {
        Verb::Get => vec![HttpMethod::Get],
        Verb::Post => vec![HttpMethod::Post],
        Verb::Put => vec![HttpMethod::Put],
        Verb::Delete => vec![HttpMethod::Delete],
        Verb::GetOrPost => vec![HttpMethod::Get, HttpMethod::Post],
    }
}

fn operation(row: &Row, tag: &str, schemas: &mut Schemas) -> Operation {
    let mut operation = OperationBuilder::new()
        .tag(tag)
        .operation_id(Some(row.id))
        .summary(Some(row.summary))
        .description(unless_empty(row.description))
        .request_body(row.payload.map(|payload| request_body(payload, schemas)));
    for declared in expanded(row.parameters).iter() {
        if let Some(parameter) = parameter(declared, row.path, schemas) {
            operation = operation.parameter(parameter);
        }
    }
    // A route's own reply for all other statuses replaces the common one.
    for reply in [&ANY_ERROR].into_iter().chain(row.replies) {
        let status = reply.status.map_or_else(|| "default".to_owned(), |status| status.to_string());
        operation = operation.response(status, response(reply, schemas));
    }
    operation.build()
}

fn parameter(declared: &Parameter, path: &str, schemas: &mut Schemas) -> Option<openapi::path::Parameter> {
    let (place, description) = match declared.place {
        Place::Hidden | Place::Table(_) => return None,
        Place::Query => (ParameterIn::Query, declared.description),
        Place::Header => (ParameterIn::Header, declared.description),
        Place::PathOrQuery(other) if !path.contains(&format!("{{{}}}", declared.name)) => (ParameterIn::Query, other),
        Place::Path | Place::PathOrQuery(_) => (ParameterIn::Path, declared.description),
    };
    let example = declared.example.map(|text| match declared.kind {
        Kind::Number(_) | Kind::Flag => text.parse().expect("the example of a number or a flag is JSON"),
        Kind::Text | Kind::Schema(_) => Value::from(text),
    });
    let parameter = ParameterBuilder::new()
        .name(declared.name)
        .parameter_in(place)
        .description(Some(joined(description, declared.note)))
        .required(if declared.is_required { Required::True } else { Required::False })
        .schema(Some(parameter_schema(declared, schemas)))
        .example(example);
    Some(parameter.build())
}

fn parameter_schema(declared: &Parameter, schemas: &mut Schemas) -> RefOr<Schema> {
    let object = match declared.kind {
        Kind::Schema(describe) => return describe(schemas),
        Kind::Flag => of_type(Type::Boolean),
        Kind::Text => of_type(Type::String)
            .min_length(declared.length_min)
            .max_length(declared.length_max)
            .pattern(declared.pattern),
        Kind::Number(format) => of_type(Type::Integer)
            .format(format.map(|format| SchemaFormat::Custom(format.to_owned())))
            .minimum(Some(declared.minimum))
            .maximum(declared.maximum)
            .default(declared.default.map(Value::from)),
    };
    object.into()
}

fn request_body(payload: Payload, schemas: &mut Schemas) -> RequestBody {
    let mut body = RequestBodyBuilder::new().required(Some(Required::True));
    for declared in payload.contents {
        body = body.content(declared.media_type, content(declared, schemas));
    }
    body.description(unless_empty(payload.description)).build()
}

fn response(reply: &Reply, schemas: &mut Schemas) -> Response {
    let mut response = ResponseBuilder::new().description(joined(reply.description, reply.note));
    for declared in reply.contents {
        let content = content(declared, schemas);
        if let Some((name, description)) = reply.added_flag {
            add_flag(named_schema(&content, schemas).expect("only a named type gets a flag"), name, description);
        }
        response = response.content(declared.media_type, content);
    }
    let retry_after = matches!(reply.status, Some(429 | 503)).then_some(RETRY_AFTER);
    for ReplyHeader { name, kind, description } in reply.headers.iter().chain(retry_after) {
        let header = HeaderBuilder::new().schema(Some(of_type(kind.clone()))).description(Some(*description));
        response = response.header(*name, header.build());
    }
    response.build()
}

fn content(declared: &Content, schemas: &mut Schemas) -> openapi::Content {
    let example = declared.example.map(|example| example());
    ContentBuilder::new().schema(Some((declared.schema)(schemas))).example(example).build()
}

fn named_schema<'a>(content: &openapi::Content, schemas: &'a mut Schemas) -> Option<&'a mut RefOr<Schema>> {
    let Some(RefOr::Ref(reference)) = &content.schema else { return None };
    schemas.get_mut(reference.ref_location.rsplit('/').next()?)
}

/// Adds a boolean field to an object, unless another route with the same type has done so.
fn add_flag(schema: &mut RefOr<Schema>, name: &str, description: &str) {
    let field = of_type(Type::Boolean).description(Some(description));
    match schema {
        RefOr::T(Schema::AllOf(parts)) => {
            let part = ObjectBuilder::new().property(name, field).into();
            if !parts.items.contains(&part) {
                parts.items.push(part);
            }
        }
        RefOr::T(Schema::Object(object)) => drop(object.properties.insert(name.to_owned(), field.into())),
        _ => panic!("the flag {name} can be added only to an object"),
    }
}

fn of_type(kind: Type) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(kind)
}

fn unless_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn joined(description: &str, note: &str) -> String {
    match note {
        "" => description.to_owned(),
        _ => format!("{}. {note}", description.trim_end_matches('.')),
    }
}
