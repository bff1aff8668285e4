//! Prepares an Avro schema for `serde_avro_fast`, and rejects one that the library could not finish.
//!
//! The library follows types recursively, and visits a record once for each path that leads to it. A chain of 30,000 types would overflow
//! its stack, and 50 records with two fields each would keep it busy forever. Both are measured here first, without recursion.

use serde_avro_fast::schema::SchemaMut;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Records, arrays, maps and unions each count as a level. A value may have only 32, and real schemas have fewer than 20.
const LEVELS_MAX: usize = 256;

/// The fields of all records, if those of a nested record count wherever it is used. Large real schemas have some thousands.
const FIELDS_MAX: u64 = 1_000_000;

/// The decoder holds a decimal in 96 bits.
const DECIMAL_DIGITS_MAX: u64 = 28;

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// Parses a schema that may use the named types of `references`. The error says why it cannot be used.
pub fn parse(schema: &str, references: &[String]) -> Result<serde_avro_fast::Schema, String> {
    let mut types = Types::default();
    let mut texts = Vec::new();
    for text in std::iter::once(schema).chain(references.iter().map(String::as_str)) {
        // serde_json rejects more than 128 levels, which bounds the recursion of `Types::add`.
        let mut json = serde_json::from_str(text).map_err(|error| format!("it is not valid JSON: {error}"))?;
        types.add(&mut json, "");
        texts.push(json.to_string());
    }
    let children = types.children();
    check_levels(&children)?;
    check_fields(&types.nodes, &children)?;
    let parsed = SchemaMut::from_schemata(&texts[0], &texts[1..]).and_then(SchemaMut::freeze);
    parsed.map_err(|error| format!("it is not valid Avro: {error}"))
}

/// The types that contain other types. The first one is the root, if there is any.
#[derive(Default)]
struct Types {
    nodes: Vec<Node>,
    /// Each named type by its full name, with its position if it is a record.
    named: BTreeMap<String, Option<usize>>,
}

struct Node {
    is_record: bool,
    parts: Vec<Part>,
}

/// The type of a field, an item or a branch.
enum Part {
    Node(usize),
    Name(String),
    /// A type that contains no others.
    Leaf,
}

impl Types {
    /// Notes the types of a schema, and rewrites what Avro's specification allows but the library rejects.
    fn add(&mut self, schema: &mut Value, namespace: &str) -> Part {
        match schema {
            Value::String(name) if PRIMITIVES.contains(&name.as_str()) => Part::Leaf,
            Value::String(name) => {
                // The first type of all is the root, even if it only names a type of a reference.
                let part = Part::Name(full_name(name, namespace));
                if !self.nodes.is_empty() {
                    return part;
                }
                self.nodes.push(Node { is_record: false, parts: vec![part] });
                Part::Node(0)
            }
            Value::Array(branches) => self.add_node(false, branches.iter_mut(), namespace),
            Value::Object(members) => match self.add_object(members, namespace) {
                Ok(part) => part,
                Err(replacement) => {
                    *schema = replacement;
                    self.add(schema, namespace)
                }
            },
            _ => Part::Leaf,
        }
    }

    /// The error is a simpler schema with the same meaning.
    fn add_object(&mut self, members: &mut Map<String, Value>, namespace: &str) -> Result<Part, Value> {
        fix_decimal(members);
        let text = |key: &str| members.get(key).and_then(Value::as_str);
        let kind = match text("type") {
            Some("record" | "error") => "record",
            Some("enum" | "fixed") => "leaf",
            Some("array") => return Ok(self.add_node(false, members.get_mut("items").into_iter(), namespace)),
            Some("map") => return Ok(self.add_node(false, members.get_mut("values").into_iter(), namespace)),
            Some(name) if PRIMITIVES.contains(&name) => "primitive",
            _ => return members.remove("type").map_or(Ok(Part::Leaf), Err),
        };
        let Some(name) = text("name").filter(|_| kind != "primitive") else {
            // The library would take the name of another type for a definition.
            members.remove("name");
            return Ok(Part::Leaf);
        };
        let name = full_name(name, text("namespace").unwrap_or(namespace));
        // Two references can each have a copy of a type.
        if self.named.contains_key(&name) {
            return Err(Value::String(name));
        }
        self.named.insert(name.clone(), (kind == "record").then_some(self.nodes.len()));
        if kind != "record" {
            return Ok(Part::Leaf);
        }
        members.insert("type".to_owned(), "record".into());
        let fields = members.get_mut("fields").and_then(Value::as_array_mut).into_iter().flatten();
        let (own_namespace, _) = name.rsplit_once('.').expect("a full name has a dot");
        Ok(self.add_node(true, fields.filter_map(|field| field.get_mut("type")), own_namespace))
    }

