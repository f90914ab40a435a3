//! Tests that the OpenAPI document describes the table of routes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{OPENAPI, Route, routes};
use crate::access::table::{self, Principal};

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

/// The values of `x-callers` and `x-role` that follow from the table of access.
fn callers(route: &str) -> String {
    let row = table::row_of(route);
    let row = row.unwrap_or_else(|| panic!("{route} is closed; give it a row in access/table.rs"));
    match row.role() {
        Some(role) => format!("Owner {role}"),
        None if row.has(Principal::Outsider) => "Anybody".to_owned(),
        None => "CodeHolder".to_owned(),
    }
}

#[test]
fn routes_table_and_document_agree() {
    let served = Vec::from_iter(routes().iter().map(Route::name));
    let listed = table::http_routes().filter(|(_, path, _)| path.starts_with("/site/"));
    let listed = listed.map(|(method, path, _)| format!("{method} {path}"));
    let unserved = Vec::from_iter(listed.filter(|route| !served.contains(route)));
    assert!(unserved.is_empty(), "only in the table of access: {unserved:?}");

    let served = BTreeSet::from_iter(served.iter().map(|it| format!("{it} for {}", callers(it))));
    let document = document();
    let described = operations(&document).into_iter().map(|(route, operation)| {
        match operation["x-callers"].as_str().unwrap_or("no x-callers") {
            "Owner" => {
                format!("{route} for Owner {}", operation["x-role"].as_str().unwrap_or("owner"))
            }
            callers => format!("{route} for {callers}"),
        }
    });
    let described = BTreeSet::from_iter(described);

    let differing = Vec::from_iter(served.symmetric_difference(&described));
    assert!(differing.is_empty(), "only in the table or only in openapi.json: {differing:#?}");
}

#[test]
fn exactly_the_routes_for_logins_state_that_security() {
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
