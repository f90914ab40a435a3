//! Instruction counts of hot paths. Each run executes one path, for callgrind to count.
//!
//! `cargo xtask counts` runs this program under `valgrind --tool=callgrind`, which counts only
//! inside [`counted`], and compares the results with `benches/counts.toml`. Preparations of a path
//! do not count.
//!
//! Invariant: all runs of the same program give the same counts. Seeds are fixed, and the counted
//! code uses no clock, disk or thread.
//!
//! Left out on purpose: time, which the other benchmarks measure, and the store on disk, which
//! works in background threads. The path [`machine`] uses no real signatures: `admit` measures
//! them.

mod machine;
mod processor;

use std::{env, hint::black_box, process::ExitCode};

use bytes::Bytes;
use weft_benches::{issuer, transaction};
use weft_client::tiny::{Work, seal, sealed_bytes};
use weft_core::{
    address::Address,
    admit::{Rules, admit},
    codec::{Decode as _, Encode as _},
    digest::{PayWord, TxId},
    genesis::Genesis,
    keys::{HostVerifier, Scheme, SeedKey, Sign as _, Signer as _},
    market::{
        batch::{self, Chunk},
        chain::{PayChain, Salt, descend},
    },
    params::Params,
    time::Time,
    tx::{CommitRef, ContentType, Head, Reading, Transaction},
    units::Sequence,
};
use weft_device::AttachPoint;

/// All paths by their names in the baseline.
const PATHS: &[(&str, fn())] = &[
    ("decode", decode_readings),
    ("admit", admit_readings),
    ("seal", seal_readings),
    ("work", search_nonces),
    ("machine", machine::order_readings),
    ("ticks", check_ticks),
    ("chunk", read_chunk),
];

/// Transactions per path.
const READINGS: u64 = 32;

/// Size of a reading, in bytes.
const READING_BYTES: usize = 32;

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let named = |name: &str| PATHS.iter().find(|(path, _)| *path == name);
    match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["list"] => PATHS.iter().for_each(|(name, _)| println!("{name}")),
        ["processor"] => println!("{}", processor::seen()),
        [name] if let Some((_, run)) = named(name) => run(),
        _ => {
            eprintln!("usage: counts list | processor | <path>");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

/// Runs `work`. Callgrind counts only inside this function, so it must not be inlined.
#[inline(never)]
fn counted(work: &mut dyn FnMut()) {
    work();
}

/// A dev network without proof of work, which the path `work` measures.
fn genesis() -> Genesis {
    Genesis::without_finality("counts", Params { work_bits: 0, ..Params::dev() })
}

/// Encoded readings of one issuer.
fn readings(genesis: &Genesis) -> Vec<Bytes> {
    let key = issuer(0);
    let reading = |sequence| transaction(genesis, &key, sequence, READING_BYTES, [TxId::ZERO; 2]);
    (1..=READINGS).map(|sequence| reading(sequence).to_bytes().into()).collect()
}

fn decode_readings() {
    let readings = readings(&genesis());
    counted(&mut || {
        for bytes in &readings {
            black_box(Transaction::from_bytes(bytes).expect("valid"));
        }
    });
}

/// All stateless checks, with the signature verification of nodes.
fn admit_readings() {
    let genesis = genesis();
    let readings = readings(&genesis);
    let rules = Rules::new(&genesis);
    let key = issuer(0).public_key().clone();
    counted(&mut || {
        for bytes in &readings {
            let admitted = admit(bytes.clone(), &rules, |_| Some(key.clone()), &HostVerifier);
            black_box(admitted.expect("valid").expect("the key is known"));
        }
    });
}

/// Signs a reading as a device does, with an ML-DSA-44 key that is stored as a seed.
fn seal_readings() {
    let key = SeedKey::new(Scheme::MlDsa44, &[1; Scheme::SEED_BYTES]).expect("a seed makes a key");
    let stream = "temp";
    let bytes = [b'7'; READING_BYTES];
    let reading = Reading { stream, content_type: ContentType::TEXT, bytes: &bytes };
    let mut out = vec![0; sealed_bytes(key.scheme(), reading.content_bytes(), false)];
    let network = genesis().network();
    counted(&mut || {
        for sequence in 1..=READINGS {
            black_box(seal(&head(network, &key, sequence), &reading, &key, &mut out))
                .expect("a valid reading");
        }
    });
}

fn head(network: weft_core::tx::NetworkId, key: &SeedKey, sequence: u64) -> Head {
    Head {
        network,
        issuer: Address::of(key.key_id()),
        signer: None,
        sequence: Sequence(sequence),
        time: Time::from_millis(sequence),
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
    }
}

/// Searches a nonce as a host does, with AVX2 under valgrind. The number of attempts matches 12
/// bits, and the target has no solution, so the count does not depend on luck.
fn search_nonces() {
    let key = SeedKey::new(Scheme::MlDsa44, &[1; Scheme::SEED_BYTES]).expect("a seed makes a key");
    let reading = Reading { stream: "temp", content_type: ContentType::TEXT, bytes: b"7" };
    let mut out = vec![0; sealed_bytes(key.scheme(), reading.content_bytes(), false)];
    let genesis = genesis();
    let sealed = seal(&head(genesis.network(), &key, 1), &reading, &key, &mut out);
    let point =
        AttachPoint { parents: [TxId::ZERO; 2], anchor: genesis.commit(), work_bits: u8::MAX };
    let mut work = Work::new(&sealed.expect("a valid reading"), point, 0);
    counted(&mut || assert!(work.step(1 << 12).is_none(), "nobody finds 255 bits"));
}

/// Verifies payment ticks as a seller does, one after the other.
fn check_ticks() {
    const TICKS: u32 = 4_096;
    let mut chain = PayChain::new(Salt([1; 28]), [2; 32], TICKS).expect("a whole length");
    let salt = *chain.salt();
    let words: Vec<PayWord> = (0..=TICKS).filter_map(|index| chain.word(index)).collect();
    counted(&mut || {
        for (index, pair) in (1..).zip(words.windows(2)) {
            let [before, word] = pair else { continue };
            assert_eq!(descend(&salt, index, word, index - 1).as_ref(), Some(before));
        }
    });
}

/// Decodes a batch of a gateway and computes its root.
fn read_chunk() {
    let reading = |number: u8| batch::Reading {
        time: Time::from_millis(number.into()),
        content_type: ContentType::TEXT,
        bytes: vec![number; READING_BYTES],
    };
    let chunk = Chunk::new((0..=u8::MAX).map(reading).collect()).expect("a length of a chunk");
    let bytes = chunk.to_bytes();
    let root = chunk.root();
    counted(&mut || {
        assert_eq!(Chunk::from_bytes(&bytes).map(|chunk| chunk.root()), Ok(root));
    });
}
