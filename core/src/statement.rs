//! Statement entries: each change of an account's balance or of its locks, with cause and partner.
//!
//! ```text
//! commit entries   time 8 | balance before the commit 8 | entries
//! entry            kind 1 | cause 1 | amount 8 | object 32 | 0, or 1 and the partner 32
//! ```
//!
//! Invariant: the balance before a commit and the entries of that commit give the balance after it.
//! Entries are no part of the state root: a node derives them while it executes commits.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    digest::DIGEST_BYTES,
    time::Time,
    units::Amount,
};

/// The way in which an entry moves its amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EntryKind {
    /// From a partner to the balance.
    Credit,
    /// From the balance to a partner.
    Debit,
    /// From a lock of the account to a partner. The balance stays.
    DebitOfLock,
    /// From the balance into a lock.
    Lock,
    /// From a lock back to the balance.
    Refund,
}

/// The kind of object that has caused an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// A transfer.
    Transfer,
    /// A payment channel.
    Channel,
    /// An agreement.
    Agreement,
    /// The bond of an offer.
    Offer,
    /// The bond or the price of a device.
    Device,
    /// The bond of a Grant or of a name.
    Grant,
    /// The bond of a recovery policy.
    Recovery,
    /// The bond of a module.
    Module,
    /// The bond of a count.
    Count,
    /// The bond of a selector.
    Selector,
}

/// One movement of value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// Direction of the movement.
    pub kind: EntryKind,
    /// Kind of the object.
    pub cause: Cause,
    /// Moved amount, above 0.
    pub amount: Amount,
    /// Id of the object: an address for a device or a policy, and the body id for a transfer.
    pub object: [u8; DIGEST_BYTES],
    /// The other account, if there is one.
    pub partner: Option<Address>,
}

/// The entries that one commit has made for one account.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommitEntries {
    /// Ledger time of the commit.
    pub time: Time,
    /// Balance before the commit.
    pub opening: Amount,
    /// The entries, in the order of execution.
    pub entries: Vec<Entry>,
}

impl EntryKind {
    /// The index of a kind is its tag.
    const ALL: [Self; 5] = [Self::Credit, Self::Debit, Self::DebitOfLock, Self::Lock, Self::Refund];

    /// Name in the HTTP API. A debit of a lock is a debit.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Credit => "credit",
            Self::Debit | Self::DebitOfLock => "debit",
            Self::Lock => "lock",
            Self::Refund => "refund",
        }
    }
}

impl Cause {
    /// All causes. The index of a cause is its tag.
    pub const ALL: &'static [Self] = &[
        Self::Transfer,
        Self::Channel,
        Self::Agreement,
        Self::Offer,
        Self::Device,
        Self::Grant,
        Self::Recovery,
        Self::Module,
        Self::Count,
        Self::Selector,
    ];

    /// Name in the CLI and the HTTP API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Transfer => "transfer",
            Self::Channel => "channel",
            Self::Agreement => "agreement",
            Self::Offer => "offer",
            Self::Device => "device",
            Self::Grant => "grant",
            Self::Recovery => "recovery",
            Self::Module => "module",
            Self::Count => "count",
            Self::Selector => "selector",
        }
    }
}

impl Entry {
    /// Change of the balance, in base units.
    pub fn change(&self) -> i128 {
        let amount = i128::from(self.amount.0);
        match self.kind {
            EntryKind::Credit | EntryKind::Refund => amount,
            EntryKind::Debit | EntryKind::Lock => -amount,
            EntryKind::DebitOfLock => 0,
        }
    }
}

impl Encode for CommitEntries {
    fn encode(&self, out: &mut Vec<u8>) {
        self.time.encode(out);
        self.opening.encode(out);
        for Entry { kind, cause, amount, object, partner } in &self.entries {
            out.extend_from_slice(&[*kind as u8, *cause as u8]);
            amount.encode(out);
            out.extend_from_slice(object);
            encode_option(partner.as_ref(), out);
        }
    }
}

impl Decode for CommitEntries {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let time = Time::decode(reader)?;
        let opening = Amount::decode(reader)?;
        let mut entries = Vec::new();
        while reader.remaining() > 0 {
            entries.push(Entry {
                kind: tagged(&EntryKind::ALL, "kind", reader)?,
                cause: tagged(Cause::ALL, "cause", reader)?,
                amount: Amount::decode(reader)?,
                object: reader.array()?,
                partner: reader.option("partner")?,
            });
        }
        Ok(Self { time, opening, entries })
    }
}

fn tagged<T: Copy>(
    all: &[T],
    field: &'static str,
    reader: &mut Reader<'_>,
) -> Result<T, DecodeError> {
    let tag = reader.u8()?;
    all.get(usize::from(tag)).copied().ok_or(DecodeError::UnknownTag { field, actual: tag.into() })
}
