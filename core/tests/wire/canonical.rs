//! Canonical encoding: decoders reject every other encoding of a value (docs/spec/README.md).

use std::fmt::Debug;

use proptest::prelude::*;
use weft_core::{
    checkpoint::Checkpoint,
    codec::{Decode, Encode},
    message::Message,
    tx::Transaction,
};

use crate::values::{checkpoint, message, transaction};

/// Checks that a value round-trips, and that neither a prefix of its bytes nor additional bytes
/// decode.
fn has_one_encoding<T: Encode + Decode + Debug + PartialEq>(value: &T) {
    let bytes = value.to_bytes();
    assert_eq!(&T::from_bytes(&bytes).unwrap(), value);
    assert_eq!(&T::from_shared(&bytes.clone().into()).unwrap(), value);
    for length in 0..bytes.len() {
        assert!(T::from_bytes(&bytes[..length]).is_err(), "cut to {length} of {}", bytes.len());
    }
    for more in [0, 1, 0xff] {
        let longer = [&bytes[..], &[more]].concat();
        assert!(T::from_bytes(&longer).is_err(), "with {more} at its end");
    }
}

/// Checks that changed bytes, if they decode, are the only encoding of a different value.
fn check_changed_byte<T: Encode + Decode + Debug + PartialEq>(value: &T, at: usize, byte: u8) {
    let mut bytes = value.to_bytes();
    let at = at % bytes.len();
    let before = std::mem::replace(&mut bytes[at], byte);
    if let Ok(other) = T::from_bytes(&bytes) {
        assert_eq!(other.to_bytes(), bytes);
        assert_eq!(other == *value, byte == before, "byte {at}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_transaction_has_one_encoding(tx in transaction()) {
        has_one_encoding(&tx);
    }

    #[test]
    fn a_checkpoint_has_one_encoding(checkpoint in checkpoint()) {
        has_one_encoding(&checkpoint);
    }

    #[test]
    fn a_message_has_one_encoding(message in message()) {
        match &message {
            // The rest of the frame, not decoded here.
            Message::Transaction(_) | Message::Checkpoint(_) | Message::Part(_) => {
                assert_eq!(Message::from_bytes(&message.to_bytes()).unwrap(), message);
            }
            _ => has_one_encoding(&message),
        }
    }

    #[test]
    fn no_value_has_two_encodings(
        tx in transaction(),
        message in message(),
        checkpoint in checkpoint(),
        changes in proptest::collection::vec((any::<usize>(), any::<u8>()), 200),
    ) {
        // Most fields are at the front.
        for (at, byte) in changes {
            check_changed_byte::<Transaction>(&tx, at % 400, byte);
            check_changed_byte::<Checkpoint>(&checkpoint, at % 400, byte);
            check_changed_byte::<Message>(&message, at, byte);
        }
    }
}

/// `[second, first]` and `[first, first]` are rejected; `[zero, zero]` means the anchor's commit
/// alone.
#[test]
fn parents_must_be_sorted() {
    let tx = crate::golden::reading();
    let mut bytes = tx.to_bytes();
    let (first, second) = (bytes[..32].to_vec(), bytes[32..64].to_vec());
    bytes[..64].copy_from_slice(&[second.clone(), first.clone()].concat());
    assert!(Transaction::from_bytes(&bytes).is_err(), "descending");
    bytes[..64].copy_from_slice(&[first.clone(), first].concat());
    assert!(Transaction::from_bytes(&bytes).is_err(), "equal");
    bytes[..64].fill(0);
    assert!(Transaction::from_bytes(&bytes).is_ok(), "both zero");
}
