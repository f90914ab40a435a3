//! Node key of a renewal: moves the committee and the members to the new key, before the node.
//!
//! A member behind NAT dials the key in the site's card, so the card changes while the node still
//! has the old key.
//!
//! Invariant: a validator keeps its key until the committee in force has the new one, or has
//! neither. So a renewal takes no vote out of the network for longer than one restart.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use weft_core::{
    address::Address,
    committee::Committee,
    digest::NodeId,
    epoch::{ConfigChange, Governors, NetworkConfig, NodePolicy},
    keys::{PublicKey, Sign as _},
    time::Time,
    tx::{GovernanceProposal, Payload},
};
use weft_sdk::{Error, ErrorKind, Notes};
use weft_text::ids::short;

use super::{
    Next, Secret, Stage,
    files::{key_id, new_keys},
    needs_people, require_current,
};
use crate::{committee, governance::NetworkView, members::Member, site::Site};

/// Time after a start in which each running member has connected again.
const RECONNECT_TIME: Duration = Duration::from_secs(15);

/// Time without any member after which a restored site tries its other node key.
const ISOLATION_TIME: Duration = Duration::from_secs(45);

/// Time in which each connected member sees a pending committee.
const PENDING_TIME: Duration = Duration::from_secs(5);

/// Longest wait for the members to take the new card, and the pause between two looks at them.
const ANNOUNCE_TIME: Duration = Duration::from_secs(60);
const ANNOUNCE_POLL: Duration = Duration::from_millis(200);

/// The inputs of [`decide`].
struct Situation<'a> {
    in_force: &'a Committee,
    pending: Option<&'a Committee>,
    old: NodeId,
    new: NodeId,
    is_announced: bool,
    /// Whether a member runs a program that cannot learn a new key.
    has_old_member: bool,
    has_absent_member: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Propose,
    /// The validator is a quorum alone, and ends its epoch for the new key.
    HandOver,
    Switch,
    AwaitEpoch,
    AwaitUpgrade,
    /// An absent member could get the ledger with the new key only from this site.
    AwaitMembers,
    /// The other validators are no quorum, so they start no epoch without a node with the new key.
    AwaitRemoval,
}

fn decide(situation: &Situation<'_>) -> Step {
    let Situation { in_force, old, new, .. } = *situation;
    let next = situation.pending.unwrap_or(in_force);
    let own_weight = weight(in_force, old);
    let is_alone = own_weight >= in_force.quorum();
    let is_follower = own_weight == 0 && weight(next, old) == 0;
    let is_approved = weight(next, new) > 0;
    if weight(in_force, new) > 0 || (is_follower && situation.is_announced) {
        return Step::Switch;
    }
    // A member that has the new card may be unable to connect until the switch.
    if is_alone && is_approved && situation.is_announced {
        return Step::HandOver;
    }
    if situation.has_old_member {
        return Step::AwaitUpgrade;
    }
    if is_follower {
        return Step::Switch;
    }
    if is_alone && situation.has_absent_member {
        return Step::AwaitMembers;
    }
    if is_alone && is_approved {
        return Step::HandOver;
    }
    if situation.pending.is_some() {
        return Step::AwaitEpoch;
    }
    if needs_removal(in_force, old) { Step::AwaitRemoval } else { Step::Propose }
}

pub(super) fn weight(committee: &Committee, node: NodeId) -> u64 {
    committee.author_of(&node).map_or(0, |author| committee.weight(author))
}

/// Whether neither the validator `node` nor the others are a quorum, as among two or three.
pub(super) fn needs_removal(committee: &Committee, node: NodeId) -> bool {
    let own = weight(committee, node);
    own.max(committee.total() - own) < committee.quorum()
}

/// The stage with the other node key, for a restored site that gets no member with its present one.
///
/// The backup does not show whether the members have learned the new key. A refusal says so. But a
/// member that has a new key too, or that has no open port, cannot even refuse. So a site that
/// hears from nobody tries both keys in turn.
pub(super) fn other_stage_after_restore(site: &Site, stage: Stage) -> Option<Stage> {
    if !site.access.get().is_behind || !site.node.peers().is_empty() {
        return None;
    }
    let roster = site.members.roster();
    let is_refused = roster.admitted().any(|member| site.network.is_refused_by(member));
    let is_isolated =
        roster.admitted().next().is_some() && site.renewal.started.elapsed() > ISOLATION_TIME;
    match stage {
        Stage::Confirmed if is_refused || is_isolated => Some(Stage::Tried),
        Stage::Tried if is_isolated => Some(Stage::Confirmed),
        _ => None,
    }
}

