//! Tests of the decisions that follow from the table, and that the manual has the table.

use std::{collections::BTreeSet, fs};

use axum::http::Method;
use weft_node::TokenReach;
use weft_routes::Principal;
use weft_site_api::credentials::LoginRole;

use super::{
    caller::{Admission, Caller},
    table::{Row, TABLE, Unlisted, find, http_routes},
};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/site-routes.md");

/// A path without the names of its parameters.
fn shape(path: &str) -> String {
    let segments = path.split('/').map(|it| if it.starts_with('{') { "{}" } else { it });
    Vec::from_iter(segments).join("/")
}

#[test]
fn no_route_has_two_rows() {
    let mut seen = BTreeSet::new();
    for route in TABLE.iter().flat_map(|row| &row.routes) {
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
fn a_row_without_principals_is_closed_to_the_owner() {
    let row = Row { subject: "nothing", open_to: &[], routes: Vec::new() };
    let owner = Caller { role: Some(LoginRole::Owner), is_local: true, ..Caller::default() };
    assert_eq!(owner.admission(&row), None);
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
        (outsider, "TRACE /up/door/state", Some(Unchanged)),
        (outsider, "OPTIONS /query", Some(Unchanged)),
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
        Principal::Viewer => "viewer",
        Principal::Operator => "operator",
        Principal::Owner => "owner",
        Principal::CodeHolder => "ticket or login code",
        Principal::Guest => "link",
        Principal::Device => "device token",
        Principal::CommandSender => "command token or signature",
        Principal::QueryHolder => "query token",
    }
}

fn page() -> String {
    let mut text =
        "<!-- Generated by `cargo xtask reference` from the declarations of the routes. -->\n\n\
        # Who can call what at a site\n\n\
        A site closes each route that this table does not open. A role includes the lower ones: \
        viewer, operator, owner.\n\
        [Access to a site](site-access.md) explains the callers. `*` stands for all methods.\n\n\
        | Purpose | Open to | Routes |\n|---|---|---|\n"
            .to_owned();
    for row in TABLE.iter() {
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
