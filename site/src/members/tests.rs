//! Tests of the rules for cards, members and names, on directories in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use proptest::prelude::*;
use weft_core::{
    address::{Address, NetworkKind},
    digest::NodeId,
    keys::{HostKey, Scheme, Sign as _},
};

use super::{
    MEMBERS_MAX,
    card::{Card, CardKeys, LINKS_MAX, Link, SignedCard},
    directory::{CheckedCard, Directory, Validators},
    roster::{Roster, Sources},
};

/// One key per site, for all three roles.
static KEYS: LazyLock<Vec<HostKey>> = LazyLock::new(|| {
    let key = |seed| HostKey::from_seed(Scheme::MlDsa44, &[seed; Scheme::SEED_BYTES]).unwrap();
    (0..140).map(key).collect()
});

fn id(site: usize) -> String {
    Address::of(KEYS[site].public_key().id()).text(NetworkKind::Public)
}

fn node(site: usize) -> NodeId {
    KEYS[site].public_key().id().into()
}

fn sign_with(card: &Card, owner: usize, site: usize) -> SignedCard {
    card.sign(&CardKeys { owner: &KEYS[owner], gateway: &KEYS[site], node: &KEYS[site] }).unwrap()
}

fn draft(site: usize, links: impl IntoIterator<Item = usize>) -> Card {
    Card {
        network: "test".to_owned(),
        number: 1,
        name: format!("site{site}"),
        owner: id(site),
        gateway: id(site),
        readers: NodeId::ZERO.to_string(),
        hosts: vec!["192.0.2.1".to_owned()],
        next_node: None,
        unit_value: None,
        sells_units: false,
        peers_port: 4810,
        readers_port: 4884,
        links: links.into_iter().map(|other| (id(other), Link::default())).collect(),
    }
}

fn card(site: usize, links: impl IntoIterator<Item = usize>) -> SignedCard {
    sign_with(&draft(site, links), site, site)
}

/// A site of a network whose only validator is site 0.
#[derive(Clone)]
struct Site {
    number: usize,
    directory: Directory,
}

impl Site {
    fn new(number: usize, links: impl IntoIterator<Item = usize>) -> Self {
        let validators = Validators { epoch: 0, nodes: [node(0)].into() };
        let own = Some(card(number, links));
        Self { number, directory: Directory { validators, own, ..Directory::default() } }
    }

    fn change<R>(&mut self, change: impl FnOnce(&mut Directory, &mut Card) -> R) -> R {
        let mut own = Card::clone(self.directory.own.as_ref().unwrap());
        let before = self.directory.clone();
        let result = change(&mut self.directory, &mut own);
        let number = self.number;
        self.directory.settle(own, |card| Ok(sign_with(card, number, number))).unwrap();
        self.directory.mark_departures(&before);
        self.directory.prune();
        result
    }

    fn receive(&mut self, cards: impl IntoIterator<Item = SignedCard>) {
        let checked = cards.into_iter().map(|card| CheckedCard { card, is_in_force: true });
        self.change(|directory, own| directory.add_all(own, checked.collect(), false));
    }

    fn cards(&self) -> Vec<SignedCard> {
        self.directory.all_cards().into_values().cloned().collect()
    }

    fn members(&self) -> BTreeSet<usize> {
        let members = self.directory.membership().members;
        (0..KEYS.len()).filter(|site| members.contains(id(*site).as_str())).collect()
    }

    fn roster(&self) -> Roster {
        let partners = BTreeMap::new();
        let device = "truck".to_owned();
        let reserved = vec![&device];
        Roster::new(&Sources {
            directory: &self.directory,
            partners: &partners,
            reserved,
            founders: &[node(0)],
        })
    }

    fn account_of(&self, name: &str) -> Option<String> {
        self.roster().find(name).ok().map(|member| member.card.owner.clone())
    }
}

const SITES: usize = 6;

