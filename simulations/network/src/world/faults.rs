//! Fault injection: crashes, connection resets, partitions, disk and clock faults, late joiners.
//!
//! Invariant: a fault has no effect on a party that cannot have it. The description of each fault
//! names the one that ends it; random faults that end by themselves are the task of `dst`.

use serde::{Deserialize, Serialize};
use weft_core::{
    machine::{AbandonedHistory, Archive},
    time::Span,
};

use crate::world::{
    byzantine_validator::Behaviour,
    disk::{Boundary, Failed},
    operators::Proposal,
    transition::Transition,
    {Party, World, WorldEvent},
};

/// A fault, the end of one, or an action of operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// A node loses power, and with it all or some unsynced data.
    Crash(usize),
    /// The node loses power between two effects of the next step that syncs, if this happens within
    /// the span, and restarts soon.
    CrashAt(usize, Boundary, Span),
    /// A node starts again.
    Restart(usize),
    /// The process of a node is suspended, as by a debugger.
    Pause(usize),
    /// The process continues.
    Resume(usize),
    /// A connection breaks; frames in flight are lost.
    Reset(usize, usize),
    /// Messages from the first party to the second do not arrive.
    Block(usize, usize),
    /// These messages arrive again.
    Unblock(usize, usize),
    /// A new node joins and connects to an existing one.
    Join(usize),
    /// The store of a node is copied.
    Backup(usize),
    /// A node loses power and restarts with the last copy of its store, or with an empty one.
    Rollback(usize),
    /// The next sync of a node fails, if it happens within the span, and the node stops until it is
    /// restarted.
    FailSync(usize, Span),
    /// After this many successful reads the next read of the machine fails, if it happens within
    /// the span, and the node stops until it is restarted. If the node is down, its next start may
    /// fail.
    FailRead(usize, u64, Span),
    /// Each sync of a node takes longer by this span. Ends with a span of 0.
    SlowDisk(usize, Span),
    /// The disk of a node is full, so the node stops at the next write, also after a restart.
    FillDisk(usize),
    /// The disk has free space again.
    FreeDisk(usize),
    /// The system clock of a node is set forward or back by milliseconds. Takes effect at the next
    /// start.
    StepClock(usize, i64),
    /// The clock of a node stops. The node answers messages, but no timer fires.
    FreezeClock(usize),
    /// The clock continues from where it stopped.
    ThawClock(usize),
    /// A validator becomes Byzantine.
    Corrupt(usize, Behaviour),
    /// A second machine with the key of a node starts and connects to the given nodes.
    Twin(usize, Vec<usize>),
    /// The node loses power in the next step that makes this transition, and restarts soon.
    CrashIn(usize, Transition, Boundary),
    /// A node restarts with a program whose newest protocol version is this one.
    Install(usize, u16),
    /// The governors make and approve a proposal.
    Propose(Proposal),
    /// Operators repeat the recovery command on all nodes until commits continue, and exclude these
    /// validators.
    Recover(Vec<usize>),
    /// A validator stops at the first allowed moment after its removal, and stays down.
    Retire(usize),
}

impl Fault {
    /// Numbers of the affected parties.
    pub fn names(&self) -> Vec<usize> {
        match self {
            Self::Crash(node)
            | Self::CrashAt(node, ..)
            | Self::Restart(node)
            | Self::Pause(node)
            | Self::Resume(node)
            | Self::Join(node)
            | Self::Backup(node)
            | Self::Rollback(node)
            | Self::FailSync(node, _)
            | Self::FailRead(node, ..)
            | Self::SlowDisk(node, _)
            | Self::FillDisk(node)
            | Self::FreeDisk(node)
            | Self::StepClock(node, _)
            | Self::FreezeClock(node)
            | Self::ThawClock(node)
            | Self::CrashIn(node, ..)
            | Self::Install(node, _)
            | Self::Retire(node)
            | Self::Corrupt(node, _) => vec![*node],
            Self::Propose(proposal) => proposal.names(),
            Self::Recover(without) => without.clone(),
            Self::Reset(a, b) | Self::Block(a, b) | Self::Unblock(a, b) => vec![*a, *b],
            Self::Twin(node, side) => side.iter().copied().chain([*node]).collect(),
        }
    }
}

