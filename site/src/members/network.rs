//! Network: joins the directory with the node, which admits the members and knows the ledger.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use futures_util::FutureExt as _;
use tokio::{
    sync::{Mutex, watch},
    task::JoinSet,
    time::sleep,
};
use weft_api::{NodeClient, machine_time};
use weft_core::{
    digest::{KeyId, NodeId},
    machine::SubmissionStatus,
};
use weft_gateway::hosted::next_tick;
use weft_node::{AlpnListener, NodeHandle};
use weft_registry::parse_address;
use weft_sdk::Error;

use super::{
    Members,
    card::{SignedCard, SiteId},
    contacts::{self, Contacts},
    directory::{CheckedCard, Validators},
    exchange,
    pairs::AnswerCache,
    roster::{Member, Roster},
};
use crate::site::{STALLED_MS, Site, next_look};

/// Pause between two looks at the committee and at the addresses of this machine.
const REFRESH_PAUSE: Duration = Duration::from_secs(2);

/// Pause after a site that is not preferred has changed the file. One member can invent many such
/// sites, so this limits their writes in all.
const WRITE_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Network {
    pub(super) members: Arc<Members>,
    /// For the requests that concern shares.
    pub(crate) site: OnceLock<Weak<Site>>,
    pub(super) own: NodeId,
    pub(super) node: NodeHandle,
    ledger: NodeClient,
    submissions: watch::Receiver<SubmissionStatus>,
    /// The peers of the settings, which stay admitted.
    listed: Vec<NodeId>,
    /// The node of each member at the start, which the validator asks before it signs.
    first_nodes: BTreeMap<SiteId, NodeId>,
    pub(super) contacts: Contacts,
    pub(super) answers: AnswerCache,
    /// Held for the cards of a site that is not preferred. Callers get their turns in order.
    receiving: Mutex<()>,
    /// Held while the node gets its list, so that no older list replaces a newer one.
    admitting: parking_lot::Mutex<()>,
}

impl Network {
    pub(crate) fn new(
        members: Arc<Members>,
        node: &weft_node::Node,
        ledger: NodeClient,
        listed: Vec<NodeId>,
    ) -> Arc<Self> {
        let roster = members.roster();
        Arc::new(Self {
            first_nodes: roster.admitted().map(|it| (it.card.owner.clone(), it.node())).collect(),
            members,
            site: OnceLock::new(),
            own: node.id(),
            node: node.handle(),
            ledger,
            submissions: node.submission_status(),
            listed,
            contacts: Contacts::default(),
            answers: AnswerCache::default(),
            receiving: Mutex::default(),
            admitting: parking_lot::Mutex::default(),
        })
    }

