//! Tests that each route of node and gateway has a row, and that the manual has the table.

use std::{collections::BTreeSet, fs, path::Path};

use axum::http::Method;
use weft_node::TokenReach;
use weft_sdk::site::credentials::LoginRole;

use super::{
    caller::{Admission, Caller},
    table::{Principal, TABLE, Unlisted, find, http_routes, row_of},
};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/site-routes.md");
const GATEWAY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../gateway/src/front");
const NODE_DOCUMENT: &str = include_str!("../../../node/src/api/openapi.json");

/// A path without the names of its parameters.
fn shape(path: &str) -> String {
    let segments = path.split('/').map(|it| if it.starts_with('{') { "{}" } else { it });
    Vec::from_iter(segments).join("/")
}

#[test]
fn each_route_of_the_node_has_a_row() {
    let listed = BTreeSet::from_iter(http_routes().map(|(method, path, _)| (method, shape(path))));
    let document: serde_json::Value = serde_json::from_str(NODE_DOCUMENT).unwrap();
    for (path, operations) in document["paths"].as_object().unwrap() {
        // The node also accepts a name whose slashes are not encoded.
        let path = shape(&path.replace("{stream}/readings", "{*stream}"));
        for method in operations.as_object().unwrap().keys().map(|it| it.to_uppercase()) {
            let has = |method| listed.contains(&(method, path.clone()));
            assert!(has(&method) || has("*"), "{method} {path} is closed; give it a row");
        }
    }
}

/// The source text of the gateway's HTTP routes. A router of axum cannot list its paths.
fn gateway_source() -> String {
    let files = fs::read_dir(Path::new(GATEWAY).join("http")).unwrap().map(|it| it.unwrap().path());
    let files = files.filter(|path| path.is_file()).chain([Path::new(GATEWAY).join("http.rs")]);
    files.map(|path| fs::read_to_string(path).unwrap()).collect()
}

#[test]
fn each_route_of_the_gateway_has_a_row() {
    let listed = BTreeSet::from_iter(http_routes().map(|(_, path, _)| shape(path)));
    let source = gateway_source();
    let mut computed = Vec::new();
    for start in [".route(", ".nest(", "Route::new(Method::"] {
        for call in source.split(start).skip(1) {
            let mut arguments = call.split(',').map(str::trim);
            let path = arguments.nth(usize::from(start.starts_with("Route"))).unwrap();
            match path.strip_prefix('"').and_then(|path| path.strip_suffix('"')) {
                Some(path) => assert!(listed.contains(&shape(path)), "{path} is closed"),
                None => computed.push(path),
            }
        }
    }
    computed.sort_unstable();
    // One row has all of EPCIS, one the other query languages, and `route` is a `Route::new`.
    assert_eq!(computed, ["epcis::ROOT", "path", "route.path"], "give the new paths rows");

    for route in weft_gateway::hosted::device_routes() {
        assert!(row_of(&route).is_some(), "{route} is closed; give it a row");
    }
}

#[test]
fn no_route_has_two_rows() {
    let mut seen = BTreeSet::new();
    for route in TABLE.iter().flat_map(|row| row.routes) {
        assert!(seen.insert(shape(route)), "{route}");
    }
    for (_, path, _) in http_routes().filter(|(method, ..)| *method == "*") {
        assert_eq!(http_routes().filter(|(_, other, _)| *other == path).count(), 1, "{path}");
    }
}

#[test]
fn a_request_without_a_row_is_closed_to_everybody() {
    for path in ["/v1/new", "/site/v1/new", "/new", "/v1/peers/", "//v1/peers", "/v1/%70eers"] {
        assert_eq!(find(&Method::GET, path).err(), Some(Unlisted::Path), "{path}");
    }
    assert_eq!(find(&Method::PUT, "/v1/peers").err(), Some(Unlisted::Method(vec!["GET"])));
}

