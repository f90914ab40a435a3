//! Payloads other than a plain reading: writes and seals them without an allocator.

use weft_core::{
    codec::{DecodeError, NoRoom, Sink, SliceSink},
    digest::{BodyId, Domain, Hasher},
    keys::{Scheme, Signer},
    tx::{Head, put_seal},
};

use super::{SealError, Sealed, sealed_bytes};

/// A payload whose parts are borrowed from the caller.
pub(super) trait Payload {
    const KIND: u8;

    /// Rejects a payload that no node accepts.
    fn check(&self) -> Result<(), DecodeError>;

    fn content_bytes(&self) -> usize;

    fn put_content(&self, out: &mut dyn Sink);

    /// Refuses a payload that cannot be sealed into `out`, before a sequence is used.
    fn fits(&self, head: &Head, scheme: Scheme, out: &[u8]) -> Result<(), SealError> {
        self.check()?;
        let expected =
            sealed_bytes(scheme, self.content_bytes(), false) + head.encoded_bytes() - Head::BYTES;
        if expected > out.len() {
            return Err(NoRoom { expected, actual: out.len() }.into());
        }
        Ok(())
    }

    fn put_body(&self, head: &Head, out: &mut impl Sink) {
        head.put(out);
        out.put(&[Self::KIND]);
        out.put(&u32::try_from(self.content_bytes()).unwrap_or(u32::MAX).to_le_bytes());
        self.put_content(out);
    }

    /// Not inlined, so that the hasher is not on the stack during the signature.
    #[inline(never)]
    fn body_id(&self, head: &Head) -> BodyId {
        let mut hasher = Hasher::new(Domain::Body);
        self.put_body(head, &mut hasher);
        BodyId(hasher.finish())
    }

    /// Seals a payload that [fits](Self::fits), under a sequence above zero.
    fn seal(&self, head: &Head, signer: &impl Signer, out: &mut [u8]) -> Result<Sealed, SealError> {
        head.check()?;
        let body = self.body_id(head);
        let content_bytes = self.content_bytes();
        let mut out = SliceSink::new(out);
        self.put_body(head, &mut out);
        put_seal(signer, &body, false, &mut out)?;
        Ok(Sealed { bytes: out.finish()?, body, sequence: head.sequence, content_bytes })
    }
}
