//! Former members: ends the shares with a site that has dropped out, so that no return opens them.
//!
//! Invariant: only the Grants from before the departure end. Cards can arrive in an order that lets
//! a membership lapse for a moment, so the end waits unless this site's own link has ended.

use std::time::Duration;

use tokio::time::timeout;
use weft_core::time::{Span, Time};
use weft_registry::parse_address;
use weft_sdk::Error;

use super::Members;
use crate::{api::shares, journal, site::Site};

/// Ledger time for which a site without a link to this one must stay out.
const LAPSE_MAX: Span = Span::from_secs(10);

/// Pause while a departure waits.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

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
    for member in roster.others().filter(|it| members.left_at(&it.card.owner).is_some()) {
        members.set_left_at(&member.card.owner, None)?;
    }
    // A site that is out itself, or whose validator has just renewed its key, knows no members.
    if roster.former().next().is_none() || !roster.is_member() {
        return Ok(true);
    }
    site.history.require_one()?;
    site.history.require_rejoined()?;
    let Some((now, _)) = site.node.last_commit() else { return Ok(false) };
    if site.access.get().is_behind {
        return Ok(false);
    }
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    let mut is_done = true;
    for (account, name) in roster.former() {
        let left_at = members.left_at(account).unwrap_or(now);
        members.set_left_at(account, Some(left_at))?;
        let mut grants = shares::grants_to(site, account).await?;
        grants.retain(|grant| grant.giver == owner && grant.created <= left_at);
        if grants.is_empty() {
            continue;
        }
        if now < left_at + LAPSE_MAX && !members.has_ended_link(account) {
            is_done = false;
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
    Ok(is_done)
}

impl Members {
    fn left_at(&self, site: &str) -> Option<Time> {
        self.file.get().notes.get(site)?.left_at.map(Time::from_millis)
    }

    fn set_left_at(&self, site: &str, time: Option<Time>) -> Result<(), Error> {
        if self.left_at(site) == time {
            return Ok(());
        }
        self.change(|directory, _| {
            directory.note_of(site).left_at = time.map(Time::as_millis);
            Ok(())
        })
    }

    fn has_ended_link(&self, site: &str) -> bool {
        self.own_card().is_some_and(|own| own.links.get(site).is_some_and(|link| link.is_ended))
    }
}
