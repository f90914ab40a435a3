//! Start check: the peers that a simulated node asks before it signs, as `weft-node` selects them.

use weft_core::{
    digest::NodeId,
    machine::{Machine, MemberCheck, StartKind},
    time::Span,
};

use crate::world::{World, faults::Fault};

/// Time for which a validator waits without progress. The value of `weft-node`.
pub const PATIENCE: Span = Span::from_secs(30);

/// The check of a node at each of its next starts.
#[derive(Clone, Debug)]
pub struct StartCheck {
    /// The members of a site, or the configured peers of a separate node.
    pub peers: Vec<NodeId>,
    /// The links of a site. `None` for a separate node.
    pub links: Option<Vec<NodeId>>,
    /// The origin of the store, until one check has ended.
    pub start: StartKind,
}

impl StartCheck {
    pub(super) fn begin(&self, machine: &mut Machine) {
        let Self { peers, links, start } = self;
        match links {
            Some(links) => {
                let check =
                    MemberCheck { members: peers, links, start: *start, patience: PATIENCE };
                machine.check_members(&check);
            }
            None => machine.check_peers(peers, *start == StartKind::Restore, PATIENCE),
        }
    }

    /// Lets later starts count as restarts once the check has ended.
    pub(super) fn advance(&mut self, machine: &Machine) {
        let status = machine.submission_status();
        if status.awaited_peer.is_none() && status.awaited_commit.is_none() {
            self.start = StartKind::Restart;
        }
    }
}

impl World {
    /// Starts a validator that is a quorum alone from the last copy of its store. Its certificates
    /// end with its disk, because no other node needs to have their commits.
    pub fn restore_sole_validator(&mut self, number: usize, check: StartCheck) {
        self.set_start_check(number, check);
        self.fault(&Fault::Rollback(number));
        if let Some(node) = self.node_mut(number) {
            node.events.certificates.clear();
        }
    }

    /// Sets the check that `node` makes from its next start on.
    pub fn set_start_check(&mut self, node: usize, check: StartCheck) {
        if let Some(node) = self.node_mut(node) {
            node.start_check = Some(check);
        }
    }
}
