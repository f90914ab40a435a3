//! OpenAPI documents: joins the documentation of a server's routes. Only tests use this module.
//!
//! Invariants: each operation has its own id, each response a description, each name one schema,
//! and each reference a target.

mod flat;

use std::collections::{BTreeMap, BTreeSet};

use axum::http::{Method, StatusCode};
use serde_json::Value;
use utoipa::{
    __dev::{SchemaReferences, Tags},
    openapi::{
        Content, HttpMethod, KnownFormat, ObjectBuilder, OpenApi, RefOr, Schema, SchemaFormat,
        Type, path::Operation,
    },
};

use crate::{Audience, Route};

const OCTETS: &str = "application/octet-stream";

/// The documentation of one route.
pub struct Description {
    operation: Operation,
    /// The schemas to which the operation refers, directly or through others.
    schemas: Vec<(String, RefOr<Schema>)>,
}

impl Description {
    /// Collects what `utoipa::path` has implemented for `P`.
    // `derive(OpenApi)` calls the same traits, but generates a whole document for each route.
    pub fn of<P: utoipa::Path + SchemaReferences + Tags<'static>>() -> Self {
        let mut schemas = Vec::new();
        <P as SchemaReferences>::schemas(&mut schemas);
        let mut operation = P::operation();
        operation.tags = Some(P::tags().into_iter().map(str::to_owned).collect());
        Self { operation, schemas }
    }
}

/// Adds the documented `routes` to `base`, which has the title and the security schemes.
///
/// `complete` adds to each operation what the server's operations share. A response that has no
/// description after that gets the name of its status.
///
/// # Panics
/// If two different schemas have one name, or if a reference has no target.
pub fn generate<S, A>(
    mut base: OpenApi,
    routes: &[Route<S, A>],
    complete: impl Fn(&Route<S, A>, &mut Operation),
) -> Value {
    let mut operations = Vec::new();
    let mut schemas = Vec::new();
    for route in routes {
        let Some(describe) = route.describe else { continue };
        let mut description = describe();
        complete(route, &mut description.operation);
        operations.push((&route.method, route.path, description.operation));
        schemas.append(&mut description.schemas);
    }
    add_operations(&mut base, operations);
    add_schemas(&mut base, schemas);
    let mut document = serde_json::to_value(base).expect("a document is JSON");
    if let Some(Value::Object(schemas)) = document.pointer_mut("/components/schemas") {
        flat::flatten(schemas);
    }
    assert_targets(&document, &document);
    document
}

/// Lists in `x-principals` who may call the operation at a site.
pub fn state_principals(operation: &mut Operation, audience: &Audience) {
    let names = audience.open_to.iter().map(|principal| format!("{principal:?}"));
    let extensions = operation.extensions.get_or_insert_default();
    extensions.insert("x-principals".to_owned(), names.collect());
}

/// Compares `document` with the file that the server embeds.
///
/// # Panics
/// If the file is outdated.
pub fn assert_current(document: &Value, file: &str) {
    let is_current = std::fs::read_to_string(file).is_ok_and(|stored| stored == text(document));
    assert!(is_current, "{file} is outdated; run `cargo xtask reference`");
}

/// Writes the file that the server embeds.
///
/// # Panics
/// If the file cannot be written.
pub fn write(document: &Value, file: &str) {
    std::fs::write(file, text(document)).expect("the source tree is writable");
}

fn text(document: &Value) -> String {
    format!("{document:#}\n")
}

fn add_operations(document: &mut OpenApi, operations: Vec<(&Method, &str, Operation)>) {
    let mut uses = BTreeMap::<String, usize>::new();
    for (_, _, operation) in &operations {
        *uses.entry(handler_name(operation)).or_default() += 1;
    }
    for (method, path, mut operation) in operations {
        let method = method.as_str().to_lowercase();
        let name = handler_name(&operation);
        let is_unique = uses.get(&name) == Some(&1);
        operation.operation_id = Some(if is_unique { name } else { route_name(&method, path) });
        add_defaults(&mut operation);
        let method: HttpMethod =
            serde_json::from_value(method.into()).expect("OpenAPI knows the method");
        // OpenAPI has no syntax for a parameter that spans segments.
        document.paths.add_path_operation(path.replace("{*", "{"), vec![method], operation);
    }
}

