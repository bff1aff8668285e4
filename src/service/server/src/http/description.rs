//! The parts of the OpenAPI description that all operations have in common.

use super::error::{PROBLEM_MEDIA_TYPE, Problem};
use utoipa::openapi::path::{Operation, Parameter};
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ContentBuilder, Header, HeaderBuilder, OpenApi, Ref, RefOr, Response, ResponseBuilder};

/// Binary data.
#[derive(utoipa::ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct Binary(#[allow(dead_code, reason = "only its schema is used")] Vec<u8>);

/// Describes a response header.
pub fn header(kind: Type, description: &str) -> RefOr<Header> {
    let schema = ObjectBuilder::new().schema_type(kind);
    RefOr::T(HeaderBuilder::new().schema(Some(schema)).description(Some(description)).build())
}

/// The responses of an operation that have one of these statuses.
pub fn answers<'a>(operation: &'a mut Operation, statuses: &'a [&str]) -> impl Iterator<Item = &'a mut Response> {
    let all = operation.responses.responses.iter_mut().filter(|(status, _)| statuses.contains(&status.as_str()));
    all.filter_map(|(_, response)| match response {
        RefOr::T(response) => Some(response),
        RefOr::Ref(_) => None,
    })
}

/// Every operation of a description.
pub fn operations(api: &mut OpenApi) -> impl Iterator<Item = &mut Operation> {
    let items = api.paths.paths.values_mut();
    items.flat_map(|item| [&mut item.get, &mut item.post, &mut item.put, &mut item.delete]).flatten()
}

/// Adds the refusals that every operation may answer with and their `Retry-After` header, says how keys are sent, and gives each
/// parameter one type.
pub fn complete(api: &mut OpenApi) {
    api.components
        .get_or_insert_default()
        .add_security_scheme("key", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
    // The empty requirement is that of an open cluster.
    api.security = Some(vec![SecurityRequirement::default(), SecurityRequirement::new("key", Vec::<String>::new())]);
    let retry_after = header(Type::Integer, "The number of seconds to wait before retrying");
    for operation in operations(api) {
        for parameter in operation.parameters.iter_mut().flatten() {
            if let RefOr::T(Parameter { schema: Some(RefOr::T(Schema::Object(schema))), .. }) = parameter {
                forbid_null(&mut schema.schema_type);
            }
        }
        for answer in answers(operation, &["429", "503"]) {
            answer.headers.insert("Retry-After".to_owned(), retry_after.clone());
        }
        operation.responses.responses.entry("default".to_owned()).or_insert_with(|| RefOr::T(any_refusal()));
    }
}

/// utoipa lets a header that may be left out be null, which no header can be. Generated clients then fail to send it.
fn forbid_null(kind: &mut SchemaType) {
    if let SchemaType::Array(kinds) = kind
        && let [only, Type::Null] = &kinds[..]
    {
        *kind = only.clone().into();
    }
}

fn any_refusal() -> Response {
    let description = "Any request can fail with `400` (`tls_required`), `401` (`key_required`, `unknown_key`, \
                       `key_expired`), `403` (`not_allowed`, `app_not_allowed`, `foreign_origin`), `408` \
                       (`request_timeout`), `411` (`length_required`), `500` (`internal`) or `503` with `Retry-After` \
                       (`not_ready`: the node is starting; `unavailable`: the node has reached its connection limit)";
    let schema = Ref::from_schema_name(<Problem as utoipa::ToSchema>::name());
    let content = ContentBuilder::new().schema(Some(schema)).build();
    ResponseBuilder::new().description(description).content(PROBLEM_MEDIA_TYPE, content).build()
}