pub(super) async fn advance(site: &Site, stage: Stage) -> Result<Next, Error> {
    let folder = &site.plan.folder;
    let key = weft_keys::open(&new_keys(folder)?.node_key())?.public_key().clone();
    let old = key_id(&folder.node_key())?.into();
    let new = key.id().into();
    let view = committee::view(site).await?;
    let in_force = &view.info.config.decoded().committee;
    let roster = site.members.roster();
    let old_members = names(roster.admitted().filter(|member| !member.has_card));
    let absent = names(roster.admitted().filter(|member| !site.network.is_connected(member)));
    let step = decide(&Situation {
        in_force,
        pending: view.info.pending.as_ref().map(|pending| &pending.config.decoded().committee),
        old,
        new,
        is_announced: stage != Stage::Confirmed,
        has_old_member: !old_members.is_empty(),
        has_absent_member: !absent.is_empty(),
    });
    // After a handover, the ledger stands still until the switch. So does that of a follower whose
    // members have its new card.
    let is_final = weight(in_force, new) > 0 || stage == Stage::Announced;
    if stage == Stage::Tried || step != Step::Switch || !is_final {
        require_current(site).await?;
    }
    let continues = step == Step::Switch || (step == Step::HandOver && stage == Stage::Announced);
    if stage != Stage::Confirmed && !continues {
        // The governors have cancelled the change, or a member has refused the old key by mistake.
        site.renewal.set_stage(Secret::NodeKey, Stage::Confirmed)?;
        return Ok(Next::Restart);
    }
    if !is_final && stage == Stage::Confirmed {
        require_admitted(site, &view, new).await?;
    }
    match step {
        Step::Propose => propose(site, view, old, key).await?,
        Step::HandOver => {
            // A member would drop the card of a node that is no validator yet.
            if roster.others().next().is_some() {
                sleep(PENDING_TIME).await;
            }
            announce(site).await?;
            site.node.hand_over_to(new);
        }
        Step::Switch => {
            let has_handed_over = stage == Stage::Announced && weight(in_force, new) > 0;
            if stage != Stage::Tried && !has_handed_over {
                announce(site).await?;
            }
            site.renewal.set_stage(Secret::NodeKey, Stage::Due)?;
        }
        Step::AwaitEpoch => {
            return Err(Error::new(ErrorKind::Refused, "a change of the committee is pending")
                .next("`weft committee` shows its obstacles"));
        }
        Step::AwaitUpgrade => {
            return Err(needs_people(format!("{old_members} cannot learn a new key"))
                .next("upgrade that site, or end its link with `weft invite NAME --end`"));
        }
        Step::AwaitMembers => return Err(absence(site, &absent)),
        Step::AwaitRemoval => {
            let name = site.name();
            return Err(needs_people("the other validators are no quorum").next(format!(
                "run `weft committee remove {name}`, and after the renewal `weft committee add \
                 {name}`"
            )));
        }
    }
    Ok(Next::Continue)
}

pub(super) fn names<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    Vec::from_iter(members.map(|member| member.name.as_str())).join(", ")
}

fn absence(site: &Site, absent: &str) -> Error {
    let cause = format!("no connection to {absent}, which must learn the new key first");
    unless_restarted(site, cause)
        .next("start that site, or give it up with `weft invite NAME --block`")
}

/// An obstacle that needs people only if it lasts, because each restart causes it for a moment.
fn unless_restarted(site: &Site, cause: impl std::fmt::Display) -> Error {
    match site.renewal.started.elapsed() > RECONNECT_TIME {
        true => needs_people(cause),
        false => Error::new(ErrorKind::Unreachable, cause),
    }
}

/// Fails if the site would lose its members or its vote on proposals with the node key `new`.
async fn require_admitted(site: &Site, view: &NetworkView, new: NodeId) -> Result<(), Error> {
    let card = site.members.own_card().ok_or_else(|| Error::failed("the site has no card"))?;
    if !site.network.check(card).await.is_some_and(|checked| checked.is_in_force()) {
        return Err(unless_restarted(
            site,
            "the site cannot confirm its new keys on the ledger yet",
        )
        .next("start the members that `weft doctor` names as missing"));
    }
    let config = view.info.config.decoded();
    if is_listed_governor(config, &site.plan.node_key)? {
        return Err(needs_people("the account of the node's key is a listed governor")
            .next("list the owner in its place, with `weft network set governors`"));
    }
    if config.nodes == NodePolicy::Members && weight(&config.committee, site.node_id) == 0 {
        let key = key_id(&new_keys(&site.plan.folder)?.node_key())?;
        let address = Address::of(key).text(view.kind);
        if site.node_client().obstacle(&address, key).await?.is_some() {
            return Err(needs_people(format!(
                "the network does not admit the node {}",
                short(new)
            ))
            .next(format!("its organisation runs `weft org add {address} --role node`")));
        }
    }
    Ok(())
}

fn is_listed_governor(config: &NetworkConfig, key: &std::path::Path) -> Result<bool, Error> {
    let Governors::Accounts { accounts, .. } = &config.governors else { return Ok(false) };
    Ok(accounts.contains(&Address::of(key_id(key)?)))
}

