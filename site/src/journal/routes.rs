//! Effects: the way in which the changes of a route reach the journal.
//!
//! Each route of the site states its effect in its declaration.

use std::sync::Arc;

use axum::{extract::Request, response::Response};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use super::{
    facts::Source::{
        self, Codes, Devices, Erasures, Logins, Receivers, Rules, Schedules, Shares, Tickets,
        Tokens,
    },
    recorder::{ClaimGuard, observe},
};
use crate::{access::caller::LoggedIn, api::read_body, site::Site};

tokio::task_local! {
    /// The login on whose request the task runs.
    static ACTOR: String;
}

#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// The route can change these facts.
    Changes(&'static [Source]),
    /// The same, but only for the device that the request names.
    ChangesDevice(&'static [Source]),
    /// The owner's account signs, and [the ledger](super::ledger) shows the effect.
    Signs,
    /// The entry is the change, so the handler writes it.
    Writes,
    /// The route changes nothing that the journal covers. It reads or checks, sends a command,
    /// which the device's access log has, or is a step before or after a change with an entry.
    None,
}

impl Effect {
    /// A change of the settings of one device, which can erase readings.
    pub(crate) const DEVICE: Self = Self::ChangesDevice(&[Devices, Erasures]);

    /// The start or the end of a login, with everything that ends with it.
    pub(crate) const LOGIN: Self = Self::Changes(&[Logins, Codes, Tickets, Tokens, Shares]);

    /// The end of a credential of any kind.
    pub(crate) const CREDENTIAL: Self =
        Self::Changes(&[Logins, Codes, Tickets, Tokens, Shares, Rules, Receivers, Schedules]);
}

#[derive(Deserialize)]
struct NamedBody {
    name: String,
}

/// Runs the `handler` of the route with the pattern `path`, and records its changes before the
/// answer leaves. The request has its login as an extension.
pub(crate) async fn attend<F: Future<Output = Response>>(
    site: &Arc<Site>,
    path: &str,
    effect: Effect,
    mut request: Request,
    handler: impl FnOnce(Request) -> F,
) -> Response {
    let sources: &[Source] = match effect {
        Effect::Changes(sources) | Effect::ChangesDevice(sources) => sources,
        Effect::Signs | Effect::Writes | Effect::None => &[],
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
        Effect::ChangesDevice(_) => named_device(path, &mut request).await,
        _ => None,
    };
    let guard = Box::pin(ClaimGuard::begin(site, &actor, sources, device.as_deref())).await;
    let response = ACTOR.scope(actor, handler(request)).await;
    Box::pin(guard.finish(sources)).await;
    response
}

/// The parameter `name` of the path, or else that member of the body, which the front has read.
async fn named_device(path: &str, request: &mut Request) -> Option<String> {
    let mut segments = path.split('/').zip(request.uri().path().split('/'));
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
