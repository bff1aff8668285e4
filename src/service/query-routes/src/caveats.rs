//! Describes in OpenAPI which fields of [`Caveats`] each response can have.

use hourmark_result_rows::Caveats;
use utoipa::openapi::schema::{Object, Schema};
use utoipa::openapi::{OpenApi, RefOr};
use utoipa::{PartialSchema as _, ToSchema as _};

/// The name of each response in OpenAPI, and its fields.
const FIELDS: [(&str, &[&str]); 14] = [
    ("AppsAnswer", &["gaps"]),
    ("AttentionResponse", &["gaps"]),
    ("CallsResponse", &["gaps", "compared", "cut"]),
    ("CompareResponse", &["selected", "cut", "coverage"]),
    ("DeploysResponse", &["gaps", "coverage"]),
    ("ExemplarsResponse", &["gaps"]),
    ("HoursAnswer", &["cut", "coverage"]),
    ("IncidentList", &["gaps"]),
    ("LabelValuesResponse", &["cut", "coverage"]),
    ("LabelsResponse", &["cut", "coverage"]),
    ("ObjectiveList", &["gaps", "cut"]),
    ("SeriesAnswer", &["selected", "cut", "coverage"]),
    ("SummaryAnswer", &["compared", "compared_incomplete", "selected", "cut", "coverage", "compared_coverage"]),
    ("TopAnswer", &["gaps", "compared", "compared_incomplete", "selected", "cut", "coverage", "compared_coverage"]),
];

/// Adds the fields to the responses that a description has, and the schemas that the fields refer to.
pub fn describe(openapi: &mut OpenApi) {
    let schemas = &mut openapi.components.get_or_insert_default().schemas;
    let mut caveats = Caveats::schema();
    let all = &own_fields(&mut caveats).properties;
    for (response, fields) in FIELDS {
        let Some(object) = schemas.get_mut(response).map(own_fields) else { continue };
        for field in fields {
            let mut property = all[*field].clone();
            if let ("ObjectiveList", "cut", RefOr::Ref(cut)) = (response, *field, &mut property) {
                cut.description = "Present if the time range was rounded.".to_owned();
            }
            object.properties.insert((*field).to_owned(), property);
        }
    }
    let mut referenced = Vec::new();
    Caveats::schemas(&mut referenced);
    for (name, schema) in referenced {
        schemas.entry(name).or_insert(schema);
    }
}

/// Returns the object with the fields of a struct that are not flattened.
fn own_fields(schema: &mut RefOr<Schema>) -> &mut Object {
    let parts = match schema {
        RefOr::T(Schema::AllOf(parts)) => &mut parts.items[..],
        whole => std::slice::from_mut(whole),
    };
    let object = parts.iter_mut().find_map(|part| match part {
        RefOr::T(Schema::Object(object)) => Some(object),
        _ => None,
    });
    object.expect("a response has fields of its own")
}
