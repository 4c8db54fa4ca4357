//! Generates the reference in docs/json.md, and docs/json-schema.json, from the types and their comments.

mod commands;

use std::fs;

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use serde_json::{Map, Value};

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs");
const MARK: &str = "<!-- The rest of this page is generated from src/common/api/output/. -->\n";

#[test]
#[expect(clippy::disallowed_methods, reason = "the test reads and writes the documentation")]
fn json_reference_is_up_to_date() {
    let current = fs::read_to_string(format!("{DOCS}/json.md")).unwrap();
    let (introduction, _) = current.split_once(MARK).unwrap();
    let openapi = fs::read_to_string(format!("{DOCS}/openapi.json")).unwrap();
    let openapi: Value = serde_json::from_str(&openapi).unwrap();
    let (reference, schemas) = generate(&openapi["components"]["schemas"]);
    let page = format!("{introduction}{MARK}{reference}");

    for (name, expected) in [("json.md", page), ("json-schema.json", schema_file(schemas))] {
        let path = format!("{DOCS}/{name}");
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &expected).unwrap();
        }
        assert!(
            fs::read_to_string(&path).unwrap() == expected,
            "docs/{name} is stale: UPDATE=1 cargo test -p ecconfigd-api json_reference"
        );
    }
}

/// The Markdown, and the schema of each command and each type by name.
fn generate(api_types: &Value) -> (String, Map<String, Value>) {
    let settings = SchemaSettings::draft2020_12().for_serialize();
    let mut generator = settings.with_transform(RecursiveTransform(forbid_null)).into_generator();
    let mut schemas = Map::new();
    let mut page = "\n## Documents by command\n".to_owned();
    for (heading, entries) in [("Changes", commands::CHANGES), ("Reports", commands::REPORTS)] {
        page += &format!("\n### {heading}\n\n| command | document |\n|---|---|\n");
        for entry in entries {
            let schema = (entry.schema)(&mut generator).to_value();
            page += &format!("| `{}` | {} |\n", entry.commands.join("`, `"), type_name(&schema));
            for command in entry.commands {
                schemas.insert(command.to_string(), schema.clone());
            }
        }
    }
    // Of the alternatives of an `Inspection`, this command prints only an `Evaluation`.
    schemas["eccfg eval"]["required"] = vec!["values"].into();

    let types = generator.take_definitions(true);
    let page = with_types(&page, &types, api_types);
    schemas.extend(types);
    (page, schemas)
}

/// Appends a section for each type. A nested type that openapi.json explains gets only a table row.
fn with_types(command_tables: &str, types: &Map<String, Value>, api_types: &Value) -> String {
    let (nested, explained): (Vec<_>, Vec<_>) = types.iter().partition(|(name, _)| {
        api_types.get(name.as_str()).is_some() && !command_tables.contains(&link(name))
    });

    let mut page = command_tables.to_owned();
    page += "\n## Types\n\nA field that is marked with ? is absent if it does not apply.\n";
    for (name, schema) in explained {
        page += &format!("\n### {name}\n\n{}\n\n{}", description(schema), field_list(schema));
    }

    page += "\n## Nested types\n\n[openapi.json](openapi.json) explains each of these fields and values.\n\n\
             | type | fields or values |\n|---|---|\n";
    for (name, schema) in &nested {
        page += &format!("| {name} | {} |\n", summary(schema));
    }
    for (name, _) in nested {
        page = page.replace(&link(name), &format!("[{name}](#nested-types)"));
    }
    page
}

/// schemars allows null for every `Option`, even one that is omitted instead. The few fields that can be both absent
/// and null say so in their comments.
fn forbid_null(schema: &mut Schema) {
    let required = schema.as_value()["required"].clone();
    let Some(Value::Object(fields)) = schema.get_mut("properties") else { return };
    for (name, field) in fields {
        let comment = field["description"].as_str().unwrap_or_default().to_owned();
        let is_required = items(&required).iter().any(|required| required == name);
        if is_required || comment.to_lowercase().contains("null") {
            continue;
        }
        field["description"] =
            comment.replace("; `None`", "; absent").replace("`None`", "Absent").into();
        if let Some(Value::Array(types)) = field.get_mut("type") {
            types.retain(|kind| kind != "null");
        }
        if let Some(Value::Array(alternatives)) = field.get_mut("anyOf") {
            alternatives.retain(|alternative| alternative["type"] != "null");
        }
    }
}

