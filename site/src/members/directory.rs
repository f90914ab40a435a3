//! Directory: the content of `members.toml`, and the rules by which cards enter and leave it.
//!
//! Invariants: under one key of its owner, a card is replaced only by a later one with all of its
//! links and ends. The directory keeps only the cards that decide who is a member, and those of the
//! site's own links, so no stranger and no member can fill it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_core::digest::NodeId;
use weft_registry::TokenHash;
use weft_sdk::Error;

use super::{
    card::{Card, LINKS_MAX, Link, SignedCard, SiteId},
    graph::{Cards, Membership, membership},
};
use crate::state_file::State;

/// Maximum number of recorded names. A further one selects no member until the owner gives it.
const CLAIMS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Directory {
    /// Set from a join until the first exchange has ended, whose sites are no news to the owner.
    pub(super) is_joining: bool,
    /// The tickets that this site has used.
    pub(super) tickets: Vec<TokenHash>,
    pub(super) validators: Validators,
    pub(super) notes: BTreeMap<SiteId, MemberNote>,
    /// The first site that has had each name, in lower case. No other site gets that name by its
    /// card, also after the first one has left.
    pub(super) first_claims: BTreeMap<String, SiteId>,
    /// `None` before the first start of a program with cards, and at `weft dev`.
    pub(super) own: Option<SignedCard>,
    pub(super) cards: BTreeMap<SiteId, SignedCard>,
}

/// The nodes of the committee in force and of the pending one. The file has them, because members
/// must connect before the ledger can catch up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Validators {
    pub(super) epoch: u32,
    #[serde(with = "node_ids")]
    pub(super) nodes: BTreeSet<NodeId>,
}

/// The knowledge of this site about another one, beyond its card.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct MemberNote {
    /// The name that the owner has chosen or used. The name stays taken after the member has left.
    pub(super) name: Option<String>,
    pub(super) is_blocked: bool,
    /// Whether the owner has yet to see this member.
    pub(super) is_new: bool,
    /// The host at which the site has last answered, or which the owner has named.
    pub(super) host: Option<String>,
    /// Whether the end of a link has taken the site out of the network.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_cut_off: bool,
    /// The ledger time at which this site was sure of that, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) left_at: Option<u64>,
}

/// A card with valid signatures, whose keys belong to its accounts.
#[derive(Clone)]
pub(crate) struct CheckedCard {
    pub(super) card: SignedCard,
    /// False for the first key of an owner who has replaced that key.
    pub(super) is_in_force: bool,
}

impl CheckedCard {
    pub(crate) const fn is_in_force(&self) -> bool {
        self.is_in_force
    }
}

impl State for Directory {}

