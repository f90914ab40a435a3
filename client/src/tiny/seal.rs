//! Sealing without an allocator: writes one signed reading into memory of the caller.
//!
//! Invariant: [`seal`] writes the same bytes as the builder with an allocator, since both use
//! [`Head`], [`Reading`] and [`put_seal`]. Every node can decode them.

use weft_core::{
    codec::{DecodeError, NoRoom, SliceSink},
    digest::{BodyId, Domain, Hasher},
    keys::{KeyError, Scheme, Signer},
    tx::{Head, Reading, put_seal, seal_bytes},
};

use super::{FlashError, Sealed};

/// Length of a sealed reading of `content_bytes` (see [`Reading::content_bytes`]) under the
/// account's first key, in bytes. A registration also contains that key.
pub const fn sealed_bytes(scheme: Scheme, content_bytes: usize, registers: bool) -> usize {
    Head::BYTES + Reading::FRAME_BYTES + content_bytes + seal_bytes(scheme, registers)
}

/// Refuses a reading that cannot be sealed into `out`, before a sequence is used.
pub(super) fn fits(
    head: &Head,
    reading: &Reading<'_>,
    scheme: Scheme,
    out: &[u8],
) -> Result<(), SealError> {
    reading.check()?;
    let expected =
        sealed_bytes(scheme, reading.content_bytes(), false) + head.encoded_bytes() - Head::BYTES;
    if expected > out.len() {
        return Err(NoRoom { expected, actual: out.len() }.into());
    }
    Ok(())
}

/// Writes `reading` under `head`, signed by `signer`. The head must name the key of `signer`.
///
/// For devices that assign sequences themselves; others use [`Device`](super::Device).
pub fn seal(
    head: &Head,
    reading: &Reading<'_>,
    signer: &impl Signer,
    out: &mut [u8],
) -> Result<Sealed, SealError> {
    head.check()?;
    reading.check()?;
    if head.signer.unwrap_or(head.issuer.first_key()) != signer.key_id() {
        return Err(SealError::OtherKey);
    }
    let body = body_id(head, reading);
    let mut out = SliceSink::new(out);
    head.put(&mut out);
    reading.put(&mut out);
    put_seal(signer, &body, head.sequence.registers(), &mut out)?;
    let content_bytes = reading.content_bytes();
    Ok(Sealed { bytes: out.finish()?, body, sequence: head.sequence, content_bytes })
}

/// Not inlined, so that the hasher is not on the stack during the signature.
#[inline(never)]
fn body_id(head: &Head, reading: &Reading<'_>) -> BodyId {
    let mut hasher = Hasher::new(Domain::Body);
    head.put(&mut hasher);
    reading.put(&mut hasher);
    BodyId(hasher.finish())
}

/// Error of a reading that was not sealed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The reading or the head breaks a rule.
    #[error(transparent)]
    Shape(#[from] DecodeError),
    /// The buffer is too small.
    #[error(transparent)]
    Room(#[from] NoRoom),
    /// The signer failed.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The head names another key than that of the signer.
    #[error("key mismatch: the body names another key; load the key that the body names")]
    OtherKey,
    /// No sequence could be reserved.
    #[error(transparent)]
    Flash(#[from] FlashError),
}