impl World {
    /// Schedules `fault` after `wait`.
    pub fn plan_fault(&mut self, wait: Span, fault: Fault) {
        self.put(self.now + wait, WorldEvent::Fault(fault));
    }

    /// Injects `fault` now.
    pub fn fault(&mut self, fault: &Fault) {
        match *fault {
            Fault::Crash(node) => self.crash(node),
            Fault::Restart(node) => self.restart(node),
            Fault::Pause(node) => self.pause(node),
            Fault::Resume(node) => self.resume(node),
            Fault::Reset(a, b) => {
                if let Some(conn) = self.network.seen_by(a, b) {
                    self.break_off(conn, None);
                }
            }
            Fault::Block(from, to) => {
                for conn in self.network.block(from, to, true) {
                    self.put(self.now + self.settings.idle, WorldEvent::Idle { conn });
                }
            }
            Fault::Unblock(from, to) => {
                for conn in self.network.block(from, to, false) {
                    for frame in self.network.take_stalled(conn, to) {
                        self.route(from, frame);
                    }
                    self.transmit(conn, to);
                }
            }
            Fault::Join(at) => {
                let node = self.add_node();
                self.connect(node, at);
            }
            Fault::Backup(node) => {
                let copy = self.node(node).copy();
                self.copies.insert(node, copy);
            }
            Fault::Rollback(number) => self.roll_back(number),
            Fault::Corrupt(node, behaviour) => self.corrupt(node, behaviour),
            Fault::Twin(node, ref side) => drop(self.twin(node, side)),
            Fault::Install(node, protocol) => self.install(node, protocol),
            Fault::Propose(ref proposal) => self.propose(proposal.clone()),
            Fault::Recover(ref without) => self.recover(without.clone()),
            Fault::Retire(node) => drop(self.operators.retiring.insert(node)),
            Fault::CrashAt(..)
            | Fault::CrashIn(..)
            | Fault::FailSync(..)
            | Fault::FailRead(..)
            | Fault::SlowDisk(..)
            | Fault::FillDisk(_)
            | Fault::FreeDisk(_)
            | Fault::StepClock(..)
            | Fault::FreezeClock(_)
            | Fault::ThawClock(_) => self.fault_inside(fault),
        }
    }

    /// Injects a fault into a single node, which takes effect when the node reaches it.
    fn fault_inside(&mut self, fault: &Fault) {
        let now = self.now;
        let (Fault::CrashAt(number, ..)
        | Fault::CrashIn(number, ..)
        | Fault::FailSync(number, _)
        | Fault::FailRead(number, ..)
        | Fault::SlowDisk(number, _)
        | Fault::FillDisk(number)
        | Fault::FreeDisk(number)
        | Fault::StepClock(number, _)
        | Fault::FreezeClock(number)
        | Fault::ThawClock(number)) = *fault
        else {
            return;
        };
        let Some(node) = self.node_mut(number) else { return };
        match *fault {
            Fault::CrashAt(_, boundary, open) => node.trap(boundary, now + open),
            Fault::CrashIn(_, step, boundary) => node.transition_traps.push((step, boundary)),
            Fault::FailSync(_, open) => node.fail_sync(now + open),
            Fault::FailRead(_, good, open) => node.fail_read(good, now + open),
            Fault::SlowDisk(_, by) => node.slow_disk(by),
            Fault::FillDisk(_) => node.fill_disk(true),
            Fault::FreeDisk(_) => node.fill_disk(false),
            Fault::StepClock(_, by_ms) => node.step_clock(by_ms),
            Fault::FreezeClock(_) => node.freeze(now, true),
            Fault::ThawClock(_) => node.freeze(now, false),
            _ => {}
        }
        self.plan(number);
    }

    /// Whether `number` is a running node.
    pub(crate) fn runs(&self, number: usize) -> bool {
        matches!(self.party(number), Party::Node(node) if node.is_live() && !node.is_paused())
    }

