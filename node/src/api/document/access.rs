//! Security requirements of the OpenAPI document, derived from the route classes.

use axum::http::Method;
use utoipa::openapi::{
    OpenApi, RefOr,
    security::{
        ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme,
    },
};

use crate::api::{document::problem, middleware::classes::RouteClass};

const HEADER: &str = "reader_token";
const QUERY: &str = "reader_token_in_query";

/// Adds the security schemes, and the responses 401 and 403 to each route that can return them.
pub(super) fn describe(openapi: &mut OpenApi) {
    let about = "Token of `weft token new`; needed only if `api.readers` is `tokens`.";
    let header = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(about));
    let query = ApiKey::Query(ApiKeyValue::with_description("access_token", about));
    let components = openapi.components.get_or_insert_default();
    components.add_security_scheme(HEADER, SecurityScheme::Http(header.build()));
    components.add_security_scheme(QUERY, SecurityScheme::ApiKey(query));
    for (route, item) in &mut openapi.paths.paths {
        let Some(operation) = &mut item.get else { continue };
        let statuses: &[&str] = match RouteClass::listed(&Method::GET, route) {
            Some(RouteClass::Public | RouteClass::Paid) => continue,
            // These handlers list their refusals themselves.
            Some(RouteClass::Redacted) => &[],
            Some(RouteClass::Streams | RouteClass::Content) | None => &["401", "403"],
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
}
