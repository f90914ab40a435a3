//! Security requirements of the OpenAPI document, derived from the route classes.

use utoipa::openapi::{
    Components, RefOr,
    path::Operation,
    security::{
        ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme,
    },
};

use crate::api::{document::problem, middleware::classes::RouteClass};

const HEADER: &str = "reader_token";
const QUERY: &str = "reader_token_in_query";

pub(super) fn add_schemes(components: &mut Components) {
    let about = "Token of `weft token new`; needed only if `api.readers` is `tokens`.";
    let header = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(about));
    let query = ApiKey::Query(ApiKeyValue::with_description("access_token", about));
    components.add_security_scheme(HEADER, SecurityScheme::Http(header.build()));
    components.add_security_scheme(QUERY, SecurityScheme::ApiKey(query));
}

/// Adds the schemes, and the responses 401 and 403, to a query that can need a token.
pub(super) fn describe(class: RouteClass, operation: &mut Operation) {
    let statuses: &[&str] = match class {
        RouteClass::Public | RouteClass::Paid => return,
        // These handlers list their refusals themselves.
        RouteClass::Redacted => &[],
        RouteClass::Streams | RouteClass::Content => &["401", "403"],
    };
    for status in statuses {
        let responses = &mut operation.responses.responses;
        responses.entry((*status).to_owned()).or_insert_with(|| RefOr::T(problem()));
    }
    let scheme = |name| SecurityRequirement::new(name, [""; 0]);
    // The empty requirement stands for open nodes.
    let choices = vec![SecurityRequirement::default(), scheme(HEADER), scheme(QUERY)];
    operation.security = Some(choices);
}
