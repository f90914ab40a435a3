//! Proof-of-work search of hosts: small searches on the calling thread, large ones on all cores.
//!
//! Invariant: the search blocks the calling thread until a nonce is found. Do not call it in async
//! code.

use std::{
    hash::{BuildHasher as _, Hasher as _, RandomState},
    sync::atomic::{AtomicBool, Ordering},
};

use rayon::iter::{IntoParallelIterator as _, ParallelIterator as _};
use weft_core::tx::{SealedBody, Transaction};

use weft_device::{AttachPoint, Attacher};

/// Tries between two checks whether another core has found a nonce: about 10 microseconds with
/// SIMD.
const STEP: u32 = 256;

/// Most zero bits that the calling thread searches alone: about half a millisecond with SIMD.
/// Waking the pool for a shorter search would add much CPU time and save little waiting.
const SINGLE_THREAD_BITS_MAX: u8 = 14;

/// Maximum number of threads per search: each has a number of one byte.
const WORKERS_MAX: usize = 64;

/// Attaches `sealed` at `point`. A search for more than 14 bits runs on all threads of the rayon
/// pool. With SIMD, 12 bits take about 0.1 ms of CPU time, and a registration on such a network
/// (22 bits) about 0.1 s.
pub fn attach_on_all_cores(sealed: SealedBody, point: AttachPoint) -> Transaction {
    let attacher = Attacher::new(sealed, point, random_number());
    let nonce = if attacher.required_bits() <= SINGLE_THREAD_BITS_MAX {
        search_on_this_thread(&attacher)
    } else {
        search_on_pool(&attacher)
    };
    attacher.finish(nonce)
}

/// Returns a random number for spreading nonces and choosing tips. Not suitable for keys.
pub(crate) fn random_number() -> u64 {
    RandomState::new().build_hasher().finish()
}

fn search_on_this_thread(attacher: &Attacher) -> u64 {
    let mut search = attacher.search(0);
    loop {
        if let Some(nonce) = search.step(u32::MAX) {
            return nonce;
        }
    }
}

fn search_on_pool(attacher: &Attacher) -> u64 {
    let workers = u8::try_from(rayon::current_num_threads().clamp(1, WORKERS_MAX)).unwrap_or(1);
    let found = AtomicBool::new(false);
    loop {
        let nonce = (0..workers).into_par_iter().find_map_any(|worker| {
            let mut search = attacher.search(worker);
            while !found.load(Ordering::Relaxed) {
                if let Some(nonce) = search.step(STEP) {
                    found.store(true, Ordering::Relaxed);
                    return Some(nonce);
                }
            }
            None
        });
        // Threads stop only after one of them found a nonce, so this loop runs once.
        if let Some(nonce) = nonce {
            return nonce;
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        digest::TxId,
        keys::{HostKey, Scheme, Sign as _},
        pow::trailing_zero_bits,
        tx::{CommitRef, ContentType, NetworkId},
        units::Sequence,
    };

    use super::*;
    use weft_device::Builder;

    #[test]
    fn searches_on_one_thread_and_on_the_pool_find_valid_nonces() {
        let key = HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap();
        let builder = Builder::new(NetworkId([0; 4]), Address::of(key.public_key().id()));
        let both_sides = [SINGLE_THREAD_BITS_MAX, SINGLE_THREAD_BITS_MAX + 1];
        for (sequence, work_bits) in (1..20).zip(both_sides.into_iter().cycle()) {
            let point =
                AttachPoint { parents: [TxId::ZERO; 2], anchor: CommitRef::NONE, work_bits };
            let draft = builder.reading(Sequence(sequence), "a", ContentType::RAW, b"x").unwrap();
            let tx = attach_on_all_cores(draft.seal(&key).unwrap(), point);
            assert!(trailing_zero_bits(&tx.id()) >= work_bits);
        }
    }
}
