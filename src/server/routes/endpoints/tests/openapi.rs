//! Generates docs/openapi.json, which the server embeds, from the route table and the types of `api`.

use std::fs;

use ecconfigd_api::{ErrorCode, PROBLEM_JSON, Problem};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use strum::VariantArray;

use crate::endpoints::{Operation, Route, table};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/openapi.json");
const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain";

// Values for examples.
pub(crate) const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";
pub(crate) const PASSWORD: &str = "a long passphrase of your own";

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

/// Builds the OpenAPI entry of one operation.
pub(crate) struct OpenApiEntry<'a> {
    path: String,
    value: Value,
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

    /// Adds an operation with its path parameters and the errors that any request can get.
    fn add(&mut self, route: &Route, operation: &Operation) {
        let method = operation.method.name();
        let tag = route.path.split(['/', '.']).nth(1);
        let entry = OpenApiEntry {
            path: String::new(),
            value: json!({ "tags": [tag] }),
            requests: &mut self.requests,
            responses: &mut self.responses,
        };
        let entry = entry
            .documented_as(&route.path.replace('*', ""))
            .errors(&[400, 401, 403, 429, 500, 503]);
        let entry = match method {
            "GET" if !route.path.contains('{') => entry,
            "GET" => entry.errors(&[404, 409]),
            _ => entry.errors(&[404, 409, 507]),
        };

        let OpenApiEntry { path, value, .. } = (operation.openapi)(entry);
        let slot = &mut self.paths[&path][method.to_lowercase()];
        assert!(slot.is_null(), "{method} {path} is listed twice");
        *slot = value;
    }

    fn finish(mut self) -> Value {
        let problem = self.responses.subschema_for::<Problem>();
        let mut schemas = self.responses.take_definitions(true);
        for (name, schema) in self.requests.take_definitions(true) {
            let other = schemas.insert(name.clone(), schema);
            assert!(other.is_none_or(|other| other == schemas[&name]), "{name} needs two schemas");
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

impl OpenApiEntry<'_> {
    pub(crate) fn named(mut self, id: &str, summary: &str) -> Self {
        self.value["operationId"] = id.into();
        self.value["summary"] = summary.into();
        self
    }

    /// Sets the path and its parameters. Call this before adding query parameters.
    pub(crate) fn documented_as(mut self, path: &str) -> Self {
        let names = path.split('{').filter_map(|part| part.split_once('}'));
        self.value["parameters"] = names.map(|(name, _)| path_parameter(name)).collect();
        self.path = path.to_owned();
        self
    }

    pub(crate) fn description(mut self, text: &str) -> Self {
        self.value["description"] = text.into();
        self
    }

    /// Needs no authentication.
    pub(crate) fn public(mut self) -> Self {
        self.value["security"] = json!([]);
        self.value["responses"] = json!({});
        self
    }

    /// Adds an optional query parameter. A list is sent by repeating the parameter.
    pub(crate) fn query<T: JsonSchema>(self, name: &str, description: &str) -> Self {
        let schema = self.requests.subschema_for::<T>();
        self.parameter(
            json!({ "in": "query", "name": name, "description": description, "schema": schema }),
        )
    }

    pub(crate) fn required_query<T: JsonSchema>(
        self,
        name: &str,
        description: &str,
        example: Value,
    ) -> Self {
        let schema = self.requests.subschema_for::<T>();
        self.parameter(json!({
            "in": "query", "name": name, "description": description, "schema": schema,
            "required": true, "example": example,
        }))
    }

    /// Adds a query parameter whose only value is `1`.
    pub(crate) fn flag(self, name: &str, description: &str) -> Self {
        let schema = json!({ "enum": ["1"], "type": "string" });
        self.parameter(
            json!({ "in": "query", "name": name, "description": description, "schema": schema }),
        )
    }

    fn parameter(mut self, parameter: Value) -> Self {
        self.value["parameters"].as_array_mut().unwrap().push(parameter);
        self
    }

    /// Requires a JSON body. The example must be valid.
    pub(crate) fn body<T: JsonSchema + serde::de::DeserializeOwned>(self, example: Value) -> Self {
        serde_json::from_value::<T>(example.clone()).unwrap();
        let schema = self.requests.subschema_for::<T>();
        self.any_body(JSON, json!({ "schema": schema, "example": example }))
    }

    /// Accepts a JSON body, and ignores one that is not a `T`. The schema is what eccfg writes, so that `T` can share
    /// types with responses.
    pub(crate) fn lenient_body<T: JsonSchema>(mut self) -> Self {
        let schema = json!({ "anyOf": [self.responses.subschema_for::<T>(), {}] });
        self.value["requestBody"] = json!({ "content": { JSON: { "schema": schema } } });
        self
    }

    pub(crate) fn binary_body(self, media_type: &str) -> Self {
        self.any_body(media_type, json!({ "schema": { "type": "string", "format": "binary" } }))
    }

    fn any_body(mut self, media_type: &str, content: Value) -> Self {
        self.value["requestBody"] = json!({ "required": true, "content": { media_type: content } });
        self.errors(&[408, 413, 415])
    }

    pub(crate) fn returns<T: JsonSchema>(self, status: u16, description: &str) -> Self {
        let schema = self.responses.subschema_for::<T>();
        let mut operation = self.returns_other(status, description, &[]);
        operation.value["responses"][status.to_string()]["content"][JSON]["schema"] = schema.into();
        operation
    }

    /// Adds a further media type to a response.
    pub(crate) fn also_as(mut self, status: u16, media_type: &str) -> Self {
        self.value["responses"][status.to_string()]["content"][media_type] = json!({});
        self
    }

    /// Adds a response that is not JSON.
    pub(crate) fn returns_other(
        mut self,
        status: u16,
        description: &str,
        media_types: &[&str],
    ) -> Self {
        let response = &mut self.value["responses"][status.to_string()];
        response["description"] = description.into();
        for media_type in media_types {
            response["content"][media_type] = json!({});
        }
        self
    }

    pub(crate) fn errors(mut self, statuses: &[u16]) -> Self {
        for status in statuses {
            let reference = format!("#/components/responses/Error{status}");
            self.value["responses"][status.to_string()] = json!({ "$ref": reference });
        }
        self
    }
}

fn path_parameter(name: &str) -> Value {
    let (description, example) = match name {
        "subcluster" => ("The name of a subcluster, or `global`.", "default"),
        "branch" => ("A branch or tag. `boot` is the live configuration.", "boot"),
        "path" => ("A path, which may contain slashes.", "default/ecelerity.conf"),
        "proposal" => ("The name of a proposal.", "3f2a91c"),
        "recipient" => ("The public half of a key.", "age1example"),
        "node" => ("The name of a node.", "mta1"),
        "member" => ("The host name of a server.", "cm2"),
        "account" => ("The name of an account.", "netops"),
        "token" => ("The ID of a token, or `self` for the one that the request uses.", "self"),
        _ => panic!("the path parameter {name} has no description"),
    };
    json!({
        "in": "path", "name": name, "required": true, "description": description,
        "schema": { "type": "string", "minLength": 1 }, "example": example,
    })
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
fn openapi_document_is_up_to_date() {
    let mut document = Document::new();
    for route in table::all() {
        for operation in route.operations {
            document.add(route, operation);
        }
    }
    let expected = format!("{:#}\n", document.finish());
    match std::env::var_os("UPDATE") {
        Some(_) => fs::write(FILE, expected).unwrap(),
        None => assert!(
            fs::read_to_string(FILE).unwrap() == expected,
            "docs/openapi.json is stale: UPDATE=1 cargo test -p ecconfigd-routes openapi"
        ),
    }
}