#[derive(Clone, Debug)]
enum Step {
    Invite(usize, usize),
    End(usize, usize),
    Move(usize),
    BackUp(usize),
    /// Restores a site, which signs a card for a new address before it hears from anybody.
    Restore(usize),
    /// Somebody sends all cards that ever existed to one site.
    Replay(usize),
}

/// Sites that exchange their cards after each step, and the links that the owners expect.
struct World {
    sites: Vec<Site>,
    backups: Vec<Site>,
    links: BTreeSet<(usize, usize)>,
    history: Vec<SignedCard>,
}

impl World {
    fn members(&self) -> BTreeSet<usize> {
        let mut members = BTreeSet::from([0]);
        for _ in 0..SITES {
            let next = self.links.iter().filter(|(from, _)| members.contains(from));
            members.extend(Vec::from_iter(next.map(|(_, to)| *to)));
        }
        members
    }

    fn play(&mut self, step: &Step) {
        let members = self.members();
        let move_site = |site: &mut Site| {
            site.change(|_, own| own.peers_port += 1);
        };
        match *step {
            Step::Invite(host, guest) if members.contains(&host) && host != guest => {
                let card = self.sites[guest].directory.own.clone().unwrap();
                let serial = self.sites[host].change(|directory, own| {
                    directory.add(CheckedCard { card, is_in_force: true });
                    directory.open_link(own, &id(guest), Link::default())
                });
                let link = Link { serial, ..Link::default() };
                self.sites[guest]
                    .change(|directory, own| directory.open_link(own, &id(host), link));
                self.links.extend([(host, guest), (guest, host)]);
            }
            Step::End(site, other)
                if members.contains(&site) && self.links.remove(&(site, other)) =>
            {
                self.links.remove(&(other, site));
                self.sites[site].change(|directory, own| directory.end_link(own, &id(other)));
            }
            Step::Move(site) => move_site(&mut self.sites[site]),
            Step::BackUp(site) => self.backups[site] = self.sites[site].clone(),
            // With no other member, nobody has the later cards.
            Step::Restore(site) if members.contains(&site) && members.len() > 1 => {
                self.sites[site] = self.backups[site].clone();
                (0..8).for_each(|_| move_site(&mut self.sites[site]));
            }
            Step::Replay(site) if members.contains(&site) => {
                self.sites[site].receive(self.history.clone());
            }
            _ => {}
        }
        self.exchange();
    }