/// The name of the handler, without its module.
fn handler_name(operation: &Operation) -> String {
    let path = operation.operation_id.as_deref().unwrap_or_default();
    path.rsplit(':').next().unwrap_or(path).trim().to_owned()
}

/// The id of an operation whose handler shares its name, such as `get_v1_alarms_name`.
fn route_name(method: &str, path: &str) -> String {
    let mut words = vec![method];
    words.extend(path.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    words.join("_")
}

fn add_defaults(operation: &mut Operation) {
    if let Some(RefOr::T(body)) = &mut operation.request_body {
        mark_binary(body.content.get_mut(OCTETS));
    }
    for (status, response) in &mut operation.responses.responses {
        let RefOr::T(response) = response else { continue };
        if response.description.is_empty() {
            response.description = status_name(status).to_owned();
        }
        mark_binary(response.content.get_mut(OCTETS));
    }
}

/// utoipa describes bytes as a list of numbers.
fn mark_binary(content: Option<&mut RefOr<Content>>) {
    if let Some(RefOr::T(content)) = content {
        let binary = Some(SchemaFormat::KnownFormat(KnownFormat::Binary));
        let bytes = ObjectBuilder::new().schema_type(Type::String).format(binary);
        content.schema = Some(bytes.build().into());
    }
}

fn status_name(status: &str) -> &'static str {
    match status.parse::<StatusCode>() {
        Ok(StatusCode::OK) => "Success",
        Ok(status) => status.canonical_reason().unwrap_or("See the content"),
        Err(_) => "See the content",
    }
}

fn add_schemas(document: &mut OpenApi, schemas: Vec<(String, RefOr<Schema>)>) {
    let named = &mut document.components.get_or_insert_default().schemas;
    let mut ambiguous = BTreeSet::new();
    for (name, schema) in schemas {
        if named.get(&name).is_some_and(|other| *other != schema) {
            ambiguous.insert(name.clone());
        }
        named.insert(name, schema);
    }
    assert!(ambiguous.is_empty(), "types share the names {ambiguous:?}; use `schema(as = ..)`");
}

fn assert_targets(part: &Value, document: &Value) {
    match part {
        Value::Object(fields) => {
            if let Some(Value::String(target)) = fields.get("$ref") {
                let exists = document.pointer(target.trim_start_matches('#')).is_some();
                assert!(exists, "the document lacks {target}");
            }
            for field in fields.values() {
                assert_targets(field, document);
            }
        }
        Value::Array(items) => {
            for item in items {
                assert_targets(item, document);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::audiences::PAGE_FILES;

    async fn list() {}

    async fn upload() {}

    #[test]
    fn declarations_become_operations_with_unique_ids() {
        let mut routes: Vec<Route<(), &Audience>> = crate::routes! {
            tag "files";

            /// Lists files.
            ///
            /// The oldest comes first.
            get "/files" => list, &PAGE_FILES, (responses((status = 200), (status = 404)));

            /// Lists a folder.
            get "/files/{*path}" => list, &PAGE_FILES, ();

            /// Stores a file.
            put "/files/{*path}" => upload, &PAGE_FILES, (
                request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            );
        };
        routes.push(Route::new("get", "/", list, &PAGE_FILES));
        let document = generate(OpenApi::default(), &routes, |route, operation| {
            state_principals(operation, route.access);
        });
        let paths = &document["paths"];
        assert!(paths.get("/").is_none());
        let expected = json!({
            "operationId": "get_files",
            "summary": "Lists files.",
            "description": "The oldest comes first.",
            "tags": ["files"],
            "responses": {
                "200": { "description": "Success" },
                "404": { "description": "Not Found" },
            },
            "x-principals": ["Outsider", "Buyer"],
        });
        assert_eq!(paths["/files"]["get"], expected);
        let folder = &paths["/files/{path}"];
        assert_eq!(folder["get"]["operationId"], "get_files_path");
        assert_eq!(folder["put"]["operationId"], "upload");
        assert_eq!(folder["put"]["requestBody"]["content"][OCTETS]["schema"]["format"], "binary");
    }
}