    /// Starts to answer and to call members. The drop of the result ends that.
    pub(crate) fn start(self: &Arc<Self>, listener: AlpnListener) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        tasks.spawn(exchange::serve(self.clone(), listener).boxed());
        tasks.spawn(contacts::run(self.clone()).boxed());
        tasks.spawn(self.clone().refresh().boxed());
        tasks
    }

    /// Lets exactly the members be peers of the node.
    pub(crate) fn admit(&self) {
        let _admitting = self.admitting.lock();
        let roster = self.members.roster();
        let mut nodes = roster.peers();
        nodes.extend(&self.listed);
        nodes.extend(self.outdated_nodes(&roster));
        let linked = roster.admitted().filter(|member| member.is_linked).map(Member::node);
        self.node.admit_only(nodes, linked.collect());
    }

    /// The nodes of members that have another key now, while the validator waits for its members,
    /// or can still have to. They stay admitted, because it would otherwise sign without their
    /// ledger.
    fn outdated_nodes(&self, roster: &Roster) -> Vec<NodeId> {
        let status = *self.submissions.borrow();
        if status.awaited_peer.is_none() && !status.awaits_role {
            return Vec::new();
        }
        let outdated = |member: &Member| {
            self.first_nodes.get(&member.card.owner).copied().filter(|it| *it != member.node())
        };
        roster.admitted().filter_map(outdated).collect()
    }

    /// Returns if the validator waits for a replaced node key. A new start asks the present one.
    pub(crate) async fn await_outdated_check(&self) {
        let is_waiting = || self.submissions.borrow().awaited_peer.is_some();
        while !is_waiting() || self.outdated_nodes(&self.members.roster()).is_empty() {
            next_tick(REFRESH_PAUSE).await;
        }
    }

    /// Whether the node is a restored follower, or one of several validators, that catches up.
    pub(crate) fn awaits_role(&self) -> bool {
        self.submissions.borrow().awaits_role
    }

    pub(crate) fn is_connected(&self, member: &Member) -> bool {
        self.node.peers().contains_key(&member.node())
    }

    /// Whether `member` has said that it does not admit this site.
    pub(crate) fn is_refused_by(&self, member: &Member) -> bool {
        self.contacts.is_refusing(&member.node())
    }

    /// Whether `member` has said that it has the newest card of this site.
    pub(crate) fn has_own_card(&self, member: &Member) -> bool {
        self.members.own_card().is_some_and(|own| self.contacts.has_card(&member.node(), &own))
    }

    /// Whether this site has the present committee, and the same cards as each connected member.
    pub(super) async fn is_up_to_date(&self) -> Result<bool, Error> {
        if !self.has_recent_ledger().await? {
            return Ok(false);
        }
        self.follow_committee().await?;
        let version = self.members.version();
        let roster = self.members.roster();
        let peers =
            Vec::from_iter(roster.admitted().filter(|it| it.has_card && self.is_connected(it)));
        let agrees = peers.iter().all(|peer| self.contacts.agrees(&peer.node(), version));
        Ok(agrees && (!peers.is_empty() || roster.validates_alone()))
    }

    /// Checks and stores the cards that another site has sent.
    pub(super) async fn receive(&self, sender: NodeId, mut cards: Vec<SignedCard>) {
        cards.retain(|card| self.members.is_news(card));
        if cards.is_empty() {
            return;
        }
        let turn = match self.members.roster().is_preferred(&sender) {
            true => None,
            false => Some(self.receiving.lock().await),
        };
        let mut checked = Vec::new();
        for card in cards {
            checked.extend(self.check(card).await);
        }
        let before = self.members.version();
        if let Err(error) = self.members.add_cards(checked) {
            tracing::warn!(%error, "cannot store the cards of members");
        }
        self.admit();
        if turn.is_some() && self.members.version() != before {
            sleep(WRITE_PAUSE).await;
        }
    }

    /// `None` for a forged card, and for one with a key that this site's ledger does not know yet.
    pub(crate) async fn check(&self, card: SignedCard) -> Option<CheckedCard> {
        if !self.members.is_of_network(&card) || !card.verify() {
            return None;
        }
        // A joining node reads no ledger, and can be waiting for just the node of this card.
        if self.submissions.borrow().is_joining && self.members.has_only_new_node(&card) {
            return Some(CheckedCard { card, is_in_force: true });
        }
        self.is_in_force(&card.gateway, card.gateway_key()).await?;
        let is_in_force = self.is_in_force(&card.owner, card.owner_key()).await?;
        Some(CheckedCard { card, is_in_force })
    }

    /// `Some(false)` for a first key that was replaced, and `None` for any other key.
    async fn is_in_force(&self, account: &str, key: KeyId) -> Option<bool> {
        let first = parse_address(account).ok()?.first_key();
        let in_force = self.read_key(account, first).await;
        if in_force == Some(key) { Some(true) } else { (key == first).then_some(false) }
    }

    /// `None` while the node joins or takes over a snapshot. A joining node would hold the request,
    /// although it can be waiting for just the connection that this card brings.
    async fn read_key(&self, account: &str, first: KeyId) -> Option<KeyId> {
        if self.submissions.borrow().is_joining {
            return None;
        }
        self.ledger.key_in_force(account).await.ok().map(|key| key.unwrap_or(first))
    }

    async fn refresh(self: Arc<Self>) {
        loop {
            if let Err(error) = self.members.renew_card().and(self.follow_committee().await) {
                tracing::debug!(%error, "the members are not up to date");
            }
            next_look(&self.node, REFRESH_PAUSE).await;
        }
    }

    async fn follow_committee(&self) -> Result<(), Error> {
        let info = self.ledger.network().await?;
        let configs = info.pending.iter().map(|pending| &pending.config).chain([&info.config]);
        let mut nodes = BTreeSet::new();
        configs.for_each(|config| nodes.extend(config.decoded().committee.nodes()));
        let ledger = Validators { epoch: info.epoch, nodes };
        if ledger == self.members.validators() {
            return Ok(());
        }
        let is_recent = self.has_recent_ledger().await?;
        // The ledger can have caught up between the two requests.
        let is_same_epoch = self.ledger.network().await?.epoch == info.epoch;
        self.members.follow(ledger, is_recent && is_same_epoch)
    }

    async fn has_recent_ledger(&self) -> Result<bool, Error> {
        let status = self.ledger.status().await?;
        let age_ms = machine_time().as_millis().saturating_sub(status.finality.made_at);
        Ok(!status.syncing && age_ms < STALLED_MS)
    }
}
