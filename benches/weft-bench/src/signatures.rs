//! `weft bench signatures`: compares the signature check of a node with aws-lc and with Ed25519.
//!
//! Measures the CPU time of one thread. The keys take turns, so a key is not in the caches of the
//! core when its next signature comes. Each round measures all cases, so a change of the clock rate
//! affects all cases alike.
//!
//! Left out on purpose: ML-DSA-65 and invalid signatures.

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use clap::value_parser;
use serde_json::{Value, json};
use weft_benches::cpu::ThreadTime;
use weft_core::keys::{HostKey, HostVerifier, Scheme, Sign as _, Signature, Verify as _};
use weft_mldsa::{Backend, ExpandedKey, KeyCache, ParameterSet};

use crate::stats::{hundredths, median, tenths};
use weft_cli::{failure::Failure, output::Output};

const SET: ParameterSet = ParameterSet::MlDsa44;
/// The signed message: a digest, as in a transaction.
const MESSAGE: [u8; 32] = [7; 32];
/// Minimum number of checks per case and round.
const CHECKS_MIN: usize = 500;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of keys that sign in turn
    #[arg(
        long,
        value_name = "N",
        default_value_t = 500,
        value_parser = value_parser!(u16).range(1..=10_000),
    )]
    keys: u16,
    /// Number of measurements; the report contains the median
    #[arg(
        long,
        value_name = "N",
        default_value_t = 15,
        value_parser = value_parser!(u8).range(1..=100),
    )]
    rounds: u8,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let signers = (0..args.keys).map(Signer::new).collect::<Result<Vec<_>, _>>()?;
    let cache = KeyCache::new(u64::from(args.keys) << 16);
    let rounds = (0..args.rounds).map(|_| Round::measure(&signers, &cache));
    let value = report(signers.len(), &rounds.collect::<Result<Vec<_>, _>>()?);
    output.show(&value, || text(&value))
}

/// A key of each algorithm, with its signature of [`MESSAGE`].
struct Signer {
    key: HostKey,
    signature: Signature,
    ed25519_key: Ed25519KeyPair,
    ed25519_signature: aws_lc_rs::signature::Signature,
}

impl Signer {
    fn new(number: u16) -> Result<Self, Failure> {
        let mut seed = [0; 32];
        [seed[0], seed[1]] = number.to_le_bytes();
        let key = HostKey::from_seed(Scheme::MlDsa44, &seed).map_err(Failure::failed)?;
        let signature = key.sign(&MESSAGE).map_err(Failure::failed)?;
        let ed25519_key = Ed25519KeyPair::from_seed_unchecked(&seed).map_err(Failure::failed)?;
        let ed25519_signature = ed25519_key.sign(&MESSAGE);
        Ok(Self { key, signature, ed25519_key, ed25519_signature })
    }

    fn expand(&self, backend: Backend) -> Option<ExpandedKey> {
        ExpandedKey::with_backend(backend, SET, self.key.public_key().as_bytes())
    }

    fn verify_expanded(&self, key: Option<&ExpandedKey>) -> bool {
        key.is_some_and(|key| key.verify(&MESSAGE, self.signature.as_bytes()))
    }

    fn verify_cached(&self, cache: &KeyCache) -> bool {
        let key = self.key.public_key();
        cache.verify(key.id().as_bytes(), SET, key.as_bytes(), &MESSAGE, self.signature.as_bytes())
    }

    fn verify_aws_lc(&self) -> bool {
        HostVerifier.verify(self.key.public_key(), &MESSAGE, &self.signature).is_ok()
    }

    fn verify_ed25519(&self) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, self.ed25519_key.public_key());
        key.verify(&MESSAGE, self.ed25519_signature.as_ref()).is_ok()
    }
}

/// CPU time per operation in one round, in microseconds.
struct Round {
    /// The check of a node: lookup in the cache, and the fastest backend.
    cached: f64,
    aws_lc: f64,
    ed25519: f64,
    sign: f64,
    /// With a kept key and from bytes, for each supported backend.
    backends: Vec<(f64, f64)>,
}

impl Round {
    fn measure(signers: &[Signer], cache: &KeyCache) -> Result<Self, Failure> {
        let backends = Backend::supported().map(|backend| {
            let keys: Vec<_> = signers.iter().map(|one| (one, one.expand(backend))).collect();
            let kept = time(&keys, |(one, key)| one.verify_expanded(key.as_ref()))?;
            Ok((kept, time(signers, |one| one.verify_expanded(one.expand(backend).as_ref()))?))
        });
        let backends = backends.collect::<Result<_, Failure>>()?;
        // The first pass fills the cache.
        time(signers, |one| one.verify_cached(cache))?;
        Ok(Self {
            cached: time(signers, |one| one.verify_cached(cache))?,
            aws_lc: time(signers, Signer::verify_aws_lc)?,
            ed25519: time(signers, Signer::verify_ed25519)?,
            sign: time(signers, |one| one.key.sign(&MESSAGE).is_ok())?,
            backends,
        })
    }
}

/// Applies `operation` to the items in turn, and returns its CPU time in microseconds.
fn time<T>(items: &[T], operation: impl Fn(&T) -> bool) -> Result<f64, Failure> {
    let count = items.len().max(CHECKS_MIN);
    let began = ThreadTime::now();
    if !items.iter().cycle().take(count).all(operation) {
        return Err(Failure::failed("a valid signature was rejected").next("report this error"));
    }
    Ok(began.elapsed().as_secs_f64() * 1e6 / count as f64)
}

fn report(keys: usize, rounds: &[Round]) -> Value {
    let median = |figure: &dyn Fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
    let backends = Backend::supported().enumerate().map(|(at, backend)| {
        let times = |round: &Round| round.backends.get(at).copied().unwrap_or_default();
        json!({
            "name": backend.name(),
            "kept_us": tenths(median(&|round| times(round).0)),
            "from_bytes_us": tenths(median(&|round| times(round).1)),
        })
    });
    json!({
        "event": "signatures", "keys": keys, "rounds": rounds.len(),
        "backend": Backend::fastest().name(), "backends": backends.collect::<Vec<_>>(),
        "cached_us": tenths(median(&|round| round.cached)),
        "aws_lc_us": tenths(median(&|round| round.aws_lc)),
        "ed25519_us": tenths(median(&|round| round.ed25519)),
        "sign_us": tenths(median(&|round| round.sign)),
        "ratio_to_aws_lc": hundredths(median(&|round| round.cached / round.aws_lc)),
        "ratio_to_ed25519": hundredths(median(&|round| round.cached / round.ed25519)),
    })
}

pub(super) fn text(value: &Value) -> String {
    let name = |name: &Value| name.as_str().unwrap_or_default().to_owned();
    let mut text = format!(
        "ML-DSA-44, {} keys in turn, median of {} rounds; CPU time per signature\n",
        value["keys"], value["rounds"],
    );
    for backend in value["backends"].as_array().into_iter().flatten() {
        text.push_str(&format!(
            "{:<13} {} us with a kept key, {} us from bytes\n",
            name(&backend["name"]),
            backend["kept_us"],
            backend["from_bytes_us"],
        ));
    }
    text + &format!(
        "aws-lc        {} us from bytes\n\
         Ed25519       {} us (aws-lc)\n\
         signing       {} us, with its check\n\
         known issuer  {} us (key cache, {}): {} of aws-lc, {} of Ed25519\n",
        value["aws_lc_us"],
        value["ed25519_us"],
        value["sign_us"],
        value["cached_us"],
        name(&value["backend"]),
        value["ratio_to_aws_lc"],
        value["ratio_to_ed25519"],
    )
}
