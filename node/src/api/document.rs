//! OpenAPI document: adds the parts that all operations share.
//!
//! The declarations of routes provide paths, parameters and schemas. Invariant: the schema of a
//! parameter accepts only values that the handler can parse. Descriptions state the rules that no
//! schema can: checksums, the spellings of times, and combinations of parameters.

mod access;

use axum::http::{Method, StatusCode};
use serde_json::Value;
use utoipa::openapi::{
    ContentBuilder, InfoBuilder, Object, ObjectBuilder, OpenApi, Paths, Ref, RefOr, Response,
    ResponseBuilder, SchemaFormat,
    path::{Operation, Parameter},
    schema::{Schema, Type},
};
use weft_routes::document;

use super::{
    http::params::LIMIT_MAX,
    routes::{
        dag::RATE_MAX,
        readings::{EVERY_MAX_MS, LAST_MAX},
    },
};

const PROBLEM: &str = "application/problem+json";

/// Schemas of problem documents (RFC 9457).
const PROBLEMS: [&str; 2] = ["Problem", "PaymentRequired"];

/// Status codes that every operation can return.
const ANYWHERE: [StatusCode; 2] = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT];

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/api/openapi.json");

fn generate() -> Value {
    let info = InfoBuilder::new().title("Weft node").version(crate::VERSION).description(Some(
        "Positions and cursors are valid at the answering node only. A site answers with 401 \
             or 403 to a caller that is not among the `x-principals` of an operation.",
    ));
    let mut base = OpenApi::new(info.build(), Paths::new());
    access::add_schemes(base.components.get_or_insert_default());
    document::generate(base, &super::routes::all(), |route, operation| {
        document::state_principals(operation, route.access.audience);
        if route.method == Method::GET {
            access::describe(route.access.class, operation);
        }
        responses(operation);
        for parameter in operation.parameters.iter_mut().flatten() {
            if let RefOr::T(parameter) = parameter {
                restrict(route.path, parameter);
            }
        }
    })
}

/// Adds missing descriptions, and the content type of problem documents.
fn responses(operation: &mut Operation) {
    let responses = &mut operation.responses.responses;
    for status in ANYWHERE {
        responses.entry(status.as_str().to_owned()).or_insert_with(|| RefOr::T(problem()));
    }
    for (status, response) in responses {
        let RefOr::T(response) = response else { continue };
        if response.description.is_empty() {
            response.description = meaning(status).to_owned();
        }
        let content = std::mem::take(&mut response.content);
        response.content = content
            .into_iter()
            .map(|(kind, content)| match &content {
                RefOr::T(shown) if shown.schema.as_ref().is_some_and(is_problem) => {
                    (PROBLEM.to_owned(), content)
                }
                _ => (kind, content),
            })
            .collect();
    }
}

pub(super) fn problem() -> Response {
    let content = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).build();
    ResponseBuilder::new().content(PROBLEM, content).build()
}

fn is_problem(schema: &RefOr<Schema>) -> bool {
    let RefOr::Ref(target) = schema else { return false };
    target.ref_location.rsplit('/').next().is_some_and(|name| PROBLEMS.contains(&name))
}

/// Empty for a status whose name says enough.
fn meaning(status: &str) -> &'static str {
    match status {
        "400" => "Invalid parameter",
        "401" => "Reader token missing, unknown or expired",
        "402" => "Payment required",
        "403" => "The reader token does not open this content",
        "404" => "Not found at this node",
        "503" => "Overloaded, syncing, stopping, or the store failed",
        "504" => "Timeout",
        _ => "",
    }
}

