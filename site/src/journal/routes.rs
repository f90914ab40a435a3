//! Table of effects: the way in which the changes of each route reach the journal.
//!
//! Invariant: each route of a login that is no `GET` has a row, which a test checks.

use std::sync::Arc;

use axum::{extract::Request, response::Response};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use super::{
    facts::Source::{
        self, Acceptances, Backups, Codes, Credits, Devices, Downloads, Erasures, Logins, Members,
        Receivers, Renewals, Rights, Rules, Sales, Schedules, Shares, Stamps, Tickets, TimeZone,
        Tokens, Values,
    },
    recorder::{ClaimGuard, observe},
};
use crate::{access::caller::LoggedIn, api::read_body, site::Site};

tokio::task_local! {
    /// The login on whose request the task runs.
    static ACTOR: String;
}

/// Everything that ends with a login.
const CREDENTIALS: &[Source] = &[Logins, Codes, Tickets, Tokens, Shares];

enum Effect {
    /// The route can change these facts.
    Changes(&'static [Source]),
    /// The same, but only for the device that the request names.
    ChangesDevice(&'static [Source]),
    /// The owner's account signs, and [the ledger](super::ledger) shows the effect.
    Signs,
    /// The entry is the change, so the handler writes it.
    Writes,
    /// The route changes nothing that the journal covers.
    None,
}

const EFFECTS: &[(Effect, &[&str])] = &[
    (
        Effect::ChangesDevice(&[Devices, Erasures]),
        &[
            "POST /site/v1/devices",
            "PATCH /site/v1/devices/{name}",
            "DELETE /site/v1/devices/{name}",
            "POST /site/v1/devices/{name}/tokens",
            "PUT /admin/devices/{name}",
            "PATCH /admin/devices/{name}",
        ],
    ),
    (Effect::Changes(&[Devices]), &["POST /site/v1/device-lists"]),
    (Effect::Changes(&[Rights]), &["POST /site/v1/device-lists/rights"]),
    (Effect::ChangesDevice(&[Rights]), &["POST /site/v1/devices/{name}/rights"]),
    (
        Effect::Changes(&[Rules]),
        &[
            "POST /site/v1/alarms",
            "PATCH /site/v1/alarms/{name}",
            "DELETE /site/v1/alarms/{name}",
            "POST /site/v1/alarms/{name}/pause",
            "DELETE /site/v1/alarms/{name}/pause",
        ],
    ),
    (
        Effect::Changes(&[Shares]),
        &[
            "POST /site/v1/shares",
            "DELETE /site/v1/shares",
            "POST /site/v1/shares/confirmation",
            "POST /site/v1/links",
        ],
    ),
    (
        Effect::Changes(&[Receivers]),
        &["POST /site/v1/receivers", "DELETE /site/v1/receivers/{name}"],
    ),
    (
        Effect::Changes(&[Stamps]),
        &["POST /site/v1/stamp-authority", "DELETE /site/v1/stamp-authority"],
    ),
    (
        Effect::Changes(&[Schedules]),
        &[
            "POST /site/v1/report-schedules",
            "DELETE /site/v1/report-schedules/{name}",
            "POST /site/v1/report-schedules/{name}/values",
        ],
    ),
    (Effect::Changes(&[Values]), &["POST /site/v1/descriptions"]),
    (Effect::Changes(&[TimeZone]), &["POST /site/v1/time-zone"]),
    (Effect::Changes(&[Acceptances]), &["POST /site/v1/shares/acceptances"]),
    (
        Effect::Changes(&[Sales]),
        &["POST /site/v1/sales", "DELETE /site/v1/sales", "POST /site/v1/sales/confirmation"],
    ),
    (
        Effect::Changes(&[Members, Tickets, Shares]),
        &["DELETE /site/v1/partners/{name}", "PATCH /site/v1/members/{name}"],
    ),
    (Effect::Changes(&[Members, Tickets]), &["POST /site/v1/partners"]),
    (Effect::Changes(&[Credits]), &["POST /site/v1/credits", "POST /site/v1/credits/decisions"]),
    (Effect::Changes(&[Tokens]), &["POST /site/v1/hook"]),
    (Effect::Changes(&[Tickets]), &["POST /site/v1/tickets"]),
    (Effect::Changes(&[Codes]), &["POST /site/v1/login-codes"]),
    (Effect::Changes(&[Tokens]), &["POST /site/v1/tokens", "DELETE /site/v1/tokens/{name}"]),
    (
        Effect::Changes(CREDENTIALS),
        &["POST /site/v1/logins", "DELETE /site/v1/logins/{name}", "DELETE /site/v1/session"],
    ),
    (
        Effect::Changes(&[Logins, Codes, Tickets, Tokens, Shares, Rules, Receivers, Schedules]),
        &["DELETE /site/v1/credentials/{kind}/{name}"],
    ),
    (
        Effect::Changes(&[Backups]),
        &[
            "POST /site/v1/backup-key",
            "POST /site/v1/backup-schedule",
            "DELETE /site/v1/backup-schedule",
        ],
    ),
    (Effect::Changes(&[Downloads]), &["GET /site/v1/backup"]),
    (Effect::Changes(&[Renewals]), &["POST /site/v1/renewal/confirmation"]),
    (
        Effect::Signs,
        &[
            "POST /site/v1/payments",
            "POST /site/v1/changes",
            "POST /site/v1/keys/{name}/signatures",
            "POST /site/v1/proposals/{id}/approvals",
        ],
    ),
    (
        Effect::Writes,
        &[
            "POST /site/v1/devices/{name}/notes",
            "POST /site/v1/acknowledgements",
            "POST /site/v1/forgotten-sensors",
            "POST /site/v1/imports/{id}/confirmation",
        ],
    ),
    (
        Effect::None,
        &[
            // Reads and checks.
            "POST /site/v1/readings/search",
            "POST /site/v1/readings/rows",
            "POST /site/v1/readings/signatures",
            "POST /site/v1/reports",
            "POST /site/v1/reports/context",
            "POST /site/v1/devices/{name}/erasure-previews",
            "POST /site/v1/device-lists/checks",
            "POST /site/v1/flush",
            "POST /site/v1/stamps",
            "POST /site/v1/connections",
            "POST /site/v1/reach-checks",
            "POST /site/v1/renewal/plan",
            "POST /site/v1/alarms/{name}/tests",
            "POST /site/v1/receivers/{name}/tests",
            // The access log of the device has the commands.
            "POST /site/v1/commands",
            "POST /site/v1/commands/signatures",
            "POST /site/v1/guest/commands",
            // Steps before or after a change that has an entry.
            "POST /site/v1/clock",
            "POST /site/v1/deliveries",
            "POST /site/v1/sequences",
            "POST /site/v1/call-ids",
            "DELETE /site/v1/call-ids",
            "POST /site/v1/counts",
            "POST /site/v1/imports",
            "DELETE /site/v1/imports/{id}",
            "POST /site/v1/imports/{id}/pieces",
            "POST /site/v1/imports/{id}/checks",
            "POST /site/v1/backup-keys",
            "POST /site/v1/last-backup",
            "POST /site/v1/renewal",
        ],
    ),
];

#[derive(Deserialize)]
struct NamedBody {
    name: String,
}

/// Runs the `handler` of a request for `route`, and records its changes before the answer leaves.
/// The request has its login as an extension.
pub(crate) async fn attend<F: Future<Output = Response>>(
    site: &Arc<Site>,
    route: String,
    mut request: Request,
    handler: impl FnOnce(Request) -> F,
) -> Response {
    let effect = effect_of(&route);
    let sources = match effect {
        Some(Effect::Changes(sources) | Effect::ChangesDevice(sources)) => *sources,
        Some(Effect::Signs | Effect::Writes | Effect::None) | None => &[],
    };
    let is_recorded = !sources.is_empty() && site.settings().is_ok();
    let Some(actor) = request.extensions().get().map(LoggedIn::actor) else {
        // Such a caller claims nothing, because anybody could make the site write and wait.
        let response = handler(request).await;
        if is_recorded && response.status().is_success() {
            Box::pin(observe(site, sources)).await;
        }
        return response;
    };
    if !is_recorded {
        return ACTOR.scope(actor, handler(request)).await;
    }
    let device = match effect {
        Some(Effect::ChangesDevice(_)) => named_device(&route, &mut request).await,
        _ => None,
    };
    let guard = Box::pin(ClaimGuard::begin(site, &actor, sources, device.as_deref())).await;
    let response = ACTOR.scope(actor, handler(request)).await;
    Box::pin(guard.finish(sources)).await;
    response
}

/// The parameter `name` of the path, or else that member of the body, which the front has read.
async fn named_device(route: &str, request: &mut Request) -> Option<String> {
    let mut segments = route.split('/').zip(request.uri().path().split('/'));
    if let Some((_, name)) = segments.find(|(pattern, _)| *pattern == "{name}") {
        return Some(percent_decode_str(name).decode_utf8_lossy().into_owned());
    }
    let body = read_body(std::mem::take(request.body_mut())).await.ok()?;
    *request.body_mut() = body.clone().into();
    serde_json::from_slice(&body).ok().map(|NamedBody { name }| name)
}

/// Runs `work` for a caller that has a name in the journal, but no login.
pub(crate) async fn acting_as<T>(actor: &str, work: impl Future<Output = T>) -> T {
    ACTOR.scope(actor.to_owned(), work).await
}

/// The login whose request the present task serves.
pub(crate) fn current_actor() -> Option<String> {
    ACTOR.try_with(String::clone).ok()
}

fn effect_of(route: &str) -> Option<&'static Effect> {
    EFFECTS.iter().find(|(_, routes)| routes.contains(&route)).map(|(effect, _)| effect)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::table;

    #[test]
    fn each_route_that_can_change_the_site_has_one_row() {
        for (method, path, _) in table::http_routes() {
            let route = format!("{method} {path}");
            let is_of_site = path.starts_with("/site/") || path.starts_with("/admin/");
            assert!(
                method == "GET" || !is_of_site || effect_of(&route).is_some(),
                "{route} needs a row in journal/routes.rs"
            );
        }
        let mut listed = Vec::from_iter(EFFECTS.iter().flat_map(|(_, routes)| *routes));
        for route in &listed {
            assert!(table::row_of(route).is_some(), "{route} does not exist");
        }
        listed.sort();
        assert!(listed.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
