//! Ingest: checks, filters and queue limits between the network and the machine, without I/O.
//!
//! ```text
//! network, API --> Arrival --> Checks::classify --> Class::Ready ------------------> machine
//!                                               --> Class::Verify --> Memory::apply --^
//!                                               --> Class::Rejected, with a code
//! machine --> Outbox --> drain: writes, then messages, then events
//! ```
//! The threads of a node and the simulator drive this code, so a simulated node rejects, holds and
//! repeats what a real one does. Decisions depend on [`NodeState`] and the arrival alone.
//!
//! Left out on purpose: threads, batches and clocks. The driver decides when to check, and on how
//! many cores.

mod arrival;
mod checks;
mod drain;
mod epochs;
mod held;
mod limits;
mod memory;
mod seen;

pub use arrival::{Arrival, input_bytes};
pub use checks::{Checked, Checks, Class, NodeState, Unverified};
pub use drain::{OutboxHandler, drain};
pub use epochs::EpochRules;
pub use held::{Held, HeldPool};
pub use limits::{HeldLimits, QueueLimits};
pub use memory::{Applied, Memory};
pub use seen::{SeenFilter, Tag};
