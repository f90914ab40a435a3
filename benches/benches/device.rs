//! Question: how many bytes and how much time for its signature does a reading cost a device?
//!
//! Estimate: 104 bytes attachment, 99 + 39 bytes body, 2,421 bytes seal and 5 bytes framing.
//! Signing repeats until a candidate is valid (rejection sampling, FIPS 204), so its time has a
//! geometric distribution. Devices use the portable signer in pure Rust, so both signers are
//! measured. The bench `work` measures the proof of work.

use std::cell::Cell;

use criterion::{Criterion, criterion_group, criterion_main};
use weft_benches::{genesis, issuer, transaction};
use weft_core::{
    codec::Encode as _,
    digest::TxId,
    keys::{DeviceKey, Scheme, Sign as _},
};

/// Length and tag before a transaction on a gossip stream.
const FRAME_BYTES: usize = 5;

fn device(criterion: &mut Criterion) {
    let host = issuer(0);
    for (sequence, what) in [(1, "a reading"), (0, "the registration, once")] {
        let tx = transaction(&genesis(), &host, sequence, 32, [TxId::ZERO; 2]);
        let bytes = tx.to_bytes().len() + FRAME_BYTES;
        println!("device/wire: {what} of 32 bytes takes {bytes} bytes on the wire");
    }
    let device = DeviceKey::from_seed(Scheme::MlDsa44, &[1; 32]).expect("a seed makes a key");
    // A new message for each signature, because the number of rejections depends on the message.
    let turn = Cell::new(0_u64);
    let message = || {
        turn.set(turn.get() + 1);
        let mut bytes = [0; 32];
        bytes.iter_mut().zip(turn.get().to_le_bytes()).for_each(|(to, from)| *to = from);
        bytes
    };
    let mut group = criterion.benchmark_group("device");
    group.sample_size(30);
    group.bench_function("sign/host", |bench| bench.iter(|| host.sign(&message())));
    group.bench_function("sign/device", |bench| bench.iter(|| device.sign(&message())));
    group.finish();
}

criterion_group!(benches, device);
criterion_main!(benches);
