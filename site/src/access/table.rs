//! Table of access: the principals to which each route of a site is open.
//!
//! It follows from the declarations of the site, the node and the gateway, and the manual's table
//! follows from it.
//!
//! Invariant: a route that nobody declares, or that has no principal, is closed.

use std::{collections::BTreeMap, sync::LazyLock};

use axum::http::Method;
use weft_routes::{
    Audience, Principal,
    audiences::{PAGE_FILES, PAGES},
};

use super::audiences::OWN_PAYMENTS;
use crate::api;

/// The routes that the front answers itself.
const FRONT_ROUTES: [(&str, Audience); 6] = [
    ("GET /", PAGES),
    ("GET /console", PAGES),
    ("GET /guest", PAGES),
    ("GET /explorer", PAGES),
    ("GET /explorer/{*file}", PAGE_FILES),
    ("GET /v1/market/payments/{commit}", OWN_PAYMENTS),
];

/// The routes of one audience. Each route is a method and a path; `*` stands for all methods.
pub(crate) struct Row {
    /// The purpose, for the manual and for refusals.
    pub(crate) subject: &'static str,
    pub(crate) open_to: &'static [Principal],
    pub(crate) routes: Vec<String>,
}

/// The rows, in the order of their principals.
pub(crate) static TABLE: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let mut by_audience = BTreeMap::<_, Vec<String>>::new();
    for (route, Audience { subject, open_to }) in declared_routes() {
        let routes = by_audience.entry((open_to, subject)).or_default();
        // Some routes, such as `/metrics`, belong to more than one part.
        if !routes.contains(&route) {
            routes.push(route);
        }
    }
    let row = |((open_to, subject), routes)| Row { subject, open_to, routes };
    by_audience.into_iter().map(row).collect()
});

fn declared_routes() -> Vec<(String, Audience)> {
    let mut routes = Vec::new();
    for (route, audience) in FRONT_ROUTES {
        routes.push((route.to_owned(), audience));
    }
    let of_parts = weft_node::route_audiences().into_iter().chain(weft_gateway::route_audiences());
    for (method, path, audience) in of_parts {
        let method = if takes_all_methods(path, audience) { "*" } else { method.as_str() };
        routes.push((format!("{method} {path}"), *audience));
    }
    for (route, audience) in weft_gateway::hosted::device_routes() {
        routes.push((route, *audience));
    }
    for route in api::all_routes() {
        let (audience, _) = route.access;
        routes.push((format!("{} {}", route.method, route.path), audience));
    }
    routes
}

/// Whether the front leaves the refusal of a wrong method to the node or the gateway. They word it
/// for devices, for the senders of commands, and for clients of InfluxDB.
fn takes_all_methods(path: &str, audience: &Audience) -> bool {
    audience.open_to.contains(&Principal::Device)
        || audience.open_to.contains(&Principal::CommandSender)
        || path == "/query"
        || path.starts_with("/api/")
}

/// The methods of one path, each with its row.
type Methods = Vec<(&'static str, &'static Row)>;

/// The library is that of axum's routers, so both select the same route for each path.
static PATHS: LazyLock<matchit::Router<Methods>> = LazyLock::new(|| {
    let mut by_path = BTreeMap::<_, Methods>::new();
    for (method, path, row) in http_routes() {
        by_path.entry(path).or_default().push((method, row));
    }
    let mut paths = matchit::Router::new();
    for (path, methods) in by_path {
        paths.insert(path, methods).expect("the paths of the table do not conflict");
    }
    paths
});

/// The reason for which a request has no row.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unlisted {
    Path,
    /// The path has only these methods.
    Method(Vec<&'static str>),
}

/// Finds the row of an HTTP request.
pub(crate) fn find(method: &Method, path: &str) -> Result<&'static Row, Unlisted> {
    let methods = PATHS.at(path).map_err(|_| Unlisted::Path)?.value;
    let wanted = if method == Method::HEAD { "GET" } else { method.as_str() };
    let found = methods.iter().find(|(method, _)| [wanted, "*"].contains(method));
    let others = || Unlisted::Method(methods.iter().map(|(method, _)| *method).collect());
    found.map(|(_, row)| *row).ok_or_else(others)
}

/// Whether exactly this route, such as `CoAP /up/…`, is open to any principal.
pub(crate) fn is_open(route: &str) -> bool {
    TABLE.iter().any(|row| !row.open_to.is_empty() && row.routes.iter().any(|it| it == route))
}

/// Method, path and row of each HTTP route.
pub(crate) fn http_routes() -> impl Iterator<Item = (&'static str, &'static str, &'static Row)> {
    let all = TABLE.iter().flat_map(|row| row.routes.iter().map(move |route| (route, row)));
    all.filter_map(|(route, row)| {
        let (method, path) = route.split_once(' ')?;
        (!["MQTT", "CoAP"].contains(&method)).then_some((method, path, row))
    })
}
