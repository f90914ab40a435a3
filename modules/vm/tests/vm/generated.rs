//! Random modules with and without counters, and the fuzz target on changed bytes.
//!
//! A longer run: `WEFT_SEED=1 WEFT_MODULES=100000 cargo test -p weft-vm generated`.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use weft_vm::{Entry, Fault, InvalidModule, Module, OUTPUT_BYTES_MAX, instrument};

use crate::{
    fixture::{FUEL, step_plain},
    generator::{Sample, sample, seeds},
};

#[test]
fn counters_change_no_result() {
    let (mut calls, mut answers) = (0, 0);
    for seed in seeds() {
        let Sample { code, inputs } = sample(seed, false);
        calls += inputs.len();
        let module = match instrument(&code) {
            Err(InvalidModule::Format { reason, .. }) if reason.starts_with("segment") => continue,
            Err(InvalidModule::Limit { .. }) => continue,
            stored => Module::load(&stored.unwrap()).unwrap(),
        };
        for input in inputs {
            let run = module.call(Entry::Step, &input, FUEL / 4);
            if matches!(run.output, Err(Fault::Fuel | Fault::Stack)) {
                continue;
            }
            assert_eq!(run.output, step_plain(&code, &input), "seed {seed}");
            answers += usize::from(run.output.is_ok());
        }
    }
    assert!(answers * 10 > calls, "only {answers} of {calls} calls had an answer");
}

#[test]
fn changed_code_is_refused_or_runs() {
    let mut accepted = 0;
    for seed in seeds() {
        let Sample { code, inputs } = sample(seed, false);
        let stored = instrument(&code).unwrap_or_default();
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        for _ in 0..10 {
            accepted += usize::from(fuzz_target(&change(&code, &mut random), &inputs));
        }
        // Changed counters may not stop the code, so it is only loaded.
        drop(Module::load(&change(&stored, &mut random)));
    }
    assert!(accepted > 0, "no changed module reached the engine");
}

/// Properties of any bytes: no panic, accepted code loads, and calls repeat their result.
fn fuzz_target(code: &[u8], inputs: &[Vec<u8>]) -> bool {
    #[cfg(feature = "lower")]
    drop(weft_vm::lower(code));
    let Ok(stored) = instrument(code) else { return false };
    let module = Module::load(&stored).unwrap();
    for input in inputs {
        let run = module.call(Entry::Step, input, FUEL / 4);
        assert!(run.output.as_ref().map_or(0, Vec::len) <= OUTPUT_BYTES_MAX);
        assert_eq!(module.call(Entry::Step, input, run.fuel_used), run);
    }
    true
}

/// Replaces, flips or swaps up to 3 bytes. The length stays, so that most sections still parse.
fn change(original: &[u8], random: &mut ChaCha8Rng) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..random.random_range(1..=3).min(bytes.len()) {
        let [at, other] = [(); 2].map(|()| random.random_range(0..bytes.len()));
        match random.random_range(0..3) {
            0 => bytes[at] = random.random(),
            1 => bytes[at] ^= 1 << random.random_range(0..8),
            _ => bytes.swap(at, other),
        }
    }
    bytes
}
