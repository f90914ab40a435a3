//! Result codes of payments. Invariant: a code never changes its meaning.

use core::ffi::{CStr, c_int};

use weft_client::tiny::{
    SealError,
    journal::{JournalError, PaymentFailure},
    payment::PaymentError,
};

use crate::journal::error::of_journal;

/// No service: this payment or a later one is accepted already.
pub const WEFT_PAYMENT_REPEATED: c_int = -80;
/// No service: the ledger has refused the transfer.
pub const WEFT_PAYMENT_REFUSED: c_int = -81;
/// No service: the transfer pays another account.
pub const WEFT_PAYMENT_FOREIGN: c_int = -82;
/// Not proven: the transfer names another network.
pub const WEFT_PAYMENT_NETWORK: c_int = -83;
/// Not proven: the proof is damaged or forged, or has no transfer.
pub const WEFT_PAYMENT_INVALID: c_int = -84;
/// Not proven: the trusted committee did not sign the proof.
pub const WEFT_PAYMENT_UNTRUSTED: c_int = -85;
/// Not proven: the next committee does not fit into the memory.
pub const WEFT_PAYMENT_HANDOVER: c_int = -86;
/// Not proven: the trusted committee is damaged.
pub const WEFT_PAYMENT_COMMITTEE: c_int = -87;
/// Not proven: the function `read` has failed.
pub const WEFT_PAYMENT_READ: c_int = -88;
/// Not sealed: the amount is 0, or the reference is too long.
pub const WEFT_PAYMENT_ORDER: c_int = -90;
/// Not sealed: the number is 0, or lower than the last one.
pub const WEFT_PAYMENT_NUMBER: c_int = -91;
/// Not sealed: the device is not registered. Deliver the next message of the journal first.
pub const WEFT_PAYMENT_UNREGISTERED: c_int = -92;
/// Not paid: the balance is too low.
pub const WEFT_PAYMENT_INSUFFICIENT: c_int = -93;
/// Not paid: the receiver is retired, or is new and gets too little.
pub const WEFT_PAYMENT_RECEIVER: c_int = -94;
/// Not paid: the order has expired.
pub const WEFT_PAYMENT_EXPIRED: c_int = -95;
/// The sequence is used, perhaps by this order. Only the history of the account tells.
pub const WEFT_PAYMENT_UNKNOWN: c_int = -96;

pub(super) const fn of_proof(error: PaymentError) -> c_int {
    match error {
        PaymentError::Refused(_) => WEFT_PAYMENT_REFUSED,
        PaymentError::Receiver => WEFT_PAYMENT_FOREIGN,
        PaymentError::Network => WEFT_PAYMENT_NETWORK,
        PaymentError::Untrusted => WEFT_PAYMENT_UNTRUSTED,
        PaymentError::Memory => WEFT_PAYMENT_HANDOVER,
        PaymentError::Committee => WEFT_PAYMENT_COMMITTEE,
        PaymentError::Read => WEFT_PAYMENT_READ,
        _ => WEFT_PAYMENT_INVALID,
    }
}

pub(super) fn of_order(error: &JournalError) -> c_int {
    match error {
        JournalError::Seal(SealError::Shape(_)) => WEFT_PAYMENT_ORDER,
        JournalError::OrderNumber { .. } => WEFT_PAYMENT_NUMBER,
        JournalError::Unregistered => WEFT_PAYMENT_UNREGISTERED,
        _ => of_journal(error),
    }
}

pub(super) const fn of_failure(failure: PaymentFailure) -> c_int {
    match failure {
        PaymentFailure::Insufficient => WEFT_PAYMENT_INSUFFICIENT,
        PaymentFailure::Expired => WEFT_PAYMENT_EXPIRED,
        _ => WEFT_PAYMENT_RECEIVER,
    }
}

/// Meaning and next step of the codes of this module.
pub(crate) const fn error_text(error: c_int) -> Option<&'static CStr> {
    Some(match error {
        WEFT_PAYMENT_REPEATED => c"this payment or a later one is accepted: fetch the next one",
        WEFT_PAYMENT_REFUSED => c"the ledger refused the transfer: fetch the next one",
        WEFT_PAYMENT_FOREIGN => c"the transfer pays another account: fetch the next one",
        WEFT_PAYMENT_NETWORK => c"the payment is from another network: check gateway and committee",
        WEFT_PAYMENT_INVALID => c"invalid proof of a transfer: fetch it again",
        WEFT_PAYMENT_UNTRUSTED => c"the trusted committee did not sign: install the present one",
        WEFT_PAYMENT_HANDOVER => c"no memory for the next committee: pass more, or install it",
        WEFT_PAYMENT_COMMITTEE => c"invalid committee: write it with `weft firmware provision`",
        WEFT_PAYMENT_READ => c"the proof could not be read: fetch it again",
        WEFT_PAYMENT_ORDER => c"invalid order: pay more than 0, with a reference of up to 64 bytes",
        WEFT_PAYMENT_NUMBER => c"the number of the order is too low: see weft_payment_status",
        WEFT_PAYMENT_UNREGISTERED => c"the device is not registered: deliver the next message",
        WEFT_PAYMENT_INSUFFICIENT => c"the balance is too low: fund it, then use a higher number",
        WEFT_PAYMENT_RECEIVER => c"the receiver is retired, or new and gets too little: check it",
        WEFT_PAYMENT_EXPIRED => c"the order has expired: use a higher number and a later expiry",
        WEFT_PAYMENT_UNKNOWN => c"the order may have paid: check the history of the account",
        _ => return None,
    })
}
