//! Clock of this machine, corrected by the time of the network.

use std::time::Duration;

use weft_api::{CLOCK_DIFFERENCE_MAX, NodeClient, clock_problem, machine_time, machine_uptime};
use weft_core::time::Time;

use crate::Notes;

/// Follows a promised end that a halt moves (docs/spec/ledger.md, "Halts").
pub const UNLESS_HALTED: &str = "unless the ledger halts";

/// Milliseconds since 1970 by the clock of this machine.
pub fn now_ms() -> u64 {
    machine_time().as_millis()
}

/// The time of the network: the system clock, unless that was found to be wrong.
#[derive(Clone, Copy, Debug, Default)]
pub struct CorrectedClock {
    /// The network's time at the start of this machine, in milliseconds. The uptime counts from
    /// there, so that a later correction of the system clock is not added twice.
    boot_ms: Option<u64>,
    /// The start of this machine by its system clock at the comparison, in milliseconds.
    compared_boot_ms: i64,
}

impl CorrectedClock {
    /// The present time of the network.
    pub fn now(self) -> Time {
        self.boot_ms.map_or_else(machine_time, |boot| Time::from_millis(boot) + machine_uptime())
    }

    /// Compares the clocks again if the system clock has stepped since the last comparison. A
    /// command that runs for long calls this before it dates a reading.
    pub async fn follow_step(&mut self, node: &NodeClient, notes: Notes) {
        let step = Duration::from_millis(system_boot_ms().abs_diff(self.compared_boot_ms));
        if step > CLOCK_DIFFERENCE_MAX {
            *self = clock_correction(node, notes).await;
        }
    }
}

fn system_boot_ms() -> i64 {
    now_ms().wrapping_sub(machine_uptime().as_millis()).cast_signed()
}

/// Compares the clock of this machine with the time of the network. Reports a note if the clock is
/// wrong.
pub async fn clock_correction(node: &NodeClient, notes: Notes) -> CorrectedClock {
    let clock = CorrectedClock { boot_ms: None, compared_boot_ms: system_boot_ms() };
    let compared = node.compare_clocks(machine_time).await.unwrap_or_default();
    compared.node_problem.iter().for_each(|problem| notes.note(problem));
    let offset_ms = compared.offset_ms.unwrap_or(0);
    let Some(problem) = clock_problem(offset_ms) else { return clock };
    notes.note(&format!(
        "{problem}: readings get the time of the network; synchronize the clock by NTP"
    ));
    let now = now_ms().saturating_add_signed(offset_ms);
    CorrectedClock { boot_ms: Some(now.saturating_sub(machine_uptime().as_millis())), ..clock }
}
