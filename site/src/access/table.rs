//! Table of access: the principals to which each route of a site is open.
//!
//! Invariant: a route that the table lacks is closed. The manual's table comes from this one.

use std::sync::LazyLock;

use axum::http::Method;
use weft_sdk::site::credentials::LoginRole;

use self::Principal::{
    Buyer, CodeHolder, CommandSender, Device, FullReader, Guest, Hook, Inside, Local, Login,
    Outsider, QueryHolder, Reader,
};

const VIEWER: Principal = Login(LoginRole::Viewer);
const OPERATOR: Principal = Login(LoginRole::Operator);
const OWNER: Principal = Login(LoginRole::Owner);

/// A kind of caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    /// Anybody.
    Outsider,
    /// Anybody, while the site sells. The buyers' port has these routes and no others.
    Buyer,
    /// A caller on the [local network](super::local). Like a buyer, it can be anybody, so its
    /// routes have no name and no time of a device, stream, member or Grant.
    Local,
    /// The holder of a reader token or of a grant token. The node limits it to its streams.
    Reader,
    /// The holder of a reader token for all content.
    FullReader,
    /// A program on the site's machine that has read `operator.token` since the start.
    Inside,
    /// The holder of the token of the payment hook.
    Hook,
    /// A login with this role or a higher one.
    Login(LoginRole),
    // The routes of the following principals check the secret or the signature by themselves.
    CodeHolder,
    Guest,
    Device,
    CommandSender,
    QueryHolder,
}

/// Routes with one purpose. Each route is a method and a path; `*` stands for all methods.
pub(crate) struct Row {
    /// The purpose, for the manual and for refusals.
    pub(crate) subject: &'static str,
    pub(crate) open_to: &'static [Principal],
    pub(crate) routes: &'static [&'static str],
}