    fn add_node<'a>(&mut self, is_record: bool, parts: impl Iterator<Item = &'a mut Value>, namespace: &str) -> Part {
        let position = self.nodes.len();
        self.nodes.push(Node { is_record, parts: Vec::new() });
        self.nodes[position].parts = parts.map(|part| self.add(part, namespace)).collect();
        Part::Node(position)
    }

    /// Returns the positions of the nodes that each node contains, in the order of its parts. The library reports an unknown name.
    fn children(&self) -> Vec<Vec<usize>> {
        let position = |part: &Part| match part {
            Part::Node(position) => Some(*position),
            Part::Name(name) => *self.named.get(name)?,
            Part::Leaf => None,
        };
        self.nodes.iter().map(|node| node.parts.iter().filter_map(position).collect()).collect()
    }
}

/// A name without a namespace begins with a dot.
fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') { name.to_owned() } else { format!("{namespace}.{name}") }
}

/// Adds the default scale. A decimal that is invalid or too wide becomes plain bytes, or an unused price would get its record rejected.
fn fix_decimal(members: &mut Map<String, Value>) {
    if members.get("logicalType").is_none_or(|name| name != "decimal") {
        return;
    }
    let scale = members.entry("scale").or_insert(0.into()).as_u64();
    let precision = members.get("precision").and_then(Value::as_u64).filter(|digits| *digits <= DECIMAL_DIGITS_MAX);
    if scale.zip(precision).is_none_or(|(scale, precision)| scale > precision) {
        members.retain(|key, _| !["logicalType", "precision", "scale"].contains(&key.as_str()));
    }
}

/// Walks the types as the library does: from the root, depth first, and each type once.
fn check_levels(children: &[Vec<usize>]) -> Result<(), String> {
    let mut is_visited: Vec<bool> = (0..children.len()).map(|position| position == 0).collect();
    let mut path = Vec::from_iter(children.first().map(|root| root.iter()));
    while let Some(rest) = path.last_mut() {
        match rest.find(|child| !is_visited[**child]) {
            Some(_) if path.len() == LEVELS_MAX => return Err(too_deep()),
            Some(&child) => {
                is_visited[child] = true;
                path.push(children[child].iter());
            }
            None => drop(path.pop()),
        }
    }
    Ok(())
}

/// Measures the library's search for cycles, which starts at every record, and follows each field that is itself a record.
fn check_fields(nodes: &[Node], children: &[Vec<usize>]) -> Result<(), String> {
    let mut parents = vec![Vec::new(); nodes.len()];
    let mut unmeasured = vec![0_usize; nodes.len()];
    for record in (0..nodes.len()).filter(|position| nodes[*position].is_record) {
        for &child in children[record].iter().filter(|child| nodes[**child].is_record) {
            parents[child].push(record);
            unmeasured[record] += 1;
        }
    }

    // A record is measured after all that it contains.
    let mut fields: Vec<u64> =
        nodes.iter().map(|node| if node.is_record { node.parts.len() as u64 } else { 0 }).collect();
    let mut levels = vec![1; nodes.len()];
    let mut ready: Vec<usize> = (0..nodes.len()).filter(|position| unmeasured[*position] == 0).collect();
    let mut total = 0;
    while let Some(node) = ready.pop() {
        total += fields[node];
        if total > FIELDS_MAX {
            return Err(format!(
                "its records have more than the limit of {FIELDS_MAX} fields, with those of nested records"
            ));
        }
        if levels[node] > LEVELS_MAX {
            return Err(too_deep());
        }
        for &parent in &parents[node] {
            fields[parent] += fields[node];
            levels[parent] = levels[parent].max(levels[node] + 1);
            unmeasured[parent] -= 1;
            ready.extend((unmeasured[parent] == 0).then_some(parent));
        }
    }
    if unmeasured.iter().any(|count| *count > 0) {
        return Err("it is not valid Avro: a record always contains itself".to_owned());
    }
    Ok(())
}

