//! Links: shares for people without an account. Their Grants go to the site's guest account.
//!
//! Invariant: a secret opens exactly its own Grants, and the site stores only its hash.

use std::sync::Arc;

use axum::{Extension, Json, extract::State};
use weft_api::machine_time;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::{
    api::{LinkRequest, ListedShare, NewLink},
    credentials::CredentialKind,
};

use super::{
    Answer, JsonBody, Routes, grants::ShareTerms, readings::prove_waiting, shares::find_device,
};
use crate::{
    access::{Access, Guest, Link, audiences::SHARING, caller::LoggedIn, pending::PendingGrants},
    journal::{Effect, Source},
    site::{Site, new_secret},
};

/// Start of the name of each link. No name of a partner has a colon.
const NAME_PREFIX: &str = "link:";

const GUEST_CHARS_MAX: usize = 64;

/// Default term of a link, in ms. A link gets passed on, and its owner forgets it.
const TERM_MS: u64 = 30 * 86_400_000;

pub(super) fn routes() -> Routes {
    routes! {
        tag "shares";

        /// Creates a link that shows a private device.
        ///
        /// The URL has the secret in its fragment. Nobody can show it again.
        post "/site/v1/links" => give, (SHARING, Effect::Changes(&[Source::Shares])), (
            operation_id = "shareByLink", request_body = LinkRequest,
            responses((status = 200, body = NewLink)),
        );
    }
}

async fn give(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<LinkRequest>,
) -> Answer<NewLink> {
    request.guest.as_deref().map(check_guest_name).transpose()?;
    let (record, address) = find_device(&site, &request.device)?;
    let device = record.name.to_string();
    if !record.private {
        return Err(Error::usage(format!("{device} is public, and a link shows private readings"))
            .next(format!("make it private with `weft device set {device} --private`"))
            .into());
    }
    site.require_progress()?;
    let _permit = site.links.acquire().await.map_err(Error::failed)?;
    let secret = new_secret()?;
    let now = machine_time().as_millis();
    let since = request.since.unwrap_or(now);
    let until = if request.endless { request.until } else { request.until.or(Some(now + TERM_MS)) };
    let terms = ShareTerms::new(&device, since, until, request.commands.as_deref())?;
    // No chunk then has readings from both sides of the start.
    prove_waiting(&site).await?;

    let url = site.guest_link(secret.as_str())?;
    let mut pending = PendingGrants::new(&site.access);
    let grants = terms.give(&site, &address, site.guests.present, &mut pending).await?;
    let reading = grants.first().cloned().unwrap_or_default();
    let partner = name_of(&site.access.get(), &reading);
    let guest = Guest { name: request.guest.clone(), reading, commands: grants.get(1).cloned() };
    pending.keep(&grants, |access| {
        access.record(&login, CredentialKind::Link, &guest.reading, machine_time().as_millis())?;
        access.add_link(Link { secret: secret.hash(), until }, guest);
        Ok(())
    })?;

    let share = ListedShare {
        device,
        address,
        partner,
        received: false,
        link: true,
        guest: request.guest,
        suspended: false,
        since: Some(since),
        streams: Vec::new(),
        until,
        commands: request.commands,
        grants,
        copy: None,
    };
    Ok(Json(NewLink { share, url }))
}

/// A link has a name also if it is newer than the backup from which the site was restored.
pub(super) fn name_of(access: &Access, grant: &str) -> String {
    format!("{NAME_PREFIX}{}", short_id(access.guest(grant).map_or(grant, |guest| &guest.reading)))
}

/// The digits of a Grant by which lists name its link or its share.
pub(crate) fn short_id(grant: &str) -> &str {
    grant.get(..8).unwrap_or(grant)
}

fn check_guest_name(name: &str) -> Result<(), Error> {
    if (1..=GUEST_CHARS_MAX).contains(&name.chars().count()) && !name.contains(char::is_control) {
        return Ok(());
    }
    Err(Error::usage("invalid name of the guest")
        .next(format!("write one line of up to {GUEST_CHARS_MAX} characters")))
}
