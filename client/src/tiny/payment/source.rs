//! Sources: read values from the front of bytes that need not be in memory.

use weft_core::{codec::Sink, keys::Scheme};

use super::PaymentError;

/// Bytes that are read once, front to back.
pub(super) trait Source {
    /// Fills `out` with the next bytes.
    fn fill(&mut self, out: &mut [u8]) -> Result<(), PaymentError>;
}

impl dyn Source + '_ {
    pub(super) fn array<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], PaymentError> {
        let mut bytes = [0; BYTES];
        self.fill(&mut bytes).map(|()| bytes)
    }

    /// Reads `count` bytes into the start of `buffer`. A longer value is invalid.
    pub(super) fn take<'b>(
        &mut self,
        count: usize,
        buffer: &'b mut [u8],
    ) -> Result<&'b [u8], PaymentError> {
        let bytes = buffer.get_mut(..count).ok_or(PaymentError::Invalid)?;
        self.fill(bytes).map(|()| &*bytes)
    }

    pub(super) fn skip(&mut self, mut count: usize) -> Result<(), PaymentError> {
        let mut buffer = [0; 64];
        while count > 0 {
            count -= self.take(count.min(buffer.len()), &mut buffer)?.len();
        }
        Ok(())
    }

    pub(super) fn u8(&mut self) -> Result<u8, PaymentError> {
        self.array().map(u8::from_le_bytes)
    }

    pub(super) fn u16(&mut self) -> Result<u16, PaymentError> {
        self.array().map(u16::from_le_bytes)
    }

    pub(super) fn u32(&mut self) -> Result<u32, PaymentError> {
        self.array().map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self) -> Result<u64, PaymentError> {
        self.array().map(u64::from_le_bytes)
    }

    pub(super) fn flag(&mut self) -> Result<bool, PaymentError> {
        let flag = self.u8()?;
        require(flag <= 1).map(|()| flag == 1)
    }

    /// Reads a flag, and a digest if the flag is set.
    pub(super) fn optional_digest(&mut self) -> Result<Option<[u8; 32]>, PaymentError> {
        self.flag()?.then(|| self.array()).transpose()
    }

    /// Reads the length of a list with at most `limit` items.
    pub(super) fn count(&mut self, limit: usize) -> Result<usize, PaymentError> {
        let count = self.u16()?.into();
        require(count <= limit).map(|()| count)
    }

    pub(super) fn scheme(&mut self) -> Result<Scheme, PaymentError> {
        let tag = self.u8()?;
        Scheme::ALL.into_iter().find(|scheme| scheme.tag() == tag).ok_or(PaymentError::Invalid)
    }
}

pub(super) const fn require(condition: bool) -> Result<(), PaymentError> {
    if condition { Ok(()) } else { Err(PaymentError::Invalid) }
}

impl Source for &[u8] {
    fn fill(&mut self, out: &mut [u8]) -> Result<(), PaymentError> {
        out.copy_from_slice(self.split_off(..out.len()).ok_or(PaymentError::Invalid)?);
        Ok(())
    }
}

/// A proof that a function of the firmware reads.
pub(super) struct Pieces<'a> {
    pub(super) read: &'a mut dyn FnMut(usize, &mut [u8]) -> bool,
    pub(super) offset: usize,
    pub(super) length: usize,
}

impl Source for Pieces<'_> {
    fn fill(&mut self, out: &mut [u8]) -> Result<(), PaymentError> {
        require(out.len() <= self.length - self.offset)?;
        if !out.is_empty() && !(self.read)(self.offset, out) {
            return Err(PaymentError::Read);
        }
        self.offset += out.len();
        Ok(())
    }
}

/// Passes all that is read from a source to a sink too, such as a digest.
pub(super) struct Tee<'a>(pub(super) &'a mut dyn Source, pub(super) &'a mut dyn Sink);

impl Source for Tee<'_> {
    fn fill(&mut self, out: &mut [u8]) -> Result<(), PaymentError> {
        self.0.fill(out).map(|()| self.1.put(out))
    }
}
