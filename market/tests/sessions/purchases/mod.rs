//! The purchase machine with the real buyer, seller and records, over random histories.
//!
//! Each reading is paid at most once and exported once, each missing one is reported, and the
//! budget holds. `WEFT_SEED` is the first seed and `WEFT_SEEDS` their number.

mod audit;
mod client;
mod commands;
mod history;
mod ledger;
mod sale;
mod subscriber;

use std::{
    env,
    sync::{Arc, LazyLock},
};

use weft_core::keys::DeviceKey;

use self::history::History;
use crate::world::buyer_key;

/// Number of turns with faults. A chunk takes about five.
const TURNS: u32 = 600;

/// Maximum number of readings in a chunk, each of which costs one tick.
const READINGS_MAX: u64 = 4;

/// Further seeds that have found faults.
const KEPT_SEEDS: &[u64] =
    &[118, 132, 138, 351, 421, 589, 590, 756, 883, 1_063, 1_445, 2_507, 2_427_520_452];

static KEY: LazyLock<Arc<DeviceKey>> = LazyLock::new(|| Arc::new(buyer_key()));

/// Runs `count` histories by default, whose logs must then show each of the `situations`.
fn run_seeds(count: u64, situations: &[&str], run: impl Fn(History) -> History) {
    let number = |name| env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number("WEFT_SEED").unwrap_or(0);
    let seeds = first..first.saturating_add(number("WEFT_SEEDS").unwrap_or(count));
    let mut unseen = situations.to_vec();
    let is_default = seeds == (0..count);
    let kept = if is_default { KEPT_SEEDS } else { &[] };
    for seed in seeds.chain(kept.iter().copied()) {
        let history = run(History::new(seed));
        unseen.retain(|text| !history.client.audit.log.iter().any(|line| line.contains(text)));
    }
    assert!(!is_default || unseen.is_empty(), "never reached: {unseen:?}");
}
