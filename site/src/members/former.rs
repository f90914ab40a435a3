//! Former members: refuses payments to and from a site that has dropped out, and ends its shares.
//!
//! Invariant: an ended Grant cannot return, so absence alone ends none. The end of a link must have
//! cut the reader off, and this site must lack no card or validator that could keep it a member.

use std::time::Duration;

use tokio::time::timeout;
use weft_core::{time::Time, tx::Payload};
use weft_registry::parse_address;
use weft_sdk::{Error, ErrorKind};

use super::Members;
use crate::{api::shares, journal, site::Site};

/// Pause while a departure waits.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Refuses a transfer from or to a site that has left. No validator takes the bodies of such a
/// site, so it could neither use nor return the money.
pub(crate) fn check_payment(site: &Site, payload: &Payload) -> Result<(), Error> {
    let Payload::Transfer(transfer) = payload else { return Ok(()) };
    let access = site.access.get();
    if access.is_behind {
        return Ok(());
    }
    let roster = site.members.roster();
    let refusal = |name: &str| {
        let cause = format!("nothing was sent, because {name} has left the network");
        Error::new(ErrorKind::Refused, cause).with_code("former_member")
    };
    // A returning site is a partner a moment before it is a member.
    if roster.has_left && access.partners.is_empty() {
        return Err(refusal("this site")
            .next("ask a member for a new ticket, and return with `weft up --join TICKET`"));
    }
    for output in transfer.outputs() {
        let address = output.to.text(site.plan.kind);
        if let Some((_, name)) = roster.former().find(|(account, _)| **account == address)
            && site.members.is_cut_off(&address)
            && !access.partners.values().any(|partner| partner.card.owner == address)
        {
            return Err(refusal(name)
                .next(format!("pay it once it is back; `weft invite {name}` makes a ticket")));
        }
    }
    Ok(())
}

/// Runs until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    let mut changes = site.members.changes();
    loop {
        changes.mark_unchanged();
        let is_done = end_shares(site).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "the shares with former members wait");
            false
        });
        let pause = if is_done { Duration::MAX } else { RETRY_PAUSE };
        // A timeout begins the next run, too.
        let _ = timeout(pause, changes.changed()).await;
    }
}

/// Returns whether nothing is left.
async fn end_shares(site: &Site) -> Result<bool, Error> {
    let members = &site.members;
    let roster = members.roster();
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    for (account, name) in roster.former() {
        if !members.is_cut_off(account) {
            continue;
        }
        site.history.require_one()?;
        if site.access.get().is_behind || !site.network.is_up_to_date().await? {
            return Ok(false);
        }
        let Some((now, _)) = site.node.last_commit() else { return Ok(false) };
        let Some(left_at) = members.confirm_departure(account, now)? else { continue };
        let mut grants = shares::grants_to(site, account).await?;
        // The owner has given a later Grant in the knowledge of the departure.
        grants.retain(|grant| grant.giver == owner && grant.created <= left_at);
        if grants.is_empty() {
            continue;
        }
        shares::end_grants(site, &Vec::from_iter(grants.iter().map(|it| it.id.to_string())))?;
        let cause = format!(
            "{name} has left the network, so the shares with it have ended; after a return, give \
             them again with `weft share`"
        );
        tracing::warn!("{cause}");
        site.alarms.report_notice(format!("former member {name}"), cause);
        journal::catch_up(site).await;
    }
    Ok(true)
}

impl Members {
    fn is_cut_off(&self, site: &str) -> bool {
        self.file.get().notes.get(site).is_some_and(|note| note.is_cut_off)
    }

    /// Returns the time of the first confirmation; `None` if `site` is a member again.
    fn confirm_departure(&self, site: &str, now: Time) -> Result<Option<Time>, Error> {
        self.file.update(|directory| {
            let note = directory.notes.get_mut(site).filter(|note| note.is_cut_off);
            Ok(note.map(|note| Time::from_millis(*note.left_at.get_or_insert(now.as_millis()))))
        })
    }
}
