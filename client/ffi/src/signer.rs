//! Signer interface: signs with functions of the firmware, or with a seed in this library.
//!
//! Invariant: a device signs only through the given functions, so that the linker removes ML-DSA
//! from firmware with its own implementation.
//!
//! Left out on purpose: verifying signatures. Verification needs more stack than small devices
//! have. A gateway refuses a registration with an invalid signature, and a node refuses all other
//! bodies.

use core::ffi::{c_int, c_void};

use weft_client::tiny::Random as _;
use weft_core::{
    codec::Sink,
    digest::KeyId,
    keys::{KeyError, Scheme, Signer, key_id},
};
use weft_signer::SigningKey;

use crate::{
    error::{WEFT_NULL, WEFT_OK, WEFT_RANDOM, of_key},
    platform::WeftPlatform,
    sizes::{WEFT_PUBLIC_KEY_BYTES, WEFT_SEED_BYTES, WEFT_SIGNATURE_BYTES},
};

/// Signature scheme of this interface.
pub(crate) const SCHEME: Scheme = Scheme::MlDsa44;

/// Signer: `weft_key_public_key` and `weft_key_sign` with a key as the context,
/// `weft_seed_public_key` and `weft_seed_sign` with a seed, or functions for a secure element. They
/// return 0 on success.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct WeftSigner {
    /// Passed to each function unchanged.
    pub context: *mut c_void,
    /// Writes the public key, the same each time. Called when a device starts or registers.
    pub public_key: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            public_key: *mut [u8; WEFT_PUBLIC_KEY_BYTES],
        ) -> c_int,
    >,
    /// Signs with an empty context string, in the deterministic variant, so that a registration has
    /// the same bytes each time. The message is a body id. The signature is not verified here.
    pub sign: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            message: *const [u8; 32],
            signature: *mut [u8; WEFT_SIGNATURE_BYTES],
        ) -> c_int,
    >,
}

impl WeftSigner {
    /// Passes the public key to `read`. A returned key would be on the stack twice.
    /// Not inlined, so that the key is not on the stack during a signature.
    #[inline(never)]
    fn with_public_key<T>(&self, read: impl FnOnce(&[u8]) -> T) -> Result<T, KeyError> {
        let mut key = [0; WEFT_PUBLIC_KEY_BYTES];
        // SAFETY: the header requires a function with these arguments.
        let status = self.public_key.map(|write| unsafe { write(self.context, &raw mut key) });
        if status == Some(0) { Ok(read(&key)) } else { Err(FAILED) }
    }

    fn put_signature(&self, message: &[u8; 32], out: &mut impl Sink) -> Result<(), KeyError> {
        let mut signature = [0; WEFT_SIGNATURE_BYTES];
        // SAFETY: the header requires a function with these arguments.
        let status =
            self.sign.map(|sign| unsafe { sign(self.context, message, &raw mut signature) });
        (status == Some(0)).then(|| out.put(&signature)).ok_or(FAILED)
    }
}

const FAILED: KeyError = KeyError::Signing { scheme: SCHEME };

/// Signer with the id of its key.
pub(crate) struct Key {
    id: KeyId,
    signer: WeftSigner,
}

impl Key {
    /// Reads the public key of `signer`.
    pub(crate) fn new(signer: WeftSigner) -> Result<Self, KeyError> {
        Ok(Self { id: signer.with_public_key(|key| key_id(SCHEME, key))?, signer })
    }
}

impl Signer for Key {
    fn scheme(&self) -> Scheme {
        SCHEME
    }

    fn key_id(&self) -> KeyId {
        self.id
    }

    fn put_public_key(&self, out: &mut impl Sink) -> Result<(), KeyError> {
        self.signer.with_public_key(|key| out.put(key))
    }

    fn put_signature(&self, message: &[u8], out: &mut impl Sink) -> Result<(), KeyError> {
        // Only body ids are signed here, which have 32 bytes.
        let message = message.try_into().map_err(|_| FAILED)?;
        self.signer.put_signature(message, out)
    }
}

/// Creates a new seed. The seed is the private key: store it durably and keep it secret.
///
/// # Safety
///
/// `platform` is as the header says, `seed` is writable for 32 bytes. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_seed_new(
    platform: *const WeftPlatform,
    seed: *mut [u8; WEFT_SEED_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(platform), Some(seed)) = (unsafe { (platform.as_ref(), seed.as_mut()) }) else {
        return WEFT_NULL;
    };
    let mut source = *platform;
    // A failed source must not overwrite the seed of the caller.
    let mut drawn = [0; WEFT_SEED_BYTES];
    let is_drawn = source.fill_seed(&mut drawn);
    if is_drawn {
        *seed = drawn;
    }
    // SAFETY: a local variable. The write is volatile, so that the compiler keeps it.
    unsafe { (&raw mut drawn).write_volatile([0; WEFT_SEED_BYTES]) };
    if is_drawn { WEFT_OK } else { WEFT_RANDOM }
}

/// Writes the public key of the seed. Use as `public_key` of a `weft_signer`.
///
/// # Safety
///
/// `seed` is readable for 32 bytes, `public_key` writable for its length. Either may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_seed_public_key(
    seed: *mut c_void,
    public_key: *mut [u8; WEFT_PUBLIC_KEY_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(seed), Some(out)) = (unsafe { (seed_at(seed), public_key.as_mut()) }) else {
        return WEFT_NULL;
    };
    let mut key = SigningKey::empty();
    key.derive(seed);
    status(key.public_key().map(|public_key| *out = *public_key))
}

/// Signs with the seed, and derives the key on the stack each time. Use as `sign` of a
/// `weft_signer`.
///
/// # Safety
///
/// `seed` and `message` are readable for 32 bytes each, `signature` is writable for its length. Any
/// may be null.
// SAFETY: no other symbol of this name exists: the prefix is this library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn weft_seed_sign(
    seed: *mut c_void,
    message: *const [u8; 32],
    signature: *mut [u8; WEFT_SIGNATURE_BYTES],
) -> c_int {
    // SAFETY: null, or the caller promises.
    let (Some(seed), Some(message), Some(out)) =
        (unsafe { (seed_at(seed), message.as_ref(), signature.as_mut()) })
    else {
        return WEFT_NULL;
    };
    let mut key = SigningKey::empty();
    key.derive(seed);
    status(key.sign(message, out))
}

/// # Safety
///
/// `seed` is null, or readable for 32 bytes as long as the result lives.
unsafe fn seed_at<'a>(seed: *const c_void) -> Option<&'a [u8; WEFT_SEED_BYTES]> {
    // SAFETY: the caller promises.
    unsafe { seed.cast::<[u8; WEFT_SEED_BYTES]>().as_ref() }
}

pub(crate) fn status(made: Result<(), KeyError>) -> c_int {
    made.map_or_else(|error| of_key(&error), |()| WEFT_OK)
}
