//! Runs the fuzz targets with a small corpus.

use std::assert_matches;

use proptest::{collection::vec, prelude::*};
use weft_core::fuzz::run_changed;
use weft_market::fuzz::TARGETS;

use crate::golden::samples;

fn all(data: &[u8]) {
    for (_, target) in TARGETS {
        target(data);
    }
}

#[test]
fn golden_bytes_and_every_change_of_a_byte() {
    run_changed(&TARGETS, &samples(), 300);
}

/// An invalid length is rejected before the splitter buffers the body.
#[test]
fn a_splitter_rejects_invalid_tags_and_lengths() {
    use bytes::Bytes;
    use weft_market::frame::{CIPHERTEXT_BYTES_MAX, FRAME_BYTES_MAX, FrameError, Splitter};
    let split = |bytes: &[u8]| Splitter::new().split(&mut Bytes::copy_from_slice(bytes));
    assert_eq!(split(&[99]), Err(FrameError::UnknownTag { actual: 99 }));
    assert_eq!(split(&[0]), Err(FrameError::UnknownTag { actual: 0 }));
    for tag in [4, 5, 6, 7, 8, 19, 21, 23, 24, 27, 29, 30, 33] {
        let [a, b, c, d] = u32::MAX.to_le_bytes();
        let refused = split(&[tag, a, b, c, d]);
        assert_matches!(refused, Err(FrameError::TooLong { .. }));
    }
    let fits = (CIPHERTEXT_BYTES_MAX + 72) as u32;
    assert_eq!(FRAME_BYTES_MAX, fits as usize + 5);
    for (length, is_refused) in [(fits, false), (fits + 1, true)] {
        let mut head = vec![19];
        head.extend_from_slice(&length.to_le_bytes());
        assert_eq!(split(&head).is_err(), is_refused);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn random_bytes(data in vec(any::<u8>(), 0..300)) {
        all(&data);
    }

    /// A stream of frames gives the same frames for any size of the pieces.
    #[test]
    fn streams(picks in vec(0_usize..11, 0..8), cut in any::<u8>(), end in 0_usize..40) {
        let samples = samples();
        let mut stream = vec![cut];
        picks.iter().for_each(|at| stream.extend_from_slice(&samples[*at].1));
        stream.truncate(stream.len() - end.min(stream.len() - 1));
        all(&stream);
    }
}
