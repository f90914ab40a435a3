//! Route classes: the token that each route needs at a node with `api.readers = "tokens"`.
//!
//! Lists of ids count as content: a body id is a digest without a salt, against which a client
//! could test guesses of a short reading.

use axum::{
    extract::{MatchedPath, Request},
    http::Method,
};

/// Access rule of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteClass {
    /// Needs no token: posting, balances, offers, devices, Grants, modules and monitoring.
    Public,
    /// Spends money of the node, and needs the token of the market in place of a reader token.
    Paid,
    /// Posting clients need a part of the answer. The handler withholds the rest.
    Redacted,
    /// Needs a token. The handler restricts the answer to the streams of the token.
    Streams,
    /// Needs a token for all content.
    Content,
}

impl RouteClass {
    /// Returns the class of a request. An unknown path has no content, and gets its 404.
    pub(crate) fn of(request: &Request) -> Self {
        let Some(route) = request.extensions().get::<MatchedPath>() else { return Self::Public };
        Self::listed(request.method(), route.as_str()).unwrap_or(Self::Content)
    }

    /// Returns the class of a route, if the route has one.
    pub(crate) fn listed(method: &Method, route: &str) -> Option<Self> {
        if method == Method::POST && route != "/query" {
            return is_public_post(route).then_some(Self::Public);
        }
        Some(match route {
            "/" | "/market" | "/openapi.json" => Self::Public,
            "/healthz" | "/readyz" | "/ping" | "/metrics" => Self::Public,
            "/v1/status"
            | "/v1/status/history"
            | "/v1/peers"
            | "/v1/clock"
            | "/v1/genesis"
            | "/v1/network/configs/{epoch}"
            | "/v1/tips"
            | "/v1/keys/{id}"
            | "/v1/accounts/{address}"
            | "/v1/accounts/{address}/channels"
            | "/v1/accounts/{address}/recovery"
            | "/v1/devices"
            | "/v1/devices/{address}"
            | "/v1/devices/{address}/did"
            | "/v1/grants"
            | "/v1/grants/{id}"
            | "/v1/modules/{id}"
            | "/v1/selectors/{stream}"
            | "/v1/market/channels/{id}"
            | "/v1/market/currency"
            | "/v1/market/faucet" => Self::Public,
            "/v1/market/offers" | "/v1/market/offers/{id}" => Self::Redacted,
            _ if route.starts_with("/explorer/") => Self::Public,
            "/v1/market/streams/{id}/live" => Self::Paid,
            "/v1/accounts/{address}/locks" | "/v1/ids" => Self::Redacted,
            "/v1/bodies/{id}" | "/v1/transactions/{id}" | "/v1/commits/latest" | "/v1/network" => {
                Self::Redacted
            }
            "/query"
            | "/v1/access"
            | "/v1/counts"
            | "/v1/ranges"
            | "/v1/events"
            | "/v1/proofs/{id}"
            | "/v1/readings"
            | "/v1/readings.csv"
            | "/v1/series"
            | "/v1/streams"
            | "/v1/streams/{stream}/readings" => Self::Streams,
            "/v1/transactions"
            | "/v1/commits/{index}"
            | "/v1/history"
            | "/v1/proofs/objects/account/{address}"
            | "/v1/proofs/objects/device/{address}"
            | "/v1/proofs/objects/grant/{id}"
            | "/v1/proofs/objects/agreement/{id}"
            | "/v1/proofs/reading/{id}"
            | "/v1/market/offers/{id}/seller"
            | "/v1/agreements"
            | "/v1/agreements/{id}"
            | "/v1/agreements/{id}/steps"
            | "/v1/accounts/{address}/agreements"
            | "/v1/devices/{address}/history"
            | "/v1/evidence"
            | "/v1/second-history"
            | "/v1/dag"
            | "/v1/accounts/{address}/history"
            | "/v1/accounts/{address}/statement"
            | "/v1/accounts/{address}/statement.csv"
            | "/v1/accounts/{address}/received" => Self::Content,
            _ => return None,
        })
    }
}

fn is_public_post(route: &str) -> bool {
    let submits = matches!(
        route,
        "/v1/transactions" | "/v1/transactions/batch" | "/v1/bodies" | "/v1/bodies/batch"
    );
    // These handlers require a signature: of the node key, or of the receiver of a Grant.
    let is_signed = matches!(
        route,
        "/v1/network/recovery"
            | "/v1/network/recovery/dismissal"
            | "/v1/clock/accept"
            | "/v1/access/tokens"
    );
    // A key is checked against the ledger.
    let is_key = route == "/v1/accounts/{address}/key";
    submits || is_signed || is_key || route == "/v1/market/faucet/{address}"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_has_a_class() {
        let paths = serde_json::to_value(crate::api::routes::all().into_openapi().paths).unwrap();
        let paths = paths.as_object().unwrap();
        assert!(paths.len() > 25);
        for (route, operations) in paths {
            for method in operations.as_object().unwrap().keys() {
                let method = method.to_uppercase().parse().unwrap();
                let class = RouteClass::listed(&method, route);
                assert!(class.is_some(), "add {method} {route} to RouteClass::listed");
            }
        }
        assert_eq!(RouteClass::listed(&Method::GET, "/v1/new"), None);
    }
}
