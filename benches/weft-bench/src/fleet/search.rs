//! Search of the highest steady rate: doubles the rate until it is too high, and then bisects.
//!
//! Each step starts a new network, so no step inherits a queue. A rate is steady if 99 % of its
//! readings are provable within [`PROOF_TIME_MAX`].

use std::{fs, path::Path, time::Duration};

use serde_json::json;
use weft_cli::{failure::Failure, output::Output};

use super::{Args, Fleet, RATE_MAX, report::text};
use crate::gateway::Load;

/// Longest time from publication to a proof at a steady rate, for 99 % of the readings.
const PROOF_TIME_MAX: Duration = Duration::from_secs(5);

/// The search ends when its bounds differ by at most one part in this many.
const PRECISION: u32 = 8;

/// Bounds of the highest steady rate, in readings per second.
#[derive(Clone, Copy, Default)]
struct Bounds {
    steady: u32,
    unsteady: Option<u32>,
}

pub(super) async fn run(
    args: &Args,
    first: u32,
    dir: &Path,
    output: Output,
) -> Result<(), Failure> {
    let mut bounds = Bounds::default();
    let mut next = Some(first);
    while let Some(rate) = next {
        output.note(&format!("trying {rate} readings per second for {} s", args.seconds));
        let dir = dir.join(format!("rate-{rate}"));
        next = bounds.advance(rate, is_steady(args, rate, &dir, output).await?);
        fs::remove_dir_all(&dir).map_err(Failure::failed)?;
    }
    let Bounds { steady, unsteady } = bounds;
    let value = json!({
        "event": "fleet_search", "sensors": args.sensors, "steady_per_second": steady,
        "unsteady_per_second": unsteady,
    });
    let bound = if unsteady.is_none() { "at least " } else { "" };
    output.show(&value, || format!("highest steady rate: {bound}{steady} readings per second\n"))
}

/// Runs one step, and prints its report. A failed audit is an error at each rate.
async fn is_steady(args: &Args, rate: u32, dir: &Path, output: Output) -> Result<bool, Failure> {
    let mut fleet = Fleet::start(args, rate, dir).await?;
    let load = args.load(rate, args.seconds);
    let mut measured = match fleet.publish(Load { patience: 2 * PROOF_TIME_MAX, ..load }).await {
        Ok(measured) => measured,
        Err(failure) => {
            output.note(&format!("this rate is too high: {}", failure.cause()));
            return Ok(false);
        }
    };
    measured.load = load;
    fleet.audit(&mut measured).await?;
    let value = measured.value(args);
    output.show(&value, || text(&value))?;
    Ok(Duration::from_micros(measured.to_proof.us(0.99)) <= PROOF_TIME_MAX)
}

impl Bounds {
    /// Notes the result of `rate`. Returns the next rate to try.
    fn advance(&mut self, rate: u32, is_steady: bool) -> Option<u32> {
        match is_steady {
            true => self.steady = rate,
            false => self.unsteady = Some(rate),
        }
        let Some(unsteady) = self.unsteady else {
            return (rate < RATE_MAX).then_some(RATE_MAX.min(2 * rate));
        };
        let is_open = unsteady - self.steady > (self.steady / PRECISION).max(1);
        is_open.then_some(unsteady.midpoint(self.steady))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ends_just_below_the_capacity_from_each_side() {
        for (first, capacity) in [(33, 5_000), (8_000, 130), (5, 0), (1, 1), (9, RATE_MAX)] {
            let mut bounds = Bounds::default();
            let mut next = Some(first);
            while let Some(rate) = next {
                next = bounds.advance(rate, rate <= capacity);
            }
            assert!((capacity * 8 / 9..=capacity).contains(&bounds.steady), "{capacity}");
        }
    }
}