/// The label and schema of each field: `changed`, the required fields as declared, then the others by name. Only
/// `required` keeps the order of declaration.
fn labeled_fields(schema: &Value) -> Vec<(String, &Value)> {
    let Some(fields) = schema["properties"].as_object() else { return Vec::new() };
    let required = items(&schema["required"]);
    let position = |name: &str| required.iter().position(|required| required == name);
    let mut names = Vec::from_iter(fields.keys().map(String::as_str));
    names.sort_by_key(|&name| (name != "changed", position(name).unwrap_or(usize::MAX)));

    let mut labeled = Vec::new();
    for name in names {
        let mark = if position(name).is_some() { "" } else { "?" };
        let field = &fields[name];
        labeled.push((format!("`{name}`{mark} ({})", type_name(field)), field));
    }
    labeled
}

/// A list item for each field of a struct, and one for the variants of a flattened enum.
fn field_list(schema: &Value) -> String {
    let mut text = String::new();
    for (label, field) in labeled_fields(schema) {
        text += &format!("- {label}: {}\n", description(field));
    }
    if let Some(alternatives) = schema["anyOf"].as_array() {
        let summaries = Vec::from_iter(alternatives.iter().map(summary));
        text += &format!("- Also the fields of one of these: {}.\n", summaries.join("; "));
    }
    assert!(!text.is_empty(), "cannot describe {schema}");
    text
}

/// The fields of a struct or the values of an enum, on one line.
fn summary(schema: &Value) -> String {
    let mut parts = Vec::from_iter(labeled_fields(schema).into_iter().map(|(label, _)| label));
    parts.extend(items(&schema["oneOf"]).iter().map(type_name));
    if parts.is_empty() { type_name(schema) } else { parts.join(", ") }
}

fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase())
}

/// Such as `array of string`, or a link.
fn type_name(schema: &Value) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        return link(reference.trim_start_matches("#/$defs/"));
    }
    if let Some(values) = schema.get("enum").or(schema.get("const")) {
        let words = items(values).iter().map(|value| format!("`{}`", value.as_str().unwrap()));
        return Vec::from_iter(words).join(", ");
    }
    let mut names = Vec::from_iter(items(&schema["anyOf"]).iter().map(type_name));
    for kind in items(&schema["type"]) {
        names.push(match kind.as_str().unwrap() {
            "array" => format!("array of {}", type_name(&schema["items"])),
            "object" => format!("map of {}", type_name(&schema["additionalProperties"])),
            other => other.to_owned(),
        });
    }
    assert!(!names.is_empty(), "cannot describe {schema}");
    names.join(" or ")
}

/// The doc comment on one line, without the sentences about Rust code.
fn description(schema: &Value) -> String {
    let comment = schema["description"].as_str().unwrap_or_default();
    let line = Vec::from_iter(comment.split_whitespace()).join(" ").replace("Self::", "");
    let sentences = line
        .split_inclusive(". ")
        .filter(|sentence| !sentence.contains("Display") && !sentence.contains("::"));
    let text = String::from_iter(sentences);
    text.trim_end().replace("[`", "`").replace("`]", "`").replace("`None`", "`null`")
}

/// The values of a keyword that may be absent, a single value or an array.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(values) => values,
        single => std::slice::from_ref(single),
    }
}

/// One line for each schema. The descriptions are left to the page.
fn schema_file(schemas: Map<String, Value>) -> String {
    let mut without_descriptions = RecursiveTransform(|schema: &mut Schema| {
        schema.remove("description");
    });
    let mut lines = Vec::new();
    for (name, value) in schemas {
        let mut schema = Schema::try_from(value).unwrap();
        without_descriptions.transform(&mut schema);
        lines.push(format!("    {name:?}: {}", schema.as_value()));
    }
    let dialect = schemars::consts::meta_schemas::DRAFT2020_12;
    format!("{{\n  \"$schema\": {dialect:?},\n  \"$defs\": {{\n{}\n  }}\n}}\n", lines.join(",\n"))
}
