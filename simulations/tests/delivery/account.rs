//! Simulated account: the changes around a driver, and the answers of its node.
//!
//! Outcomes, sequences and keys come from the real ledger. The HTTP API and its pruning are a model
//! over those outcomes, because a real node prunes only after thousands of rounds.

use std::mem;

use weft_core::{
    account::Account,
    address::Address,
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    digest::{BodyId, KeyId, TxId},
    keys::Sign as _,
    object::{Object, ObjectKey},
    outcome::Outcome,
    replay::SequenceRestart,
    tx::{Body, ContentType, Data, GrantIssuance, GrantUpdate, KeyRotate, Payload, StreamName},
    units::{CommitIndex, Sequence},
};
use weft_delivery::{AccountView, BodyStatus, Probe, SequenceState};
use weft_sim_kernel::random::{Dice, Seed};
use weft_sim_network::world::toy::ToyKey;

use crate::validator::Validator;

pub(crate) const KEYS: usize = 3;

/// A sequence far above the ledger time, from which a change of the key restarts the account.
const HIGH_SEQUENCE: Sequence = Sequence(1 << 50);

/// An attachment with its outcome.
pub(crate) struct OrderedBody {
    pub(crate) body: Body,
    pub(crate) commit: CommitIndex,
    pub(crate) outcome: Outcome,
}

/// The account on the ledger after one step.
pub(crate) struct LedgerState {
    pub(crate) account: Account,
    pub(crate) restart: Option<SequenceRestart>,
    commit: CommitIndex,
}

pub(crate) struct SimulatedAccount {
    pub(crate) seed: Seed,
    pub(crate) address: Address,
    pub(crate) membership: Option<BodyId>,
    /// All ordered attachments, also the pruned ones.
    pub(crate) ordered: Vec<OrderedBody>,
    /// Attachments that the node has, and the validator not yet.
    pub(crate) pending: Vec<Body>,
    pub(crate) states: Vec<LedgerState>,
    pub(crate) oldest_commit: CommitIndex,
    /// Percentage of pending attachments that a step does not order.
    pub(crate) delayed_percent: u64,
    submitted: Vec<(TxId, Body)>,
    keys: [ToyKey; KEYS],
    dice: Dice,
}

impl LedgerState {
    pub(crate) fn view(&self, body: &Body) -> AccountView {
        let is_used = !self.account.is_fresh(body.sequence);
        let sequence = SequenceState::of(is_used, self.restart.as_ref(), body);
        AccountView { commit: self.commit, next: self.account.next(), sequence }
    }
}

impl SimulatedAccount {
    pub(crate) fn new(seed: Seed) -> Self {
        let keys = [0, 1, 2].map(|number| ToyKey::from_seed(&seed.bytes("key", number)));
        Self {
            seed,
            address: Address::of(keys[0].public_key().id()),
            membership: None,
            ordered: Vec::new(),
            pending: Vec::new(),
            states: Vec::new(),
            oldest_commit: CommitIndex(1),
            delayed_percent: 40,
            submitted: Vec::new(),
            keys,
            dice: seed.dice("account", 0),
        }
    }

    pub(crate) fn state(&self) -> &LedgerState {
        self.states.last().unwrap()
    }

    pub(crate) fn key_in_force(&self) -> KeyId {
        self.state().account.key_in_force(&self.address)
    }

    /// Whether a restart has lowered the account, and has left the high sequence of `body` open.
    pub(crate) fn is_far_below(&self, body: &Body) -> bool {
        let view = self.state().view(body);
        view.sequence == SequenceState::Unused
            && view.next < HIGH_SEQUENCE
            && body.sequence > HIGH_SEQUENCE
    }

    pub(crate) fn register(&mut self, validator: &mut Validator) {
        self.post(Sequence::ZERO, reading("registration", 0), validator);
    }

    /// Lets another program with the key in force use a sequence.
    pub(crate) fn use_sequence(&mut self, sequence: Sequence, validator: &mut Validator) {
        self.post(sequence, reading("other", self.ordered.len()), validator);
    }

    pub(crate) fn use_high_sequence(&mut self, validator: &mut Validator) {
        self.use_sequence(HIGH_SEQUENCE, validator);
    }

    /// Changes the key, with the sequence that the driver may use too, or above that one.
    pub(crate) fn rotate(&mut self, key: usize, validator: &mut Validator) {
        let sequence = Sequence(self.state().account.next().0 + self.dice.below(3));
        let network = validator.rules.network();
        let rotation = KeyRotate::new(network, &self.address, sequence, &self.keys[key]).unwrap();
        self.post(sequence, Payload::KeyRotate(rotation), validator);
    }

    /// Brings back the key of `body`, or attaches `body` if that key is in force.
    pub(crate) fn revive(&mut self, body: Body, validator: &mut Validator) {
        if body.signing_key() == self.key_in_force() {
            self.submit(body, validator);
        } else {
            self.rotate(self.signer_of(&body), validator);
        }
    }

