//! Operators: they make and approve proposals, recover a network, and stop removed validators.
//!
//! Every governor is the account of a node key. Proposals are made one after the other, each as
//! soon as the one before is decided, so a proposal can replace a pending config.
//!
//! A plan names validators and governors by the numbers of their nodes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use weft_core::address::Address;
use weft_core::checkpoint::Vote;
use weft_core::committee::Validator;
use weft_core::digest::BodyId;
use weft_core::epoch::{ConfigChange, Governors, NetworkConfig};
use weft_core::keys::Sign as _;
use weft_core::machine::{Archive, Input, Recovery, Status};
use weft_core::params::{Params, RoundTime};
use weft_core::time::{Span, Time};
use weft_core::tx::{GovernanceApproval, GovernanceProposal, Payload};
use weft_core::units::Amount;

use super::clients::Client;
use super::faults::Fault;
use super::{Node, World, WorldEvent};
use crate::checkers::Violation;
use crate::world::node::key_of;
use crate::world::signer::Key;

/// Time between two steps of the operators.
const STEP: Span = Span::from_millis(100);

/// Number of new commits after which a recovery is complete or needless.
const RECOVERED_COMMITS: usize = 8;

/// Longest time for one change of a network without faults.
const CHANGE_TIME_MAX: Span = Span::from_secs(300);

/// The number of a key that no node has.
pub const NOBODY: usize = 9_999;

/// Tasks of the operators.
#[derive(Debug, Default)]
pub(crate) struct Operators {
    queued: VecDeque<Proposal>,
    /// Changes that no plan can name.
    unplanned: VecDeque<ConfigChange>,
    /// The proposal that collects approvals.
    open: Option<BodyId>,
    /// The client of each governor that has acted, by node.
    clients: BTreeMap<usize, usize>,
    /// The excluded validators of a recovery, and the number of commits at its start.
    recovery: Option<(Vec<usize>, usize)>,
    /// Nodes that stop once they are removed.
    pub(crate) retiring: BTreeSet<usize>,
    /// Removed validators that stay down.
    pub(crate) retired: BTreeSet<usize>,
}

impl Operators {
    pub(crate) fn is_idle(&self) -> bool {
        self.queued.is_empty()
            && self.unplanned.is_empty()
            && self.open.is_none()
            && !self.is_recovering()
    }

    pub(crate) const fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }
}

impl World {
    /// Passes a recovery command to a node. The result becomes an event of the node.
    pub fn command(&mut self, node: usize, command: Recovery) {
        let now = self.now;
        if let Some(node) = self.node_mut(node) {
            node.input(now, Input::Recover(command));
        }
        self.plan(node);
    }

    /// Tells a running node that the reports of a recovery by these peers are false.
    pub fn dismiss_reports(&mut self, node: usize, reporters: &[usize]) {
        let now = self.now;
        let ids = Vec::from_iter(reporters.iter().map(|one| self.id(*one)));
        if let Some(node) = self.node_mut(node) {
            node.live.iter_mut().for_each(|live| live.machine.dismiss_recovery_reports(&ids));
            node.input(now, Input::Tick);
        }
        self.plan(node);
    }

    /// Requests the recovery vote of a running node for its newest commit.
    pub fn sign_recovery(&mut self, node: usize, without: &[usize]) {
        let Some(status) = self.node(node).status() else { return };
        let commit = Vote { index: status.anchor.index, id: status.committed.0 };
        let without = without.iter().map(|other| self.id(*other)).collect();
        self.command(node, Recovery::Sign { commit, without });
    }

    pub(super) fn propose(&mut self, proposal: Proposal) {
        self.wake_operators();
        self.operators.queued.push_back(proposal);
    }

    pub(crate) fn propose_change(&mut self, change: ConfigChange) {
        self.wake_operators();
        self.operators.unplanned.push_back(change);
    }

    /// Makes changes one after the other in a world without clients. No measurement includes them.
    pub fn prepare(&mut self, changes: Vec<Change>) -> Result<(), Violation> {
        for change in changes {
            self.propose(Proposal { changes: vec![change], ..Proposal::default() });
            self.run_until_changed(CHANGE_TIME_MAX)?;
            self.run_until_final(CHANGE_TIME_MAX)?;
        }
        self.operators.clients.clear();
        self.clients.clear();
        self.finals.bodies.clear();
        self.finals.submitted.clear();
        self.submissions.clear();
        self.traffic.fill_with(Default::default);
        Ok(())
    }

