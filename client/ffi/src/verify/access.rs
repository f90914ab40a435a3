//! Access check of the C interface.

use core::ffi::{c_char, c_int};

use weft_client::offline::{AccessRequest, VerifiedState};
use weft_core::{
    address::Address,
    codec::Decode as _,
    device::Actions,
    digest::{BodyId, KeyId},
    state_proof::StateProof,
};

use super::{
    WeftVerifier,
    error::{WEFT_ARGUMENT, of_offline},
    read_text,
};
use crate::{device::slice, error::WEFT_NULL};

/// Action on a device: read a stream.
pub const WEFT_ACTION_READ: u16 = 1;
/// Action on a device: send a command.
pub const WEFT_ACTION_COMMAND: u16 = 2;
/// Action on a device: disable it.
pub const WEFT_ACTION_DISABLE: u16 = 4;
/// Action on a device: enable it, or replace its key.
pub const WEFT_ACTION_MANAGE: u16 = 8;

/// An action that an account requests on a device.
#[repr(C)]
pub struct WeftRequest {
    /// Address of the device.
    pub device: [u8; 32],
    /// Address of the requester.
    pub requester: [u8; 32],
    /// Id of the last Grant of the chain; zero for the owner.
    pub grant: [u8; 32],
    /// One of the constants `WEFT_ACTION_*`.
    pub action: u16,
    /// Name of the stream or command; ends with a zero byte.
    pub scope: *const c_char,
}

/// An allowed request.
#[repr(C)]
pub struct WeftAccess {
    /// Ledger time of the proven state, in ms since 1970.
    pub time_ms: u64,
    /// Id of the key that authenticates the requester; zero if the proof lacks its Device.
    pub requester_key: [u8; 32],
}

/// Checks that a state proof allows the request. The caller authenticates the requester. The proof
/// is the answer to `GET /v1/proofs/objects/grant/ID?device=ADDRESS`.
///
/// # Safety
///
/// `verifier` and `request` are as the header says, `proof` is readable for `proof_bytes`, `access`
/// is writable for its type, and none overlap. Any may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_access_check(
    verifier: *const WeftVerifier,
    proof: *const u8,
    proof_bytes: usize,
    request: *const WeftRequest,
    access: *mut WeftAccess,
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(verifier), Some(input), Some(request), Some(access)) = (unsafe {
        (verifier.as_ref(), slice(proof, proof_bytes), request.as_ref(), access.as_mut())
    }) else {
        return WEFT_NULL;
    };
    // SAFETY: null, or the caller promises.
    let scope = unsafe { read_text(request.scope) };
    let check = |trust, freshness| {
        let request = AccessRequest {
            device: Address::of(KeyId(request.device)),
            requester: Address::of(KeyId(request.requester)),
            grant: Some(BodyId(request.grant)).filter(|id| !id.is_zero()),
            action: match request.action {
                WEFT_ACTION_READ => Actions::READ,
                WEFT_ACTION_COMMAND => Actions::COMMAND,
                WEFT_ACTION_DISABLE => Actions::DISABLE,
                WEFT_ACTION_MANAGE => Actions::MANAGE,
                _ => return Err(WEFT_ARGUMENT),
            },
            scope: scope?,
        };
        let proof = StateProof::from_bytes(input).map_err(of_offline)?;
        let state = VerifiedState::new(&proof, &trust, freshness).map_err(of_offline)?;
        let key = state.check_access(&request).map_err(of_offline)?.requester_key;
        let time_ms = state.proven().time.as_millis();
        *access = WeftAccess { time_ms, requester_key: key.unwrap_or_default().0 };
        Ok(())
    };
    // SAFETY: the caller promises, and `check` stores only bytes and a number.
    unsafe { verifier.run(input, check) }
}
