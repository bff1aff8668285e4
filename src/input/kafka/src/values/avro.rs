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

/// All uses of names together, each with its namespace. The library copies a namespace for each use.
const NAME_BYTES_MAX: usize = 16 << 20;

/// The bytes of a `fixed` that the decoder accepts as a decimal.
const DECIMAL_BYTES_MAX: u64 = 16;

/// The library's errors can quote a whole schema.
const ERROR_CHARS_MAX: usize = 300;

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// Parses a schema that may use the named types of `references`. The error says why it cannot be used.
pub fn parse(schema: &str, references: &[String]) -> Result<serde_avro_fast::Schema, String> {
    let texts = std::iter::once(schema).chain(references.iter().map(String::as_str));
    let mut schemas = texts.map(parse_json).collect::<Result<Vec<Value>, String>>()?;
    resolve_root(&mut schemas)?;
    let mut types = Types::default();
    for schema in &mut schemas {
        types.add(schema, "")?;
    }
    let children = types.children();
    check_levels(&children)?;
    check_fields(&types.nodes, &children)?;
    let texts = Vec::from_iter(schemas.iter().map(Value::to_string));
    SchemaMut::from_schemata(&texts[0], &texts[1..]).and_then(SchemaMut::freeze).map_err(invalid)
}

/// serde_json rejects more than 128 levels, which bounds the recursion of [`Types::add`].
fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| {
        // serde_json has no code for this error, so the limit is named whenever the text could have reached it.
        let may_be_too_deep = text.bytes().filter(|byte| b"[{".contains(byte)).count() >= 128;
        let hint = if may_be_too_deep { ", or it is nested deeper than the limit of 128 levels of JSON" } else { "" };
        format!("it is not valid JSON{hint}: {error}")
    })
}

/// Replaces a first schema that only names a type by the reference that defines this type. The library would pick the first reference.
fn resolve_root(schemas: &mut Vec<Value>) -> Result<(), String> {
    let mut root = &schemas[0];
    while let Some(inner) = root.get("type") {
        root = inner;
    }
    let is_built_in =
        |name: &str| PRIMITIVES.contains(&name) || ["record", "error", "enum", "fixed", "array", "map"].contains(&name);
    let Some(wanted) = root.as_str().filter(|name| !is_built_in(name)).map(|name| full_name(name, "")) else {
        return Ok(());
    };
    let name_of =
        |schema: &Value| Some(full_name(schema["name"].as_str()?, schema["namespace"].as_str().unwrap_or("")));
    let position = (1..schemas.len()).find(|position| name_of(&schemas[*position]).as_ref() == Some(&wanted));
    let position =
        position.ok_or_else(|| invalid(format!("no reference defines {}", wanted.trim_start_matches('.'))))?;
    schemas[0] = schemas.remove(position);
    Ok(())
}

fn invalid(why: impl ToString) -> String {
    format!("it is not valid Avro: {}", String::from_iter(why.to_string().chars().take(ERROR_CHARS_MAX)))
}

/// The types that contain other types. The first one is the root, if there is any.
#[derive(Default)]
struct Types {
    nodes: Vec<Node>,
    /// Each named type by its full name, with its position if it is a record.
    named: BTreeMap<String, Option<usize>>,
    name_bytes: usize,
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
    /// Notes the types of a schema, and rewrites it so that the library sees nothing that was not measured.
    fn add(&mut self, schema: &mut Value, namespace: &str) -> Result<Part, String> {
        match schema {
            Value::String(name) if !PRIMITIVES.contains(&name.as_str()) => {
                self.resolve(name, namespace).map(Part::Name)
            }
            Value::Array(branches) => self.add_node(false, branches.iter_mut(), namespace),
            Value::Object(members) => {
                let Some(simpler) = self.simplify(members, namespace)? else {
                    return self.add_object(members, namespace);
                };
                *schema = simpler;
                self.add(schema, namespace)
            }
            _ => Ok(Part::Leaf),
        }
    }

    /// Removes the members that mean nothing for the type of an object. Returns a simpler schema with the same meaning, if there is one.
    fn simplify(&mut self, members: &mut Map<String, Value>, namespace: &str) -> Result<Option<Value>, String> {
        let own: &[&str] = match members.get("type").and_then(Value::as_str) {
            Some("record" | "error") => &["name", "namespace", "fields"],
            Some("enum") => &["name", "namespace", "symbols"],
            Some("fixed") => &["name", "namespace", "size", "logicalType"],
            Some("array") => &["items"],
            Some("map") => &["values"],
            Some(name) if PRIMITIVES.contains(&name) => &["logicalType"],
            _ => return members.remove("type").map(Some).ok_or_else(|| invalid("an object has no type")),
        };
        let decimal = decimal_of(members).filter(|_| own.contains(&"logicalType"));
        members.retain(|key, value| match key.as_str() {
            "type" => true,
            "logicalType" if !value.is_string() || (value == "decimal" && decimal.is_none()) => false,
            key => own.contains(&key),
        });
        if let Some((precision, scale)) = decimal {
            members.extend([("precision".to_owned(), precision.into()), ("scale".to_owned(), scale.into())]);
        }
        // Two references can each have a copy of a type.
        Ok(self.name_of(members, namespace)?.filter(|name| self.named.contains_key(name)).map(Value::String))
    }

