//! Generates docs/openapi.json, which the server embeds. It is a test, so that the programs do not contain the schemas' code.
//!
//! The schemas and their descriptions come from this crate's types, and the URLs from [`operations`].

mod operations;

use std::fs;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use strum::VariantArray;

use crate::{ErrorCode, PROBLEM_JSON, Problem};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json");
const JSON: &str = "application/json";
const TEXT: &str = "text/plain";

const INTRODUCTION: &str = "The API of the configuration server. docs/http.md explains it. Later versions may add \
    fields and enum values to any response. An absent field means the same as `null`. A request body with an unknown \
    field is rejected. With the query `?consistent`, a response includes every change that any member has acknowledged.";

/// The document while operations are being added.
struct Document {
    paths: Value,
    /// A field with a default is optional in a request, but always present in a response.
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

/// Adds details to one operation.
struct Operation<'a> {
    value: &'a mut Value,
    requests: &'a mut SchemaGenerator,
    responses: &'a mut SchemaGenerator,
}

impl Document {
    fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        let requests = settings.clone().for_deserialize().into_generator();
        Self { paths: json!({}), requests, responses: settings.for_serialize().into_generator() }
    }

    /// Adds an operation with its path parameters and the errors that any request can get. `request` is the method and
    /// the path.
    fn add(&mut self, id: &str, request: &str, summary: &str) -> Operation<'_> {
        let (method, path) = request.split_once(' ').unwrap();
        let value = &mut self.paths[path][method.to_lowercase()];
        assert!(value.is_null(), "{request} is listed twice");
        let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        let parameters: Vec<_> = names.map(operations::path_parameter).collect();
        let tag = path.split(['/', '.']).nth(1);
        *value = json!({ "operationId": id, "summary": summary, "tags": [tag], "parameters": parameters });
        let operation =
            Operation { value, requests: &mut self.requests, responses: &mut self.responses };
        let operation = operation.errors(&[400, 401, 403, 429, 500, 503]);
        match method {
            "GET" if parameters.is_empty() => operation,
            "GET" => operation.errors(&[404, 409]),
            _ => operation.errors(&[404, 409, 507]),
        }
    }

    fn finish(mut self) -> Value {
        let problem = self.responses.subschema_for::<Problem>();
        let mut schemas = self.responses.take_definitions(true);
        for (name, schema) in self.requests.take_definitions(true) {
            let other = schemas.insert(name.clone(), schema);
            assert!(other.is_none_or(|it| it == schemas[&name]), "{name} needs two schemas");
        }
        // `Problem::document` adds these.
        let properties = &mut schemas["Problem"]["properties"];
        properties["type"] =
            json!({ "type": "string", "description": "`urn:ecconfigd:error:` and the code." });
        properties["title"] = json!({ "type": "string", "description": "What the code means." });
        let mut schemas = Value::Object(schemas);
        adapt_descriptions(&mut schemas);
        json!({
            "openapi": "3.1.0",
            "info": { "title": "ecconfigd", "version": env!("CARGO_PKG_VERSION"), "description": INTRODUCTION },
            "security": [{ "token": [] }, { "password": [] }],
            "paths": self.paths,
            "components": {
                "schemas": schemas,
                "responses": error_responses(&problem),
                "securitySchemes": {
                    "token": { "type": "http", "scheme": "bearer", "description": "An API token." },
                    "password": { "type": "http", "scheme": "basic", "description": "An account's password or token." },
                },
            },
        })
    }
}

