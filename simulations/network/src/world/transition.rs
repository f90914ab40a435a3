//! Transitions of an epoch change: the steps of a node at which a fault can aim.

use serde::{Deserialize, Serialize};
use weft_core::{
    digest::NodeId,
    machine::{EpochStatus, Phase},
};

/// A step that advances an epoch change or a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transition {
    /// A config becomes pending.
    Pending,
    /// The validator signs its first readiness signal.
    Signal,
    /// The node executes the last leader, or signs a recovery vote.
    Close,
    /// The node stores a handover, or enters its epoch.
    Switch,
    /// The validator signs its first checkpoint of a new epoch.
    FirstCheckpoint,
}

impl Transition {
    /// All transitions, in order.
    pub const ALL: [Self; 5] =
        [Self::Pending, Self::Signal, Self::Close, Self::Switch, Self::FirstCheckpoint];

    /// Whether a step of `node` makes this transition.
    pub(super) fn is_between(
        self,
        node: NodeId,
        before: &EpochStatus,
        after: &EpochStatus,
    ) -> bool {
        self.reached(node, after) > self.reached(node, before)
    }

    /// A number that rises with the transition.
    fn reached(self, node: NodeId, status: &EpochStatus) -> Option<u32> {
        let epoch = status.current.number();
        let place = status.current.config.committee.author_of(&node);
        let own = place.and_then(|place| status.validators.get(place.index()));
        match self {
            Self::Pending => status.pending.as_ref().map(|pending| pending.config.number),
            Self::Signal => own?.is_ready.then_some(epoch),
            Self::Close => {
                matches!(status.phase, Phase::Closing | Phase::Recovering { .. }).then_some(epoch)
            }
            Self::Switch => Some(2 * epoch + u32::from(status.phase == Phase::Switching)),
            Self::FirstCheckpoint => (epoch > 0 && own?.round.is_some()).then_some(epoch),
        }
    }
}