    /// Each site offers its cards to each other one, also a site that was removed.
    fn exchange(&mut self) {
        for _ in 0..3 {
            let offers = Vec::from_iter(self.sites.iter().map(Site::cards));
            for site in &mut self.sites {
                offers.iter().for_each(|offer| site.receive(offer.clone()));
            }
            let new = offers.into_iter().flatten().filter(|card| !self.history.contains(card));
            self.history.extend(Vec::from_iter(new));
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    let site = || 0..SITES;
    prop_oneof![
        5 => (site(), site()).prop_map(|(host, guest)| Step::Invite(host, guest)),
        5 => (site(), site()).prop_map(|(site, other)| Step::End(site, other)),
        1 => site().prop_map(Step::Move),
        2 => site().prop_map(Step::BackUp),
        2 => site().prop_map(Step::Restore),
        1 => site().prop_map(Step::Replay),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    fn members_agree_with_the_links_through_ends_restores_and_replays(
        steps in prop::collection::vec(step(), 30),
    ) {
        let sites = Vec::from_iter((0..SITES).map(|site| Site::new(site, [])));
        let backups = sites.clone();
        let mut world = World { sites, backups, links: BTreeSet::new(), history: Vec::new() };
        for step in &steps {
            world.play(step);
            let members = world.members();
            for &site in &members {
                let found = world.sites[site].members();
                prop_assert_eq!(&found, &members, "at {} after {:?}", site, step);
            }
        }
    }
}

#[test]
fn a_site_cannot_invite_itself() {
    let mut founder = Site::new(0, [1]);
    founder.receive([card(1, [0]), card(2, [0, 1, 3]), card(3, [2])]);
    assert_eq!(founder.members(), [0, 1].into());
    assert_eq!(founder.cards().len(), 2);
}

#[test]
fn endless_invitations_displace_no_other_branch() {
    let honest = 3..28;
    let invented = 28..KEYS.len();
    let mut founder = Site::new(0, [1, 2]);
    // The flooder also claims the honest sites, and each invented site all the others.
    founder.receive([card(1, 2..KEYS.len())]);
    founder.receive(invented.clone().map(|site| card(site, invented.clone().take(20))));
    assert_eq!(founder.cards().len(), MEMBERS_MAX);
    founder.receive([card(2, honest.clone())]);
    for site in honest.clone() {
        founder.receive([card(site, [2])]);
    }
    assert!(founder.members().is_superset(&honest.chain([0, 1, 2]).collect()));
    assert_eq!(founder.cards().len(), MEMBERS_MAX);
}

#[test]
fn a_validator_with_endless_accounts_displaces_no_other_branch() {
    let mut founder = Site::new(0, 2..20);
    founder.directory.validators.nodes.insert(node(1));
    let keys = |site: usize| CardKeys { owner: &KEYS[site], gateway: &KEYS[site], node: &KEYS[1] };
    founder.receive((20..KEYS.len()).map(|site| draft(site, []).sign(&keys(site)).unwrap()));
    founder.receive((2..20).map(|site| card(site, [0])));
    assert!(founder.members().is_superset(&(2..20).collect()));
}

#[test]
fn two_cards_with_one_number_leave_the_same_one_at_each_site() {
    let cards =
        [4811, 4812].map(|peers_port| sign_with(&Card { peers_port, ..draft(1, [0]) }, 1, 1));
    let mut sites = [Site::new(0, [1]), Site::new(0, [1])];
    sites[0].receive(cards.clone());
    sites[1].receive(cards.into_iter().rev());
    assert_eq!(sites[0].cards(), sites[1].cards());
}

#[test]
fn a_link_of_a_program_without_cards_needs_both_sides() {
    let inherited = |site, other| {
        let mut card = draft(site, []);
        card.links.insert(id(other), Link { needs_both: true, ..Link::default() });
        card
    };
    for (theirs, is_member) in [(inherited(1, 0), true), (draft(1, []), false)] {
        let mut founder = Site::new(0, []);
        founder.change(|_, own| own.links = inherited(0, 1).links);
        assert!(founder.directory.is_linked(&id(1)));
        founder.receive([sign_with(&theirs, 1, 1)]);
        assert_eq!(founder.members().contains(&1), is_member);
        assert_eq!(founder.directory.is_linked(&id(1)), is_member);
    }
}

#[test]
fn the_key_in_force_beats_any_number_under_a_replaced_key() {
    let stolen = sign_with(&Card { number: u64::MAX, ..draft(1, [0, 2]) }, 1, 1);
    let renewed = sign_with(&draft(1, [0]), 9, 1);
    let mut founder = Site::new(0, [1]);
    founder.receive([stolen.clone(), card(2, [1])]);
    assert_eq!(founder.members(), [0, 1, 2].into());
    founder.receive([renewed]);
    founder.change(|directory, _| directory.add(CheckedCard { card: stolen, is_in_force: false }));
    founder.receive([card(2, [1])]);
    assert_eq!(founder.members(), [0, 1].into());
}

#[test]
fn a_replaced_key_changes_the_own_card_only_after_a_restore() {
    let mut earlier = draft(1, [0]);
    earlier.links.insert(id(2), Link { is_ended: true, ..Link::default() });
    let card = sign_with(&earlier, 9, 1);
    for is_restored in [false, true] {
        let mut site = Site::new(1, [0, 2]);
        let cards = vec![CheckedCard { card: card.clone(), is_in_force: false }];
        site.change(|directory, own| directory.add_all(own, cards, is_restored));
        assert_eq!(site.directory.is_linked(&id(2)), !is_restored);
    }
}

#[test]
fn each_change_of_a_signed_card_is_refused() {
    let genuine = serde_json::to_value(card(1, [0])).unwrap();
    let foreign = serde_json::to_value(card(2, [0])).unwrap();
    let is_accepted =
        |value| serde_json::from_value::<SignedCard>(value).is_ok_and(|it| it.verify());
    assert!(is_accepted(genuine.clone()));
    let mut forged = genuine.clone();
    forged["text"] = genuine["text"].as_str().unwrap().replace("4810", "4811").into();
    assert!(!is_accepted(forged));
    for role in 0..3 {
        let mut forged = genuine.clone();
        forged["keys"][role] = foreign["keys"][role].clone();
        assert!(!is_accepted(forged.clone()));
        forged["signatures"][role] = foreign["signatures"][role].clone();
        assert!(!is_accepted(forged));
    }
}

#[test]
fn a_card_beyond_the_limits_is_refused_and_the_largest_honest_one_is_not() {
    let is_read = |content: &Card| {
        let mut envelope = serde_json::to_value(card(1, [])).unwrap();
        envelope["text"] = serde_json::to_string(content).unwrap().into();
        serde_json::from_value::<SignedCard>(envelope).is_ok()
    };
    let mut largest = Card { hosts: vec!["h".repeat(253); 6], number: u64::MAX, ..draft(1, []) };
    for number in 0..LINKS_MAX {
        let key = weft_core::keys::key_id(Scheme::MlDsa44, &number.to_be_bytes());
        let link = Link { serial: u32::MAX, ..Link::default() };
        largest.links.insert(Address::of(key).text(NetworkKind::Test), link);
    }
    assert!(is_read(&largest));
    assert!(!is_read(&Card { hosts: vec!["h".to_owned(); 7], ..draft(1, []) }));
    assert!(!is_read(&Card { hosts: vec!["\u{1b}[2J".to_owned()], ..draft(1, []) }));
    assert!(!is_read(&Card { name: id(2), ..draft(1, []) }));
    assert!(!is_read(&Card { owner: id(1).to_uppercase(), ..draft(1, []) }));
    assert!(!is_read(&Card { network: "n".repeat(50_000), ..draft(1, []) }));
}

#[test]
fn a_name_selects_one_account_or_none() {
    let named =
        |site, name: &str| sign_with(&Card { name: name.into(), ..draft(site, [0]) }, site, site);
    let mut site = Site::new(1, [0]);
    site.receive([card(0, 1..8), named(2, "cargo"), named(3, "site1"), named(4, "truck")]);
    assert_eq!(site.account_of("cargo"), Some(id(2)));
    assert_eq!(site.account_of("site1").or(site.account_of("truck")), None);

    let mut paid = site.clone();
    paid.change(|directory, _| directory.set_name(&id(2), "cargo"));
    site.receive([named(5, "Cargo")]);
    assert_eq!(site.account_of("cargo").or(site.account_of("Cargo")), None);
    let qualified = site.roster().find(&id(2)).unwrap().name.clone();
    site.receive([named(6, &qualified)]);
    assert_eq!(site.account_of(&qualified), Some(id(2)));

    let mut unused = Site::new(1, [0]);
    unused.receive([card(0, 1..8), named(2, "cargo")]);
    let renamed = sign_with(&Card { number: 2, ..draft(2, [0]) }, 2, 2);
    unused.receive([renamed, named(5, "cargo")]);
    assert_eq!(unused.account_of("cargo"), None);

    paid.receive([named(5, "cargo")]);
    assert_eq!(paid.account_of("cargo"), Some(id(2)));
    let mut without = Card { number: 2, ..draft(0, 1..8) };
    without.links.insert(id(2), Link { is_ended: true, ..Link::default() });
    paid.receive([sign_with(&without, 0, 0)]);
    assert_eq!(paid.account_of("cargo"), None);
}

#[test]
fn the_roster_names_inviters_and_the_sites_that_depend_on_a_link() {
    let mut inviter = draft(1, [0, 2]);
    inviter.links.insert(id(2), Link { is_inviter: true, ..Link::default() });
    let mut invitee = draft(2, [1]);
    invitee.links.insert(id(3), Link { is_inviter: true, ..Link::default() });
    let mut founder = Site::new(0, [1, 4]);
    founder.receive([
        sign_with(&inviter, 1, 1),
        sign_with(&invitee, 2, 2),
        card(3, [2]),
        card(4, [0]),
    ]);
    let roster = founder.roster();
    let mut dependants = roster.find("site1").unwrap().dependants.clone().unwrap();
    dependants.sort();
    assert_eq!(dependants, ["site1", "site2", "site3"]);
    let second = roster.find("site2").unwrap();
    assert!(second.is_new && second.dependants.is_none());
    assert_eq!(second.invited_by.as_deref(), Some("site1"));
    let followers = BTreeSet::from_iter(roster.sole_inviters.iter().map(|(name, _)| &**name));
    assert_eq!(followers, ["site1", "site2"].into());
}

#[test]
fn an_invitee_never_appears_as_the_inviter() {
    let mut validator = draft(1, []);
    validator.links.insert(id(0), Link { is_ended: true, ..Link::default() });
    validator.links.insert(id(2), Link { is_inviter: true, ..Link::default() });
    let mut site = Site::new(2, [1]);
    site.directory.validators.nodes = [node(1)].into();
    site.receive([sign_with(&validator, 1, 1)]);
    assert_eq!(site.roster().find("site1").unwrap().invited_by, None);
}

#[test]
fn only_the_end_of_a_link_cuts_a_site_off() {
    let is_cut_off = |site: &Site| site.directory.notes[&id(3)].is_cut_off;
    let mut site = Site::new(1, [0]);
    site.receive([card(0, [1, 2]), card(2, [0, 3]), card(3, [2])]);
    site.change(|directory, _| directory.set_name(&id(3), "reader"));

    // In a renewal, the committee or the card can get the validator's new key first.
    let renewed = Card { number: 2, ..draft(0, [1, 2]) };
    let keys = CardKeys { owner: &KEYS[0], gateway: &KEYS[0], node: &KEYS[9] };
    let mut early_card = site.clone();
    early_card.receive([renewed.sign(&keys).unwrap()]);
    let mut early_ledger = site.clone();
    early_ledger.change(|directory, _| directory.validators.nodes = [node(9)].into());
    for lapsed in [early_card, early_ledger] {
        assert!(!lapsed.members().contains(&3) && !is_cut_off(&lapsed));
    }

    let mut founder = renewed;
    founder.links.insert(id(2), Link { is_ended: true, ..Link::default() });
    site.receive([sign_with(&founder, 0, 0)]);
    assert!(is_cut_off(&site));
    founder.number = 3;
    founder.links.insert(id(3), Link::default());
    site.receive([sign_with(&founder, 0, 0), card(3, [2])]);
    assert!(!is_cut_off(&site));
}

#[test]
fn a_ledger_that_is_behind_removes_no_validator_and_revives_none() {
    let of = |epoch, site| Validators { epoch, nodes: [node(site)].into() };
    let mut validators = of(5, 1);
    validators.follow(of(0, 0), false);
    assert_eq!(validators, of(5, 1));
    validators.follow(of(6, 2), false);
    assert_eq!(validators.nodes, [node(1), node(2)].into());
    validators.follow(of(6, 2), true);
    assert_eq!(validators, of(6, 2));
}

#[test]
fn the_released_sample_is_read() {
    let text = include_str!("../../../testing/compat/files/members.toml");
    let directory: Directory = toml::from_str(text).unwrap();
    assert!(directory.all_cards().values().all(|card| card.verify()));
    assert_eq!(directory.membership().members.len(), 2);
}
