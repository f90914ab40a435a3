//! OpenAPI document: adds to the declared routes their tokens, path parameters and refusals.
//!
//! Left out on purpose: schemas of payloads, of EPCIS documents and of the records of devices.

use serde_json::Value;
use utoipa::{
    PartialSchema as _,
    openapi::{
        ContentBuilder, InfoBuilder, OpenApi, Paths, Ref, RefOr, Required, ResponseBuilder,
        path::{Operation, ParameterBuilder, ParameterIn},
        security::{HttpAuthScheme, HttpBuilder, SecurityScheme},
    },
};
use weft_routes::document;

use super::{Problem, all_routes};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/front/http/openapi.json");

/// The bearer tokens, with the names under which routes require them.
const TOKENS: [(&str, &str); 4] = [
    ("device_token", "The token of a device, from `weft device new` or from a login."),
    ("operator_token", "The content of `operator.token`, beside the registry of devices."),
    ("command_token", "The token of a Grant for commands."),
    ("query_token", "The token of a reader of private streams."),
];

const REFUSALS: [(&str, &str); 2] = [
    ("4XX", "Refused; `code` has the cause, and `detail` the next step"),
    ("5XX", "The queue is full, the disk has failed, or a node or a device does not answer"),
];

fn generate() -> Value {
    let info = InfoBuilder::new().title("Weft gateway").version(env!("CARGO_PKG_VERSION")).build();
    let mut base = OpenApi::new(info, Paths::new());
    let components = base.components.get_or_insert_default();
    components.schemas.insert("Problem".to_owned(), Problem::schema());
    for (name, about) in TOKENS {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(about));
        components.add_security_scheme(name, SecurityScheme::Http(bearer.build()));
    }
    document::generate(base, &all_routes(), |route, operation| {
        document::state_principals(operation, route.access);
        add_path_parameters(route.path, operation);
        add_refusals(operation);
    })
}

/// Describes as a text each parameter of `path` that the declaration omits.
fn add_path_parameters(path: &str, operation: &mut Operation) {
    for segment in path.split('/').filter(|segment| segment.starts_with('{')) {
        let name = segment.trim_matches(['{', '*', '}']);
        let parameters = operation.parameters.get_or_insert_default();
        if parameters.iter().any(|known| matches!(known, RefOr::T(known) if known.name == name)) {
            continue;
        }
        let parameter = ParameterBuilder::new()
            .name(name)
            .parameter_in(ParameterIn::Path)
            .required(Required::True)
            .schema(Some(String::schema()));
        parameters.push(RefOr::T(parameter.build()));
    }
}

/// A refusal is a problem document, unless the declaration states another form.
fn add_refusals(operation: &mut Operation) {
    for (statuses, meaning) in REFUSALS {
        let content = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem"))).build();
        let response = ResponseBuilder::new()
            .description(meaning)
            .content("application/problem+json", content)
            .build();
        operation.responses.responses.entry(statuses.to_owned()).or_insert(RefOr::T(response));
    }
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
