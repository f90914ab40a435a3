//! Components of a node. Each owns its state and returns facts; only `step` composes them.
//!
//! ```text
//! network -> mempool -> dag -> consensus -> execution -> epochs
//!                                 ^             |
//!                                 +--- sync ----+   for a node that is far behind
//! ```

use super::{
    consensus::Consensus,
    dag::Dag,
    epochs::{EpochChange, ReplacedValidators, SplitGuard},
    execution::Execution,
    keys::KeySync,
    mempool::Mempool,
    network::Network,
    open_bodies::OpenBodies,
    rest::Rest,
    sync::{Join, StateSync},
    witness::Witness,
};

/// The components of one node.
#[derive(Debug)]
pub(super) struct Components {
    pub(super) network: Network,
    pub(super) mempool: Mempool,
    pub(super) dag: Dag,
    pub(super) consensus: Consensus,
    pub(super) execution: Execution,
    pub(super) epochs: EpochChange,
    pub(super) split: SplitGuard,
    pub(super) replaced: ReplacedValidators,
    pub(super) sync: StateSync,
    pub(super) witness: Witness,
    pub(super) keys: KeySync,
    pub(super) join: Join,
    pub(super) open_bodies: OpenBodies,
    pub(super) rest: Rest,
}
