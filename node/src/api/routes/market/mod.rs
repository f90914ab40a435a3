//! Market API: offers and channels in the ledger.
//!
//! Answers contain the last commit of this node and name it. A closed channel remains available
//! while the node keeps the commit that closed it.
//!
//! Left out on purpose: sessions with sellers.

mod channels;
mod currency;
mod faucet;
mod offers;

use weft_core::{machine::Archive, time::Time, units::CommitIndex};

use super::Routes;

pub(super) fn routes() -> Routes {
    let groups = [offers::routes(), channels::routes(), currency::routes(), faucet::routes()];
    groups.into_iter().flatten().collect()
}

/// Commit of an answer.
#[derive(Clone, Copy)]
struct Now {
    commit: CommitIndex,
    /// Ledger time of the commit.
    time: Time,
}

impl Now {
    /// The state of `commit`, the last one of this node. The genesis has no time.
    fn of(commit: CommitIndex, archive: Archive<'_>) -> Self {
        Self { commit, time: archive.record(commit).map_or(Time::ZERO, |record| record.time) }
    }
}
