//! Members: the sites of the network, known by their signed cards (docs/spec/members.md).
//!
//! ```text
//! tickets, owner -> Members (members.toml) -> Roster -> names, shares, peers of the node
//!                      ^           |
//!                   exchange <- contacts -> other sites
//! ```
//!
//! Invariant: the site's own card decides which links exist. `access.toml` has their tickets, and
//! each change here brings that file in line afterwards.

mod card;
mod contacts;
mod directory;
mod exchange;
pub(crate) mod former;
mod graph;
mod network;
mod pairs;
mod ports;
mod rate;
pub(crate) mod replaced;
mod roster;
#[cfg(test)]
mod tests;
mod warnings;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::Path,
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::watch;
use weft_api::Currency;
use weft_core::{address::NetworkKind, digest::NodeId, genesis::Genesis, keys::Sign as _};
use weft_node::SitePeers;
use weft_registry::TokenHash;
use weft_sdk::{Error, account::address_of, devices::private};

use self::{
    card::{Card, CardKeys, HOSTS_MAX, Link},
    directory::Directory,
    roster::Sources,
};
pub(crate) use self::{
    card::{SignedCard, bare_host, is_address},
    directory::{CheckedCard, Validators},
    exchange::{ALPN, ask_clock, ask_descriptions},
    graph::MEMBERS_MAX,
    network::Network,
    pairs::{Pair, PairState, check_pairs, connected_pairs},
    ports::{Port, PortAnswer, PortRequest, check_ports},
    roster::{Member, Roster},
    warnings::of_members,
};
use crate::{
    access::{Access, AccessStore},
    folder::Folder,
    hosts::own_hosts,
    join::WelcomeLink,
    renewal::{EarlierKeys, announced_node_key, earlier_keys, next_node},
    settings::SiteSettings,
    state_file::StateFile,
};

/// Differs between two directories with other cards or validators.
type Version = u64;

pub(crate) struct Members {
    file: StateFile<Directory>,
    access: Arc<AccessStore>,
    /// `None` at `weft dev`, which has no members.
    identity: Option<Identity>,
    view: Mutex<View>,
}

/// The sources of the site's own card.
struct Identity {
    folder: Folder,
    kind: NetworkKind,
    /// The card without number, hosts and links.
    card: Card,
    chosen_host: Option<String>,
    founders: Vec<NodeId>,
}

/// The roster, with the inputs from which it was made.
#[derive(Default)]
struct View {
    directory: Arc<Directory>,
    access: Arc<Access>,
    device_names: Vec<String>,
    roster: Arc<Roster>,
}

/// The other side of a ticket that was just used.
pub(crate) enum Counterpart {
    /// This site has invited the other one, whose program may have no cards.
    Invitee(Option<CheckedCard>),
    /// The other site has invited this one, and its program may have no cards.
    Inviter(Option<WelcomeLink>),
}

impl Members {
    /// Opens the directory of a site, and brings its own card up to date.
    pub(crate) fn open(
        folder: &Folder,
        settings: &SiteSettings,
        genesis: &Genesis,
        access: Arc<AccessStore>,
    ) -> Result<Self, Error> {
        let card = Card {
            network: genesis.id().to_string(),
            number: 0,
            name: settings.name.clone(),
            owner: address_of(Some(&folder.owner_key()))?.text(genesis.kind),
            gateway: address_of(Some(&folder.gateway_key()))?.text(genesis.kind),
            readers: private::socket(&folder.registry())?.id.to_string(),
            hosts: Vec::new(),
            peers_port: settings.ports.peers,
            readers_port: settings.ports.readers,
            links: BTreeMap::new(),
            next_node: None,
            unit_value: settings.value_of("node.currency.value").map(str::to_owned),
            sells_units: settings.value_of("node.currency.top_up").is_some(),
        };
        let identity = Identity {
            folder: folder.clone(),
            kind: genesis.kind,
            card,
            chosen_host: settings.host.clone(),
            founders: genesis.committee.nodes().to_vec(),
        };
        let file = StateFile::open(folder.members())?;
        let members = Self { file, access, identity: Some(identity), view: Mutex::default() };
        members.follow_keys().map(|()| members)
    }

