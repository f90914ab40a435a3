//! Search of the saturation of a simulated committee: raises the load until the committee lags, and
//! lengthens that run until the throughput is steady.
//!
//! The admission window opens slowly in a large committee, so a short run can lag far below the
//! saturation.

use weft_cli::failure::Failure;

use crate::simulator::Sample;

/// Offered transactions per second. The last rate is a third above the default admission limit.
const RATES: [u32; 3] = [1_000, 4_000, 16_000];

/// Durations of the runs at one rate, in seconds. Multiples of 4, so that quarters are whole.
const DURATIONS: [u32; 3] = [12, 24, 48];

/// A committee lags if less than this part of the posted transactions becomes final.
const LAGS_BELOW: f64 = 0.9;

/// A throughput is steady if the lower of its two halves reaches this part of the higher one.
const STEADY_FROM: f64 = 0.9;

/// Load of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) per_second: u32,
    pub(super) seconds: u32,
}

impl Load {
    /// Initial part that is not measured, in seconds.
    pub(super) const fn warmup(self) -> u32 {
        self.seconds / 2
    }
}

/// Figures of one run after its warm-up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) load: Load,
    pub(super) posted_per_second: f64,
    /// Final transactions per second in the first and the second half of the measured time.
    pub(super) halves: [f64; 2],
    pub(super) p50_ms: Option<f64>,
    pub(super) p99_ms: Option<f64>,
}

impl Run {
    pub(super) fn read(load: Load, sample: &Sample) -> Option<Self> {
        let measured = sample.series.get("finality_rate")?.get(load.warmup() as usize..)?;
        let mean = |half: &[[f64; 2]]| {
            half.iter().map(|[_, rate]| rate).sum::<f64>() / half.len().max(1) as f64
        };
        Some(Self {
            load,
            posted_per_second: sample.value("posted_tps")?,
            halves: <[_; 2]>::from(measured.split_at(measured.len() / 2)).map(mean),
            p50_ms: sample.value("finality_p50_ms"),
            p99_ms: sample.value("finality_p99_ms"),
        })
    }

    /// Leaves out what a committee catches up from the warm-up.
    pub(super) fn final_per_second(&self) -> f64 {
        let [first, second] = self.halves;
        first.midpoint(second).min(self.posted_per_second)
    }

    pub(super) fn lags(&self) -> bool {
        self.final_per_second() < LAGS_BELOW * self.posted_per_second
    }

    pub(super) fn is_steady(&self) -> bool {
        let [first, second] = self.halves;
        first.min(second) > STEADY_FROM * first.max(second)
    }
}

/// Returns the first run that lags, or else the highest load that fits into the memory. `simulate`
/// returns `None` for a load that does not fit.
pub(super) fn saturate(
    simulate: impl Fn(Load) -> Result<Option<Run>, Failure>,
) -> Result<Option<Run>, Failure> {
    let mut highest = None;
    for per_second in RATES {
        match run_until_steady(&simulate, per_second)? {
            Some(run) if run.lags() => return Ok(Some(run)),
            Some(run) => highest = Some(run),
            None => return Ok(run_until_steady(&simulate, per_second / 2)?.or(highest)),
        }
    }
    Ok(highest)
}

/// Lengthens a run while it lags and is not steady.
fn run_until_steady(
    simulate: &impl Fn(Load) -> Result<Option<Run>, Failure>,
    per_second: u32,
) -> Result<Option<Run>, Failure> {
    let mut longest = None;
    for seconds in DURATIONS {
        let Some(run) = simulate(Load { per_second, seconds })? else { break };
        longest = Some(run);
        if !run.lags() || run.is_steady() {
            break;
        }
    }
    Ok(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a committee whose throughput grows by `growth` per second up to `capacity`, in a
    /// simulator that holds `room` transactions. Returns rate, duration and throughput.
    fn search(capacity: u32, growth: u32, room: u32) -> Option<(u32, u32, String)> {
        let simulate = |load: Load| {
            let rate = |second: u32| capacity.min(load.per_second).min(growth * second).into();
            let rates = (0..load.seconds).map(|second| [second.into(), rate(second)]).collect();
            let sample = Sample {
                values: [("posted_tps".into(), load.per_second.into())].into(),
                series: [("finality_rate".into(), rates)].into(),
                ..Sample::default()
            };
            Ok(Run::read(load, &sample).filter(|_| load.per_second * load.seconds <= room))
        };
        let run = saturate(simulate).unwrap()?;
        let verdict = if run.is_steady() { "steady" } else { "rising" };
        let found = format!("{} {verdict}", run.final_per_second());
        Some((run.load.per_second, run.load.seconds, found))
    }

    #[test]
    fn a_slow_start_is_not_taken_for_the_saturation() {
        assert_eq!(search(6_000, 6_000, u32::MAX), Some((16_000, 12, "6000 steady".into())));
        assert_eq!(search(6_000, 250, u32::MAX), Some((16_000, 48, "6000 steady".into())));
        assert_eq!(search(3_000, 3_000, u32::MAX), Some((4_000, 12, "3000 steady".into())));
    }

    #[test]
    fn memory_limits_the_load_and_the_duration() {
        assert_eq!(search(9_000, 9_000, 100_000), Some((8_000, 12, "8000 steady".into())));
        assert_eq!(search(9_000, 9_000, 50_000), Some((4_000, 12, "4000 steady".into())));
        assert_eq!(search(9_000, 250, 50_000), Some((4_000, 12, "2125 rising".into())));
        assert_eq!(search(9_000, 9_000, 5_000), None);
    }
}
