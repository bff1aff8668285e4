//! Generates the page `docs/reference/http-endpoints.md` from `/openapi.json`.

use crate::support::{assert_generated, single};
use serde_json::Value;
use std::collections::BTreeSet;

const HEADER: &str = "\
# HTTP endpoints

This page is generated from `/openapi.json`. [HTTP API](http-api.md) has examples, limits, and the errors that any endpoint can return.
";

#[test]
fn the_endpoint_reference_is_the_openapi_document() {
    let cluster = single(&[]);
    let api = cluster.nodes[0].get("/openapi.json").unwrap().body;
    let mut operations: Vec<_> = entries(&api["paths"])
        .flat_map(|(path, item)| entries(item).map(move |(method, operation)| (method, path, operation)))
        .collect();
    let mut page = HEADER.to_owned();
    for tag in items(&api["tags"]) {
        page += &format!("\n## {}\n{}", text(&tag["name"]), paragraph(&tag["description"]));
        for (method, path, operation) in operations.extract_if(.., |found| found.2["tags"][0] == tag["name"]) {
            page += &format!("\n### {} {path}\n{}", method.to_uppercase(), describe_operation(operation));
        }
    }
    assert!(operations.is_empty(), "these operations have no declared tag: {operations:?}");
    page += "\n## Schemas\n";
    for (name, schema) in entries(&api["components"]["schemas"]) {
        page += &format!("\n### {name}\n{}{}", paragraph(&schema["description"]), describe_schema(schema));
    }
    assert_generated("docs/reference/http-endpoints.md", &page);
}

/// The tables of error codes are written by hand, because they say what to do. This keeps them complete.
#[test]
fn the_manual_explains_each_error_code_of_the_openapi_document() {
    let cluster = single(&[]);
    let api = cluster.nodes[0].get("/openapi.json").unwrap().body;
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/http-api.md")).unwrap();
    let explained = join(manual.lines().filter_map(|line| Some(line.split('|').nth(2)?.to_owned())), "");
    let operations = entries(&api["paths"]).flat_map(|(_, item)| entries(item));
    let errors = operations.flat_map(|(_, operation)| entries(&operation["responses"]));
    let errors = errors.filter(|(status, _)| status.starts_with(['4', '5']));
    let descriptions = join(errors.map(|(_, response)| text(&response["description"])), ";");
    // A description looks like "`a` or `b`: their meaning; `c`".
    let lists = descriptions.split(';').filter(|part| part.trim_start().starts_with('`'));
    let codes: BTreeSet<_> =
        lists.flat_map(|part| part.split(':').next().unwrap().split('`').skip(1).step_by(2)).collect();
    let missing: Vec<_> = codes.iter().filter(|code| !explained.contains(&format!("`{code}`"))).collect();
    assert!(codes.len() > 30 && missing.is_empty(), "of {} codes, the manual lacks {missing:?}", codes.len());
}

fn describe_operation(operation: &Value) -> String {
    let parameters = items(&operation["parameters"]).map(|parameter| {
        let required = if parameter["required"] == true { ", required" } else { "" };
        let name = format!("`{}` ({}{required})", text(&parameter["name"]), text(&parameter["in"]));
        [name, type_of(&parameter["schema"]), text(&parameter["description"])]
    });
    let request = operation.get("requestBody").map(|body| ("Request", body));
    let responses = entries(&operation["responses"]).filter(|(status, _)| *status != "default");
    let messages = request.into_iter().chain(responses).map(|(name, message)| {
        let bodies = entries(&message["content"]).map(|(media_type, body)| match media_type {
            "application/json" | "application/problem+json" => type_of(&body["schema"]),
            other => format!("`{other}`"),
        });
        let headers = entries(&message["headers"]).map(|(header, _)| format!("header `{header}`"));
        [name.to_owned(), join(bodies.chain(headers), ", "), text(&message["description"])]
    });
    [
        paragraph(&operation["summary"]),
        paragraph(&operation["description"]),
        table("Parameter | Type", parameters),
        table("Message | Content", messages),
    ]
    .concat()
}

fn describe_schema(schema: &Value) -> String {
    if schema["allOf"].is_array() {
        return items(&schema["allOf"]).map(describe_schema).collect();
    }
    if !schema["properties"].is_object() {
        let label = if schema["$ref"].is_string() { "Has the fields of" } else { "Type:" };
        return format!("\n{label} {}.\n", type_of(schema));
    }
    let fields = entries(&schema["properties"]).map(|(name, field)| {
        let optional = if items(&schema["required"]).any(|required| required == name) { "" } else { " (optional)" };
        // A nullable reference has its description in one of the alternatives.
        let description = [field].into_iter().chain(items(&field["oneOf"])).find_map(|part| part.get("description"));
        [format!("`{name}`{optional}"), type_of(field), description.map(text).unwrap_or_default()]
    });
    table("Field | Type", fields)
}

fn type_of(schema: &Value) -> String {
    let mut described = if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap();
        format!("[{name}](#{})", name.to_lowercase())
    } else if schema["oneOf"].is_array() {
        join(items(&schema["oneOf"]).map(type_of), " or ")
    } else if schema["enum"].is_array() {
        join(items(&schema["enum"]).map(|value| format!("`{}`", text(value))), ", ")
    } else {
        let names = schema["type"].as_str().into_iter().chain(items(&schema["type"]).filter_map(Value::as_str));
        let types = names.map(|name| match (name, schema.get("additionalProperties")) {
            ("array", _) => format!("array of {}", type_of(&schema["items"])),
            ("object", Some(values)) => format!("map of {}", type_of(values)),
            _ => name.to_owned(),
        });
        join(types, " or ")
    };
    for keyword in ["default", "maximum"] {
        described.extend(schema.get(keyword).map(|value| format!(", {keyword} {value}")));
    }
    described
}

fn table(columns: &str, rows: impl Iterator<Item = [String; 3]>) -> String {
    let rows = rows.map(|cells| cells.map(|cell| cell.replace('\n', " ").replace('|', "\\|")).join(" | "));
    let rows = join(rows, " |\n| ");
    if rows.is_empty() { rows } else { format!("\n| {columns} | Description |\n|---|---|---|\n| {rows} |\n") }
}

fn paragraph(value: &Value) -> String {
    value.as_str().map(|text| format!("\n{text}\n")).unwrap_or_default()
}

fn join(parts: impl Iterator<Item = String>, separator: &str) -> String {
    parts.collect::<Vec<_>>().join(separator)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}