/// Proposes that `key` takes the place of `old`. Fails while approvals are missing.
async fn propose(
    site: &Site,
    mut view: NetworkView,
    old: NodeId,
    key: PublicKey,
) -> Result<(), Error> {
    let _permit = site.approvals.acquire().await.map_err(Error::failed)?;
    let changes = vec![ConfigChange::Replace { node: old, key }];
    let id = match view.find_equal(&changes, None).await? {
        Some(id) => id,
        None => {
            let Ok(governor) = committee::governor(site, &view) else {
                let file = new_keys(&site.plan.folder)?.node_key();
                return Err(needs_people("this site is no governor").next(format!(
                    "run `weft key public {} --out new.pub`, and ask a governor for `weft \
                     committee replace {} new.pub`",
                    file.display(),
                    site.name()
                )));
            };
            view.require_proposals().await?;
            let proposal = GovernanceProposal { deadline: Time::ZERO, changes };
            view.post(&governor, Payload::GovernanceProposal(proposal), Notes::NONE).await?
        }
    };
    let Some(open) = view.open_proposal(id) else { return Ok(()) };
    let approvals = view.describe_approvals(open);
    Err(needs_people(format!("the proposal of the new key is approved {approvals}"))
        .next(format!("tell the other governors in person to run `weft committee approve {id}`")))
}

/// Signs a card with the new key, and waits until the members that run have that card.
async fn announce(site: &Site) -> Result<(), Error> {
    site.renewal.set_stage(Secret::NodeKey, Stage::Announced)?;
    site.members.follow_keys()?;
    let is_done = |member: &Member| {
        site.network.has_own_card(member)
            || (!site.network.is_connected(member)
                && site.renewal.started.elapsed() > RECONNECT_TIME)
    };
    let all_done = async {
        while !site.members.roster().admitted().all(is_done) {
            sleep(ANNOUNCE_POLL).await;
        }
    };
    // The site brings its card to the others after the switch.
    let _ = timeout(ANNOUNCE_TIME, all_done).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use weft_core::{
        committee::Validator,
        keys::{HostKey, Scheme},
    };

    use super::*;

    /// Each committee of up to four of the `keys`, with the weights 1 and 7 for the first one.
    fn committees(keys: &[PublicKey]) -> Vec<Committee> {
        let mut all = Vec::new();
        for chosen in 1..1_u32 << keys.len() {
            for first_weight in [1, 7] {
                let keys = keys.iter().zip(0..).filter(|(_, at)| chosen >> at & 1 == 1);
                let validators = keys.map(|(key, at)| Validator {
                    key: key.clone(),
                    weight: if at < 2 { first_weight } else { 1 },
                });
                // The old key and the new one are never validators together.
                if chosen & 3 != 3 {
                    all.push(Committee::new(validators.collect()).unwrap());
                }
            }
        }
        all
    }

    #[test]
    fn no_step_takes_a_vote_out_of_the_network_or_cuts_a_member_off() {
        let key = |seed| HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap();
        let keys = Vec::from_iter((0..5).map(|seed| key(seed).public_key().clone()));
        let [old, new] = [0, 1].map(|at| NodeId::from(keys[at].id()));
        let all = committees(&keys);
        let mut seen = Vec::new();
        for in_force in &all {
            for pending in all.iter().map(Some).chain([None]) {
                for flags in 0..8 {
                    let situation = Situation {
                        in_force,
                        pending,
                        old,
                        new,
                        is_announced: flags & 1 != 0,
                        has_old_member: flags & 2 != 0,
                        has_absent_member: flags & 4 != 0,
                    };
                    let step = decide(&situation);
                    check(&situation, step);
                    if !seen.contains(&step) {
                        seen.push(step);
                    }
                }
            }
        }
        assert_eq!(seen.len(), 7, "{seen:?}");
    }

    fn check(situation: &Situation<'_>, step: Step) {
        let Situation { in_force, pending, old, new, is_announced, .. } = *situation;
        let own = weight(in_force, old);
        let is_alone = own >= in_force.quorum();
        let could_cut_off = situation.has_old_member || (is_alone && situation.has_absent_member);
        if weight(in_force, new) > 0 {
            return assert_eq!(step, Step::Switch, "only this site has the key in force");
        }
        match step {
            Step::Switch => {
                assert!(own == 0 && pending.is_none_or(|next| weight(next, old) == 0));
                assert!(is_announced || !could_cut_off);
            }
            Step::HandOver => {
                assert!(is_alone && pending.is_some_and(|next| weight(next, new) > 0));
                assert!(is_announced || !could_cut_off);
            }
            Step::Propose => {
                assert!(own > 0 && pending.is_none() && !could_cut_off);
                assert!(is_alone || in_force.total() - own >= in_force.quorum());
            }
            _ => assert!(own > 0 || pending.is_some() || situation.has_old_member),
        }
    }
}