/// Restricts the schema of a parameter to valid values.
fn restrict(path: &str, parameter: &mut Parameter) {
    let schema = match (parameter.name.as_str(), path) {
        ("limit", _) => number(LIMIT_MAX as u64),
        ("rate", _) => number(RATE_MAX.into()),
        ("last", _) => number(LAST_MAX as u64),
        ("every", _) if path != "/v1/series" => number(EVERY_MAX_MS),
        ("index" | "from", _) | ("wait", "/v1/agreements/{id}/steps") => unsigned(u64::BITS),
        ("epoch", "/query") => text("^(rfc3339|n|ns|u|us|µ|ms|s|m|h|d|w|y)?$"),
        ("epoch" | "trust", _) => unsigned(u32::BITS),
        ("long" | "partial", _) => text("^(0|1|false|true)?$"),
        ("issuer", _) if path.contains("/readings") => text("^(all|t?weft1[02-9ac-hj-np-z]{58})$"),
        ("after", _) if path.ends_with("/readings") => {
            text(r"^[0-9]{1,19}(\.[0-9]{1,19}\.[0-9]{1,4}\.[0-9]{1,4})?$")
        }
        ("after", "/v1/history") => {
            text(r"^[0-9]{1,15}\.([0-3]?[0-9]{1,3}|40[0-8][0-9]|409[0-5])$")
        }
        ("after", "/v1/streams") | ("pattern", "/v1/market/offers") => {
            text(&format!("^$|{STREAM}"))
        }
        ("id", _) => text("^[0-9a-f]{64}$"),
        (
            "address" | "issuer" | "seller" | "owner" | "giver" | "receiver" | "account" | "device",
            _,
        ) => text("^t?weft1[02-9ac-hj-np-z]{58}$"),
        ("stream" | "pattern", _) => text(STREAM),
        ("kinds", _) => text(
            "^((attached|committed|certified)(,(attached|committed|certified)){0,2}|devices|\
             agreements)$",
        ),
        ("prefix", _) => text("^[0-9a-fA-F]{4,64}$"),
        ("after", "/v1/ids") => text("^(0|([0-9a-f]{2}){0,65})$"),
        ("after", "/v1/devices") => text("^(0|[0-9a-f]{64}|[0-9a-f]{128})$"),
        ("since" | "until", "/v1/ranges") => unsigned(u64::BITS),
        ("after", "/v1/market/offers" | "/v1/agreements" | "/v1/counts") => {
            text("^(0|[0-9a-f]{128})$")
        }
        (
            "after",
            "/v1/accounts/{address}/channels" | "/v1/accounts/{address}/agreements" | "/v1/grants",
        ) => text("^(0|[0-9a-f]{64})$"),
        ("after", "/v1/events") => {
            text(r"^(@[0-9]{1,19}|[0-9]{1,19}(\.[0-9]{1,19}(\.[0-9]{1,9})?)?)$")
        }
        ("Last-Event-ID", _) => text(r"^[0-9]{1,19}(\.[0-9]{1,19}(\.[0-9]{1,9})?)?$"),
        ("after", _) => text("^[0-9]{1,19}$"),
        _ => return,
    };
    parameter.schema = Some(schema.into());
}

/// Stream names: 1 to 64 bytes of UTF-8 without control characters. A pattern counts characters, so
/// it allows fewer of those that can take more bytes.
const STREAM: &str =
    r"^([ -~]{1,64}|[ -~\u00a0-\u07ff]{1,32}|[^\u0000-\u001f\u007f-\u009f]{1,16})$";

fn text(pattern: &str) -> Object {
    ObjectBuilder::new().schema_type(Type::String).pattern(Some(pattern)).build()
}

/// An integer from 1 to `most`.
fn number(most: u64) -> Object {
    let number = ObjectBuilder::new().schema_type(Type::Integer);
    number.minimum(Some(1_u64)).maximum(Some(most)).build()
}

/// An unsigned integer. The macros name the signed format, which has half of the range.
fn unsigned(bits: u32) -> Object {
    let format = Some(SchemaFormat::Custom(format!("uint{bits}")));
    let number = ObjectBuilder::new().schema_type(Type::Integer).format(format);
    number.minimum(Some(0_u64)).maximum(Some(u64::MAX >> (u64::BITS - bits))).build()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls `look` with each object in `value` and its path.
    fn each(value: &Value, at: &str, look: &mut dyn FnMut(&str, &Value)) {
        look(at, value);
        let inner: Vec<_> = match value {
            Value::Object(fields) => fields.iter().map(|(name, of)| (name.clone(), of)).collect(),
            Value::Array(items) => {
                items.iter().enumerate().map(|(index, of)| (index.to_string(), of)).collect()
            }
            _ => return,
        };
        inner.iter().for_each(|(name, of)| each(of, &format!("{at}/{name}"), look));
    }

    #[test]
    fn served_document_matches_the_declarations() {
        document::assert_current(&generate(), FILE);
    }

    #[test]
    #[ignore = "writes a file, for `cargo xtask reference`"]
    fn write_openapi() {
        document::write(&generate(), FILE);
    }

    #[test]
    fn every_reference_has_a_target_and_every_response_a_description() {
        let document = generate();
        let (mut references, mut responses) = (0, 0);
        each(&document, "", &mut |at, value| {
            if let Some(target) = value["$ref"].as_str() {
                references += 1;
                assert!(document.pointer(target.trim_start_matches('#')).is_some(), "{at}");
            }
            if let Some(answers) = value["responses"].as_object() {
                for (status, response) in answers {
                    responses += 1;
                    let is_said = response["description"].as_str().is_some_and(|it| !it.is_empty());
                    assert!(is_said, "{at}: {status}");
                    let is_refusal = status.starts_with('4');
                    // Clients of InfluxDB accept no other type.
                    let kind = if at.contains("//query/") { "application/json" } else { PROBLEM };
                    assert!(!is_refusal || response["content"][kind].is_object(), "{at}: {status}");
                }
            }
            assert!(value.get("allOf").is_none(), "{at}");
        });
        assert!(references > 50 && responses > 100, "{references}, {responses}");
    }

    #[test]
    fn names_of_streams_are_as_long_as_the_pattern_allows() {
        for name in ["x".repeat(64), "\u{7ff}".repeat(32), "\u{10ffff}".repeat(16)] {
            assert!(weft_core::tx::StreamName::parse(&name).is_ok(), "{name}");
        }
    }
}
