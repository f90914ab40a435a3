//! `weft verify`: verifies a proof with the keys of the committee, without a node.
//!
//! Exit codes: 0 for a valid proof, 6 for an invalid one, 2 for a file that is unreadable or not a
//! proof. A transaction without effect has a valid proof too: see `outcome`.
//!
//! A batch is proven as a whole, and a reading by its index in the batch. The body's id is the hash
//! of all its bytes, so there is no shorter proof of a single reading.

mod batch_reading;

use std::{fs, path::PathBuf};

use serde_json::json;
use weft_core::{
    address::NetworkKind,
    codec::{Decode as _, Encode as _},
    keys::HostVerifier,
    proof::{Proof, Proven},
    time::Time,
    tx::{Data, Payload},
};
use weft_node::genesis_file;

use self::batch_reading::BatchReading;
use crate::{
    failure::{Exit, Failure},
    labels::labelled,
    output::{Output, hex, text_or_hex},
    time::date,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Proof file, created by `weft proof`
    file: PathBuf,
    /// Genesis file of the network; it contains the keys of the trusted committee
    #[arg(long, value_name = "GENESIS_FILE")]
    committee: PathBuf,
    /// Show one reading of a batch, by its index from 0
    #[arg(long, value_name = "INDEX")]
    reading: Option<usize>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let name = args.file.display();
    let genesis = genesis_file::load(&args.committee)?;
    let bytes = fs::read(&args.file)
        .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    let proof = Proof::from_bytes(&bytes)
        .map_err(|error| Failure::usage(format!("{name} is not a proof: {error}")))?;
    let proven = proof.verify(&genesis.committee, genesis.network(), &HostVerifier, None);
    let proven = proven.map_err(|error| {
        Failure::new(Exit::NotProven, format!("invalid proof {name}: {error}")).next(
            "download the proof again from a node of this network; the file was changed, or \
             belongs to another network",
        )
    })?;
    let sizes = Sizes::of(&proof, bytes.len());
    let reading =
        args.reading.map(|place| BatchReading::of(&proof.body.payload, place)).transpose()?;
    let (proof, proven, sizes) = (&proof, &proven, &sizes);
    let shown =
        VerifiedProof { proof, proven, sizes, kind: genesis.kind, reading: reading.as_ref() };
    output.show(&shown.value(), || shown.text(genesis.committee.quorum()))
}

/// Sizes of the parts of a proof, in bytes.
struct Sizes {
    whole: usize,
    certificate: usize,
    body: usize,
    seal: usize,
}

impl Sizes {
    fn of(proof: &Proof, whole: usize) -> Self {
        let signed = proof.signed.as_ref();
        let seal = signed.map_or(0, |signed| {
            signed.seal.to_bytes().len() + signed.key.as_ref().map_or(0, |key| key.to_bytes().len())
        });
        let (certificate, body) = (proof.certificate.to_bytes().len(), proof.body.to_bytes().len());
        Self { whole, certificate, body, seal }
    }
}

struct VerifiedProof<'a> {
    proof: &'a Proof,
    proven: &'a Proven,
    sizes: &'a Sizes,
    kind: NetworkKind,
    /// The reading that `--reading` selects.
    reading: Option<&'a BatchReading>,
}

