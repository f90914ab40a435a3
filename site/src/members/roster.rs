//! Roster: the other members as the owner sees them, each under a name that selects only that one.
//!
//! Invariant: a name that the owner has given or used never passes to another account by a card.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use weft_core::{address::Address, digest::NodeId};
use weft_registry::parse_address;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::api::{SiteCard, ambiguous_name};
use weft_text::format::url_host;

use super::{
    card::{SignedCard, SiteId, bare_host},
    directory::Directory,
    graph::{Cards, membership},
};
use crate::access::Partner;

/// Characters of its address that tell a member apart from another one with the same name. A forger
/// would have to try 2^60 keys.
const SUFFIX_CHARS: usize = 12;

#[derive(Default)]
pub(crate) struct Roster {
    /// Whether this site has ended its last link, and the network goes on without it.
    pub(super) has_left: bool,
    own: Option<(NodeId, String)>,
    /// By name.
    members: Vec<Member>,
    /// The names of the sites that the owner has dealt with, and that are no members now.
    former: BTreeMap<SiteId, String>,
    validators: BTreeSet<NodeId>,
    /// The known accounts of all sites that are no members any more, or are blocked.
    pub(crate) removed: Arc<BTreeSet<Address>>,
    /// Each follower without which other sites would be no members, with their names.
    pub(super) sole_inviters: Vec<(String, Vec<String>)>,
}

pub(crate) struct Member {
    pub(crate) name: String,
    /// With the host that has answered last.
    pub(crate) card: SiteCard,
    /// The name in its card, if this site has another one for it.
    pub(crate) claimed_name: Option<String>,
    pub(crate) invited_by: Option<String>,
    /// The names of the members that vouch for it.
    pub(crate) vouchers: Vec<String>,
    /// Whether this site vouches for the member.
    pub(crate) is_linked: bool,
    /// Whether a ticket has made that link.
    pub(crate) is_by_ticket: bool,
    /// Whether the name is reserved for this account.
    pub(crate) is_named: bool,
    pub(crate) is_blocked: bool,
    pub(crate) is_new: bool,
    /// The sites that drop out when the link ends; `None` if neither side lists a link.
    pub(crate) dependants: Option<Vec<String>>,
    /// The owners' accounts of those sites, which can include this one.
    pub(crate) dropped: Vec<SiteId>,
    /// False for a site of an older version.
    pub(crate) has_card: bool,
    /// The id of the node key that its card announces.
    pub(crate) next_node: Option<String>,
    pub(super) hosts: Vec<String>,
}

/// The inputs of a roster.
pub(super) struct Sources<'a> {
    pub(super) directory: &'a Directory,
    pub(super) partners: &'a BTreeMap<String, Partner>,
    /// Names that no member can claim: those of open tickets, and of the site's devices.
    pub(super) reserved: Vec<&'a String>,
    /// The validators of the genesis, whom nobody has invited.
    pub(super) founders: &'a [NodeId],
}

