//! Encodings of FIPS 204 section 7: the parts of a signature, packed coefficients, and w1.
//!
//! Invariant: a [`SignatureParts`] has the only encoding of its hint.

use crate::{
    field::{N, Poly},
    params::{ParameterSet, packed_bytes},
};

/// Maximum length of one packed polynomial of w1, in bytes.
pub(crate) const HIGH_BYTES_MAX: usize = packed_bytes(6);

/// A signature, split as in `sigDecode` (Algorithm 27).
pub(crate) struct SignatureParts<'a> {
    /// The commitment hash (c tilde).
    pub(crate) commitment: &'a [u8],
    /// The packed response z.
    pub(crate) response: &'a [u8],
    /// Positions of the hints, row after row.
    positions: &'a [u8],
    /// End of each row in `positions`.
    row_ends: &'a [u8],
}

impl<'a> SignatureParts<'a> {
    /// Splits `bytes`. Returns `None` for a wrong length or a malformed hint.
    pub(crate) fn parse(set: ParameterSet, bytes: &'a [u8]) -> Option<Self> {
        let (commitment, rest) = bytes.split_at_checked(set.commitment_bytes())?;
        let (response, rest) = rest.split_at_checked(set.response_bytes())?;
        let (positions, row_ends) = rest.split_at_checked(set.hints_max())?;
        let parts = Self { commitment, response, positions, row_ends };
        (row_ends.len() == set.rows() && parts.is_hint_canonical()).then_some(parts)
    }

    /// Returns the positions of the hints of each row. Ends before a row with invalid limits.
    pub(crate) fn hints(&self) -> impl Iterator<Item = &'a [u8]> {
        self.row_ends.iter().scan(0, |start, end| {
            let end = usize::from(*end);
            self.positions.get(std::mem::replace(start, end)..end)
        })
    }

    /// Whether `HintBitUnpack` (Algorithm 21) succeeds: the ends of rows do not decrease and stay
    /// within omega, positions increase within each row, and unused positions are zero.
    fn is_hint_canonical(&self) -> bool {
        let increasing = self.hints().filter(|row| row.is_sorted_by(|before, next| before < next));
        let used = self.row_ends.last().map_or(0, |end| usize::from(*end));
        increasing.count() == self.row_ends.len()
            && self.positions.iter().skip(used).all(|position| *position == 0)
    }
}

/// Decodes a polynomial whose groups of 4 coefficients take `GROUP_BYTES`, and applies `map` to
/// each coefficient (Algorithms 18 and 19).
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "the mask keeps at most 20 bits")]
pub(crate) fn unpack<const GROUP_BYTES: usize>(
    bytes: &[u8],
    poly: &mut Poly,
    map: impl Fn(i32) -> i32,
) {
    assert_eq!(bytes.len(), GROUP_BYTES * N / 4, "length of a packed polynomial");
    let bits = 2 * GROUP_BYTES;
    let groups = bytes.as_chunks::<GROUP_BYTES>().0;
    for (coefficients, group) in poly.0.as_chunks_mut::<4>().0.iter_mut().zip(groups) {
        let mut wide = [0; 16];
        wide.split_at_mut(GROUP_BYTES).0.copy_from_slice(group);
        let wide = u128::from_le_bytes(wide);
        for (index, coefficient) in coefficients.iter_mut().enumerate() {
            *coefficient = map((wide >> (index * bits)) as i32 & ((1 << bits) - 1));
        }
    }
}

/// Encodes one polynomial of w1 into `buffer` (Algorithm 28) and returns the used part.
pub(crate) fn pack_high_bits<'a>(
    set: ParameterSet,
    high: &[u8; N],
    buffer: &'a mut [u8; HIGH_BYTES_MAX],
) -> &'a [u8] {
    match set {
        ParameterSet::MlDsa44 => pack::<6>(high, buffer),
        ParameterSet::MlDsa65 => pack::<4>(high, buffer),
    }
}

/// Packs values of `BITS` bits. Each step joins neighbouring fields of a word of 8 values.
fn pack<'a, const BITS: usize>(values: &[u8; N], buffer: &'a mut [u8; HIGH_BYTES_MAX]) -> &'a [u8] {
    let packed = buffer.split_at_mut(packed_bytes(BITS)).0;
    for (bytes, group) in packed.as_chunks_mut::<BITS>().0.iter_mut().zip(values.as_chunks().0) {
        let join = |word: u64, low: u64, gap: usize| word & low | (word & !low) >> gap;
        let word = join(u64::from_le_bytes(*group), 0x00ff_00ff_00ff_00ff, 8 - BITS);
        let word = join(word, 0x0000_ffff_0000_ffff, 2 * (8 - BITS));
        let word = join(word, 0x0000_0000_ffff_ffff, 4 * (8 - BITS));
        bytes.copy_from_slice(word.to_le_bytes().split_at(BITS).0);
    }
    packed
}
