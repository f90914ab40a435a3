//! Tests that the OpenAPI document describes the table of routes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{OPENAPI, ROOT, table};

fn document() -> Value {
    serde_json::from_str(OPENAPI).unwrap()
}

/// The operations of the document, each with its method and path.
fn operations(document: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            found.push((format!("{} {path}", method.to_uppercase()), operation));
        }
    }
    found
}

#[test]
fn the_document_has_the_routes_and_callers_of_the_table() {
    let served = table().into_iter().map(|route| {
        format!("{} {ROOT}{} for {:?}", route.method, route.path.replace("{*", "{"), route.callers)
    });
    let served = BTreeSet::from_iter(served);
    let document = document();
    let described = operations(&document).into_iter().map(|(route, operation)| {
        format!("{route} for {}", operation["x-callers"].as_str().unwrap_or("no x-callers"))
    });
    let described = BTreeSet::from_iter(described);

    let differing = Vec::from_iter(served.symmetric_difference(&described));
    assert!(differing.is_empty(), "only in the table or only in openapi.json: {differing:#?}");
}

#[test]
fn exactly_the_routes_of_the_owner_need_a_login() {
    for (route, operation) in operations(&document()) {
        let is_of_owner = operation["x-callers"] == "Owner";
        let expected = if is_of_owner { json!([{ "login": [] }]) } else { json!([]) };
        assert_eq!(operation["security"], expected, "{route}");
    }
}

#[test]
fn each_reference_has_its_target() {
    let document = document();
    for rest in OPENAPI.split("\"#").skip(1) {
        let (pointer, _) = rest.split_once('"').unwrap();
        assert!(document.pointer(pointer).is_some(), "{pointer} is missing");
    }
}