    pub(crate) fn toggle_membership(&mut self, validator: &mut Validator) {
        if let Some(grant) = self.membership.take() {
            validator.post(Payload::GrantUpdate(GrantUpdate::Revoke(vec![grant])));
            return;
        }
        let member = Receiver::Account(AccountRef { address: self.address, generation: 0 });
        let rights = Rights::new(member, Actions::MEMBER, Scope::all());
        let issuance = GrantIssuance::New { rights, expiry: None };
        self.membership = Some(validator.post(Payload::GrantIssuance(issuance.into())));
    }

    /// Prunes the commits that are more than a minute old.
    pub(crate) fn prune(&mut self) {
        if let Some(old) = self.states.iter().rev().nth(8) {
            self.oldest_commit = CommitIndex(old.commit.0 + 1);
        }
    }

    pub(crate) fn forward_attachments(&mut self, validator: &mut Validator) {
        for body in mem::take(&mut self.pending) {
            if self.dice.chance(self.delayed_percent) {
                self.pending.push(body);
            } else {
                self.submit(body, validator);
            }
        }
    }

    pub(crate) fn read_outcomes(&mut self, validator: &Validator) {
        self.submitted.sort_by_key(|(id, _)| validator.outcomes.get(id));
        for (id, body) in self.submitted.drain(..) {
            if let Some(&(_, commit, outcome)) = validator.outcomes.get(&id) {
                self.ordered.push(OrderedBody { body, commit, outcome });
            }
        }
        let archive = validator.archive();
        let restart = match archive.object(&ObjectKey::sequence_restart(&self.address)) {
            Some(Object::SequenceRestart(restart)) => Some(restart),
            _ => None,
        };
        let account = archive.account(&self.address).unwrap();
        self.states.push(LedgerState { account, restart, commit: validator.anchor.index });
    }

    /// `GET /v1/bodies/ID`: the attachment that used the sequence, or else the first one.
    pub(crate) fn status(&self, body: &Body) -> BodyStatus {
        let attachments = || self.kept().filter(|one| one.body == *body);
        let consumer = attachments().find(|one| one.outcome.consumes_sequence());
        match consumer.or_else(|| attachments().next()) {
            Some(shown) => self.status_of(shown),
            None if self.pending.contains(body) => BodyStatus::Pending,
            None if self.oldest_commit > CommitIndex(1) => BodyStatus::Pruned,
            None => BodyStatus::Missing,
        }
    }

    /// `GET /v1/transactions/ID` for the last attachment of `body`.
    pub(crate) fn last_attachment(&self, body: &Body) -> Option<BodyStatus> {
        self.kept().rfind(|one| one.body == *body).map(|last| self.status_of(last))
    }

    /// `GET /v1/accounts/ADDRESS/history`, in which a later use of a sequence replaces the earlier.
    pub(crate) fn consumer(&self, sequence: Sequence) -> Option<&OrderedBody> {
        self.kept().rfind(|one| one.body.sequence == sequence && one.outcome.consumes_sequence())
    }

    /// `POST /v1/bodies` for a body with a used sequence, unless the node has that body.
    pub(crate) fn probe(&mut self, version: Body) -> Probe {
        let status = self.status(&version);
        if !status.needs_attachment() {
            return Probe::Stored(status);
        }
        let is_used = !self.state().account.is_fresh(version.sequence);
        if status == BodyStatus::Pruned && is_used && self.consumer(version.sequence).is_none() {
            return Probe::Inconclusive;
        }
        self.pending.push(version);
        Probe::Accepted
    }

    pub(crate) fn submit(&mut self, body: Body, validator: &mut Validator) {
        self.submitted.push((validator.submit(&body, &self.keys[self.signer_of(&body)]), body));
    }

    fn signer_of(&self, body: &Body) -> usize {
        self.keys.iter().position(|key| key.public_key().id() == body.signing_key()).unwrap()
    }

    fn post(&mut self, sequence: Sequence, payload: Payload, validator: &mut Validator) {
        let body = validator.draft(self.address, sequence, payload);
        self.submit(version(&body, self.key_in_force()), validator);
    }

    fn kept(&self) -> impl DoubleEndedIterator<Item = &OrderedBody> {
        self.ordered.iter().filter(|one| one.commit >= self.oldest_commit)
    }

    fn status_of(&self, one: &OrderedBody) -> BodyStatus {
        let has_winner =
            one.outcome == Outcome::SeqUsed && self.consumer(one.body.sequence).is_some();
        BodyStatus::Ordered { outcome: shown(one.outcome), commit: one.commit, has_winner }
    }
}

/// An outcome after its way through the API, where two outcomes share a code.
pub(crate) fn shown(outcome: Outcome) -> Outcome {
    weft_delivery::parse_outcome(outcome.code())
}

/// The same body under `key`.
pub(crate) fn version(body: &Body, key: KeyId) -> Body {
    Body { signer: (key != body.issuer.first_key()).then_some(key), ..body.clone() }
}

pub(crate) fn reading(stream: &str, value: usize) -> Payload {
    let stream = StreamName::parse(stream).unwrap();
    Payload::Data(Data { stream, content_type: ContentType::TEXT, bytes: value.to_string().into() })
}