    /// Signs a new card if the site has other keys than the present card.
    pub(crate) fn follow_keys(&self) -> Result<(), Error> {
        let Identity { folder, founders, .. } = self.identity()?;
        self.change(|directory, own| {
            let owner_key = weft_keys::open(&folder.owner_key())?.public_key().id();
            let gateway_key = weft_keys::open(&folder.gateway_key())?.public_key().id();
            let node = weft_keys::open(&announced_node_key(folder)?)?.public_key().id().into();
            let has_keys = |card: &SignedCard| {
                (card.owner_key(), card.gateway_key(), card.node())
                    == (owner_key, gateway_key, node)
            };
            if !directory.own.as_ref().is_some_and(has_keys) {
                own.number = own.number.saturating_add(1);
            }
            own.next_node = next_node(folder)?.map(|id| id.to_string());
            if directory.validators.nodes.is_empty() {
                directory.validators.nodes.extend(founders);
            }
            Ok(())
        })
    }

    pub(crate) fn of_demo(folder: &Folder, access: Arc<AccessStore>) -> Result<Self, Error> {
        let file = StateFile::open(folder.members())?;
        Ok(Self { file, access, identity: None, view: Mutex::default() })
    }

    pub(crate) fn roster(&self) -> Arc<Roster> {
        let mut view = self.view.lock();
        let directory = self.file.get();
        let access = self.access.get();
        if !Arc::ptr_eq(&view.directory, &directory) || !Arc::ptr_eq(&view.access, &access) {
            let open = access.tickets.iter().filter(|(_, ticket)| ticket.member.is_none());
            view.roster = Arc::new(Roster::new(&Sources {
                directory: &directory,
                partners: &access.partners,
                reserved: open.map(|(name, _)| name).chain(&view.device_names).collect(),
                founders: self.identity.as_ref().map_or(&[], |identity| &identity.founders),
            }));
            view.directory = directory;
            view.access = access;
        }
        view.roster.clone()
    }

    /// Keeps members from claiming the names of the site's devices, which commands also accept.
    pub(crate) fn reserve_names(&self, device_names: Vec<String>) {
        let mut view = self.view.lock();
        if view.device_names != device_names {
            *view = View { device_names, ..View::default() };
        }
    }

    /// The nodes that the validator of this site asks at its start.
    pub(crate) fn site_peers(&self, accepts_rollback: bool) -> SitePeers {
        let roster = self.roster();
        let linked = roster.admitted().filter(|member| member.is_linked);
        SitePeers {
            members: roster.admitted().map(Member::node).collect(),
            links: linked.map(Member::node).collect(),
            accepts_rollback,
        }
    }

    pub(crate) fn own_card(&self) -> Option<SignedCard> {
        self.file.get().own.clone()
    }

    /// The base unit, if any member states its value or sells it. The statement of this site comes
    /// first, and then those of the validators.
    pub(crate) fn priced_unit(&self) -> Option<Currency> {
        let directory = self.file.get();
        let mut cards = Vec::from_iter(directory.cards.values());
        cards.sort_by_key(|card| !directory.validators.nodes.contains(&card.node()));
        let all = || directory.own.iter().chain(cards.iter().copied());
        let is_sold = self.access.get().hook.is_some() || all().any(|card| card.sells_units);
        let mut currency = Currency::default();
        currency.value = all().find_map(|card| card.unit_value.clone());
        (is_sold || currency.value.is_some()).then_some(currency)
    }

    pub(crate) fn validators(&self) -> Validators {
        self.file.get().validators.clone()
    }

    pub(crate) fn has_used(&self, ticket: &TokenHash) -> bool {
        self.file.get().tickets.contains(ticket)
    }

    pub(crate) fn note_ticket(&self, ticket: TokenHash) -> Result<(), Error> {
        self.change(|directory, _| {
            directory.tickets.retain(|used| *used != ticket);
            directory.tickets.insert(0, ticket);
            directory.tickets.truncate(MEMBERS_MAX);
            Ok(())
        })
    }

    /// Links this site to `other`, which `store` puts into `access.toml`, under the name that it
    /// returns. Returns the serial of the link.
    pub(crate) fn link_by_ticket(
        &self,
        other: &str,
        counterpart: Counterpart,
        store: impl FnOnce(&mut Access) -> Result<String, Error>,
    ) -> Result<u32, Error> {
        self.change(|directory, own| {
            own.require_room(&[other])?;
            let name = self.access.update(store)?;
            directory.set_name(other, &name);
            let mut link = Link::default();
            match counterpart {
                Counterpart::Invitee(card) => {
                    link.is_inviter = true;
                    link.needs_both = card.is_none();
                    card.into_iter().for_each(|card| directory.add(card));
                }
                Counterpart::Inviter(None) => link.needs_both = true,
                Counterpart::Inviter(Some(WelcomeLink { serial, validators })) => {
                    link.serial = serial;
                    // The genesis can name a validator that has left long ago.
                    if directory.cards.is_empty() {
                        directory.is_joining = true;
                        directory.validators = validators;
                    }
                }
            }
            Ok(directory.open_link(own, other, link))
        })
    }

