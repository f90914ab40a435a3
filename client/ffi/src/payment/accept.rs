//! Received payments for C: one call verifies a proof and stores that its payment is accepted.

use core::{
    ffi::{c_int, c_void},
    ptr,
};

use weft_client::tiny::payment::{Payment, PaymentVerifier, handover_bytes};
use weft_core::{
    address::Address,
    codec::{Sink as _, SliceSink},
    digest::KeyId,
    params::REFERENCE_BYTES_MAX,
};

use super::error::{WEFT_PAYMENT_REPEATED, of_proof};
use crate::{
    device::{slice, slice_mut},
    error::{WEFT_NULL, WEFT_OK},
    journal::{WeftJournal, error::of_journal},
};

/// Longest reference of a payment, in bytes.
pub const WEFT_PAYMENT_REFERENCE_BYTES_MAX: usize = 64;
/// Longest committee without its validators, in bytes.
pub const WEFT_COMMITTEE_BASE_BYTES: usize = 682;
/// Bytes of a committee per validator.
pub const WEFT_COMMITTEE_VALIDATOR_BYTES: usize = 1317;

const _: () = assert!(
    WEFT_PAYMENT_REFERENCE_BYTES_MAX == REFERENCE_BYTES_MAX
        && handover_bytes(0) == 2 * WEFT_COMMITTEE_BASE_BYTES
        && handover_bytes(1) == 2 * (WEFT_COMMITTEE_BASE_BYTES + WEFT_COMMITTEE_VALIDATOR_BYTES)
);

/// All that a device needs to verify payments. It needs no key.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftPaymentVerifier {
    /// The file of `weft firmware provision`; further bytes may follow.
    pub committee: *const u8,
    /// Length of the committee or of its flash, in bytes.
    pub committee_bytes: usize,
    /// The account that is paid.
    pub account: [u8; 32],
    /// `WEFT_HANDOVER_BYTES` of memory, apart from `committee`. NULL: no handovers.
    pub memory: *mut c_void,
    /// Length of the memory, in bytes.
    pub memory_bytes: usize,
    /// Passed to `read` unchanged.
    pub context: *mut c_void,
    /// Reads bytes of the proof, each once and in order. Returns 0 on success. May wait.
    pub read: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            offset: usize,
            bytes: *mut u8,
            count: usize,
        ) -> c_int,
    >,
}

/// A transfer to the account that the ledger has applied.
#[repr(C)]
pub struct WeftPayment {
    /// The account that has paid.
    pub payer: [u8; 32],
    /// Id of the transfer.
    pub body: [u8; 32],
    /// Sum of the outputs to the account.
    pub amount: u64,
    /// Ledger time of the transfer, in ms since 1970.
    pub time_ms: u64,
    /// The reference.
    pub reference: [u8; WEFT_PAYMENT_REFERENCE_BYTES_MAX],
    /// Length of the reference, in bytes.
    pub reference_bytes: usize,
    /// NULL, or a later committee in the memory: store and use a copy.
    pub committee: *const u8,
    /// Length of that committee, in bytes.
    pub committee_bytes: usize,
}

impl WeftPayment {
    fn of(payment: &Payment, committee: Option<&[u8]>) -> Self {
        let mut reference = [0; WEFT_PAYMENT_REFERENCE_BYTES_MAX];
        SliceSink::new(&mut reference).put(payment.reference());
        Self {
            payer: payment.payer.first_key().0,
            body: payment.body.0,
            amount: payment.amount.0,
            time_ms: payment.time.as_millis(),
            reference,
            reference_bytes: payment.reference().len(),
            committee: committee.map_or(ptr::null(), <[u8]>::as_ptr),
            committee_bytes: committee.map_or(0, <[u8]>::len),
        }
    }
}

impl WeftPaymentVerifier {
    /// # Safety
    ///
    /// The committee is null, or readable for its length as long as the result lives.
    unsafe fn open<'a>(&self) -> Result<PaymentVerifier<'a>, c_int> {
        // SAFETY: null, or the caller promises.
        let committee = unsafe { slice(self.committee, self.committee_bytes) }.ok_or(WEFT_NULL)?;
        let account = Address::of(KeyId(self.account));
        PaymentVerifier::new(committee, account, weft_signer::verify).map_err(of_proof)
    }
}

/// Checks the trusted committee, and writes its epoch, for the parameter `trust` of a request.
///
/// # Safety
///
/// `verifier` is as the header says, and `epoch` is writable. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_payment_epoch(
    verifier: *const WeftPaymentVerifier,
    epoch: *mut u32,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(verifier), Some(epoch)) = (unsafe { (verifier.as_ref(), epoch.as_mut()) }) else {
        return WEFT_NULL;
    };
    // SAFETY: the caller promises.
    unsafe { verifier.open() }.map(|opened| *epoch = opened.epoch()).err().unwrap_or(WEFT_OK)
}

/// Verifies a proof, and stores in the journal that its payment is accepted. `WEFT_OK` is returned
/// at most once per payment. The firmware then checks amount and reference, and acts. `payment` is
/// also written with `WEFT_PAYMENT_REPEATED`. The call needs up to 13 kB of stack.
///
/// # Safety
///
/// `journal` was opened, `verifier` is as the header says, `payment` is writable for its type, and
/// the memory of the verifier overlaps nothing else. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_payment_accept(
    journal: *mut WeftJournal,
    verifier: *const WeftPaymentVerifier,
    proof_bytes: usize,
    payment: *mut WeftPayment,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let given = unsafe { verifier.as_ref() }.copied();
    let (Some(given @ WeftPaymentVerifier { read: Some(read), .. }), false, false) =
        (given, journal.is_null(), payment.is_null())
    else {
        return WEFT_NULL;
    };
    // SAFETY: null, or the caller promises.
    let (opened, memory) =
        unsafe { (given.open(), slice_mut(given.memory.cast(), given.memory_bytes)) };
    let mut read = |offset, bytes: &mut [u8]| {
        // SAFETY: the header requires a function with these arguments.
        unsafe { read(given.context, offset, bytes.as_mut_ptr(), bytes.len()) == 0 }
    };
    let verified = opened.and_then(|opened| {
        opened.verify(proof_bytes, &mut read, memory.unwrap_or_default()).map_err(of_proof)
    });
    let (verified, committee) = match verified {
        Ok(parts) => parts,
        Err(code) => return code,
    };
    // SAFETY: not null, and the caller promises. The journal is borrowed only now, so that `read`
    // may record readings.
    let journal = unsafe {
        payment.write(WeftPayment::of(&verified, committee));
        &mut (*journal).journal
    };
    match journal.accept_payment(&verified) {
        Ok(true) => WEFT_OK,
        Ok(false) => WEFT_PAYMENT_REPEATED,
        Err(error) => of_journal(&error),
    }
}
