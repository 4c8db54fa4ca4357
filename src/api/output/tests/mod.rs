//! Generates the reference in docs/json.md, and docs/json-schema.json, from the types and their comments.

mod commands;

use std::fs;

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use serde_json::{Map, Value};

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
const MARK: &str = "<!-- The rest of this page is generated from src/api/output/. -->\n";

#[test]
#[expect(clippy::disallowed_methods, reason = "the test reads and writes the documentation")]
fn json_reference_is_up_to_date() {
    let current = fs::read_to_string(format!("{DOCS}/json.md")).unwrap();
    let (introduction, _) = current.split_once(MARK).unwrap();
    let (reference, schemas) = generate();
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
fn generate() -> (String, Map<String, Value>) {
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

    page += "\n## Types\n\nA field that is marked with ? is absent if it does not apply.\n";
    for (name, schema) in generator.take_definitions(true) {
        page += &format!("\n### {name}\n\n{}\n{}", description(&schema), tables(&schema));
        schemas.insert(name, schema);
    }
    (page, schemas)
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

/// The fields of a struct, or the values of an enum.
fn tables(schema: &Value) -> String {
    let mut text = String::new();
    if let Some(fields) = schema["properties"].as_object() {
        text += "\n| field | type | meaning |\n|---|---|---|\n";
        for (name, field) in fields {
            let is_required = items(&schema["required"]).iter().any(|required| required == name);
            let mark = if is_required { "" } else { "?" };
            text +=
                &format!("| `{name}`{mark} | {} | {} |\n", type_name(field), description(field));
        }
    }
    if let Some(variants) = schema["oneOf"].as_array() {
        text += "\n| value | meaning |\n|---|---|\n";
        for variant in variants {
            text += &format!("| {} | {} |\n", type_name(variant), description(variant));
        }
    }
    for (index, alternative) in items(&schema["anyOf"]).iter().enumerate() {
        let start = if index == 0 { "It also has" } else { "Or it has" };
        if alternative.get("$ref").is_some() {
            text += &format!("\n{start} the fields of {}.\n", type_name(alternative));
        } else {
            text += &format!("\n{start} these fields:\n{}", tables(alternative));
        }
    }
    text
}

/// Such as `array of string`, or a link.
fn type_name(schema: &Value) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.trim_start_matches("#/$defs/");
        return format!("[{name}](#{})", name.to_lowercase());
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
    text.trim_end()
        .replace("[`", "`")
        .replace("`]", "`")
        .replace("`None`", "`null`")
        .replace('|', "\\|")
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