    /// Vouches for a site that is a member already, and reserves its name.
    pub(crate) fn link(&self, member: &Member) -> Result<(), Error> {
        self.change(|directory, own| {
            let link = Link { is_inviter: true, ..Link::default() };
            directory.open_link(own, &member.card.owner, link);
            directory.set_name(&member.card.owner, &member.name);
            Ok(())
        })
    }

    pub(crate) fn end_link(&self, member: &Member) -> Result<(), Error> {
        self.change(|directory, own| {
            directory.end_link(own, &member.card.owner);
            Ok(())
        })
    }

    /// Reserves `name` for the member with the account `site`. A former member loses that name.
    pub(crate) fn set_name(&self, site: &str, name: &str) -> Result<(), Error> {
        self.change(|directory, _| {
            let is_holder = |it: &Member| it.is_named && it.name == name && it.card.owner != site;
            if self.roster().others().any(is_holder) {
                return Err(Error::usage(format!("another member has the name {name}"))
                    .next(format!("first run `weft invite {name} --rename OTHER`")));
            }
            if self.access.get().tickets.get(name).is_some_and(|ticket| ticket.member.is_none()) {
                return Err(Error::usage(format!("an open ticket has the name {name}")).next(
                    format!("select another name, or first run `weft invite {name} --end`"),
                ));
            }
            directory.set_name(site, name);
            Ok(())
        })
    }

    pub(crate) fn set_blocked(&self, member: &Member, is_blocked: bool) -> Result<(), Error> {
        self.change(|directory, _| {
            directory.note_of(&member.card.owner).is_blocked = is_blocked;
            Ok(())
        })
    }

    /// Tries `host` first. The node key stays, so no other machine can answer for the member.
    pub(crate) fn set_host(&self, site: &str, host: &str) -> Result<(), Error> {
        self.change(|directory, _| {
            directory.note_of(site).host = Some(host.to_owned());
            Ok(())
        })
    }

    pub(crate) fn mark_seen(&self, site: &str) -> Result<(), Error> {
        self.change(|directory, _| {
            directory.note_of(site).is_new = false;
            Ok(())
        })
    }

    fn changes(&self) -> watch::Receiver<Arc<Directory>> {
        self.file.changes()
    }

    fn digests(&self) -> BTreeSet<String> {
        self.file.get().all_cards().into_values().map(SignedCard::digest).collect()
    }

    fn version(&self) -> Version {
        let mut hasher = DefaultHasher::new();
        (self.digests(), &self.file.get().validators.nodes).hash(&mut hasher);
        hasher.finish()
    }

    /// The cards without the `known` digests. Each one follows a card that links to it, so that a
    /// part of the list proves the membership of its sites.
    fn cards_except(&self, known: &BTreeSet<String>) -> Vec<SignedCard> {
        let directory = self.file.get();
        let mut cards = directory.membership().evidence;
        let rest = directory.all_cards().into_values().filter(|card| !cards.contains(card));
        cards.extend(Vec::from_iter(rest));
        cards.into_iter().filter(|card| !known.contains(&card.digest())).cloned().collect()
    }

    /// The site's card with its present node key, under the keys that its accounts had before each
    /// renewal. Only a site whose ledger still has those keys takes such a card.
    fn cards_under_earlier_keys(&self) -> Vec<SignedCard> {
        let Some((own, identity)) = self.own_card().zip(self.identity.as_ref()) else {
            return Vec::new();
        };
        let sign = |keys: &EarlierKeys| identity.sign_with(&own, &keys.owner, &keys.gateway).ok();
        earlier_keys(&identity.folder).unwrap_or_default().iter().filter_map(sign).collect()
    }

    /// Whether `card` has the accounts and their keys of the stored card, and another node key.
    fn has_only_new_node(&self, card: &SignedCard) -> bool {
        self.file.get().cards.get(&card.owner).is_some_and(|stored| {
            stored.owner_key() == card.owner_key()
                && stored.gateway == card.gateway
                && stored.gateway_key() == card.gateway_key()
                && stored.node() != card.node()
        })
    }

    fn is_of_network(&self, card: &Card) -> bool {
        self.identity.as_ref().is_some_and(|identity| {
            // An account has one address per kind of network.
            let prefix = format!("{}1", identity.kind.prefix());
            card.network == identity.card.network && card.owner.starts_with(&prefix)
        })
    }

    fn is_news(&self, card: &SignedCard) -> bool {
        let directory = self.file.get();
        directory.own.as_ref() != Some(card) && directory.is_news(card)
    }

