//! Graph of links: finds the members, which are the sites that open links connect to a validator.
//!
//! Any member can invite any number of sites. So the walk takes sites from the links of each member
//! in turns, and the limit cuts off only the longest branches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use weft_core::digest::NodeId;

use super::card::SignedCard;

/// Maximum number of sites of a network. Beyond it, the largest branch of invitations is cut. A
/// node has at most 64 peers.
pub(crate) const MEMBERS_MAX: usize = 60;

/// Cards by the address of their owner.
pub(super) type Cards<'a> = BTreeMap<&'a str, &'a SignedCard>;

#[derive(Default)]
pub(super) struct Membership<'a> {
    pub(super) members: BTreeSet<&'a str>,
    /// The cards that decide the membership, each after one that links to it: those of the
    /// members, and those that end a link which a member still lists.
    pub(super) evidence: Vec<&'a SignedCard>,
}

struct Walk<'a> {
    /// The steps from each place, the next one last.
    steps: BTreeMap<Place<'a>, Vec<Step<'a>>>,
    found: Membership<'a>,
}

/// A validator is a place of its own, because its node key can sign the cards of many accounts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    Validator(NodeId),
    Site(&'a str),
}

#[derive(Clone, Copy)]
struct Step<'a> {
    to: &'a SignedCard,
    is_open: bool,
}

/// Finds the members. A link for which `is_cut` holds counts as ended.
pub(super) fn membership<'a>(
    cards: &Cards<'a>,
    validators: &BTreeSet<NodeId>,
    is_cut: impl Fn(&str, &str) -> bool,
) -> Membership<'a> {
    let mut steps = BTreeMap::<_, Vec<_>>::new();
    for (&id, &card) in cards {
        if validators.contains(&card.node()) {
            let step = Step { to: card, is_open: true };
            steps.entry(Place::Validator(card.node())).or_default().push(step);
        }
        let listed = card.links.iter().filter(|(other, link)| !link.is_ended && !is_cut(id, other));
        let known = listed.filter_map(|(other, _)| cards.get(other.as_str()));
        let step =
            |to: &&'a SignedCard| Step { to, is_open: card.vouches_for(&to.owner, Some(to)) };
        steps.insert(Place::Site(id), known.map(step).collect());
    }
    let mut walk = Walk { steps, found: Membership::default() };
    let mut turns = VecDeque::from_iter(validators.iter().copied().map(Place::Validator));
    while walk.found.evidence.len() < MEMBERS_MAX
        && let Some(validator) = turns.pop_front()
    {
        if walk.advance(validator, &mut BTreeSet::new()) {
            turns.push_back(validator);
        }
    }
    walk.found
}

impl<'a> Walk<'a> {
    /// Finds one further site behind `from`. Returns whether there was one.
    fn advance(&mut self, from: Place<'a>, visited: &mut BTreeSet<Place<'a>>) -> bool {
        if !visited.insert(from) {
            return false;
        }
        for _ in 0..self.steps.get(&from).map_or(0, Vec::len) {
            let Some(Step { to, is_open }) = self.next_step(from) else { break };
            let is_new_evidence = !self.found.evidence.contains(&to);
            if is_new_evidence {
                self.found.evidence.push(to);
            }
            let is_new_member = is_open && self.found.members.insert(&to.owner);
            if is_new_evidence
                || is_new_member
                || (is_open && self.advance(Place::Site(&to.owner), visited))
            {
                return true;
            }
        }
        false
    }

    fn next_step(&mut self, from: Place<'a>) -> Option<Step<'a>> {
        let steps = self.steps.get_mut(&from)?;
        let step = *steps.last()?;
        steps.rotate_right(1);
        Some(step)
    }
}