#[test]
fn each_caller_gets_its_own_routes_and_no_higher_ones() {
    use Admission::{Login, Unchanged, Visitor};

    let outsider = Caller::default();
    let buyer = Caller { finds_shop_open: true, ..outsider };
    let local = Caller { is_local: true, ..buyer };
    let reader = Caller { reader: Some(TokenReach::Streams), ..outsider };
    let [viewer, operator, owner] = LoginRole::ALL.map(|it| Caller { role: Some(it), ..outsider });
    let hook = Caller { is_hook: true, ..outsider };
    let local_reader = Caller { reader: Some(TokenReach::All), ..local };
    let local_viewer = Caller { is_local: true, ..viewer };
    for (caller, route, expected) in [
        (outsider, "GET /healthz", Some(Unchanged)),
        (outsider, "GET /v1/status", None),
        (outsider, "POST /v1/bodies", None),
        (buyer, "POST /v1/bodies", Some(Visitor)),
        (buyer, "HEAD /metrics", None),
        (buyer, "GET /v1/devices", None),
        (local, "POST /v1/bodies", Some(Visitor)),
        (local, "GET /metrics", Some(Visitor)),
        (local, "GET /v1/devices", None),
        (local, "GET /v1/devices/any", None),
        (local, "GET /v1/grants", None),
        (local, "GET /v1/peers", None),
        (local_reader, "GET /metrics", Some(Unchanged)),
        (local, "GET /v1/readings", None),
        (local, "GET /admin/devices", None),
        (reader, "GET /v1/streams/hall/temp/readings", Some(Unchanged)),
        (reader, "GET /metrics", None),
        (reader, "POST /v1/transactions", None),
        (viewer, "GET /site/v1/series", Some(Login)),
        (viewer, "POST /site/v1/commands", None),
        (viewer, "POST /dn/door/pairing", Some(Unchanged)),
        (local_viewer, "POST /v1/bodies", Some(Visitor)),
        (operator, "POST /site/v1/commands", Some(Login)),
        (operator, "POST /site/v1/keys/owner/signatures", None),
        (operator, "GET /site/v1/backup", None),
        (operator, "POST /site/v1/login-codes", None),
        (operator, "PUT /admin/devices/door", None),
        (owner, "POST /site/v1/payments", Some(Login)),
        (operator, "POST /site/v1/credits", None),
        (hook, "POST /site/v1/credits", Some(Unchanged)),
        (hook, "GET /site/v1/credits", None),
        (hook, "POST /site/v1/credits/decisions", None),
    ] {
        let (method, path) = route.split_once(' ').unwrap();
        let row = find(&method.parse().unwrap(), path).unwrap();
        assert_eq!(caller.admission(row), expected, "{route} for {caller:?}");
    }
}

fn name_of(principal: Principal) -> &'static str {
    match principal {
        Principal::Outsider => "anybody",
        Principal::Buyer => "buyer",
        Principal::Local => "local network",
        Principal::Reader => "reader token",
        Principal::FullReader => "reader token with `--all`",
        Principal::Inside => "the site itself",
        Principal::Hook => "token of the payment hook",
        Principal::Login(role) => role.name(),
        Principal::CodeHolder => "ticket or login code",
        Principal::Guest => "link",
        Principal::Device => "device token",
        Principal::CommandSender => "command token or signature",
        Principal::QueryHolder => "query token",
    }
}

fn page() -> String {
    let mut text =
        "<!-- Generated by `cargo xtask reference` from site/src/access/table.rs. -->\n\n\
        # Who can call what at a site\n\n\
        A site closes each route that this table does not open. A role includes the lower ones: \
        viewer, operator, owner.\n\
        [Access to a site](site-access.md) explains the callers. `*` stands for all methods.\n\n\
        | Purpose | Open to | Routes |\n|---|---|---|\n"
            .to_owned();
    for row in TABLE {
        let callers = Vec::from_iter(row.open_to.iter().copied().map(name_of)).join(", ");
        let routes = Vec::from_iter(row.routes.iter().map(|route| format!("`{route}`")));
        text += &format!("| {} | {callers} | {} |\n", row.subject, routes.join(", "));
    }
    text
}

#[test]
fn the_manual_has_the_table() {
    assert!(fs::read_to_string(PAGE).unwrap() == page(), "run `cargo xtask reference`");
}

#[test]
#[ignore = "writes a file"]
fn write_routes_page() {
    fs::write(PAGE, page()).unwrap();
}