impl Roster {
    pub(super) fn new(sources: &Sources<'_>) -> Self {
        let directory = sources.directory;
        let Some(own) = &directory.own else { return Self::default() };
        let cards = directory.all_cards();
        let validators = &directory.validators.nodes;
        let in_network = directory.membership().members;
        let linked = own.links.keys().map(String::as_str).filter(|id| directory.is_linked(id));
        let mut listed = BTreeSet::from_iter(in_network.iter().copied().chain(linked));
        listed.remove(own.owner.as_str());

        let chosen = sources.chosen_names();
        let mut names = sources.claimed_names(&listed, &chosen);
        names.extend(chosen.clone());
        names.insert(&own.owner, own.name.clone());
        let lost_by = |is_cut: &dyn Fn(&str, &str) -> bool| {
            let left = membership(&cards, validators, is_cut).members;
            Vec::from_iter(in_network.difference(&left).map(|id| (*id).to_owned()))
        };
        let names_of =
            |ids: &[SiteId]| Vec::from_iter(ids.iter().filter_map(|id| names.get(&**id).cloned()));

        let mut members = Vec::new();
        for &id in &listed {
            let Some((name, card)) = names.get(id).zip(sources.facts(id)) else { continue };
            let signed = directory.cards.get(id);
            let note = directory.notes.get(id).cloned().unwrap_or_default();
            let is_linked = directory.is_linked(id);
            let has_link =
                is_linked || signed.is_some_and(|it| it.vouches_for(&own.owner, Some(own)));
            let ends = [id, own.owner.as_str()];
            let is_this_link = |from: &str, to: &str| ends.contains(&from) && ends.contains(&to);
            let dropped = if has_link { lost_by(&is_this_link) } else { Vec::new() };
            let inviter = sources.inviter(id, &card, &in_network, &cards);
            let vouches = |other: &&&str| {
                cards.get(**other).is_some_and(|card| card.vouches_for(id, signed.map(|it| &**it)))
            };
            let vouchers = in_network.iter().filter(vouches).filter_map(|other| names.get(other));
            members.push(Member {
                vouchers: vouchers.cloned().collect(),
                name: name.clone(),
                claimed_name: signed.map(|it| it.name.clone()).filter(|claimed| claimed != name),
                invited_by: inviter.and_then(|inviter| names.get(inviter).cloned()),
                is_linked,
                is_named: chosen.contains_key(id),
                is_blocked: note.is_blocked,
                is_new: note.is_new && !is_linked && !chosen.contains_key(id),
                dependants: has_link.then(|| names_of(&dropped)),
                dropped,
                has_card: signed.is_some(),
                next_node: signed.and_then(|it| it.next_node.clone()),
                hosts: sources.hosts(id),
                is_by_ticket: sources.partner(id).is_some(),
                card,
            });
        }
        members.sort_by(|one, other| one.name.cmp(&other.name));

        let mut sole_inviters = Vec::new();
        for (&id, card) in cards.iter().filter(|(id, _)| in_network.contains(*id)) {
            if !validators.contains(&card.node()) && card.links.len() > 1 {
                let lost = names_of(&lost_by(&|from, _| from == id));
                sole_inviters.extend(names.get(id).cloned().map(|name| (name, lost)));
            }
        }
        sole_inviters.retain(|(_, lost)| !lost.is_empty());

        let former = chosen.into_iter().filter(|(id, _)| !listed.contains(id));
        // A renewal interrupts a membership too, but it ends no link.
        let has_left = !own.links.is_empty()
            && own.links.values().all(|link| link.is_ended)
            && !in_network.is_empty()
            && !in_network.contains(own.owner.as_str());
        Self {
            has_left,
            own: Some((own.node(), own.name.clone())),
            removed: Arc::new(sources.removed_accounts(own, &members)),
            members,
            former: former.map(|(id, name)| (id.to_owned(), name)).collect(),
            validators: validators.clone(),
            sole_inviters,
        }
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = &Member> {
        self.members.iter()
    }

    /// The other members, except the blocked ones.
    pub(crate) fn admitted(&self) -> impl Iterator<Item = &Member> {
        self.others().filter(|member| !member.is_blocked)
    }

    pub(crate) fn find(&self, name: &str) -> Result<&Member, Error> {
        if let Some(member) = self.others().find(|it| it.name == name || it.card.owner == name) {
            return Ok(member);
        }
        let is_claimant = |it: &&Member| !it.is_named && it.claimed_name.as_deref() == Some(name);
        let claimants = Vec::from_iter(self.others().filter(is_claimant).map(|it| &*it.name));
        if !claimants.is_empty() {
            return Err(ambiguous_name(name, claimants.into_iter()));
        }
        Err(Error::new(ErrorKind::NotFound, format!("the site has no partner {name:?}"))
            .next(format!("invite it with `weft invite {name}`; `weft invite` lists all")))
    }

    pub(crate) fn of_node(&self, node: &NodeId) -> Option<&Member> {
        let running = self.others().filter(|member| member.node() == *node);
        running.min_by_key(|member| !member.is_named)
    }

    /// The name of the site with this node, which can be the own one.
    pub(crate) fn name_of(&self, node: &NodeId) -> Option<&str> {
        match &self.own {
            Some((own, name)) if own == node => Some(name),
            _ => self.of_node(node).map(|member| member.name.as_str()),
        }
    }

    /// The name of the present or former member with this owner.
    pub(crate) fn name_of_account(&self, address: &str) -> Option<&str> {
        let member = self.others().find(|member| member.card.owner == address);
        member.map(|member| &member.name).or(self.former.get(address)).map(String::as_str)
    }

    /// The accounts and names of the former members that the owner has dealt with.
    pub(crate) fn former(&self) -> impl Iterator<Item = (&SiteId, &String)> {
        self.former.iter()
    }

    /// Whether the owner has given `name` to a present or former member, or has used it for one.
    pub(crate) fn is_reserved(&self, name: &str) -> bool {
        self.others().any(|member| member.is_named && member.name == name)
            || self.former.values().any(|former| former == name)
    }

    pub(crate) fn is_validator(&self, node: &NodeId) -> bool {
        self.validators.contains(node)
    }

    /// Whether the owner or the committee has chosen this node. Its work waits for no other member.
    pub(super) fn is_preferred(&self, node: &NodeId) -> bool {
        self.is_validator(node) || self.of_node(node).is_some_and(|member| member.is_linked)
    }

    pub(crate) fn validates(&self) -> bool {
        self.own.as_ref().is_some_and(|(own, _)| self.is_validator(own))
    }

    pub(crate) fn validates_alone(&self) -> bool {
        self.validates() && self.validators.len() == 1
    }

    /// The names of the members that this site is linked to and admits.
    pub(crate) fn link_names(&self) -> Vec<&str> {
        self.admitted().filter(|it| it.is_linked).map(|it| it.name.as_str()).collect()
    }

    /// The nodes that may be peers. A validator can be a separate node, which has no card.
    pub(super) fn peers(&self) -> BTreeSet<NodeId> {
        let mut nodes = self.validators.clone();
        nodes.extend(self.others().map(Member::node));
        for blocked in self.others().filter(|member| member.is_blocked) {
            nodes.remove(&blocked.node());
        }
        nodes.retain(|node| self.own.as_ref().is_none_or(|(own, _)| own != node));
        nodes
    }

    /// Whether this site keeps a connection to `member`. A validator dials all, so that members
    /// learn its new address, and so that it hears of commits that its own disk has lost.
    pub(crate) fn dials(&self, member: &Member) -> bool {
        member.is_linked || self.is_validator(&member.node()) || self.validates()
    }
}

impl Member {
    pub(crate) const fn node(&self) -> NodeId {
        self.card.node.id
    }
}

impl<'a> Sources<'a> {
    fn partner(&self, id: &str) -> Option<&'a Partner> {
        self.partners.values().find(|partner| partner.card.owner == id)
    }