fn too_deep() -> String {
    format!("its types are nested deeper than the limit of {LEVELS_MAX} levels")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn record(name: &str, fields: impl IntoIterator<Item = Value>) -> Value {
        let fields: Vec<Value> =
            (0..).zip(fields).map(|(number, kind)| json!({"name": format!("f{number}"), "type": kind})).collect();
        json!({"type": "record", "name": name, "fields": fields})
    }

    /// Returns a root with an optional field, whose union defines the records `T0`, `T1` and so on.
    fn union_of(records: impl Iterator<Item = Vec<Value>>) -> String {
        let records = records.enumerate().map(|(number, fields)| record(&format!("T{number}"), fields));
        record("Root", [Value::Array([json!("null")].into_iter().chain(records).collect())]).to_string()
    }

    fn chain(length: usize, field: fn(String) -> Value) -> String {
        union_of((1..=length).map(|next| vec![if next == length { json!("int") } else { field(format!("T{next}")) }]))
    }

    #[test]
    fn a_long_chain_is_rejected_and_the_longest_allowed_one_fits_the_stack() {
        for field in [|name| json!(name), |name| json!(["null", name])] as [fn(String) -> Value; 2] {
            assert_eq!(parse(&chain(30_000, field), &[]).unwrap_err(), too_deep());
        }
        // With a reference, the library also writes the schema as JSON.
        parse(&chain(LEVELS_MAX - 2, Value::String), &[record("Other", []).to_string()]).unwrap();
        assert_eq!(parse(&chain(LEVELS_MAX - 1, Value::String), &[]).unwrap_err(), too_deep());
    }

    #[test]
    fn a_small_schema_with_countless_paths_is_rejected_even_if_it_is_unused() {
        let doubling = union_of(
            (0..50).map(|number| vec![if number == 0 { json!("int") } else { json!(format!("T{}", number - 1)) }; 2]),
        );
        assert!(parse(&doubling, &[]).unwrap_err().contains("limit of 1000000 fields"));
        assert!(parse("\"int\"", &[doubling]).unwrap_err().contains("limit of 1000000 fields"));
    }

    #[test]
    fn what_the_specification_allows_is_accepted() {
        let decimal = |more: Value| {
            let mut decimal = json!({"type": "bytes", "logicalType": "decimal"});
            decimal.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            parse(&record("R", [decimal]).to_string(), &[]).unwrap().json().contains("decimal")
        };
        let decimals = [
            json!({"precision": 28, "scale": 18}),
            json!({"precision": 9}),
            json!({"precision": 38, "scale": 18}),
            json!({}),
        ];
        assert_eq!(decimals.map(decimal), [true, true, false, false]);

        let shared = json!({"type": "enum", "name": "Unit", "namespace": "common", "symbols": ["MS"]});
        let references = [record("common.Timing", [shared.clone(), json!("Unit")]), record("common.Size", [shared])];
        let fields = [
            json!("common.Timing"),
            json!({"type": "common.Size"}),
            json!({"type": {"type": "array", "items": "string"}}),
            json!({"type": "error", "name": "Failure", "fields": []}),
            json!(["null", "R"]),
        ];
        parse(&record("R", fields).to_string(), &references.map(|reference| reference.to_string())).unwrap();
    }

    #[test]
    fn an_invalid_schema_is_rejected_with_the_reason() {
        let why = |schema: Value| parse(&schema.to_string(), &[]).unwrap_err();
        assert!(why(record("R", [json!("Missing")])).contains("unknown reference: Missing"));
        assert!(why(record("R", [json!("R")])).contains("contains itself"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        /// Each field refers to a record at some distance, directly or through a union, an array or a map.
        #[test]
        fn any_graph_of_types_is_parsed_or_rejected(
            count in 1_usize..600,
            fields in prop::collection::vec((-2_isize..4, 0..6), 1..4),
        ) {
            let field = |own: usize, (distance, wrapping): &(isize, i32)| {
                let name = own.checked_add_signed(*distance).filter(|other| *other < count).map_or("int".to_owned(), |other| format!("T{other}"));
                match wrapping {
                    0 => json!(["null", name]),
                    1 => json!({"type": "array", "items": name}),
                    2 => json!({"type": "map", "values": ["null", name]}),
                    _ => json!(name),
                }
            };
            let schema = union_of((0..count).map(|own| fields.iter().map(|shape| field(own, shape)).collect()));
            if let Err(why) = parse(&schema, &[record("Other", []).to_string()]) {
                prop_assert!(why.contains("limit") || why.contains("contains itself"), "{why}");
                prop_assert!(count > 8 || why.contains("contains itself"), "{why}");
            }
        }
    }
}
