//! Question: how long does one try of the proof of work take on a device, and with each backend of
//! a host?
//!
//! Estimate: a try is one compression of BLAKE2s, about 1,000 operations on words of 32 bits. A
//! vector has eight lanes with AVX2 and AVX-512VL, and four with NEON. AVX-512VL also rotates in
//! one instruction. A measurement makes the 4,096 tries of 12 bits, and counts tries as elements.

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use weft_core::{
    digest::{Domain, Hasher, TxId},
    pow::{STRIDE, Search, trailing_zero_bits},
    tx::WORK_PREFIX_BYTES,
};
use weft_pow::{Backend, NonceFilter};

const TRIES: u32 = 1 << 12;

const PREFIX: [u8; WORK_PREFIX_BYTES] = [7; WORK_PREFIX_BYTES];

/// No nonce has that many zero bits, so the time does not depend on luck.
const BITS: u8 = u8::MAX;

fn work(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("work");
    group.throughput(Throughput::Elements(TRIES.into()));
    group.bench_function("device", |bench| bench.iter(|| search_as_device(black_box(&PREFIX))));
    for backend in Backend::supported() {
        let filter = NonceFilter::new(b"weft.txn", &PREFIX, BITS).with_backend(backend);
        group.bench_function(backend.name(), |bench| {
            bench.iter(|| filter.count_misses(black_box(0), TRIES));
        });
    }
    group.bench_function("host", |bench| {
        bench.iter(|| Search::new(black_box(&PREFIX), BITS, 0).step(TRIES));
    });
    group.finish();
}

/// The loop of [`Search::step`] without the feature `simd`, which this package cannot turn off.
fn search_as_device(prefix: &[u8; WORK_PREFIX_BYTES]) -> Option<u64> {
    let begun = Hasher::new(Domain::Transaction).chain(prefix).chain(&[0]);
    (0..u64::from(TRIES)).map(|index| index * STRIDE).find(|nonce| {
        let [_, higher @ ..] = nonce.to_le_bytes();
        trailing_zero_bits(&TxId(begun.clone().chain(&higher).finish())) == BITS
    })
}

criterion_group!(benches, work);
criterion_main!(benches);