impl Operation<'_> {
    fn description(self, text: &str) -> Self {
        self.value["description"] = text.into();
        self
    }

    /// Needs no authentication.
    fn public(self) -> Self {
        self.value["security"] = json!([]);
        self.value["responses"] = json!({});
        self
    }

    /// Adds an optional query parameter. A list is sent by repeating the parameter.
    fn query<T: JsonSchema>(self, name: &str, description: &str) -> Self {
        let schema = self.requests.subschema_for::<T>();
        self.parameter(
            json!({ "in": "query", "name": name, "description": description, "schema": schema }),
        )
    }

    fn required_query<T: JsonSchema>(self, name: &str, description: &str, example: Value) -> Self {
        let schema = self.requests.subschema_for::<T>();
        self.parameter(json!({
            "in": "query", "name": name, "description": description, "schema": schema,
            "required": true, "example": example,
        }))
    }

    /// Adds a query parameter whose only value is `1`.
    fn flag(self, name: &str, description: &str) -> Self {
        let schema = json!({ "enum": ["1"], "type": "string" });
        self.parameter(
            json!({ "in": "query", "name": name, "description": description, "schema": schema }),
        )
    }

    fn parameter(self, parameter: Value) -> Self {
        self.value["parameters"].as_array_mut().unwrap().push(parameter);
        self
    }

    /// Requires a JSON body. The example must be valid.
    fn body<T: JsonSchema + serde::de::DeserializeOwned>(self, example: Value) -> Self {
        serde_json::from_value::<T>(example.clone()).unwrap();
        let schema = self.requests.subschema_for::<T>();
        self.any_body(JSON, json!({ "schema": schema, "example": example }))
    }

    /// Accepts a JSON body, and ignores one that is not a `T`. The schema is what eccfg writes, so that `T` can share
    /// types with responses.
    fn lenient_body<T: JsonSchema>(self) -> Self {
        let schema = json!({ "anyOf": [self.responses.subschema_for::<T>(), {}] });
        self.value["requestBody"] = json!({ "content": { JSON: { "schema": schema } } });
        self
    }

    fn binary_body(self, media_type: &str) -> Self {
        self.any_body(media_type, json!({ "schema": { "type": "string", "format": "binary" } }))
    }

    fn any_body(self, media_type: &str, content: Value) -> Self {
        self.value["requestBody"] = json!({ "required": true, "content": { media_type: content } });
        self.errors(&[408, 413, 415])
    }

    fn returns<T: JsonSchema>(self, status: u16, description: &str) -> Self {
        let schema = self.responses.subschema_for::<T>();
        let operation = self.returns_other(status, description, &[]);
        operation.value["responses"][status.to_string()]["content"][JSON]["schema"] = schema.into();
        operation
    }

    /// Adds a response that is not JSON, or further media types of one that is.
    fn returns_other(self, status: u16, description: &str, media_types: &[&str]) -> Self {
        let response = &mut self.value["responses"][status.to_string()];
        response["description"] = description.into();
        for media_type in media_types {
            response["content"][media_type] = json!({});
        }
        self
    }

    fn errors(self, statuses: &[u16]) -> Self {
        for status in statuses {
            let reference = format!("#/components/responses/Error{status}");
            self.value["responses"][status.to_string()] = json!({ "$ref": reference });
        }
        self
    }
}

/// One response for each status, which lists its codes.
fn error_responses(problem: &Schema) -> Map<String, Value> {
    let codes = || ErrorCode::VARIANTS.iter().filter(|code| **code != ErrorCode::Unknown);
    let response = |status| {
        let own = codes().filter(|code| code.status() == status);
        let lines: Vec<_> = own.map(|code| format!("- `{code}`: {}", code.title())).collect();
        let content = json!({ PROBLEM_JSON: { "schema": problem }, TEXT: {} });
        (format!("Error{status}"), json!({ "description": lines.join("\n"), "content": content }))
    };
    codes().map(|code| response(code.status())).collect()
}

/// Removes what only rustdoc understands from the doc comments.
fn adapt_descriptions(value: &mut Value) {
    if let Some(Value::String(text)) = value.get_mut("description") {
        *text = text.replace("`None`", "`null`").replace("[`", "`").replace("`]", "`");
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(adapt_descriptions),
        Value::Object(fields) => fields.values_mut().for_each(adapt_descriptions),
        _ => {}
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "this test maintains a file")]
fn openapi_document_is_up_to_date() {
    let mut document = Document::new();
    operations::add_all(&mut document);
    let expected = format!("{:#}\n", document.finish());
    match std::env::var_os("UPDATE") {
        Some(_) => fs::write(FILE, expected).unwrap(),
        None => assert!(
            fs::read_to_string(FILE).unwrap() == expected,
            "docs/openapi.json is stale: UPDATE=1 cargo test -p ecconfigd-api openapi"
        ),
    }
}
