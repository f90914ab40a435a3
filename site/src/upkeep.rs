//! Upkeep: brings the ledger in line with `access.toml`, also after a crash or a standstill.

use std::time::Duration;

use tokio::time::timeout;
use weft_api::codes;
use weft_sdk::{
    ChangeResult, Error, ErrorKind, Transfer, confirm_unpaid, session::owner::UNCONFIRMED,
};

use crate::{
    access::{Access, Partner},
    site::Site,
};

/// Pause after a change that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// Further payments of a starting balance, each after the final refusal of the one before.
const PAYMENT_RETRIES: u32 = 8;

pub(crate) async fn run(site: &Site) -> ! {
    let mut changes = site.access.changes();
    loop {
        let access = changes.borrow_and_update().clone();
        let pause = if catch_up(site, &access).await { Duration::MAX } else { RETRY_PAUSE };
        // A timeout begins the next run, too.
        let _ = timeout(pause, changes.changed()).await;
    }
}

/// Returns whether nothing is left. One failure does not hold up the other changes.
async fn catch_up(site: &Site, access: &Access) -> bool {
    let unpaid = Vec::from_iter(access.partners.iter().filter(|(_, partner)| !partner.is_paid));
    if access.ending.is_empty() && access.pending.is_empty() && unpaid.is_empty() {
        return true;
    }
    if site.require_progress().is_err() {
        return false;
    }
    let mut results = Vec::new();
    for (grant, expires) in &access.pending {
        if site.access.is_abandoned(grant) {
            results.push(end_abandoned(site, grant, *expires).await);
        }
    }
    for grant in &access.ending {
        results.push(revoke(site, grant).await);
    }
    for (name, partner) in unpaid {
        results.push(pay(site, name, partner).await);
    }
    for error in results.iter().filter_map(|result| result.as_ref().err()) {
        tracing::debug!(%error, "a change of the site waits");
    }
    // A request that abandons its Grants changes no file, so only a further run notices that.
    access.pending.is_empty() && results.iter().all(Result::is_ok)
}

/// Ends a Grant once the ledger has it, and forgets one whose body can no longer take effect.
async fn end_abandoned(site: &Site, grant: &str, expires: u64) -> Result<(), Error> {
    // Before the lookup, because the Grant can arrive between the two.
    let has_expired = site.node.last_commit().is_some_and(|(time, _)| time.as_millis() > expires);
    let exists = match site.node_client().grant(grant.parse().map_err(Error::failed)?).await {
        Ok(_) => true,
        Err(error) if error.has_code(codes::NOT_FOUND) => false,
        Err(error) => return Err(error.into()),
    };
    site.access.update(|access| {
        if exists {
            access.ending.insert(grant.to_owned());
        }
        if exists || has_expired {
            access.pending.remove(grant);
        }
        Ok(())
    })
}

async fn revoke(site: &Site, grant: &str) -> Result<(), Error> {
    match site.client.revoke(grant).await {
        // The ledger deletes a Grant at its end.
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => site.access.update(|access| Ok(access.ending.remove(grant))).map(drop),
    }
}

/// The ticket is the id of the payment, so a repeat pays nothing.
async fn pay(site: &Site, name: &str, partner: &Partner) -> Result<(), Error> {
    if let Some(ticket) = partner.ticket.filter(|_| partner.balance > 0) {
        let transfer = Transfer::new(&partner.card.owner, partner.balance);
        for attempt in 0..=PAYMENT_RETRIES {
            let id = format!("ticket-{:.32}-{attempt}", String::from(ticket));
            let call = weft_sdk::once(&id, site.client.send(&transfer));
            // An account that does not exist has got no payment.
            let exists = site.node_client().account(&transfer.to).await?.ledger.exists;
            match if exists { call.await } else { confirm_unpaid(call).await } {
                Ok(_) => break,
                Err(error) if error.code() == Some(UNCONFIRMED) => {
                    tracing::warn!(%error, "if {name} lacks its starting balance, send it");
                    break;
                }
                // An id stays refused for good, such as after a balance that was too low.
                Err(error)
                    if error.result() == Some(ChangeResult::Refused)
                        && attempt < PAYMENT_RETRIES => {}
                Err(error) => return Err(error),
            }
        }
    }
    site.access.update(|access| {
        let stored = access.partners.get_mut(name).filter(|it| it.ticket == partner.ticket);
        stored.into_iter().for_each(|stored| stored.is_paid = true);
        Ok(())
    })
}
