//! Keys of quiet accounts at nodes that begin at a snapshot.

use weft_core::digest::KeyId;
use weft_core::machine::{History, Reads as _};
use weft_sim_network::{Posting, Settings, World, world::faults::Fault};

use crate::{ms, secs};

/// More than one page of key ids.
const QUIET: usize = 70;

fn key_count(world: &World, node: usize) -> usize {
    world.node(node).store().key_ids(&KeyId::ZERO, usize::MAX).len()
}

#[test]
#[ignore = "slow"]
fn slow_keys_of_quiet_accounts_pass_from_snapshot_to_snapshot_across_crashes() {
    let mut settings = Settings { validators: 1, ..Settings::new(14) };
    settings.limits.rounds.min = ms(20);
    settings.limits.history = History::For(secs(10));
    let mut world = World::new(settings);
    let validator = world.add_node();
    for _ in 0..QUIET {
        world.add_poster(validator, Posting::default(), ms(250));
    }
    world.add_poster(validator, Posting { every: ms(40), ..Posting::default() }, secs(70));
    world.run(secs(60)).unwrap();
    assert_eq!(key_count(&world, validator), QUIET + 1);

    let first = world.add_node();
    world.connect(first, validator);
    world.run_until(world.now() + secs(20), |world| key_count(world, first) > 10).unwrap();
    assert!(world.node(first).status().unwrap().lowest.0 > 100, "it began at a snapshot");
    assert!(key_count(&world, first) < QUIET);
    world.run_until_accounts_can_act(ms(0)).unwrap_err();
    world.fault(&Fault::Crash(first));
    world.fault(&Fault::Restart(first));
    world.run(secs(20)).unwrap();
    world.run_until_accounts_can_act(ms(0)).unwrap();

    world.fault(&Fault::Crash(validator));
    let second = world.add_node();
    world.connect(second, first);
    world.run(secs(30)).unwrap();
    assert_eq!(key_count(&world, second), QUIET + 1);
}