pub(crate) const TABLE: &[Row] = &[
    Row {
        subject: "health and descriptions of the API",
        open_to: &[Outsider],
        routes: &[
            "GET /healthz",
            "GET /health",
            "GET /ping",
            "GET /site/v1/openapi.json",
            // These only say that the site does not speak their query language.
            "* /api/v2/query",
            "* /api/v3/query_sql",
            "* /api/v3/query_influxql",
        ],
    },
    Row {
        subject: "the pages of the console, of guests and of the explorer, without their data",
        open_to: &[Outsider],
        routes: &["GET /", "GET /console", "GET /guest", "GET /explorer"],
    },
    Row {
        subject: "the files of all pages, the genesis, and readiness",
        open_to: &[Outsider, Buyer],
        routes: &[
            "GET /market",
            "GET /explorer/{*file}",
            "GET /openapi.json",
            "GET /v1/genesis",
            "GET /readyz",
        ],
    },
    Row {
        subject: "the site's certificate authority",
        open_to: &[Outsider],
        routes: &["GET /site/v1/authority"],
    },
    Row {
        subject: "logging in and joining",
        open_to: &[CodeHolder],
        routes: &["POST /site/v1/logins", "POST /site/v1/partners"],
    },
    Row {
        subject: "offers, balances, and the state of a purchase",
        open_to: &[Buyer, Local, Reader, VIEWER],
        routes: &[
            "GET /v1/status",
            "GET /v1/network",
            "GET /v1/network/configs/{epoch}",
            "GET /v1/commits/latest",
            "GET /v1/tips",
            "GET /v1/ids",
            "GET /v1/keys/{id}",
            "GET /v1/accounts/{address}",
            "GET /v1/accounts/{address}/channels",
            "GET /v1/bodies/{id}",
            "GET /v1/transactions/{id}",
            "GET /v1/proofs/{id}",
            "GET /v1/market/offers",
            "GET /v1/market/offers/{id}",
            "GET /v1/market/channels/{id}",
            "GET /v1/market/currency",
            "GET /v1/market/faucet",
        ],
    },
    Row {
        subject: "the bonds and deposits of an account; without a credential, those of the market",
        open_to: &[Buyer, Local, FullReader, VIEWER],
        routes: &["GET /v1/accounts/{address}/locks"],
    },
    Row {
        subject: "statements; a buyer gets only its own, with an account token",
        open_to: &[Buyer, FullReader, OWNER],
        routes: &["GET /v1/accounts/{address}/statement"],
    },
    Row {
        subject: "a buyer's own payments in one commit, with an account token",
        open_to: &[Buyer],
        routes: &["GET /v1/market/payments/{commit}"],
    },
    Row {
        subject: "posting transactions; without a login, with a funded key and within a budget",
        open_to: &[Buyer, Local, OWNER],
        routes: &[
            "POST /v1/transactions",
            "POST /v1/transactions/batch",
            "POST /v1/bodies",
            "POST /v1/bodies/batch",
            "POST /v1/accounts/{address}/key",
            "POST /v1/market/faucet/{address}",
        ],
    },
    Row {
        subject: "single devices, Grants and modules on the ledger",
        open_to: &[Reader, VIEWER],
        routes: &[
            "GET /v1/devices/{address}",
            "GET /v1/devices/{address}/did",
            "GET /v1/grants/{id}",
            "GET /v1/modules/{id}",
            "GET /v1/selectors/{stream}",
            "GET /v1/accounts/{address}/recovery",
            "POST /v1/access/tokens",
            "GET /commands/{address}",
        ],
    },
    Row {
        subject: "the clock, and metrics; without a credential, those name no device",
        open_to: &[Local, FullReader, VIEWER],
        routes: &["GET /metrics", "GET /v1/clock"],
    },
    Row {
        subject: "peers, the recent throughput, and all devices and Grants",
        open_to: &[FullReader, VIEWER],
        routes: &["GET /v1/peers", "GET /v1/status/history", "GET /v1/devices", "GET /v1/grants"],
    },
    Row {
        subject: "decisions of the node's operator, which also need the node's key or token",
        open_to: &[Local, OWNER],
        routes: &[
            "POST /v1/clock/accept",
            "POST /v1/network/recovery",
            "POST /v1/network/recovery/dismissal",
            "GET /v1/market/streams/{id}/live",
        ],
    },
    Row {
        subject: "sending a device's readings, and taking its commands and receipts",
        open_to: &[Device],
        routes: &[
            "* /up/{device}/{*stream}",
            "* /write",
            "* /api/v2/write",
            "* /api/v3/write_lp",
            "* /dn/{device}/command",
            "* /receipts/{device}/{id}",
            "* /time/{device}",
            "* /payments/{device}",
            "* /ctl/{device}/{*target}",
            "* /login",
            "* /login/finish",
            "MQTT up/…",
            "CoAP /up/…",
            "CoAP /ctl/…",
            "CoAP /dn/…",
            "CoAP /receipts/…",
            "CoAP /time/…",
        ],
    },
    Row {
        subject: "pairing, and the supply-chain events of a device",
        open_to: &[Device, Inside, OWNER],
        routes: &["* /dn/{device}/{kind}", "* /epcis/{*path}"],
    },
    Row {
        subject: "MQTT over WebSocket, with the rules of MQTT",
        open_to: &[Device, Reader, CommandSender],
        routes: &["* /mqtt"],
    },
    Row {
        subject: "commands under a Grant",
        open_to: &[CommandSender],
        routes: &["* /commands", "* /commands/{address}/{*name}", "MQTT command/…"],
    },
    Row {
        subject: "the readings and commands of a link",
        open_to: &[Guest],
        routes: &[
            "GET /site/v1/guest/share",
            "GET /site/v1/guest/series",
            "GET /site/v1/guest/values",
            "GET /site/v1/guest/states",
            "POST /site/v1/guest/commands",
        ],
    },
    Row {
        subject: "queries",
        open_to: &[QueryHolder, Reader, VIEWER],
        routes: &["* /query", "GET /v1/series"],
    },
    Row {
        subject: "readings and their proofs",
        open_to: &[Reader, VIEWER],
        routes: &[
            "GET /v1/access",
            "GET /v1/streams",
            "GET /v1/streams/{*stream}",
            "GET /v1/readings",
            "GET /v1/readings.csv",
            "GET /v1/events",
            "GET /v1/counts",
            "GET /v1/ranges",
            "GET /v1/proofs/reading/{id}",
            "GET /v1/proofs/objects/device/{address}",
            "GET /v1/proofs/objects/grant/{id}",
            "GET /v1/proofs/objects/account/{address}",
            "GET /v1/devices/{address}/history",
            "GET /v1/commits/{index}",
            "GET /v1/second-history",
            "MQTT weft/…",
        ],
    },
    Row {
        subject: "the rest of the ledger: transactions, statements and agreements",
        open_to: &[FullReader, OWNER],
        routes: &[
            "GET /v1/transactions",
            "GET /v1/history",
            "GET /v1/dag",
            "GET /v1/evidence",
            "GET /v1/accounts/{address}/history",
            "GET /v1/accounts/{address}/statement.csv",
            "GET /v1/accounts/{address}/received",
            "GET /v1/accounts/{address}/agreements",
            "GET /v1/agreements",
            "GET /v1/agreements/{id}",
            "GET /v1/agreements/{id}/steps",
            "GET /v1/proofs/objects/agreement/{id}",
            "GET /v1/market/offers/{id}/seller",
        ],
    },
    Row {
        subject: "status, members, devices, private readings, received shares, alarms and reports",
        open_to: &[VIEWER],
        routes: &[
            "GET /site/v1/session",
            "DELETE /site/v1/session",
            "GET /site/v1/status",
            "GET /site/v1/ports",
            "GET /site/v1/keys/{name}",
            "GET /site/v1/members",
            "GET /site/v1/partners",
            "GET /site/v1/nodes",
            "GET /site/v1/committee",
            "GET /site/v1/overview",
            "GET /site/v1/devices",
            "GET /site/v1/devices/{name}",
            "GET /site/v1/series",
            "GET /site/v1/values",
            "GET /site/v1/states",
            "GET /site/v1/units",
            "GET /site/v1/descriptions",
            "GET /site/v1/readings.csv",
            "GET /site/v1/readings/export",
            "POST /site/v1/readings/search",
            "POST /site/v1/readings/rows",
            "GET /site/v1/readings/feed",
            "POST /site/v1/readings/signatures",
            "GET /site/v1/readings/streams",
            "GET /site/v1/readings/chunks",
            "GET /site/v1/shares",
            "GET /site/v1/shared-devices/{partner}/{name}",
            "POST /site/v1/flush",
            "POST /site/v1/reports",
            "GET /site/v1/receivers",
            "POST /site/v1/reports/context",
            "GET /site/v1/reports/committee-file",
            "POST /site/v1/devices/{name}/erasure-previews",
            "GET /site/v1/alarms",
        ],
    },
    Row {
        subject: "the journal; only an owner gets its entries about money, members and logins",
        open_to: &[VIEWER],
        routes: &["GET /site/v1/journal", "GET /site/v1/journal.csv"],
    },
    Row {
        subject: "notes on devices",
        open_to: &[OPERATOR],
        routes: &["POST /site/v1/devices/{name}/notes"],
    },
    Row {
        subject: "incidents, and their acknowledgement",
        open_to: &[VIEWER],
        routes: &[
            "GET /site/v1/incidents",
            "GET /site/v1/incidents/{id}",
            "POST /site/v1/acknowledgements",
        ],
    },
    Row {
        subject: "the settings of devices",
        open_to: &[Inside, VIEWER],
        routes: &["GET /admin", "GET /admin/devices", "GET /admin/devices/{name}"],
    },
    Row {
        subject: "sending commands, and changing alarm rules and receivers",
        open_to: &[OPERATOR],
        routes: &[
            "POST /site/v1/commands",
            "POST /site/v1/commands/signatures",
            "POST /site/v1/receivers",
            "DELETE /site/v1/receivers/{name}",
            "POST /site/v1/receivers/{name}/tests",
            "POST /site/v1/alarms",
            "DELETE /site/v1/alarms/{name}",
            "PATCH /site/v1/alarms/{name}",
            "POST /site/v1/alarms/{name}/tests",
            "POST /site/v1/alarms/{name}/pause",
            "DELETE /site/v1/alarms/{name}/pause",
            "POST /site/v1/forgotten-sensors",
        ],
    },
    Row {
        subject: "describing values; those of a stream that is for sale need an owner",
        open_to: &[OPERATOR],
        routes: &["POST /site/v1/descriptions"],
    },
    Row { subject: "the time zone", open_to: &[OWNER], routes: &["POST /site/v1/time-zone"] },
    Row {
        subject: "adding and removing devices, within the limits of an operator",
        open_to: &[OPERATOR],
        routes: &[
            "POST /site/v1/devices",
            "POST /site/v1/device-lists",
            "POST /site/v1/device-lists/checks",
            "PATCH /site/v1/devices/{name}",
            "DELETE /site/v1/devices/{name}",
            "POST /site/v1/devices/{name}/tokens",
            "GET /site/v1/devices/{name}/rights",
        ],
    },
    Row {
        subject: "changing a device, within the limits of an operator",
        open_to: &[Inside, OPERATOR],
        routes: &["PATCH /admin/devices/{name}"],
    },
    Row {
        subject: "adding a device without an owner",
        open_to: &[Inside, OWNER],
        routes: &["PUT /admin/devices/{name}"],
    },
    Row {
        subject: "money and keys",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/payments",
            "POST /site/v1/changes",
            "POST /site/v1/deliveries",
            "POST /site/v1/sequences",
            "GET /site/v1/call-ids",
            "POST /site/v1/call-ids",
            "DELETE /site/v1/call-ids",
            "POST /site/v1/keys/{name}/signatures",
            "POST /site/v1/counts",
            "GET /site/v1/bill",
        ],
    },
    Row {
        subject: "crediting a customer's payment",
        open_to: &[Hook, OWNER],
        routes: &["POST /site/v1/credits"],
    },
    Row {
        subject: "the payment hook, and the top-ups that wait",
        open_to: &[OWNER],
        routes: &["GET /site/v1/credits", "POST /site/v1/credits/decisions", "POST /site/v1/hook"],
    },
    Row {
        subject: "importing readings, which passes quotas and alarms",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/imports",
            "GET /site/v1/imports/{id}",
            "DELETE /site/v1/imports/{id}",
            "POST /site/v1/imports/{id}/pieces",
            "POST /site/v1/imports/{id}/checks",
            "POST /site/v1/imports/{id}/confirmation",
        ],
    },
    Row {
        subject: "shares and sales",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/shares",
            "DELETE /site/v1/shares",
            "POST /site/v1/shares/confirmation",
            "POST /site/v1/shares/acceptances",
            "POST /site/v1/links",
            "GET /site/v1/devices/{name}/accesses",
            "POST /site/v1/devices/{name}/rights",
            "POST /site/v1/device-lists/rights",
            "GET /site/v1/sales",
            "POST /site/v1/sales",
            "DELETE /site/v1/sales",
            "POST /site/v1/sales/confirmation",
            "GET /site/v1/sales/payments",
        ],
    },
    Row {
        subject: "scheduled reports, which take readings out of the site for good",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/report-schedules",
            "GET /site/v1/report-schedules",
            "DELETE /site/v1/report-schedules/{name}",
            "POST /site/v1/report-schedules/{name}/values",
        ],
    },
    Row {
        subject: "changing members and validators",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/tickets",
            "GET /site/v1/partners/{name}/departure",
            "DELETE /site/v1/partners/{name}",
            "PATCH /site/v1/members/{name}",
            "POST /site/v1/connections",
            "POST /site/v1/reach-checks",
            "GET /site/v1/proposals/{id}",
            "POST /site/v1/proposals/{id}/approvals",
        ],
    },
    Row {
        subject: "logins and other credentials",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/login-codes",
            "GET /site/v1/logins",
            "DELETE /site/v1/logins/{name}",
            "GET /site/v1/credentials",
            "DELETE /site/v1/credentials/{kind}/{name}",
            "GET /site/v1/tokens",
            "POST /site/v1/tokens",
            "DELETE /site/v1/tokens/{name}",
        ],
    },
    Row {
        subject: "the confirmation of the clock",
        open_to: &[OWNER],
        routes: &["POST /site/v1/clock"],
    },
    Row {
        subject: "the stored time stamps",
        open_to: &[VIEWER],
        routes: &["GET /site/v1/stamps", "GET /site/v1/stamps/token", "GET /site/v1/stamps/list"],
    },
    Row {
        subject: "the time-stamp authority, and requests to it",
        open_to: &[OWNER],
        routes: &[
            "POST /site/v1/stamps",
            "POST /site/v1/stamp-authority",
            "DELETE /site/v1/stamp-authority",
        ],
    },
    Row {
        subject: "backups",
        open_to: &[OWNER],
        routes: &[
            "GET /site/v1/backup",
            "GET /site/v1/backups",
            "POST /site/v1/backup-keys",
            "POST /site/v1/backup-key",
            "POST /site/v1/backup-schedule",
            "DELETE /site/v1/backup-schedule",
            "POST /site/v1/last-backup",
        ],
    },
    Row {
        subject: "the renewal of secrets",
        open_to: &[OWNER],
        routes: &[
            "GET /site/v1/renewal",
            "POST /site/v1/renewal",
            "POST /site/v1/renewal/plan",
            "POST /site/v1/renewal/confirmation",
        ],
    },
];

/// The methods of one path, each with its row.
type Methods = Vec<(&'static str, &'static Row)>;

/// The library is that of axum's routers, so both select the same route for each path.
static PATHS: LazyLock<matchit::Router<Methods>> = LazyLock::new(|| {
    let mut by_path = std::collections::BTreeMap::<_, Methods>::new();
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

/// The row that has exactly this route, such as `GET /healthz` or `CoAP /up/…`.
pub(crate) fn row_of(route: &str) -> Option<&'static Row> {
    TABLE.iter().find(|row| row.routes.contains(&route))
}

/// Method, path and row of each HTTP route.
pub(crate) fn http_routes() -> impl Iterator<Item = (&'static str, &'static str, &'static Row)> {
    let all = TABLE.iter().flat_map(|row| row.routes.iter().map(move |route| (route, row)));
    all.filter_map(|(route, row)| {
        let (method, path) = route.split_once(' ')?;
        (!["MQTT", "CoAP"].contains(&method)).then_some((method, path, row))
    })
}