    fn crash(&mut self, number: usize) {
        let chance = self.fault_dice.draw();
        let Some(node) = self.node_mut(number).filter(|node| node.is_live()) else { return };
        node.crash(chance);
        for conn in self.network.of(number) {
            for end in self.network.break_off(conn) {
                let wait = self.fault_dice.span(Span::from_millis(1), self.settings.idle);
                self.put(self.now + wait, WorldEvent::Noticed { conn, end });
            }
            self.network.notice(conn, number);
        }
    }

    /// Crashes a node by a trap; it restarts soon.
    pub(crate) fn fail_power(&mut self, number: usize) {
        self.crash(number);
        let wait = self.fault_dice.span(Span::from_millis(50), Span::from_secs(2));
        self.plan_fault(wait, Fault::Restart(number));
    }

    /// Stops a node, for example after a store failure: the process ends in an orderly way without
    /// further writes. Peers see the closed connections.
    pub(crate) fn stop(&mut self, number: usize, failed: Option<Failed>) {
        let chance = match failed {
            Some(Failed::Sync) => self.fault_dice.draw(),
            // Everything written before is stored.
            Some(Failed::Full | Failed::Read) | None => self.node(number).store().buffered() as u64,
        };
        if let Some(node) = self.node_mut(number) {
            node.events.failed_reads += u64::from(failed == Some(Failed::Read));
            node.crash(chance);
        }
        for conn in self.network.of(number) {
            self.break_off(conn, Some(number));
            self.network.notice(conn, number);
        }
    }

    fn install(&mut self, number: usize, protocol: u16) {
        let Some(node) = self.node_mut(number) else { return };
        node.limits.protocol_max = protocol;
        self.stop(number, None);
        self.restart(number);
    }

    fn restart(&mut self, number: usize) {
        if self.operators.retired.contains(&number) {
            return;
        }
        let now = self.now;
        let Some(node) = self.node_mut(number).filter(|node| !node.is_live()) else { return };
        node.start(now);
        self.plan(number);
        let named: Vec<usize> =
            self.fixed.iter().filter(|[by, _]| *by == number).map(|[_, to]| *to).collect();
        for to in named {
            self.put(now, WorldEvent::Redial { by: number, to });
        }
    }

    fn roll_back(&mut self, number: usize) {
        self.crash(number);
        let copy = self.copies.remove(&number).unwrap_or_default();
        if let Some(node) = self.node_mut(number) {
            node.go_back(copy);
            node.forget();
        }
        self.restart(number);
    }

    /// Restarts a node with an empty store, as its operator does to leave a history.
    pub fn rejoin(&mut self, number: usize) {
        self.crash(number);
        let until = self.now;
        if let Some(node) = self.node_mut(number) {
            let signed = Archive::new(node.store()).last_signed_round().unwrap_or_default();
            node.abandoned = AbandonedHistory { until, signed };
        }
        self.copies.remove(&number);
        self.roll_back(number);
    }

    fn pause(&mut self, number: usize) {
        let Some(node) = self.node_mut(number).filter(|node| node.is_live()) else { return };
        node.pause(true);
        for conn in self.network.of(number) {
            self.put(self.now + self.settings.idle, WorldEvent::Idle { conn });
        }
    }

    fn resume(&mut self, number: usize) {
        let Some(node) = self.node_mut(number).filter(|node| node.is_paused()) else { return };
        node.pause(false);
        self.plan(number);
        self.read_waiting(number);
    }

    /// Blocks all traffic between `side` and all others in both directions, or unblocks it.
    pub fn part(&mut self, side: &[usize], blocked: bool) {
        let others: Vec<usize> =
            (0..self.parties.len()).filter(|number| !side.contains(number)).collect();
        for a in side {
            for b in &others {
                for (from, to) in [(*a, *b), (*b, *a)] {
                    let fault =
                        if blocked { Fault::Block(from, to) } else { Fault::Unblock(from, to) };
                    self.fault(&fault);
                }
            }
        }
    }
}