    fn add_cards(&self, cards: Vec<CheckedCard>) -> Result<(), Error> {
        let is_restored = self.access.get().suspension.is_some();
        self.change(|directory, own| {
            directory.add_all(own, cards, is_restored);
            Ok(())
        })
    }

    /// Notes that this site has got all cards of a member.
    fn end_joining(&self) -> Result<(), Error> {
        self.change(|directory, _| {
            directory.is_joining = false;
            Ok(())
        })
    }

    fn follow(&self, ledger: Validators, has_caught_up: bool) -> Result<(), Error> {
        // A restored ledger can look recent, and still lack a change of the committee.
        let has_caught_up = has_caught_up && !self.access.get().is_behind;
        self.change(|directory, _| {
            directory.validators.follow(ledger, has_caught_up);
            Ok(())
        })
    }

    /// Signs a new card if the addresses of this machine have changed, or the site has got a hook.
    fn renew_card(&self) -> Result<(), Error> {
        let access = self.access.get();
        let hosts = self.identity()?.hosts(&access);
        let is_current =
            |own: SignedCard| own.hosts == hosts && (own.sells_units || access.hook.is_none());
        if self.own_card().is_some_and(is_current) {
            return Ok(());
        }
        self.change(|_, _| Ok(()))
    }

    /// Applies `change` to the directory and to the own card, which is signed again if it differs.
    fn change<R>(
        &self,
        change: impl FnOnce(&mut Directory, &mut Card) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let identity = self.identity()?;
        let result = self.file.update(|directory| {
            let access = self.access.get();
            let mut own = Card { hosts: identity.hosts(&access), ..identity.card.clone() };
            own.sells_units |= access.hook.is_some();
            if let Some(before) = &directory.own {
                own.sells_units |= before.sells_units;
                own.number = before.number;
                own.links.clone_from(&before.links);
                own.next_node.clone_from(&before.next_node);
            }
            // Partners without a link come from a program without cards.
            for (name, partner) in &access.partners {
                if directory.name_of(&partner.card.owner).is_none() && !directory.is_reserved(name)
                {
                    directory.set_name(&partner.card.owner, name);
                }
                let is_inviter = partner.ticket.is_some();
                let link = Link { is_inviter, needs_both: true, ..Link::default() };
                own.links.entry(partner.card.owner.clone()).or_insert(link);
            }
            let result = change(directory, &mut own)?;
            directory.settle(own, |card| identity.sign(card))?;
            directory.mark_departures(&self.file.get());
            directory.prune();
            Ok(result)
        })?;
        // After a kill between the two files, the next start does this.
        self.file.update(|directory| {
            self.access.update(|access| {
                align(access, directory);
                Ok(())
            })
        })?;
        Ok(result)
    }

    fn identity(&self) -> Result<&Identity, Error> {
        self.identity.as_ref().ok_or_else(crate::site::demo_lacks_partners)
    }
}

impl Identity {
    fn hosts(&self, access: &Access) -> Vec<String> {
        let mut hosts = Vec::new();
        let of_machine = own_hosts(self.chosen_host.as_ref(), HOSTS_MAX - 2);
        for host in of_machine.into_iter().chain(access.hosts.iter().cloned()) {
            if !hosts.contains(&host) && hosts.len() < HOSTS_MAX {
                hosts.push(host);
            }
        }
        if hosts.is_empty() { vec!["127.0.0.1".to_owned()] } else { hosts }
    }

    fn sign(&self, card: &Card) -> Result<SignedCard, Error> {
        self.sign_with(card, &self.folder.owner_key(), &self.folder.gateway_key())
    }

    fn sign_with(&self, card: &Card, owner: &Path, gateway: &Path) -> Result<SignedCard, Error> {
        card.sign(&CardKeys {
            owner: &weft_keys::open(owner)?,
            gateway: &weft_keys::open(gateway)?,
            node: &weft_keys::open(&announced_node_key(&self.folder)?)?,
        })
    }
}

/// Gives the partners their present names, and removes partners and tickets whose link has ended.
fn align(access: &mut Access, directory: &Directory) {
    for partner in std::mem::take(&mut access.partners).into_values() {
        let owner = &partner.card.owner;
        if directory.is_linked(owner) {
            access.partners.insert(directory.name_of(owner).unwrap_or(owner).clone(), partner);
        }
    }
    access.tickets.retain(|name, ticket| {
        let is_valid =
            |site: &String| directory.is_linked(site) && directory.name_of(site) == Some(name);
        ticket.member.as_ref().is_none_or(is_valid)
    });
}
