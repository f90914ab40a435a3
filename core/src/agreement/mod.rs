//! Agreements: deposits and devices that a WebAssembly module controls (docs/spec/agreements.md).
//!
//! ```text
//! Agreement + Event -> input -> module -> Answer -> Step -> Agreement::apply -> Effects
//! ```
//!
//! Invariant: only [`Agreement::apply`] changes an agreement, except for two times that the ledger
//! notes. Every verifier uses that function, so the steps give the object on the ledger.
//!
//! Left out on purpose: the execution of modules (`weft-vm`), and changes of accounts and devices
//! (`machine/execution/ledger/agreements`).

mod answer;
mod budget;
mod describe;
mod event;
mod evidence;
mod module;
mod object;
mod partial_proof;
mod proof;
mod selector;
mod spec;
mod step;
#[cfg(test)]
mod tests;
mod transition;

use alloc::vec::Vec;

use bytes::Bytes;

pub use self::{
    answer::{Answer, Effect, Level},
    budget::ComputeBudget,
    event::{Event, Member, Origin, Topic},
    evidence::{MemberEvidence, ReadingEvidence},
    module::StoredModule,
    object::{Agreement, Extension, REACTION_PERIOD, SettlementVote, Status, VotePeriod},
    partial_proof::PartialProof,
    proof::{AgreementProof, Invocation, ProvenAgreement, ReplayError},
    selector::{Selector, StoredSelector},
    spec::{Party, Pledge, Source, Spec},
    step::{Action, Step},
    transition::InvalidStep,
};

use crate::{
    codec::{DecodeError, Reader},
    time::Span,
    units::Amount,
};

/// Maximum number of parties.
pub const PARTIES_MAX: usize = 8;
/// Maximum number of pledged devices.
pub const DEVICES_MAX: usize = 4;
/// Maximum number of sources.
pub const SOURCES_MAX: usize = 4;
/// Maximum number of arbiters.
pub const ARBITERS_MAX: usize = 5;
/// Maximum length of the terms, in bytes.
pub const TERMS_BYTES_MAX: usize = 1024;
/// Maximum length of the state, in bytes.
pub const STATE_BYTES_MAX: usize = 4 * 1024;
/// Maximum length of a statement, in bytes.
pub const STATEMENT_BYTES_MAX: usize = 8 * 1024;
/// Maximum length of published code up to protocol 7, in bytes.
pub const CODE_BYTES_MAX: usize = 16 * 1024;
/// Maximum length of code with its counters up to protocol 7, in bytes.
pub const STORED_CODE_BYTES_MAX: usize = 20 * 1024;
/// Maximum length of published code from protocol 8 on, in bytes.
pub const LONG_CODE_BYTES_MAX: usize = 24_000;
/// Maximum length of code with its counters from protocol 8 on, in bytes.
pub const LONG_STORED_CODE_BYTES_MAX: usize = 30_000;
/// Maximum number of timer events of one agreement.
pub const TIMERS_MAX: u8 = 32;
/// Maximum fuel that a body declares.
pub const FUEL_MAX: u32 = 1_000_000;
/// Fuel of a timer event.
pub const TIMER_FUEL: u32 = 25_000;
/// Maximum number of effects of one step.
pub const EFFECTS_MAX: usize = 16;
/// Maximum number of notifications of one step.
pub const NOTIFICATIONS_MAX: usize = 8;
/// Maximum length of a notification, in bytes.
pub const NOTIFICATION_BYTES_MAX: usize = 64;
/// Time for which an ended agreement stays on the ledger, so that a state proof shows its result.
pub const RESULT_LIFETIME: Span = Span::from_secs(30 * 24 * 3_600);

/// Time for which a vote without an own expiry counts, from protocol 7 on.
pub const VOTE_LIFETIME: Span = Span::from_secs(24 * 3_600);

/// The lowest result that only the ledger gives.
pub const RESULT_RESERVED: u16 = 0xff00;
/// Result of a proposal that lacked an acceptance at its deadline.
pub const RESULT_NOT_ACCEPTED: u16 = 0xfffd;
/// Result of an agreement that its parties or arbiters settled.
pub const RESULT_SETTLED: u16 = 0xfffe;
/// Result of an agreement that was active at its end.
pub const RESULT_EXPIRED: u16 = 0xffff;

/// The bond for `bytes` of code, or of terms and state: 10 dust, and 1 dust per 256 bytes.
pub const fn bond(dust: Amount, bytes: usize) -> Amount {
    Amount(dust.0.saturating_mul(10 + bytes.div_ceil(256) as u64))
}

/// Appends a byte string with a length of 2 bytes.
///
/// # Panics
/// On 64 KiB or more: each such string has a limit far below.
pub(crate) fn encode_short(bytes: &[u8], out: &mut Vec<u8>) {
    let length = u16::try_from(bytes.len()).expect("terms, states and statements are below 64 KiB");
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Reads the bytes of [`encode_short`].
pub(crate) fn decode_short(
    reader: &mut Reader<'_>,
    field: &'static str,
    limit: usize,
) -> Result<Bytes, DecodeError> {
    let actual = usize::from(reader.u16()?);
    if actual > limit {
        return Err(DecodeError::TooLong { field, limit, actual });
    }
    reader.take(field, actual).map(Bytes::copy_from_slice)
}

/// The index of the first item that `is_wanted`. Lists of an agreement have at most 8 items.
fn index_of<T>(items: &[T], is_wanted: impl Fn(&T) -> bool) -> Option<u8> {
    (0..=u8::MAX).zip(items).find(|(_, item)| is_wanted(item)).map(|(index, _)| index)
}