impl Directory {
    pub(super) fn all_cards(&self) -> Cards<'_> {
        self.cards.values().chain(&self.own).map(|card| (card.owner.as_str(), card)).collect()
    }

    pub(super) fn membership(&self) -> Membership<'_> {
        membership(&self.all_cards(), &self.validators.nodes, |_, _| false)
    }

    pub(super) fn card_of(&self, site: &str) -> Option<&Card> {
        self.cards.get(site).map(|card| &**card)
    }

    /// Whether the site's own card vouches for `other`.
    pub(super) fn is_linked(&self, other: &str) -> bool {
        self.own.as_ref().is_some_and(|own| own.vouches_for(other, self.card_of(other)))
    }

    /// Whether `card` can replace the stored one, if its key is in force. The digest decides
    /// between equal numbers, so that all sites keep the same card.
    pub(super) fn is_news(&self, card: &SignedCard) -> bool {
        self.cards.get(&card.owner).is_none_or(|stored| {
            stored.owner_key() != card.owner_key()
                || (card.covers(stored)
                    && (card.number, card.digest()) > (stored.number, stored.digest()))
        })
    }

    /// Takes received cards. Those of this site are from before a restore, and go into `own`.
    pub(super) fn add_all(&mut self, own: &mut Card, cards: Vec<CheckedCard>, is_restored: bool) {
        let Some(signed) = self.own.clone() else { return };
        for checked in cards {
            let card = &checked.card;
            if card.owner != own.owner {
                self.add(checked);
                continue;
            }
            let has_own_key = card.owner_key() == signed.owner_key();
            // The key can have been replaced since the backup. At other times, a replaced key
            // changes nothing, because a thief can have it.
            if has_own_key || (is_restored && card.node() == signed.node()) {
                adopt_links(own, card);
            }
            if has_own_key && *card != signed && card.number >= own.number {
                own.number = card.number.saturating_add(1);
            }
        }
    }

    /// Makes `own` the site's card, under a higher number if it has changed.
    pub(super) fn settle(
        &mut self,
        mut own: Card,
        sign: impl FnOnce(&Card) -> Result<SignedCard, Error>,
    ) -> Result<(), Error> {
        self.confirm_ends(&mut own);
        if self.own.as_deref() != Some(&own) {
            let next = self.own.as_ref().map_or(1, |before| before.number.saturating_add(1));
            own.number = own.number.max(next);
            self.own = Some(sign(&own)?);
        }
        Ok(())
    }

    /// Takes the card of another site. [`Self::prune`] then decides whether it stays.
    pub(super) fn add(&mut self, CheckedCard { card, is_in_force }: CheckedCard) {
        let stored = self.cards.get(&card.owner);
        // A thief can have a replaced key, so that key only fills a gap.
        if !self.is_news(&card) || (!is_in_force && stored.is_some()) {
            return;
        }
        let has_new_name = stored.is_none_or(|stored| stored.name != card.name);
        if has_new_name && !self.is_joining {
            self.note_of(&card.owner).is_new = true;
        }
        self.cards.insert(card.owner.clone(), card);
    }

    pub(super) fn note_of(&mut self, site: &str) -> &mut MemberNote {
        self.notes.entry(site.to_owned()).or_default()
    }

    pub(super) fn name_of(&self, site: &str) -> Option<&String> {
        self.notes.get(site)?.name.as_ref()
    }

    pub(super) fn is_reserved(&self, name: &str) -> bool {
        self.notes.values().any(|note| note.name.as_deref() == Some(name))
    }

    /// Reserves `name` for `site` alone.
    pub(super) fn set_name(&mut self, site: &str, name: &str) {
        let holders = self.notes.values_mut().filter(|note| note.name.as_deref() == Some(name));
        holders.for_each(|note| note.name = None);
        self.note_of(site).name = Some(name.to_owned());
    }

    /// Marks the sites that ended links have cut off since `before`. A renewal, a change of the
    /// committee or a missing card can interrupt a membership too, but none of them ends a link.
    pub(super) fn mark_departures(&mut self, before: &Self) {
        let cards = self.all_cards();
        let has_ended = |from: &str, to: &str| {
            let theirs = cards.get(to).map(|card| &***card);
            cards
                .get(from)
                .is_some_and(|it| it.links.contains_key(to) && !it.vouches_for(to, theirs))
        };
        let earlier = before.membership().members;
        let linked = membership(&before.all_cards(), &before.validators.nodes, has_ended).members;
        let present = BTreeSet::from_iter(self.membership().members.into_iter().map(str::to_owned));
        for (id, note) in &mut self.notes {
            if present.contains(id) {
                note.is_cut_off = false;
                note.left_at = None;
            } else if earlier.contains(id.as_str()) && !linked.contains(id.as_str()) {
                note.is_cut_off = true;
            }
        }
    }

    /// Drops the cards and notes that nothing needs, and records the names in the other cards.
    pub(super) fn prune(&mut self) {
        let evidence = self.membership().evidence.into_iter().map(|card| card.owner.clone());
        let links = self.own.iter().flat_map(|own| &own.links).filter(|(_, link)| !link.is_ended);
        let needed = BTreeSet::from_iter(evidence.chain(links.map(|(id, _)| id.clone())));
        self.cards.retain(|id, _| needed.contains(id));
        for (id, card) in &self.cards {
            if self.first_claims.len() < CLAIMS_MAX {
                self.first_claims.entry(card.name.to_lowercase()).or_insert_with(|| id.clone());
            }
        }
        self.notes.retain(|id, note| {
            let is_chosen = note.name.is_some() || note.is_blocked;
            is_chosen || (needed.contains(id) && *note != MemberNote::default())
        });
    }

    /// Opens a link in `own`, above each earlier one between the two sites. Returns its serial.
    pub(super) fn open_link(&self, own: &mut Card, other: &str, mut link: Link) -> u32 {
        if let Some(open) = own.links.get(other)
            && own.vouches_for(other, self.card_of(other))
            && open.serial >= link.serial
        {
            return open.serial;
        }
        let after = self.last_serial(own, other).map_or(0, |serial| serial.saturating_add(1));
        link.serial = link.serial.max(after);
        own.links.insert(other.to_owned(), link);
        link.serial
    }

    /// Ends the link to `other` in `own`, whichever side has made it.
    pub(super) fn end_link(&self, own: &mut Card, other: &str) {
        let serial = self.last_serial(own, other).unwrap_or_default();
        let link = own.links.entry(other.to_owned()).or_default();
        link.serial = serial;
        link.is_ended = true;
    }

    /// Repeats in `own` the ends of the other sides, whose cards the members can then forget.
    fn confirm_ends(&self, own: &mut Card) {
        let open = own.links.iter().filter(|(_, link)| !link.is_ended).map(|(id, _)| id);
        let ended = open.filter(|id| !own.vouches_for(id, self.card_of(id))).cloned();
        for other in Vec::from_iter(ended) {
            self.end_link(own, &other);
        }
    }

    fn last_serial(&self, own: &Card, other: &str) -> Option<u32> {
        let theirs = self.card_of(other).and_then(|card| card.links.get(&own.owner));
        own.links.get(other).into_iter().chain(theirs).map(|link| link.serial).max()
    }
}

impl Validators {
    /// Follows the committees of this site's ledger. A ledger that is behind removes nobody, and
    /// brings back no validator of an earlier epoch.
    pub(super) fn follow(&mut self, ledger: Self, has_caught_up: bool) {
        if has_caught_up {
            *self = ledger;
        } else if ledger.epoch >= self.epoch {
            self.epoch = ledger.epoch;
            self.nodes.extend(ledger.nodes);
        }
    }
}

/// Adds to `own` the links and ends of a card that this site has signed before a restore.
fn adopt_links(own: &mut Card, earlier: &Card) {
    for (id, link) in &earlier.links {
        let is_later = match own.links.get(id) {
            Some(known) => !known.covers(*link),
            None => own.links.len() < LINKS_MAX,
        };
        if is_later {
            own.links.insert(id.clone(), *link);
        }
    }
}

/// Node ids as a list of texts.
pub(super) mod node_ids {
    use std::collections::BTreeSet;

    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};
    use weft_core::digest::NodeId;

    pub(in super::super) fn serialize<S: Serializer>(
        nodes: &BTreeSet<NodeId>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(nodes.iter().map(NodeId::to_string))
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeSet<NodeId>, D::Error> {
        let texts = Vec::<String>::deserialize(from)?;
        texts.iter().map(|text| text.parse().map_err(D::Error::custom)).collect()
    }
}
