//! C10: queues keep their limits, and a machine has no pointless wake-ups.

use weft_core::{
    ingest::HeldLimits,
    time::{Span, Time},
};
use weft_storage::Store as _;

use super::{Rule, Violation, expect};
use crate::world::Node;

/// Statistics of the steps of a machine.
#[derive(Clone, Debug, Default)]
pub struct StepStats {
    /// Number of steps.
    pub steps: u64,
    /// Number of steps caused by a deadline alone.
    pub ticks: u64,
    window: Time,
    idle: u64,
    inputs: u64,
    /// Maximum number of pointless steps within a second: without input and effect, beyond those
    /// explained by inputs of the same second.
    pub idle_max: u64,
}

impl StepStats {
    pub(crate) fn step(&mut self, now: Time, inputs: usize, is_idle: bool) {
        self.steps += 1;
        self.ticks += u64::from(inputs == 0);
        if now.since(self.window) >= Span::from_secs(1) {
            self.window = now;
            // Inputs of the previous second may still cause steps.
            self.inputs /= 2;
            self.idle = 0;
        }
        self.inputs += inputs as u64;
        self.idle += u64::from(inputs == 0 && is_idle);
        self.idle_max = self.idle_max.max(self.idle.saturating_sub(self.inputs * 4));
    }
}

/// Maximum number of pointless deadlines within a second.
const IDLE_MAX: u64 = 40;

/// C10: limits of a running node.
pub(crate) fn bounds(node: &Node) -> Result<(), Violation> {
    let (Some(status), limits) = (node.status(), node.limits()) else { return Ok(()) };
    // The oldest transactions leave only after all attached ones are stored.
    let live_max = limits.live_count_max as u64 + node.attached_last;
    let fixed = status.peers.iter().filter(|peer| peer.fixed).count();
    // A validator connects to its whole committee, also beyond the setting.
    let peers_max = limits.peers_max.max(status.epoch.validators.len());
    let within = [
        ("waiting bytes", status.waiting_bytes, limits.waiting_bytes_max),
        ("queued bytes", status.queued_bytes, limits.queue_bytes_max),
        ("queued", status.queued_count as u64, limits.queue_count_max as u64),
        ("requested", status.wanted as u64, limits.missing_max as u64),
        ("live", status.live_count as u64, live_max),
        ("live bytes", status.live_bytes, limits.live_bytes_max),
        ("tips", status.tip_count as u64, limits.tips_max as u64),
        ("announced tips", status.tips.len() as u64, limits.tips_shown as u64),
        ("peers", (status.peers.len() - fixed) as u64, peers_max as u64),
        ("addresses", status.known_addresses as u64, limits.addresses_max as u64),
        ("held bytes", node.held_bytes() as u64, HeldLimits::default().bytes_per_peer),
        ("idle wake-ups in a second", node.step_stats.idle_max, IDLE_MAX),
    ];
    for (what, actual, limit) in within {
        expect(Rule::C10Bounds, actual <= limit, || {
            format!("{what}: at most {limit}, actual {actual}")
        })?;
    }
    let next = status.next;
    let stored = node.store().next_position();
    expect(Rule::C10Bounds, next == stored, || {
        format!("the next position is {next}, but {stored} transactions are stored")
    })
}

/// C10: the number of unordered transactions equals attached minus ordered.
pub fn unordered_is_bounded(node: &Node) -> Result<(), Violation> {
    let Some(status) = node.status() else { return Ok(()) };
    let leaves = node.events().commits.iter().map(|commit| commit.leaves.len() as u64);
    let open = status.next.0.saturating_sub(leaves.sum());
    // A node that started from a snapshot did not report all commits.
    expect(Rule::C10Bounds, !node.events().is_whole() || status.unordered as u64 <= open, || {
        format!("{} unordered transactions reported, of {open}", status.unordered)
    })
}