    fn add_object(&mut self, members: &mut Map<String, Value>, namespace: &str) -> Result<Part, String> {
        let name = self.name_of(members, namespace)?;
        if members["type"] == "error" {
            members["type"] = "record".into();
        }
        let is_record = members["type"] == "record";
        self.named.extend(name.clone().map(|name| (name, is_record.then_some(self.nodes.len()))));
        if is_record {
            let name = name.ok_or_else(|| invalid("a record has no name"))?;
            let (own_namespace, _) = name.rsplit_once('.').expect("a full name has a dot");
            let fields = members.get_mut("fields").and_then(Value::as_array_mut).into_iter().flatten();
            let types: Option<Vec<&mut Value>> = fields.map(|field| field.get_mut("type")).collect();
            return self.add_node(
                true,
                types.ok_or_else(|| invalid("a field has no type"))?.into_iter(),
                own_namespace,
            );
        }
        match members.iter_mut().find(|(key, _)| ["items", "values"].contains(&key.as_str())) {
            Some((_, part)) => self.add_node(false, std::iter::once(part), namespace),
            None => Ok(Part::Leaf),
        }
    }

    fn add_node<'a>(
        &mut self,
        is_record: bool,
        parts: impl Iterator<Item = &'a mut Value>,
        namespace: &str,
    ) -> Result<Part, String> {
        let position = self.nodes.len();
        self.nodes.push(Node { is_record, parts: Vec::new() });
        self.nodes[position].parts = parts.map(|part| self.add(part, namespace)).collect::<Result<_, _>>()?;
        Ok(Part::Node(position))
    }

    /// Returns the full name that an object defines.
    fn name_of(&mut self, members: &Map<String, Value>, namespace: &str) -> Result<Option<String>, String> {
        let text = |key: &str| members.get(key).and_then(Value::as_str);
        text("name").map(|name| self.resolve(name, text("namespace").unwrap_or(namespace))).transpose()
    }

    /// Like [`full_name`], within [`NAME_BYTES_MAX`].
    fn resolve(&mut self, name: &str, namespace: &str) -> Result<String, String> {
        let name = full_name(name, namespace);
        self.name_bytes += name.len();
        if self.name_bytes > NAME_BYTES_MAX {
            return Err(format!(
                "the full names of its types exceed the limit of {} MiB together",
                NAME_BYTES_MAX >> 20
            ));
        }
        Ok(name)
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

/// Returns the precision and the scale of a decimal. One that is invalid or too wide is read as plain bytes, because an unused price must
/// not get its record rejected.
fn decimal_of(members: &Map<String, Value>) -> Option<(u64, u64)> {
    members.get("logicalType").filter(|name| *name == "decimal")?;
    let precision = members.get("precision")?.as_u64().filter(|digits| *digits <= DECIMAL_DIGITS_MAX)?;
    let scale = members.get("scale").map_or(Some(0), Value::as_u64).filter(|scale| *scale <= precision)?;
    let is_too_wide = members["type"] == "fixed" && members.get("size")?.as_u64()? > DECIMAL_BYTES_MAX;
    (!is_too_wide).then_some((precision, scale))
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
        return Err(invalid("a record always contains itself"));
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
        assert!(!decimal(json!({"type": "fixed", "name": "Wide", "size": 17, "precision": 9})));

        let shared = json!({"type": "enum", "name": "Unit", "namespace": "common", "symbols": ["MS"]});
        let references = [record("common.Timing", [shared.clone(), json!("Unit")]), record("common.Size", [shared])];
        let fields = [
            json!("common.Timing"),
            json!({"type": "common.Size"}),
            json!({"type": {"type": "array", "items": "string"}}),
            json!({"type": "error", "name": "Failure", "fields": []}),
            json!(["null", "R"]),
            json!({"type": "string", "size": "large", "scale": -1, "fields": 7, "logicalType": 3}),
        ];
        parse(&record("R", fields).to_string(), &references.map(|reference| reference.to_string())).unwrap();
    }

    #[test]
    fn no_form_of_a_schema_passes_the_limits_unmeasured() {
        let union = |types: &dyn Fn(usize) -> Value| Value::from_iter((0..30_000).map(types)).to_string();
        let named_array =
            |number| json!({"type": "array", "name": format!("T{number}"), "items": format!("T{}", number + 1)});
        let list_as_field = |number| json!({"type": "record", "name": format!("T{number}"), "fields": [["f", format!("T{}", number + 1)]]});
        assert!(parse(&union(&named_array), &[]).unwrap_err().contains("unknown reference"));
        assert!(parse(&union(&list_as_field), &[]).unwrap_err().contains("a field has no type"));

        let mut long_names = record("R", vec![json!(["null", "R"]); 200]);
        long_names["namespace"] = "n".repeat(100_000).into();
        assert!(parse(&long_names.to_string(), &[]).unwrap_err().contains("limit of 16 MiB"));
        assert!(parse(&"[".repeat(200), &[]).unwrap_err().contains("limit of 128 levels"));
        assert!(parse(&record("R", [json!("x".repeat(10_000))]).to_string(), &[]).unwrap_err().len() < 400);
    }

    #[test]
    fn a_schema_that_only_names_a_type_is_the_reference_with_that_name() {
        let references = [record("a.Other", [json!("int")]), record("a.Wanted", [json!("string")])];
        let references = references.map(|reference| reference.to_string());
        for root in [json!("a.Wanted"), json!({"type": "a.Wanted"})] {
            let parsed: Value = serde_json::from_str(parse(&root.to_string(), &references).unwrap().json()).unwrap();
            assert_eq!(parsed["name"], "a.Wanted");
        }
        assert!(parse("\"a.Missing\"", &references).unwrap_err().contains("no reference defines a.Missing"));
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
