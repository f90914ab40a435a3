//! Exported functions for transactions, devices, Grants and agreements.

use super::{INPUT, call, lock, publish};
use crate::{agreement, check::check_proof, qr, state};

/// Verifies the written data: the first `genesis` bytes are the genesis, the rest is the proof.
/// Returns the length of the result in bytes.
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(export_name = "weft_judge")]
extern "C" fn weft_check(genesis: usize) -> usize {
    let input = lock(&INPUT);
    let (genesis, proof) = input.split_at_checked(genesis).unwrap_or((&input, &[]));
    publish(check_proof(genesis, proof))
}

/// Verifies a state proof with the arguments of [`state::verify`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_state() -> usize {
    call(state::verify)
}

/// Checks an access with the arguments of [`state::check_access`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_access() -> usize {
    call(state::check_access)
}

/// Verifies the state of an agreement with the arguments of [`agreement::verify`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_agreement() -> usize {
    call(agreement::verify)
}

/// Replays steps of an agreement with the arguments of [`agreement::replay`].
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_replay() -> usize {
    call(agreement::replay)
}

/// Encodes its argument as a QR code.
#[expect(unsafe_code, reason = "a browser finds the function by its name")]
#[unsafe(no_mangle)]
extern "C" fn weft_qr() -> usize {
    call(qr::encode)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BYTES_MAX,
        exports::{VERDICT, weft_input, weft_verdict},
    };

    /// A single test, since all tests would share the memory.
    #[test]
    fn invalid_lengths_yield_an_error() {
        assert!(weft_input(BYTES_MAX + 1).is_null());
        assert!(!weft_input(10).is_null());
        for genesis in [0, 5, 10, 11, usize::MAX] {
            let length = weft_check(genesis);
            assert!(!weft_verdict().is_null());
            let verdict = lock(&VERDICT).clone();
            assert_eq!(verdict.len(), length);
            assert!(verdict.starts_with("{\"refused\":"), "{verdict}");
        }
    }
}
