//! Links: shares for people without an account. Each one is a Grant to the site's guest account.
//!
//! Invariant: a secret opens exactly its own Grant, and the site stores only its hash.

use std::{slice, sync::Arc};

use axum::{Json, extract::State};
use weft_client::host::machine_time;
use weft_core::{address::Address, digest::BodyId};
use weft_sdk::{
    Error, NewGrant,
    account::address_of,
    site::api::{LinkRequest, ListedShare, NewLink},
};

use super::{
    Answer, JsonBody, ROOT,
    readings::prove_waiting,
    shares::{end_grants, find_device, time_as_text},
};
use crate::{
    access::Link,
    first_start::open_or_create_key,
    site::{Site, new_secret},
};

/// Start of the name of each link. No name of a partner has a colon.
pub(super) const NAME_PREFIX: &str = "link:";

pub(super) async fn give(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<LinkRequest>,
) -> Answer<NewLink> {
    let port = site.settings()?.ports.https;
    let (record, address) = find_device(&site, &request.device)?;
    let device = record.name.to_string();
    if !record.private {
        return Err(Error::usage(format!("{device} is public, and a link shows private readings"))
            .next(format!("make it private with `weft device set {device} --private`"))
            .into());
    }
    site.require_progress().await?;
    // Under the lock of the file, so that two first links get one account.
    let key = site.access.update(|_| open_or_create_key(&site.plan.folder.guest_key()))?;
    let secret = new_secret()?;
    let since = request.since.unwrap_or_else(|| machine_time().as_millis());
    let until = request.until;
    // No chunk then has readings from both sides of the start.
    prove_waiting(&site).await?;

    let guest = Address::of(key.id()).text(site.plan.kind);
    let mut grant = NewGrant::new(&address, guest).with_read(format!("{device}/*"));
    grant.since = (since > 0).then(|| time_as_text(since));
    grant.until = until.map(time_as_text);
    let granted = site.client.grant(&grant).await?.id;
    let id = granted.to_string();
    let link = Link { secret: secret.hash(), until };
    let stored = site.access.update(|access| {
        access.exempt(slice::from_ref(&id));
        Ok(access.links.insert(id.clone(), link))
    });
    if let Err(error) = stored {
        end_grants(&site, &[id])?;
        return Err(error.into());
    }

    let host = site.hosts().swap_remove(0);
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let url = format!("https://{host}:{port}{ROOT}/guest#{}", secret.as_str());
    let share = ListedShare {
        device,
        address,
        partner: name_of(&granted),
        received: false,
        link: true,
        suspended: false,
        since: Some(since),
        until,
        commands: None,
        grants: vec![id],
    };
    Ok(Json(NewLink { share, url }))
}

/// `None` before the first link.
pub(super) fn guest_account(site: &Site) -> Result<Option<Address>, Error> {
    let key = site.plan.folder.guest_key();
    key.exists().then(|| address_of(Some(&key))).transpose()
}

/// A link has a name also if a crash has lost the hash of its secret.
pub(super) fn name_of(grant: &BodyId) -> String {
    format!("{NAME_PREFIX}{:.8}", grant.to_string())
}
