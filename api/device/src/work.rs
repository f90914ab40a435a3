//! Proof of work for one attachment, in bounded steps.
//!
//! Invariant: each returned [`Attachment`] has the work of [`Work::required_bits`].

use weft_core::{
    digest::BodyId,
    pow::{Search, required_bits},
    tx::Attachment,
    units::Sequence,
};

use crate::AttachPoint;

/// Description of a sealed body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// Length of the sealed body, in bytes.
    pub bytes: usize,
    /// Body id, which receipts contain.
    pub body: BodyId,
    /// Sequence of the body.
    pub sequence: Sequence,
    /// Length of the reading with its stream name, in bytes. The required work depends on it.
    pub content_bytes: usize,
}

/// Search for the nonce of one attachment.
#[derive(Clone)]
pub struct Work {
    body: BodyId,
    attachment: Attachment,
    bits: u8,
    start: u64,
    search: Search,
}

impl Work {
    /// Starts the search for `sealed` at `point`, from the nonce `start`. Any number is valid; use
    /// a random one if several programs may attach the same body at the same point.
    pub fn new(sealed: &Sealed, point: AttachPoint, start: u64) -> Self {
        let registers = sealed.sequence.registers();
        Self::of(sealed.body, sealed.content_bytes, registers, point, start)
    }

    /// Starts the search for the body with id `body`.
    pub(crate) fn of(
        body: BodyId,
        content_bytes: usize,
        registers: bool,
        point: AttachPoint,
        start: u64,
    ) -> Self {
        let attachment = Attachment::new(point.parents, point.anchor);
        let bits = required_bits(point.work_bits, content_bytes, registers);
        let search = Search::new(&attachment.work_prefix(&body), bits, start);
        Self { body, attachment, bits, start, search }
    }

    /// Number of zero bits that this body needs at this point. The search takes about 2^bits tries.
    pub const fn required_bits(&self) -> u8 {
        self.bits
    }

    /// Tries the next `tries` nonces, one BLAKE2s compression each. The returned attachment,
    /// written before the sealed body ([`Attachment::put`]), completes the transaction. Further
    /// steps search for a second attachment of the same body.
    pub fn step(&mut self, tries: u32) -> Option<Attachment> {
        self.search.step(tries).map(|nonce| self.with(nonce))
    }

    /// Starts a separate search for the same work. Searches of different workers try different
    /// nonces. Worker 0 tries the same nonces as [`Self::step`].
    pub fn search(&self, worker: u8) -> Search {
        let [lowest, rest @ ..] = self.start.to_le_bytes();
        let [a, b, c, d, e, f, g] = rest;
        let start = u64::from_le_bytes([lowest.wrapping_add(worker), a, b, c, d, e, f, g]);
        Search::new(&self.attachment.work_prefix(&self.body), self.bits, start)
    }

    /// Returns the attachment with a nonce that one of the searches found.
    pub const fn with(&self, nonce: u64) -> Attachment {
        Attachment { nonce, ..self.attachment }
    }
}
