//! A committee that goes back to older stores signs a second history, and each follower notices.

use weft_core::{
    machine::{Archive, History, Signing, WitnessStatus},
    time::Span,
    units::CommitIndex,
};
use weft_sim_network::{Links, Settings, World, world::faults::Fault};

use crate::{ms, posting, secs};

/// The commits that a node keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keeps {
    All,
    TenSeconds,
}

/// A committee whose follower is off.
struct Network {
    world: World,
    validators: Vec<usize>,
    follower: usize,
}

impl Network {
    /// The follower has seen the history for `lost` beyond the copies of the validators' stores.
    fn new(validators: usize, keeps: [Keeps; 2], lost: Span) -> Self {
        let mut settings =
            Settings { validators: validators as u64, copies: true, ..Settings::new(7) };
        settings.limits.rounds.min = ms(20);
        settings.limits.rounds.idle = ms(20);
        settings.limits.history = History::For(secs(10));
        settings.links = Links { delay: [ms(1), ms(5)], jitter: ms(1), ..Links::default() };
        let mut world = World::new(settings);
        let mut add = |keeps| match keeps {
            Keeps::All => world.add_archive(),
            Keeps::TenSeconds => world.add_node(),
        };
        let validators = Vec::from_iter((0..validators).map(|_| add(keeps[0])));
        let follower = add(keeps[1]);
        for by in 1..=follower {
            (0..by).for_each(|to| world.connect(by, to));
        }
        world.run(secs(2)).unwrap();
        validators.iter().for_each(|node| world.fault(&Fault::Backup(*node)));
        posting(&mut world, &[follower], 100, ms(500));
        world.run(lost).unwrap();
        world.fault(&Fault::Crash(follower));
        Self { world, validators, follower }
    }

    fn roll_back(&mut self) {
        self.validators.iter().for_each(|node| self.world.fault(&Fault::Crash(*node)));
        self.validators.iter().for_each(|node| self.world.fault(&Fault::Rollback(*node)));
    }

    fn restart(&mut self, node: usize) {
        self.world.fault(&Fault::Crash(node));
        self.world.fault(&Fault::Restart(node));
        self.world.run(secs(8)).unwrap();
    }

    fn findings(&self, node: usize) -> WitnessStatus {
        self.world.node(node).submission_status().unwrap().witness
    }

    fn last(&self, node: usize) -> CommitIndex {
        self.world.node(node).status().unwrap().anchor.index
    }

    /// Asserts that `node` has the commits of the first validator, and gets further ones.
    #[track_caller]
    fn assert_follows(&mut self, node: usize) {
        let before = self.last(0);
        self.world.run(secs(2)).unwrap();
        let last = self.last(node).min(self.last(0));
        assert!(last > before, "{node} is at {last}, the committee was at {before}");
        let record = |node| Archive::new(self.world.node(node).store()).record(last).unwrap();
        assert_eq!(record(node), record(0));
    }
}

#[test]
fn follower_stops_at_each_form_of_a_second_history_and_rejoins() {
    use Keeps::{All, TenSeconds};
    let cases = [
        ("the committee is behind", 1, [All, All], secs(20), secs(1)),
        ("it signs the same rounds", 1, [All, All], secs(2), secs(2)),
        ("its checkpoints are ahead", 1, [All, All], secs(1), secs(2)),
        ("it offers a replay", 1, [All, All], secs(1), secs(20)),
        ("it offers a snapshot", 1, [All, TenSeconds], secs(1), secs(70)),
        ("four validators", 4, [All, All], secs(1), secs(20)),
    ];
    for (case, validators, keeps, lost, meanwhile) in cases {
        let mut network = Network::new(validators, keeps, lost);
        let follower = network.follower;
        let own = network.world.node(follower).restored(network.world.now()).committed;
        network.roll_back();
        network.world.run(meanwhile).unwrap();
        for _ in 0..2 {
            network.restart(follower);
            let found = network.findings(follower).second_history;
            assert!(found.is_some_and(|history| history.is_stopped), "{case}");
            let status = network.world.node(follower).status().unwrap();
            assert_eq!(status.committed, own, "{case}: the follower has mixed the histories");
        }

        let node = network.world.node(follower);
        let genesis = network.world.genesis();
        let evidence = Archive::new(node.store()).second_history().unwrap();
        for signers in [&evidence.own, &evidence.other] {
            let weight = genesis.committee.weigh(signers.iter().map(|it| it.core.author));
            assert!(weight >= genesis.committee.quorum(), "{case}");
            for signer in signers {
                signer.verify(&genesis.committee, genesis.network(), &node.verifier()).unwrap();
            }
        }

        network.world.rejoin(follower);
        network.world.run(secs(8)).unwrap();
        assert_eq!(network.findings(follower).second_history, None, "{case}");
        network.assert_follows(follower);
    }
}

#[test]
fn lone_validator_reports_the_history_that_it_lost_and_goes_on() {
    let mut network = Network::new(1, [Keeps::All; 2], secs(20));
    network.roll_back();
    network.world.run(secs(1)).unwrap();
    network.restart(network.follower);
    network.restart(0);
    assert!(network.findings(0).second_history.is_some_and(|history| !history.is_stopped));
    assert_eq!(network.world.node(0).status().unwrap().signing, Signing::Active);
    network.assert_follows(0);
}

#[test]
fn snapshot_without_a_link_to_the_own_chain_is_reported_as_not_compared() {
    for keeps in [Keeps::All, Keeps::TenSeconds] {
        let mut network = Network::new(1, [keeps, Keeps::TenSeconds], secs(1));
        let follower = network.follower;
        let own = network.world.node(follower).restored(network.world.now()).anchor.index;
        network.world.run(secs(70)).unwrap();
        for _ in 0..2 {
            network.restart(follower);
            let WitnessStatus { second_history, adoption, .. } = network.findings(follower);
            assert_eq!(second_history, None);
            assert!(adoption.last > own && adoption.last < network.last(follower));
            assert_eq!(adoption.uncompared, (keeps == Keeps::TenSeconds).then_some(own));
        }
        network.assert_follows(follower);
    }
}

#[test]
fn validator_that_rejoins_signs_no_round_twice() {
    let mut network = Network::new(4, [Keeps::All; 2], secs(30));
    let witness = network.validators.pop().unwrap();
    network.world.fault(&Fault::Crash(witness));
    let signed = Archive::new(network.world.node(witness).store()).last_signed_round().unwrap();
    network.roll_back();
    network.world.run(secs(8)).unwrap();
    network.world.rejoin(witness);
    let last_signed = |world: &World| Archive::new(world.node(witness).store()).last_signed_round();
    network.world.run(secs(3)).unwrap();
    assert_eq!(network.findings(witness).awaited_round, Some(signed));
    let end = network.world.now() + secs(600);
    network.world.run_until(end, |world| last_signed(world).is_some()).unwrap();
    assert!(last_signed(&network.world) > Some(signed));
}
