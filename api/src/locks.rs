//! Locks: the bonds and deposits that an account has on the ledger beside its balance.
//!
//! The comments of the types and fields are their descriptions in the OpenAPI document.

use serde::{Deserialize, Serialize};
use weft_core::{
    time::Time,
    units::{Amount, CommitIndex},
};

use super::text;

/// Locks of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct AccountLocks {
    /// Address of the account.
    pub address: String,
    /// Commit of this state.
    pub commit: u64,
    /// Sum of the listed locks in base units, as a decimal string.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub total: u64,
    /// False if the node reached a limit of its search, or withholds agreements from this reader.
    pub complete: bool,
    /// The locks, with the earliest end first.
    pub locks: Vec<Lock>,
}

/// Bond or deposit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Lock {
    /// Purpose of the lock.
    pub kind: LockKind,
    /// Id of the object; an address for a device or a recovery policy, a stream for a selector.
    pub id: String,
    /// Amount in base units, as a decimal string.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub amount: u64,
    /// Ledger time after which the lock ends by itself, in ms since the Unix epoch; null if only a
    /// transaction ends the lock.
    pub until: Option<u64>,
    /// Stream of an offer, or the published name of a device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// Purpose of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LockKind {
    /// Bond of a claimed device.
    Device,
    /// Bond of the published name of a device.
    Name,
    /// Bond of a Grant or a request.
    Grant,
    /// Bond of a recovery policy.
    Recovery,
    /// Bond of an offer.
    Offer,
    /// Part of the deposit of a channel that the seller has not claimed.
    Channel,
    /// Bond of a module.
    Module,
    /// Bond of an agreement.
    AgreementBond,
    /// Remaining deposit in an agreement.
    AgreementDeposit,
    /// Bond of a counted stream.
    Count = 10,
    /// Bond of the selector of a source.
    Selector = 11,
    /// A purpose that only a newer program knows.
    #[serde(other)]
    Other = 9,
}

impl Lock {
    /// A lock without a name.
    pub fn new(kind: LockKind, id: &impl ToString, amount: Amount, until: Option<Time>) -> Self {
        Self {
            kind,
            id: id.to_string(),
            amount: amount.0,
            until: until.map(Time::as_millis),
            name: None,
        }
    }

    /// Sets the name.
    #[must_use]
    pub fn named(self, name: Option<String>) -> Self {
        Self { name, ..self }
    }
}

impl AccountLocks {
    /// Sorts and sums `locks`, and drops those without an amount.
    pub fn new(address: String, commit: CommitIndex, mut locks: Vec<Lock>, complete: bool) -> Self {
        locks.retain(|lock| lock.amount > 0);
        locks.sort_by_key(|lock| lock.until.unwrap_or(u64::MAX));
        let total = locks.iter().map(|lock| lock.amount).fold(0, u64::saturating_add);
        Self { address, commit: commit.0, total, complete, locks }
    }
}