impl VerifiedProof<'_> {
    fn value(&self) -> serde_json::Value {
        let Self { proof, proven, sizes, kind, reading } = self;
        let not_before = proven.not_before;
        json!({
            "ok": true, "id": proven.tx.to_string(), "body": proven.body.to_string(),
            "issuer": proof.body.issuer.text(*kind), "sequence": proof.body.sequence.0,
            "time": proof.body.time.as_millis(),
            "said": describe_payload(&proof.body.payload, *kind),
            "outcome": proven.outcome.to_string(), "commit": proven.commit.0,
            "not_before": not_before.ok().map(Time::as_millis),
            "no_lower_bound": not_before.err().map(|why| why.to_string()),
            "not_after": proven.not_after.as_millis(), "signed": proven.signed,
            "commit_time": proof.record.time.as_millis(),
            "certified": proven.certified.index.0, "weight": proven.weight,
            "bytes": { "all": sizes.whole, "certificate": sizes.certificate, "body": sizes.body,
                "seal": sizes.seal },
            "reading": reading,
        })
    }

    fn text(&self, quorum: u64) -> String {
        let Self { proof, proven, sizes, kind, reading } = self;
        let one = reading.map(BatchReading::line).unwrap_or_default();
        let content = describe_payload(&proof.body.payload, *kind);
        let not_before = match proven.not_before {
            Ok(time) => date(time.as_millis()),
            Err(why) => format!("unknown: {why}"),
        };
        let clock = match proof.body.time {
            Time::ZERO => "none".to_owned(),
            time => format!("{}, not verified", date(time.as_millis())),
        };
        let signature =
            if proven.signed { "valid" } else { "not in the file; the committee has checked it" };
        format!(
            "transaction  {}\nbody         {}\ncontent      {content}\n{one}\
             issuer       {}, sequence {}\nissuer time  {clock}\n\
             outcome      {}\ncommit       {}\nafter        {not_before}\n\
             before       {}, by the clocks of the validators\n\
             signature    {signature}\n\
             committee    {} of {quorum} required signatures on commit {}\n\
             size         {} bytes: certificate {}, body {}, seal and key {}\n",
            proven.tx,
            proven.body,
            labelled(&proof.body.issuer.text(*kind)),
            proof.body.sequence,
            proven.outcome,
            proven.commit,
            date(proven.not_after.as_millis()),
            proven.weight,
            proven.certified.index,
            sizes.whole,
            sizes.certificate,
            sizes.body,
            sizes.seal,
        )
    }
}

fn describe_payload(payload: &Payload, kind: NetworkKind) -> String {
    match payload {
        Payload::Data(data) => {
            let stream = data.stream.as_str();
            match (data.sealed_batch(), data.batch()) {
                (Some(batch), _) => format!(
                    "chunk {} of the paid stream {stream:?}, {} readings",
                    batch.chunk, batch.count
                ),
                (None, Some(chunk)) => {
                    format!("{} readings of stream {stream:?}", chunk.readings().len())
                }
                (None, None) => format!("a reading of stream {stream:?}: {}", printable(data)),
            }
        }
        Payload::Transfer(transfer) => {
            let paid = transfer.outputs().iter();
            let paid = paid.map(|output| format!("{} to {}", output.amount, output.to.text(kind)));
            format!("a transfer: {}", paid.collect::<Vec<_>>().join(", "))
        }
        Payload::KeyRotate(rotation) => format!("a change to key {}", rotation.key.id()),
        Payload::Offer(offer) => {
            let (stream, unit) = (offer.stream.as_str(), offer.unit.name());
            format!("an offer of stream {stream:?} for {} per {unit}", offer.price)
        }
        Payload::OfferEnd(end) => format!("the end of offer {}", end.offer),
        Payload::ChannelOpen(open) => {
            let payee = open.payee.text(kind);
            format!("a channel to {payee} with {} for offer {}", open.deposit, open.offer)
        }
        Payload::ChannelTopUp(more) => format!("{} more for channel {}", more.amount, more.channel),
        Payload::ChannelClaim(claim) => {
            format!("a claim of {} paid units of channel {}", claim.claim.index, claim.channel)
        }
        Payload::ChannelClose(close) => format!("the end of channel {}", close.channel),
        Payload::ChannelWithdraw(wish) => format!("a wish to end channel {}", wish.channel),
        _ => "unknown".to_owned(),
    }
}

/// The content of a reading: printable text unchanged, anything else in hexadecimal.
fn printable(data: &Data) -> String {
    match text_or_hex(&data.bytes) {
        (Some(text), _) if !text.contains(char::is_control) => text,
        _ => hex(&data.bytes),
    }
}

#[cfg(test)]
mod tests {
    use weft_core::tx::{ContentType, StreamName};

    use super::*;

    #[test]
    fn prints_readings_as_text_or_hexadecimal() {
        let stream = StreamName::parse("a/b").unwrap();
        let says = |bytes: &'static [u8]| {
            let data = Data {
                stream: stream.clone(),
                content_type: ContentType::TEXT,
                bytes: bytes.into(),
            };
            describe_payload(&Payload::Data(data), NetworkKind::Test)
        };
        assert_eq!(says(b"17.25"), "a reading of stream \"a/b\": 17.25");
        assert_eq!(says(b"\xff\x01"), "a reading of stream \"a/b\": ff01");
        // Content that would add lines to the output or move the cursor.
        assert_eq!(says(b"1\noutcome"), "a reading of stream \"a/b\": 310a6f7574636f6d65");
    }
}
