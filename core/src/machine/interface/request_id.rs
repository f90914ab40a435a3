//! Ids of own requests, by the component that sent them.
//!
//! A transport sees a [`Ticket`] alone: its highest bits name the component.

use super::Ticket;

const CHECKPOINTS: u64 = 1 << 63;
const NEWEST: u64 = 1 << 62;
const SYNC: u64 = 1 << 61;
const REPORT: u64 = NEWEST | SYNC;
const KEYS: u64 = CHECKPOINTS | SYNC;
const INVENTORY: u64 = CHECKPOINTS | NEWEST;
const WAKE: u64 = CHECKPOINTS | NEWEST | SYNC;

/// An own request to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequestId {
    /// Missing transactions, ancestors or keys.
    Items(u64),
    /// Missing checkpoints.
    Checkpoints(u64),
    /// The newest checkpoint of a validator, for the resume rule.
    Newest(u64),
    /// A part of a snapshot, commits or their bodies.
    Sync(u64),
    /// The report of a peer, with handovers.
    Report(u64),
    /// A page of key ids.
    Keys(u64),
    /// The inventory of a peer.
    Inventory(u64),
    /// The answer to a wake notice.
    Wake(u64),
}

impl From<RequestId> for Ticket {
    fn from(id: RequestId) -> Self {
        Self(match id {
            RequestId::Items(number) => number,
            RequestId::Checkpoints(number) => number | CHECKPOINTS,
            RequestId::Newest(number) => number | NEWEST,
            RequestId::Sync(number) => number | SYNC,
            RequestId::Report(number) => number | REPORT,
            RequestId::Keys(number) => number | KEYS,
            RequestId::Inventory(number) => number | INVENTORY,
            RequestId::Wake(number) => number | WAKE,
        })
    }
}

impl From<Ticket> for RequestId {
    fn from(Ticket(ticket): Ticket) -> Self {
        let number = ticket & (SYNC - 1);
        match ticket & !(SYNC - 1) {
            CHECKPOINTS => Self::Checkpoints(number),
            NEWEST => Self::Newest(number),
            SYNC => Self::Sync(number),
            REPORT => Self::Report(number),
            KEYS => Self::Keys(number),
            INVENTORY => Self::Inventory(number),
            WAKE => Self::Wake(number),
            _ => Self::Items(ticket),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_leads_back_to_its_request() {
        for number in [0, 1, SYNC - 1] {
            for id in [
                RequestId::Items(number),
                RequestId::Checkpoints(number),
                RequestId::Newest(number),
                RequestId::Sync(number),
                RequestId::Keys(number),
                RequestId::Inventory(number),
                RequestId::Wake(number),
            ] {
                assert_eq!(RequestId::from(Ticket::from(id)), id);
            }
        }
    }
}