    pub(super) fn recover(&mut self, without: Vec<usize>) {
        self.wake_operators();
        self.operators.recovery = Some((without, self.finals.commits));
    }

    fn wake_operators(&mut self) {
        if self.operators.is_idle() {
            self.put(self.now, WorldEvent::Operate);
        }
    }

    /// Runs one step of the operators.
    pub(super) fn operate(&mut self) {
        let commits = self.finals.commits;
        self.operators.recovery.take_if(|(_, start)| commits >= *start + RECOVERED_COMMITS);
        if let Some((without, _)) = self.operators.recovery.clone() {
            self.honest_numbers().into_iter().for_each(|node| self.sign_recovery(node, &without));
        }
        let mut clients = self.operators.clients.values().filter_map(|at| self.clients.get(*at));
        if !clients.any(Client::is_waiting) {
            self.govern();
        }
        if !self.operators.is_idle() {
            self.put(self.now + STEP, WorldEvent::Operate);
        }
    }

    /// Posts the missing approvals of the open proposal, or else the next proposal.
    fn govern(&mut self) {
        let Some((node, status)) = self.newest_state() else { return };
        let epoch = status.epoch.clone();
        let time = status.committed.1;
        let mut open = Archive::new(node.store()).proposals(&epoch.current.config, time);
        open.retain(|one| Some(one.id) == self.operators.open);
        let config = &epoch.current.config;
        let pending = epoch.pending.as_ref();
        let pending = pending.map(|pending| &pending.config);
        // A recovery drops the pending config, which can invalidate an open proposal.
        open.retain(|one| config.changed(pending, &one.proposal.changes).is_ok());
        if let Some(open) = open.pop() {
            let approval = GovernanceApproval { proposal: open.id };
            let mut missing = self.governors(config, &open.approvals);
            if missing.is_empty() {
                // The governors changed, and only an approval weighs the earlier ones again.
                missing = self.governors(config, &[]);
            }
            for governor in missing {
                self.post_as(governor, Payload::GovernanceApproval(approval));
            }
            return;
        }
        let next = self.operators.queued.pop_front();
        let payload = next.and_then(|next| next.payload(self, config, pending));
        let payload = payload.or_else(|| {
            let changes = vec![self.operators.unplanned.pop_front()?];
            Some(Payload::GovernanceProposal(GovernanceProposal { deadline: Time::ZERO, changes }))
        });
        let made = self.governors(config, &[]).pop().zip(payload);
        self.operators.open = made.map(|(governor, payload)| self.post_as(governor, payload));
    }

    /// A running honest node that has executed the newest commit.
    fn newest_state(&self) -> Option<(&Node, &Status)> {
        let mut states = self.live().filter_map(|node| Some((node, node.status()?)));
        states
            .find(|(_, one)| one.sync.is_none() && one.anchor.index.0 >= self.finals.commits as u64)
    }

    /// The nodes whose accounts govern under `config`, except those that have `approved`.
    fn governors(&self, config: &NetworkConfig, approved: &[Address]) -> Vec<usize> {
        let is_missing = |node: &usize| {
            let account = Address::of(self.node_key(*node).public_key().id());
            config.approval_weight(&[account]) > 0 && !approved.contains(&account)
        };
        (0..self.parties.len()).filter(is_missing).collect()
    }

    fn post_as(&mut self, governor: usize, payload: Payload) -> BodyId {
        let known = self.operators.clients.get(&governor).copied();
        let client =
            known.unwrap_or_else(|| self.add_passive_client(self.node_key(governor), STEP));
        self.operators.clients.insert(governor, client);
        self.post_payload(client, payload)
    }

    /// Stops a retiring node as soon as the protocol allows that.
    pub(super) fn retire_if_allowed(&mut self, number: usize) {
        if self.operators.retiring.contains(&number) && may_stop(self.node(number)) {
            self.operators.retired.insert(number);
            self.fault(&Fault::Crash(number));
        }
    }

    fn node_key(&self, node: usize) -> Key {
        key_of(self.settings.scheme, self.seed, node as u64)
    }
}

