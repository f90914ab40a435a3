//! Validator: the unmodified machine as a network for members, under the newest protocol.

use std::{assert_matches, collections::BTreeMap, sync::Arc};

use weft_core::{
    address::Address,
    admit::{Rules, admit},
    codec::Encode as _,
    committee::Committee,
    digest::{BodyId, NodeId, TxId},
    epoch::{ConfigChange, PROTOCOL_NEWEST},
    genesis::Genesis,
    keys::Sign as _,
    machine::{Archive, Event, Input, Limits, Machine, Outbox, Setup, Source, SubmitRefusal},
    outcome::Outcome,
    params::Params,
    pow::trailing_zero_bits,
    time::{Span, Time},
    tx::{Attachment, Body, CommitRef, GovernanceProposal, Payload, Seal, SealedBody},
    units::{Amount, CommitIndex, Position, Sequence},
};
use weft_sim_network::world::toy::{ToyKey, ToyVerifier};
use weft_storage::{MemoryStore, Store as _};

/// A time in the year 2027, so that the ledger time is a sequence which a restart can reach.
const START: Time = Time::from_millis(1_800_000_000_000);

/// Time between two steps of the campaign.
const STEP_TIME: Span = Span::from_secs(10);

/// Timers that may fire until the validator has done what a step waits for.
const TICKS_MAX: usize = 10_000;

pub(crate) const FUNDS: Amount = Amount(1 << 40);

/// The only validator. Its account is also the governor and the organisation.
pub(crate) struct Validator {
    pub(crate) address: Address,
    /// The last commit, and its ledger time.
    pub(crate) anchor: CommitRef,
    pub(crate) time: Time,
    /// The ordered transactions, each with its place in the total order.
    pub(crate) outcomes: BTreeMap<TxId, (usize, CommitIndex, Outcome)>,
    pub(crate) rules: Rules,
    key: ToyKey,
    next: Sequence,
    machine: Machine,
    store: MemoryStore,
    now: Time,
    inputs: Vec<Input>,
    unordered: usize,
    epoch: u32,
    nonce: u64,
}

impl Validator {
    pub(crate) fn start(funded: impl Iterator<Item = Address>) -> Self {
        let key = ToyKey::from_seed(&[0; 32]);
        let address = Address::of(key.public_key().id());
        let mut accounts = Vec::from_iter(funded.chain([address]).map(|one| (one, FUNDS)));
        accounts.sort();
        let genesis = Genesis {
            committee: Committee::of([key.public_key().clone()]).unwrap(),
            created: START,
            accounts,
            ..Genesis::without_finality("delivery", Params { work_bits: 0, ..Params::dev() })
        };
        let store = MemoryStore::default();
        let setup = Setup {
            genesis: &genesis,
            // A body has few attachments in the live graph, so that graph must move on.
            limits: Limits { live_count_max: 128, ..Limits::default() },
            own: NodeId::from(key.public_key().id()),
            key: Some(Arc::new(key.clone())),
            verify: Arc::new(ToyVerifier),
            seed: [0; 32],
        };
        let mut validator = Self {
            address,
            anchor: genesis.commit(),
            time: START,
            outcomes: BTreeMap::new(),
            rules: Rules::new(&genesis),
            key,
            next: Sequence::ZERO,
            machine: Machine::restore(setup, START, &store),
            store,
            now: START,
            inputs: Vec::new(),
            unordered: 0,
            epoch: 0,
            nonce: 0,
        };
        validator.commit();
        validator.change(ConfigChange::Protocol(PROTOCOL_NEWEST));
        validator.end_epoch();
        validator
    }

    pub(crate) fn archive(&self) -> Archive<'_> {
        Archive::new(&self.store)
    }

    /// A body under the first key of `issuer`. Its time is that of a reading from a backlog.
    pub(crate) fn draft(&self, issuer: Address, sequence: Sequence, payload: Payload) -> Body {
        Body {
            network: self.rules.network(),
            issuer,
            signer: None,
            sequence,
            time: START,
            expires: Time::ZERO,
            beacon: self.anchor,
            payload,
        }
    }

    /// Submits a body of the validator's own account.
    pub(crate) fn post(&mut self, payload: Payload) -> BodyId {
        let body = self.draft(self.address, self.next, payload);
        self.next.0 += 1;
        self.submit(&body, &self.key.clone());
        body.id()
    }

    /// Submits a new attachment of `body` for the next commit.
    pub(crate) fn submit(&mut self, body: &Body, key: &ToyKey) -> TxId {
        let sealed = SealedBody { body: body.clone(), seal: Seal::new(body, key).unwrap() };
        let mut tx = sealed.attach(Attachment::new([TxId::ZERO; 2], self.anchor));
        let bits = self.rules.work_bits(&tx);
        loop {
            self.nonce += 1;
            tx.attachment.nonce = self.nonce;
            if trailing_zero_bits(&tx.id()) >= bits {
                break;
            }
        }
        let known = |_| Some(key.public_key().clone());
        let tx = admit(tx.to_bytes().into(), &self.rules, known, &ToyVerifier).unwrap().unwrap();
        let id = tx.id();
        let tx = Arc::new(tx);
        self.inputs.push(Input::Admitted {
            source: Source::Local,
            tx,
            absent_below: Position::ZERO,
        });
        self.unordered += 1;
        id
    }

    /// Orders all submitted transactions.
    pub(crate) fn commit(&mut self) {
        self.now = self.now + STEP_TIME;
        let before = self.anchor.index;
        self.run_until(|it| it.unordered == 0 && it.anchor.index > before);
    }

    pub(crate) fn end_epoch(&mut self) {
        self.change(ConfigChange::Members(Some(self.address)));
    }

    fn change(&mut self, change: ConfigChange) {
        let proposal = GovernanceProposal { deadline: self.time, changes: vec![change] };
        self.post(Payload::GovernanceProposal(proposal));
        let next = self.epoch + 1;
        self.run_until(|it| it.epoch == next && it.anchor.round.epoch() == next);
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..TICKS_MAX {
            let mut out = Outbox::default();
            for input in self.inputs.drain(..).chain([Input::Tick]) {
                self.machine.handle(self.now, input, &self.store, &mut out);
            }
            self.store.commit(&out.writes, out.durable).unwrap();
            out.events.into_iter().for_each(|event| self.handle_event(event));
            if is_done(self) {
                return;
            }
            self.now = self.now.max(self.machine.deadline().unwrap());
        }
        panic!("no progress in epoch {} with {} transactions", self.epoch, self.unordered);
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Committed { record, leaves } => {
                self.anchor = record.reference();
                self.time = record.time;
                self.unordered -= leaves.len();
                for leaf in leaves.iter() {
                    let place = self.outcomes.len();
                    self.outcomes.insert(leaf.tx, (place, record.index, leaf.outcome));
                }
            }
            Event::Refused { reason, .. } => {
                assert_matches!(reason, SubmitRefusal::EnoughAttachments { .. });
                self.unordered -= 1;
            }
            Event::EpochStarted(epoch) => {
                self.rules = self.rules.under(&epoch.config);
                self.epoch = epoch.number();
            }
            _ => {}
        }
    }
}
