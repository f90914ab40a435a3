//! Campaign of the delivery machine against the ledger of a real validator.
//!
//! Each seed is one account. Its `driver` signs the content again after each refusal, as a user or
//! a gateway does. So a wrong refusal doubles the content, and a wrong success loses it.
//!
//! `WEFT_SEED` is the first seed and `WEFT_SEEDS` their number. Seeds run in whole groups, which
//! share a validator.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod account;
mod driver;
mod validator;

use std::collections::BTreeMap;

use rayon::prelude::*;
use weft_sim_kernel::random::Seed;

use crate::{account::SimulatedAccount, driver::Driver, validator::Validator};

const GROUP_SEEDS: u64 = 100;

/// Steps with faults, and the steps after them in which each body must get its verdict.
const FAULTY_STEPS: u32 = 60;
const CALM_STEPS: u32 = 20;

/// Situations without which the campaign would prove little. Each occurs in the default seeds.
const SITUATIONS: [&str; 20] = [
    "applied",
    "applied as an earlier version",
    "applied, pruned and attached again",
    "applied, pruned and reopened",
    "crash",
    "lagging account",
    "lost answer",
    "lost attachment",
    "obstructed by the key",
    "obstructed by the membership",
    "outdated",
    "probe",
    "refused: bad_key",
    "refused: expired",
    "refused: insufficient",
    "refused: not_member",
    "refused: seq_used",
    "renewed under another key",
    "stale beacon",
    "withheld history",
];

const DEFAULT_SEEDS: u64 = 500;

#[test]
fn each_content_takes_effect_at_most_once_and_as_reported() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("WEFT_SEED", 0) / GROUP_SEEDS;
    let groups = number("WEFT_SEEDS", DEFAULT_SEEDS).div_ceil(GROUP_SEEDS);
    let noted: Vec<_> = (first..first + groups).into_par_iter().map(run_group).collect();
    let mut counts = BTreeMap::<_, u64>::new();
    for situation in noted.into_iter().flatten() {
        *counts.entry(situation).or_default() += 1;
    }
    let seeds = groups * GROUP_SEEDS;
    println!("{seeds} seeds: {counts:#?}");
    if first == 0 && seeds >= DEFAULT_SEEDS {
        for situation in SITUATIONS {
            assert!(counts.contains_key(situation), "no seed had the situation: {situation}");
        }
    }
}

/// Returns the situations that occurred.
fn run_group(group: u64) -> Vec<String> {
    let seeds = (0..GROUP_SEEDS).map(|number| Seed::new(group * GROUP_SEEDS + number));
    let mut drivers = Vec::from_iter(seeds.map(SimulatedAccount::new).map(Driver::new));
    let mut validator = Validator::start(drivers.iter().map(|driver| driver.account.address));
    let mut step = |act: &dyn Fn(&mut Driver, &mut Validator), ends_epoch| {
        for driver in &mut drivers {
            act(driver, &mut validator);
            driver.account.forward_attachments(&mut validator);
        }
        validator.commit();
        if ends_epoch {
            validator.end_epoch();
        }
        drivers.iter_mut().for_each(|driver| driver.account.read_outcomes(&validator));
    };
    step(&|driver, validator| driver.account.toggle_membership(validator), false);
    step(&|driver, validator| driver.account.register(validator), false);
    for number in 0..FAULTY_STEPS {
        // Beacons of an earlier epoch no longer count.
        step(&Driver::step_with_faults, number % 15 == 14);
    }
    for _ in 0..CALM_STEPS {
        step(&Driver::step_calmly, false);
    }
    // No refused body may take effect later, under any key.
    for key in 0..account::KEYS {
        step(&|driver, validator| driver.account.rotate(key, validator), false);
        step(&|driver, validator| driver.attach_refused(validator), false);
    }
    drivers.into_iter().flat_map(Driver::check_reports).collect()
}
