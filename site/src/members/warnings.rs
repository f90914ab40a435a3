//! Warnings about the members of the network. Each is a cause, a semicolon and a next step.

use weft_sdk::Error;

use super::{MEMBERS_MAX, Member, Roster};
use crate::{api::shares, site::Site};

/// Time after a start in which the members connect, in ms.
const CONNECT_TIME_MS: u64 = 30_000;

/// Returns each warning with its subject.
pub(crate) async fn of_members(site: &Site) -> Result<Vec<(String, String)>, Error> {
    let roster = site.members.roster();
    let mut warnings =
        Vec::from_iter(refusals(site, &roster).map(|text| ("admission".to_owned(), text)));
    if site.node_client().status().await?.uptime_ms >= CONNECT_TIME_MS {
        warnings.extend(missing(site, &roster, site.parts()?.ports.peers));
    }
    warnings.extend(of_roster(&roster));
    // Only the owner knows whether a site that no ended link has cut off will return.
    for (account, name) in roster.former() {
        if shares::given_to(site, name, account).await.is_ok_and(|shares| !shares.is_empty()) {
            let text = format!(
                "{name} is no member now, but still has a share; end it with `weft share DEVICE \
                 --with {name} --end`"
            );
            warnings.push((format!("former member {name}"), text));
        }
    }
    Ok(warnings)
}

fn refusals(site: &Site, roster: &Roster) -> Option<String> {
    let refusing = roster.admitted().filter(|member| site.network.is_refused_by(member));
    let names = Vec::from_iter(refusing.map(|member| member.name.as_str())).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "this site is not admitted by {names}, after the end of a link or a block; ask there, \
             or join again with a new ticket. Just after a renewal, wait a minute first"
        )
    })
}

fn missing(site: &Site, roster: &Roster, own_port: u16) -> Vec<(String, String)> {
    let is_missing = |member: &&Member| {
        roster.dials(member)
            && !site.network.is_connected(member)
            && !site.network.is_refused_by(member)
    };
    // A member with a new node key can tell its card only over a connection that it opens itself.
    let after_restore = if site.access.get().is_behind {
        ". If it has renewed its keys since the backup, run `weft up --set \
         node.p2p.peers=ID@HOST:PORT`, with the node id that `weft status --json` shows there"
    } else {
        ""
    };
    let warning = |Member { name, card, .. }: &Member| {
        let text = format!(
            "{name} is not connected; check that its site runs at {}, UDP port {}, or reaches UDP \
             port {own_port} of this one; name a new address with `weft up --set \
             partners.{name}=HOST`{after_restore}",
            card.node.host, card.node.port
        );
        (format!("connection to {name}"), text)
    };
    roster.admitted().filter(is_missing).map(warning).collect()
}

fn of_roster(roster: &Roster) -> Vec<(String, String)> {
    let mut warnings = Vec::new();
    let introduction = |member: &Member| match &member.invited_by {
        Some(inviter) => format!("{} (invited by {inviter})", member.name),
        None => member.name.clone(),
    };
    let new = Vec::from_iter(roster.others().filter(|member| member.is_new).map(introduction));
    if !new.is_empty() {
        let text = format!(
            "new in the network, with a copy of the ledger: {}; review the members with `weft \
             invite`",
            new.join(", ")
        );
        warnings.push(("new members".to_owned(), text));
    }
    for (follower, dependants) in &roster.sole_inviters {
        let text = format!(
            "the membership of {} depends on {follower}, which does not validate; a validator adds \
             a link with `weft invite {}`",
            dependants.join(", "),
            dependants.first().map_or("NAME", String::as_str)
        );
        warnings.push((format!("dependence on {follower}"), text));
    }
    if roster.others().count() + 1 >= MEMBERS_MAX {
        let text = format!(
            "the network has its maximum of {MEMBERS_MAX} sites, so a further one displaces a site \
             of the largest branch of invitations; end a link with `weft invite NAME --end`"
        );
        warnings.push(("size".to_owned(), text));
    }
    warnings
}
