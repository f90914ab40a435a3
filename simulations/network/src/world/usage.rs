//! Use of resources: the time for which each thread, link and window of a world was exhausted.
//!
//! Invariant: counting does not change a run.

use std::collections::BTreeMap;

use weft_core::time::Time;

use super::{World, costs::micros, transport::Wait};

/// Something that can limit the throughput. A cause comes before its symptoms: a busy node fills
/// the windows of its links, and full links close the admission window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// The rate at which a node admits transactions.
    AdmissionRate,
    /// The threads that verify signatures and work.
    Checks,
    /// The thread of the state machine.
    Machine,
    /// The writer without its syncs.
    Writer,
    /// The bandwidth that all links of a node share.
    Uplink,
    /// The bandwidth of one link.
    Link,
    /// The flow control of a connection.
    ReceiveWindow,
    /// The congestion control of a connection.
    CongestionWindow,
    /// Batches share a sync, so a disk that always syncs can often take more.
    Syncs,
    /// The limit of transactions that are attached and not yet ordered.
    AdmissionWindow,
}

/// Owner of a resource, by the numbers of parties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// A node.
    Node(usize),
    /// One direction of a link.
    Link {
        /// The sender.
        from: usize,
        /// The receiver.
        to: usize,
    },
}

/// Microseconds of full use. The threads of a node count from its last start.
pub type Usage = BTreeMap<(Resource, Place), u64>;

/// Sums the time for which a condition holds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stopwatch {
    since: Option<Time>,
    earlier_us: u64,
}

impl Stopwatch {
    pub(super) fn set(&mut self, now: Time, holds: bool) {
        self.earlier_us = self.total_us(now);
        self.since = holds.then_some(now);
    }

    fn total_us(self, now: Time) -> u64 {
        self.earlier_us + self.since.map_or(0, |since| micros(now.since(since)))
    }
}

/// Counters of one direction between two parties, over all their connections.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkUsage {
    pub(super) sent_bytes: u64,
    flow_control: Stopwatch,
    congestion: Stopwatch,
}

impl LinkUsage {
    /// Records why data waits from `now` on.
    pub(super) fn set_wait(&mut self, now: Time, wait: Option<Wait>) {
        self.flow_control.set(now, wait == Some(Wait::FlowControl));
        self.congestion.set(now, wait == Some(Wait::Congestion));
    }
}

impl World {
    /// The use of the running honest nodes, and of the links between them.
    pub fn usage(&self) -> Usage {
        let mut usage = Usage::new();
        let mut nodes = self.honest_numbers();
        nodes.retain(|number| self.runs(*number));
        for number in &nodes {
            let node = self.node(*number);
            let Some(live) = &node.live else { continue };
            let admission_us =
                node.attached_bytes * 1_000_000 / node.limits.take_bytes_per_s.max(1);
            let uses = [
                (Resource::AdmissionRate, admission_us),
                (Resource::Checks, live.queues.busy_us()),
                (Resource::Machine, live.thread.busy_us()),
                (Resource::Writer, live.writer.write_us),
                (Resource::Syncs, live.writer.sync_us),
                (Resource::AdmissionWindow, node.queueing.total_us(self.now)),
            ];
            usage.extend(uses.map(|(resource, us)| ((resource, Place::Node(*number)), us)));
        }
        let links = &self.settings.links;
        for (&[from, to], link) in &self.network.usage {
            if !nodes.contains(&from) || !nodes.contains(&to) {
                continue;
            }
            let place = Place::Link { from, to };
            usage.insert((Resource::ReceiveWindow, place), link.flow_control.total_us(self.now));
            usage.insert((Resource::CongestionWindow, place), link.congestion.total_us(self.now));
            for (key, bytes_per_ms) in [
                ((Resource::Link, place), links.bytes_per_ms),
                ((Resource::Uplink, Place::Node(from)), links.uplink_bytes_per_ms),
            ] {
                if let Some(rate) = bytes_per_ms {
                    *usage.entry(key).or_default() += link.sent_bytes * 1_000 / rate.max(1);
                }
            }
        }
        usage
    }
}