/// A proposal that all governors approve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Proposal {
    /// The changes.
    pub changes: Vec<Change>,
    /// Time from the proposal to its deadline.
    pub deadline: Span,
    /// Faulty nodes. The proposal is left out if they would weigh more than f, so every part of a
    /// plan keeps the assumption of the protocol.
    pub faulty: Vec<usize>,
}

/// One change of the network config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Adds a node with a weight.
    Add(usize, u32),
    /// Sets the weight of a validator. Zero removes the validator.
    Weight(usize, u32),
    /// Replaces the first node by the second.
    Replace(usize, usize),
    /// Sets parameters.
    Params {
        /// Proof of work, in zero bits.
        work_bits: u8,
        /// Minimum amount that opens an account.
        dust: u64,
        /// Commits between two snapshots.
        snapshot_every: u32,
    },
    /// Sets the protocol version.
    Protocol(u16),
    /// Sets the round time in ms. Zero selects the default.
    RoundMs(u8),
    /// Lets this many of the accounts of these nodes decide. Without nodes the validators decide.
    Governors(u8, Vec<usize>),
}

impl Proposal {
    /// Numbers of the nodes that must exist.
    pub(crate) fn names(&self) -> Vec<usize> {
        let named = self.changes.iter().flat_map(|change| match change {
            Change::Add(node, _) | Change::Weight(node, _) => vec![*node],
            Change::Replace(old, new) => vec![*old, *new],
            Change::Governors(_, nodes) => nodes.clone(),
            Change::Params { .. } | Change::Protocol(_) | Change::RoundMs(_) => Vec::new(),
        });
        named.chain(self.faulty.iter().copied()).filter(|node| *node != NOBODY).collect()
    }

    /// The payload, unless the faulty nodes would weigh too much, or the protocol in force lacks a
    /// change. Any other invalid proposal is made.
    fn payload(
        &self,
        world: &World,
        config: &NetworkConfig,
        pending: Option<&NetworkConfig>,
    ) -> Option<Payload> {
        let changes: Vec<_> = self.changes.iter().map(|change| change.resolve(world)).collect();
        let is_unsafe = config.changed(pending, &changes).is_ok_and(|next| {
            let places = self.faulty.iter().map(|node| next.committee.author_of(&world.id(*node)));
            next.committee.weigh(places.flatten()) > next.committee.faulty()
        });
        let is_early = !changes.iter().all(|change| change.is_known_in(config.protocol));
        let proposal = GovernanceProposal { deadline: world.now + self.deadline, changes };
        (!is_unsafe && !is_early).then_some(Payload::GovernanceProposal(proposal))
    }
}

impl Change {
    /// The change with the keys of the nodes of `world`.
    pub fn resolve(&self, world: &World) -> ConfigChange {
        let key = |node: usize| world.node_key(node).public_key().clone();
        match *self {
            Self::Add(node, weight) => ConfigChange::Add(Validator { key: key(node), weight }),
            Self::Weight(node, weight) => {
                ConfigChange::Weight { node: key(node).id().into(), weight }
            }
            Self::Replace(old, new) => {
                ConfigChange::Replace { node: key(old).id().into(), key: key(new) }
            }
            Self::Params { work_bits, dust, snapshot_every } => {
                let dust = Amount(dust);
                let schemes = world.genesis.params.schemes.clone();
                ConfigChange::Params(Params { work_bits, schemes, dust, snapshot_every })
            }
            Self::Protocol(protocol) => ConfigChange::Protocol(protocol),
            Self::RoundMs(millis) => ConfigChange::RoundTime(RoundTime::from_millis(millis)),
            Self::Governors(_, ref nodes) if nodes.is_empty() => {
                ConfigChange::Governors(Governors::Validators)
            }
            Self::Governors(required, ref nodes) => {
                let mut accounts: Vec<_> =
                    nodes.iter().map(|node| Address::of(key(*node).id())).collect();
                accounts.sort_unstable();
                ConfigChange::Governors(Governors::Accounts { required, accounts })
            }
        }
    }
}

/// Whether a node was removed from the committee, and knows a certified commit of the new epoch.
fn may_stop(node: &Node) -> bool {
    let Some(status) = node.status() else { return false };
    let epoch = &status.epoch.current;
    node.signed().rounds() > 0
        && epoch.config.committee.author_of(&node.id()).is_none()
        && status.certified >= epoch.first_commit
}
