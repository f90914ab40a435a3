//! Payment orders for C: seals a transfer, and takes its delivery receipt.

use core::ffi::{c_int, c_void};

use weft_client::tiny::{journal::PaymentProgress, payment::PaymentOrder, sealed_bytes};
use weft_core::{address::Address, digest::KeyId, time::Time, units::Amount};

use super::error::{WEFT_PAYMENT_UNKNOWN, of_failure, of_order};
use crate::{
    device::{WeftSealed, slice, slice_mut},
    error::{WEFT_NULL, WEFT_OK},
    journal::{
        WeftJournal,
        error::{WEFT_JOURNAL_PENDING, WEFT_JOURNAL_UNRELATED, of_refusal},
    },
    signer::SCHEME,
};

/// Length of a buffer for each transfer, with the longest reference and a replaced key.
pub const WEFT_PAYMENT_SEALED_BYTES: usize = 2658;

const _: () = assert!(WEFT_PAYMENT_SEALED_BYTES == sealed_bytes(SCHEME, 2 + 40 + 64, false) + 32);

/// A payment that the device makes.
#[repr(C)]
pub struct WeftPaymentOrder {
    /// Ascends from 1. Each number pays at most once.
    pub number: u64,
    /// The receiving account; see `weft_address_parse`.
    pub to: [u8; 32],
    /// The amount in base units, above 0.
    pub amount: u64,
    /// The reference, whose meaning payer and receiver agree on. May be NULL.
    pub reference: *const c_void,
    /// Length of the reference: at most `WEFT_PAYMENT_REFERENCE_BYTES_MAX`.
    pub reference_bytes: usize,
    /// Ledger time from which the order cannot take effect; 0 = never.
    pub expires_ms: u64,
}

/// # Safety
///
/// `order` is null or as the header says, as long as the result lives.
unsafe fn order_at<'a>(order: *const WeftPaymentOrder) -> Option<PaymentOrder<'a>> {
    // SAFETY: null, or the caller promises.
    let given = unsafe { order.as_ref() }?;
    let mut order =
        PaymentOrder::new(given.number, Address::of(KeyId(given.to)), Amount(given.amount));
    order.expires = Time::from_millis(given.expires_ms);
    if given.reference_bytes > 0 {
        // SAFETY: null, or the caller promises.
        order.reference = unsafe { slice(given.reference.cast(), given.reference_bytes) }?;
    }
    Some(order)
}

/// Writes the transfer of an order, which is posted like a message of the journal. The same order
/// gives the same bytes, also after a restart, until an order with a higher number is sealed. Of
/// different orders with one number, at most one takes effect. Needs `weft_journal_set_sender`.
///
/// # Safety
///
/// `journal` was opened, `order` is as the header says, `out` is writable for `room` bytes,
/// `sealed` for its type, and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_payment_seal(
    journal: *mut WeftJournal,
    order: *const WeftPaymentOrder,
    out: *mut u8,
    room: usize,
    sealed: *mut WeftSealed,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(order) = (unsafe { order_at(order) }) else { return WEFT_NULL };
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, sender: Some(sender) }), Some(out), Some(sealed)) =
        (unsafe { (journal.as_mut(), slice_mut(out, room), sealed.as_mut()) })
    else {
        return WEFT_NULL;
    };
    match journal.seal_payment(sender, &order, out) {
        Ok(transfer) => {
            *sealed = WeftSealed::of(&transfer);
            WEFT_OK
        }
        Err(error) => of_order(&error),
    }
}

/// As `weft_journal_handle_answer`, for the last sealed order. `WEFT_OK`: the order has paid. After
/// each result with the prefix `WEFT_JOURNAL_`, the order can still take effect: send it again
/// later.
///
/// # Safety
///
/// `journal` was opened, `order` is as the header says, `answer` is readable for `answer_bytes`,
/// and `number` is writable. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_payment_handle_answer(
    journal: *mut WeftJournal,
    order: *const WeftPaymentOrder,
    answer: *const c_void,
    answer_bytes: usize,
    number: *mut u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(WeftJournal { journal, sender: Some(sender) }), Some(order), Some(answer)) =
        (unsafe { (journal.as_mut(), order_at(order), slice(answer.cast(), answer_bytes)) })
    else {
        return WEFT_NULL;
    };
    match journal.handle_payment_answer(sender, &order, answer) {
        Ok(PaymentProgress::Paid) => WEFT_OK,
        Ok(PaymentProgress::Pending(pending)) => {
            // SAFETY: null, or the caller promises.
            if let Some(number) = unsafe { number.as_mut() } {
                *number = pending;
            }
            WEFT_JOURNAL_PENDING
        }
        Ok(PaymentProgress::Failed(failure)) => of_failure(failure),
        Ok(PaymentProgress::Delayed(refusal)) => of_refusal(refusal),
        Ok(PaymentProgress::Unrelated) => WEFT_JOURNAL_UNRELATED,
        Ok(_) => WEFT_PAYMENT_UNKNOWN,
        Err(error) => of_order(&error),
    }
}

/// Writes the number of the last sealed order, and the commit of the last accepted payment. Each is
/// 0 before the first one, and each pointer may be NULL.
///
/// # Safety
///
/// `journal` was opened, and both numbers are writable. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_payment_status(
    journal: *const WeftJournal,
    last_order: *mut u64,
    last_commit: *mut u64,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let Some(WeftJournal { journal, .. }) = (unsafe { journal.as_ref() }) else { return WEFT_NULL };
    for (out, value) in
        [(last_order, journal.last_order_number()), (last_commit, journal.last_accepted_commit().0)]
    {
        // SAFETY: null, or the caller promises.
        if let Some(out) = unsafe { out.as_mut() } {
            *out = value;
        }
    }
    WEFT_OK
}
