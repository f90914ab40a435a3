//! Value of a stored body: the position of its first attachment, and the body with its seal.
//!
//! ```text
//! position 8                       | body | seal
//! position 8 with the highest bit  | the same in DEFLATE      from format 13 on
//! ```
//!
//! Only large bundles are compressed. Their members repeat the names of streams and fields, while
//! most bytes of any other body are its signature.

use bytes::Bytes;
use fjall::Slice;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use weft_core::{
    codec::{DecodeError, Reader},
    params::TRANSACTION_BYTES_MAX,
    tx::Body,
    units::Position,
};

const IS_COMPRESSED: u64 = 1 << 63;

/// Number of members from which a bundle is compressed.
const MEMBERS_MIN: usize = 16;

/// Compression must save one part in this many, because each read pays for it.
const SAVED_PART: usize = 8;

/// The fastest level that builds its own code tables, which suit the digits of readings.
const LEVEL: Compression = Compression::new(2);

/// The value of a body whose first attachment is at `position`.
pub(crate) fn placed(position: Position, sealed: &[u8]) -> Vec<u8> {
    [position.0.to_le_bytes().as_slice(), sealed].concat()
}

/// Whether compression is tried for `body`.
pub(crate) fn is_compressible(body: &Body) -> bool {
    body.readings().nth(MEMBERS_MIN - 1).is_some()
}

/// The compressed form of [`placed`]; `None` if it saves too little.
pub(crate) fn compressed(position: Position, sealed: &[u8]) -> Option<Vec<u8>> {
    let mut value = Vec::with_capacity(sealed.len() - sealed.len() / SAVED_PART);
    value.extend((position.0 | IS_COMPRESSED).to_le_bytes());
    // The encoder stops at the capacity.
    let status =
        Compress::new(LEVEL, false).compress_vec(sealed, &mut value, FlushCompress::Finish);
    matches!(status, Ok(Status::StreamEnd)).then_some(value)
}

/// Reads the position of the first attachment from a value of either form.
pub(crate) fn body_position(value: &[u8]) -> Result<Position, DecodeError> {
    Ok(Position(Reader::new(value).u64()? & !IS_COMPRESSED))
}

/// Reads the body and its seal from a value of either form.
pub(crate) fn sealed_bytes(value: Slice) -> Result<Bytes, DecodeError> {
    let mut reader = Reader::new(&value);
    if reader.u64()? & IS_COMPRESSED == 0 {
        return Ok(Bytes::from_owner(value).slice(size_of::<u64>()..));
    }
    let mut sealed = Vec::with_capacity(TRANSACTION_BYTES_MAX);
    let mut decoder = Decompress::new(false);
    match decoder.decompress_vec(reader.rest(), &mut sealed, FlushDecompress::Finish) {
        // Caches count the length of a body, so no spare capacity may stay.
        Ok(Status::StreamEnd) => Ok(sealed.into_boxed_slice().into()),
        _ => Err(DecodeError::NotCanonical {
            field: "compressed body",
            rule: "must be a complete DEFLATE stream of one transaction",
        }),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::{codec::Decode as _, tx::SealedBody};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn both_forms_keep_position_and_bytes_and_a_cut_is_damage(
            position in 0..IS_COMPRESSED,
            noise in prop::collection::vec(any::<u8>(), 200..2_000),
            repeats in 2..12_usize,
        ) {
            let position = Position(position);
            prop_assert_eq!(compressed(position, &noise), None);
            let sealed = noise.repeat(repeats);
            let short = compressed(position, &sealed).unwrap();
            prop_assert!(sealed_bytes(short[..short.len() - 1].into()).is_err());
            for value in [short, placed(position, &sealed)] {
                prop_assert_eq!(body_position(&value).unwrap(), position);
                prop_assert_eq!(sealed_bytes(value.into()).unwrap(), &sealed);
            }
        }
    }

    #[test]
    fn the_sample_of_format_13_opens() {
        let value = include_bytes!("../../../testing/compat/files/compressed-bundle.record");
        assert_eq!(body_position(value).unwrap(), Position(1));
        let sealed = SealedBody::from_bytes(&sealed_bytes(Slice::new(value)).unwrap()).unwrap();
        let readings = Vec::from_iter(sealed.body.readings().map(|one| one.data.bytes.clone()));
        assert_eq!(readings, [r#"{"temperature":21.5}"#; 100]);
    }

    #[test]
    fn a_value_expands_to_at_most_one_transaction() {
        for (bytes, is_valid) in
            [(TRANSACTION_BYTES_MAX - 1, true), (TRANSACTION_BYTES_MAX + 1, false)]
        {
            let value = compressed(Position::ZERO, &vec![0; bytes]).unwrap();
            assert_eq!(sealed_bytes(value.into()).is_ok(), is_valid);
        }
    }
}
