//! OpenAPI document: adds the parts that all operations share, and compares the result with
//! `openapi.json`, which the site embeds.

use serde_json::Value;
use utoipa::openapi::{
    ComponentsBuilder, ContentBuilder, InfoBuilder, ObjectBuilder, OpenApiBuilder, Ref, RefOr,
    Required, ResponseBuilder, SecurityRequirement, Type,
    path::{Operation, ParameterBuilder, ParameterIn},
    security::{HttpAuthScheme, HttpBuilder, SecurityScheme},
};
use weft_routes::{Audience, Principal, document};
use weft_site_api::api::SiteProblem;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/api/openapi.json");

const ABOUT: &str = "The API of a site that `weft up` runs. Times are in ms since the Unix epoch, \
    amounts in base units, and bytes in hexadecimal.\n\n\
    The same port serves the routes of the site's node below `/v1` and at `/query`, which \
    `GET /openapi.json` describes, and those of its gateway, such as `/up` for sensors and \
    `/admin` for the registry (docs/reference/management.md). A login is valid for the node's \
    routes and for `/admin` too.\n\n\
    `x-principals` names the callers of a route. `Outsider` is anybody, and a `CodeHolder` sends \
    the secret of a ticket or of a login code. `Viewer`, `Operator` and `Owner` name the lowest \
    role of a login. From other machines, logins, links and codes work only over HTTPS.";

/// The security schemes, each with its description.
const SCHEMES: [(&str, &str); 3] = [
    ("login", "The content of local.token in the site's folder, or a token of POST /logins."),
    ("link", "The fragment of a guest's link."),
    ("hook", "The token of the payment hook."),
];

fn generate() -> Value {
    let problem = ContentBuilder::new().schema(Some(Ref::from_schema_name("SiteProblem"))).build();
    let statuses = "400: invalid; 401: no login; 403: the role is too low; 404: not found; \
        409: refused; 503: retry.";
    let refusal =
        ResponseBuilder::new().description(statuses).content("application/problem+json", problem);
    let mut components =
        ComponentsBuilder::new().schema_from::<SiteProblem>().response("Refusal", refusal);
    for (name, about) in SCHEMES {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(about));
        components = components.security_scheme(name, SecurityScheme::Http(bearer.build()));
    }
    let info = InfoBuilder::new().title("Weft site").version("1").description(Some(ABOUT));
    let base = OpenApiBuilder::new().info(info.build()).components(Some(components.build()));
    document::generate(base.build(), &super::all_routes(), |route, operation| {
        let (audience, _) = &route.access;
        describe_access(operation, audience);
        add_path_parameters(operation, route.path);
    })
}

fn describe_access(operation: &mut Operation, audience: &Audience) {
    document::state_principals(operation, audience);
    let mut choices = Vec::new();
    for principal in audience.open_to {
        let scheme = match principal {
            Principal::Viewer | Principal::Operator | Principal::Owner => "login",
            Principal::Guest => "link",
            Principal::Hook => "hook",
            _ => continue,
        };
        choices.push(SecurityRequirement::new(scheme, [""; 0]));
    }
    operation.security = Some(choices);
    let refusal = RefOr::Ref(Ref::from_response_name("Refusal"));
    operation.responses.responses.insert("default".to_owned(), refusal);
}

/// A parameter of the path is a text, unless the route declares it.
fn add_path_parameters(operation: &mut Operation, path: &str) {
    for name in path.split('/').filter_map(|it| it.strip_prefix('{')?.strip_suffix('}')) {
        let parameters = operation.parameters.get_or_insert_default();
        if parameters.iter().any(|it| matches!(it, RefOr::T(known) if known.name == name)) {
            continue;
        }
        let parameter = ParameterBuilder::new()
            .name(name)
            .parameter_in(ParameterIn::Path)
            .required(Required::True)
            .schema(Some(ObjectBuilder::new().schema_type(Type::String)));
        parameters.push(RefOr::T(parameter.build()));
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
