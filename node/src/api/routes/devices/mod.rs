//! Device API: devices, Grants, their state proofs, and recovery policies (docs/spec/devices.md).
//!
//! Answers contain the last commit of this node and name it. A Grant that is over counts as
//! removed, even before its bond returns.

mod did;
mod event;
mod grants;
mod proofs;
mod recovery;
mod registry;

pub(super) use self::event::{effect_events, posted_event};

use super::Routes;
use crate::api::context::ledger_state::LedgerState;

pub(super) fn routes() -> Routes {
    let groups =
        [registry::routes(), did::routes(), grants::routes(), proofs::routes(), recovery::routes()];
    groups.into_iter().flatten().collect()
}
