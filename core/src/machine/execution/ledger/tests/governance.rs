//! Tests of governance: thresholds, limits, expiry, and comparison with a list of approvals.

use alloc::{collections::BTreeSet, sync::Arc, vec, vec::Vec};

use proptest::prelude::*;

use super::{
    super::{Executed, Ledger, Moment, governance::network_state},
    Table, TestStore,
    pair::{address, body, key},
};
use crate::{
    committee::{Committee, Validator},
    digest::{BodyId, TxId},
    epoch::{ConfigChange, Governors, NetworkConfig, PROPOSAL_LIFETIME, PROPOSALS_MAX},
    genesis::Genesis,
    outcome::Outcome,
    params::Params,
    time::Time,
    tx::{GovernanceApproval, GovernanceProposal, Payload},
    units::{Amount, CommitIndex},
};

/// Accounts 0 to 5, of which the first are validators.
struct Network {
    store: TestStore,
    ledger: Ledger,
    at: Moment,
}

impl Network {
    fn new(weights: &[u32]) -> Self {
        let validator =
            |(number, weight): (u8, &u32)| Validator { key: key(number), weight: *weight };
        let committee = Committee::new((0..).zip(weights).map(validator).collect()).unwrap();
        let genesis = Genesis { committee, ..Genesis::without_finality("", Params::dev()) };
        let accounts: Vec<_> = (0..6).map(|number| (address(number), Amount(1))).collect();
        let (mut store, config) = (TestStore::default(), NetworkConfig::genesis(&genesis));
        let ledger = Ledger::genesis(config.into(), &accounts, &mut store.tables());
        Self { store, ledger, at: Moment { index: CommitIndex::ZERO, time: Time::ZERO } }
    }

    fn execute(&mut self, by: u8, payload: Payload) -> Result<BodyId, Outcome> {
        self.at.index.0 += 1;
        let body = body(by, self.at.index.0, payload);
        let tx = Executed { id: TxId::ZERO, body_id: body.id(), body: &body, anchor_ok: true };
        match self.ledger.execute(self.at, tx, &mut self.store.tables()) {
            Outcome::Applied => Ok(body.id()),
            refused => Err(refused),
        }
    }

    fn propose(&mut self, by: u8, change: ConfigChange) -> Result<BodyId, Outcome> {
        let proposal = GovernanceProposal { deadline: Time::ZERO, changes: vec![change] };
        self.execute(by, Payload::GovernanceProposal(proposal))
    }

    fn approve(&mut self, by: u8, proposal: BodyId) -> Result<(), Outcome> {
        self.execute(by, Payload::GovernanceApproval(GovernanceApproval { proposal })).map(drop)
    }

    fn pass(&mut self, by: &[u8], change: ConfigChange) -> NetworkConfig {
        let id = self.propose(by[0], change).unwrap();
        by[1..].iter().for_each(|by| self.approve(*by, id).unwrap());
        self.pending().unwrap()
    }

    fn pending(&mut self) -> Option<NetworkConfig> {
        let state = network_state(&self.store.tables())?;
        Some(state.pending(self.ledger.config.number)?.config.clone())
    }

    /// Objects besides the accounts, the supply and the network state.
    fn stored_proposals(&mut self) -> usize {
        self.store.all(Table::Object).len().saturating_sub(8)
    }
}

fn remove(number: u8) -> ConfigChange {
    ConfigChange::Weight { node: key(number).id().into(), weight: 0 }
}

#[test]
fn the_opposite_proposal_cancels_a_pending_change() {
    let mut network = Network::new(&[1; 4]);
    let add = ConfigChange::Add(Validator { key: key(1), weight: 1 });
    let pairs = [(remove(1), add), (ConfigChange::Protocol(9), ConfigChange::Protocol(2))];
    for ((change, opposite), number) in pairs.into_iter().zip([2, 4]) {
        network.pass(&[0, 1, 2], change);
        assert_eq!(network.pass(&[1, 2, 3], opposite), network.ledger.config.successor(number));
    }
}

#[test]
fn a_governor_cannot_block_its_removal_with_proposals() {
    let mut network = Network::new(&[1; 4]);
    let spam: Vec<_> = (0..PROPOSALS_MAX).map(|_| network.propose(3, remove(0)).unwrap()).collect();
    assert_eq!(network.propose(3, remove(0)), Err(Outcome::ProposalLimit));
    network.ledger.config = Arc::new(network.pass(&[0, 1, 2], remove(3)));
    assert_eq!(network.propose(3, remove(0)), Err(Outcome::NotGovernor));
    assert_eq!(network.approve(1, spam[0]), Err(Outcome::NoProposal));
    network.propose(0, remove(1)).unwrap();
    assert_eq!(network.stored_proposals(), 1);
}

#[test]
fn approvals_of_former_governors_do_not_count() {
    let mut network = Network::new(&[1; 4]);
    let id = network.propose(0, remove(3)).unwrap();
    network.approve(1, id).unwrap();
    let mut accounts = [0, 4, 5].map(address).to_vec();
    accounts.sort_unstable();
    let governors = ConfigChange::Governors(Governors::Accounts { required: 3, accounts });
    network.ledger.config = Arc::new(network.pass(&[0, 1, 2], governors));
    network.approve(4, id).unwrap();
    assert_eq!(network.pending(), None);
    network.approve(5, id).unwrap();
    assert_eq!(network.pending().map(|config| config.committee.len()), Some(3));
}

#[test]
fn outdated_and_expired_proposals_have_no_effect() {
    let mut network = Network::new(&[1; 4]);
    assert_eq!(network.propose(0, remove(5)), Err(Outcome::BadConfig));
    let [outdated, expired] = [3, 2].map(|number| network.propose(0, remove(number)).unwrap());
    let pending = network.pass(&[0, 1, 2], remove(3));
    assert_eq!(network.approve(1, outdated), Err(Outcome::BadConfig));
    network.approve(1, expired).unwrap();
    network.at.time = Time::ZERO + PROPOSAL_LIFETIME;
    assert_eq!(network.approve(2, expired), Err(Outcome::NoProposal));
    assert_eq!(network.pending(), Some(pending));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_proposal_applies_once_distinct_approvals_exceed_two_thirds(
        weights in prop::collection::vec(1..5_u32, 1..6),
        approvals in prop::collection::vec(0..6_u8, 0..12),
    ) {
        let mut network = Network::new(&weights);
        let id = network.propose(0, ConfigChange::Protocol(2)).unwrap();
        let mut approved = BTreeSet::from([0]);
        for by in approvals {
            let weight: u32 = approved.iter().filter_map(|at| weights.get(*at)).sum();
            let has_passed = 3 * weight > 2 * weights.iter().sum::<u32>();
            prop_assert_eq!(network.pending().map(|config| config.number), has_passed.then_some(1));
            prop_assert_eq!(network.stored_proposals(), usize::from(!has_passed));
            let expected = match weights.get(usize::from(by)) {
                None => Err(Outcome::NotGovernor),
                Some(_) if has_passed => Err(Outcome::NoProposal),
                Some(_) => Ok(()),
            };
            prop_assert_eq!(network.approve(by, id), expected);
            approved.insert(usize::from(by));
        }
    }
}
