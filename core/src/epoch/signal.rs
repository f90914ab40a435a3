//! Signals: statements of a validator about the next epoch, carried as votes in its checkpoints.
//!
//! No commit has an index from 2^63, so no signal can be taken for the vote for a commit.

use crate::{
    checkpoint::Vote,
    digest::{CommitId, ConfigId, Hasher},
    units::CommitIndex,
};

const SUPPORTS: u64 = 1 << 63;
const READY: u64 = SUPPORTS + (1 << 32);
const HANDOVER: u64 = SUPPORTS + (1 << 33);

/// A statement about the next epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Signal {
    /// The program supports this protocol version, which is newer than the one in force.
    Supports(u16),
    /// Readiness signal: the validator can work under the config with this number and id.
    Ready(u32, ConfigId),
    /// Handover vote: the config with this number and id follows this commit.
    Handover(u32, ConfigId, CommitId),
}

impl Signal {
    /// The vote that carries the signal.
    pub fn vote(self) -> Vote {
        let (index, id) = match self {
            Self::Supports(protocol) => (SUPPORTS + u64::from(protocol), CommitId::ZERO.0),
            Self::Ready(number, config) => (READY + u64::from(number), config.0),
            Self::Handover(number, config, commit) => {
                let id = Hasher::personal(b"weft.hov").chain(&config.0).chain(&commit.0).finish();
                (HANDOVER + u64::from(number), id)
            }
        };
        Vote { index: CommitIndex(index), id: CommitId(id) }
    }
}

impl Vote {
    /// Whether the vote carries a [`Signal`] instead of a commit.
    pub const fn is_signal(&self) -> bool {
        self.index.0 >= SUPPORTS
    }

    /// The version in a [`Signal::Supports`].
    pub fn supported_protocol(&self) -> Option<u16> {
        self.index.0.checked_sub(SUPPORTS)?.try_into().ok()
    }
}