    /// The directory drops the card of a removed site, but links, notes and claims keep its owner.
    fn removed_accounts(&self, own: &SignedCard, members: &[Member]) -> BTreeSet<Address> {
        let Directory { notes, first_claims, cards, .. } = self.directory;
        let mut accounts = BTreeSet::from_iter(own.links.keys());
        accounts.extend(notes.keys().chain(first_claims.values()));
        accounts.extend(cards.values().flat_map(|card| [&card.owner, &card.gateway]));
        let admitted = members.iter().filter(|member| !member.is_blocked);
        let present = admitted.flat_map(|member| [&member.card.owner, &member.card.gateway]);
        for account in present.chain([&own.owner, &own.gateway]) {
            accounts.remove(account);
        }
        accounts.into_iter().filter_map(|account| parse_address(account).ok()).collect()
    }

    fn chosen_names(&self) -> BTreeMap<&'a str, String> {
        let notes = self.directory.notes.iter();
        notes.filter_map(|(id, note)| Some((id.as_str(), note.name.clone()?))).collect()
    }

    /// A member gets the name in its card only if nothing else has or had that name, in any case.
    fn claimed_names(
        &self,
        listed: &BTreeSet<&'a str>,
        chosen: &BTreeMap<&'a str, String>,
    ) -> BTreeMap<&'a str, String> {
        let unnamed = listed.iter().filter(|id| !chosen.contains_key(*id));
        let claims = Vec::from_iter(unnamed.filter_map(|id| self.directory.cards.get(*id)));
        let qualified = |card: &SignedCard| {
            let start = card.owner.find('1').map_or(0, |separator| separator + 3);
            let suffix = card.owner.get(start..).unwrap_or_default();
            format!("{:.19}-{suffix:.SUFFIX_CHARS$}", card.name)
        };
        let mut taken = Vec::from_iter(chosen.values().cloned());
        taken.extend(self.reserved.iter().map(|name| name.to_string()));
        taken.extend(self.directory.own.iter().map(|own| own.name.clone()));
        taken.extend(claims.iter().flat_map(|card| [card.name.clone(), qualified(card)]));
        let name = |card: &SignedCard| {
            let uses = taken.iter().filter(|name| name.eq_ignore_ascii_case(&card.name)).count();
            let first = self.directory.first_claims.get(&card.name.to_lowercase());
            if uses == 1 && first == Some(&card.owner) {
                card.name.clone()
            } else {
                qualified(card)
            }
        };
        claims.iter().map(|card| (card.owner.as_str(), name(card))).collect()
    }

    /// The hosts of a site, the one that has answered last first. That of its ticket stays,
    /// because a card lacks the address of a router that its owner has not named.
    fn hosts(&self, id: &str) -> Vec<String> {
        let noted = self.directory.notes.get(id).and_then(|note| note.host.as_deref());
        let of_ticket = self.partner(id).map(|partner| bare_host(&partner.card.node));
        let of_card = self.directory.card_of(id).into_iter().flat_map(|card| &card.hosts);
        let mut hosts = Vec::new();
        for host in noted.into_iter().chain(of_ticket).chain(of_card.map(String::as_str)) {
            if !hosts.iter().any(|known| known == host) {
                hosts.push(host.to_owned());
            }
        }
        hosts
    }

    fn facts(&self, id: &str) -> Option<SiteCard> {
        let host = self.hosts(id).into_iter().next()?;
        if let Some(signed) = self.directory.cards.get(id) {
            return Some(signed.facts(&host));
        }
        let mut card = self.partner(id)?.card.clone();
        card.node.host = url_host(&host);
        card.readers.host = url_host(&host);
        Some(card)
    }

    /// Any member can claim to have invited any site, so a ticket that both sides list comes first.
    /// Without one, the inviter of a follower is a member that keeps it in the network.
    fn inviter(
        &self,
        id: &str,
        facts: &SiteCard,
        members: &BTreeSet<&'a str>,
        cards: &Cards<'a>,
    ) -> Option<&'a str> {
        if self.founders.contains(&facts.node.id) {
            return None;
        }
        let theirs = self.directory.card_of(id);
        let own_link = |other: &str| theirs.and_then(|theirs| theirs.links.get(other));
        let is_candidate = |card: &&SignedCard| {
            members.contains(card.owner.as_str())
                && card.vouches_for(id, theirs)
                && own_link(&card.owner).is_none_or(|link| !link.is_inviter)
        };
        let mut candidates = cards.values().copied().filter(is_candidate);
        let by_ticket = candidates.clone().find(|card| own_link(&card.owner).is_some());
        let is_validator = self.directory.validators.nodes.contains(&facts.node.id);
        let inviter = if is_validator { by_ticket } else { by_ticket.or(candidates.next()) };
        inviter.map(|card| card.owner.as_str())
    }
}
