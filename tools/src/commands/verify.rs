//! `weft verify`: verifies a proof with the keys of the committee, without a node.
//!
//! A site of the same network also compares the commits of the proof with its own (`witness`).
//!
//! Exit codes: 0 for a valid proof, 6 for an invalid one, 2 for a file that is unreadable or not a
//! proof. The code is 4 for the valid proof of a transaction that took no effect, or whose key the
//! ledger has not authorised for the issuer that the body names. It is 7 for a valid report that
//! does not show that the required limits were kept.
//!
//! A batch is proven as a whole, and a reading by its index in the batch. The body's id is the hash
//! of all its bytes, so there is no shorter proof of a single reading.

mod batch_reading;
mod content;
mod matching;
mod range_file;
mod report_file;
mod requirements;
mod saved_agreement;
mod stamps;
mod trace_file;
mod witness;

use std::path::{Path, PathBuf};

use serde_json::json;
use weft_api::{series::Intervals, time_text::TimeZone};
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::{Decode as _, Encode as _},
    count::RangeProof,
    epoch::{EpochProofError, InclusionProof, NetworkConfig, Trust},
    keys::HostVerifier,
    outcome::Outcome,
    proof::{Proof, Proven},
    time::Time,
    tx::{Data, Opening, Payload},
};
use weft_sdk::{RangeCheck, files::committee_file};
use weft_sealed::access::FLEET_STREAM;
use weft_text::{
    format::{date, hex, span, text_or_hex},
    labels::labelled,
};
use weft_trace::TraceFile;

use self::{
    batch_reading::BatchReading, content::Comparison, requirements::Requirements,
    stamps::StampArgs, witness::Witness,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::describe::OtherPayload,
    time::now_ms,
};

/// Width of the labels of a verdict, with the gap after them.
const LABEL_WIDTH: usize = 13;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Proof file or report, created by `weft proof`, `weft agree save` or `weft trace --out`
    file: PathBuf,
    /// Trusted committee: the genesis file of the network, or a file of `weft committee save`
    /// [default: that of `weft committee trust`, or else that of your site]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Show one reading of a batch, by its index from 0
    #[arg(long, value_name = "INDEX")]
    reading: Option<usize>,
    /// Verify and show a reading of a sealed batch, from a file of `weft proof --path`
    #[arg(long, value_name = "FILE", conflicts_with = "reading")]
    path: Option<PathBuf>,
    /// Check that the proof has the digest of this file, from `weft post --digest`. For a folder,
    /// name each missing, changed and extra file
    #[arg(long, value_name = "FILE|FOLDER", conflicts_with_all = ["reading", "path"])]
    content: Option<PathBuf>,
    /// For a range proof: require that its span begins at or before this ledger time; for a
    /// report, the same of its period, with complete evidence
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// For a range proof: require that its span lasts until this ledger time; for a report, the
    /// same of its period
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// For a range proof or a report: require this address or label as the issuer
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// For a range proof or a report: require this stream
    #[arg(long, value_name = "NAME")]
    stream: Option<String>,
    /// For a range proof or a report: require that each reading is signed by its sensor: `any`, or
    /// its address
    #[arg(long, value_name = "ADDRESS")]
    sensor_signature: Option<String>,
    /// For a range proof: omit the readings
    #[arg(long)]
    summary: bool,
    /// For a report: require that its proof has each entry up to this ledger time
    #[arg(long, value_name = "TIME")]
    cut_off: Option<String>,
    /// Read the required times in this time zone, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = Intervals::parse_zone)]
    zone: Option<TimeZone>,
    /// For a report: also print the readings of its period
    #[arg(long, conflicts_with = "summary")]
    list: bool,
    #[command(flatten, next_help_heading = "Requirements for a report")]
    required: Box<Requirements>,
    #[command(flatten)]
    stamps: Box<StampArgs>,
}

pub(crate) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let name = args.file.display();
    let trust = committee_file::require(args.committee.as_deref())?;
    let bytes = weft_durable::read_file(&args.file)
        .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    let witness = &Witness::ask(&bytes, trust.genesis).await;
    if weft_report::file::is_html(&bytes) {
        return report_file::verify(&bytes, &trust, args, witness, output);
    }
    if args.required.is_used() || args.stamps.is_used() {
        return Err(Failure::new(Exit::NotProven, format!("{name} is no report"))
            .next("ask for a file of `weft proof STREAM --out FILE.html`"));
    }
    if args.cut_off.is_some() {
        return Err(Failure::new(Exit::NotProven, format!("{name} is no report"))
            .next("for a range proof, replace --cut-off by --until"));
    }
    if bytes.starts_with(&RangeProof::HEADER) {
        args.check_no_reading("a range proof")?;
        return range_file::verify(&bytes, args, witness, output);
    }
    let required = [&args.since, &args.until, &args.issuer, &args.stream, &args.sensor_signature];
    if required.into_iter().any(Option::is_some) {
        let cause = format!("{name} is no range proof, so it proves no span of a stream");
        return Err(Failure::new(Exit::NotProven, cause)
            .next("ask for a file of `weft proof STREAM --since TIME --until TIME`"));
    }
    if args.content.is_some()
        && (saved_agreement::is_agreement(&bytes) || TraceFile::is_file(&bytes))
    {
        return Err(
            Failure::usage(format!("{name} has no digests of files")).next("omit --content")
        );
    }
    if saved_agreement::is_agreement(&bytes) {
        args.check_no_reading("an agreement")?;
        return saved_agreement::verify(&args.file, &bytes, &trust, witness, output);
    }
    if TraceFile::is_file(&bytes) {
        args.check_no_reading("a trace file")?;
        return trace_file::verify(&args.file, &bytes, &trust, witness, output);
    }
    let whole = InclusionProof::from_bytes(&bytes)
        .map_err(|error| Failure::usage(format!("{name} is not a proof: {error}")))?;
    let verdict = whole.verify(&trust, &HostVerifier);
    let (proven, signers) = verdict.map_err(|error| {
        let next = if matches!(error, EpochProofError::Replaced { .. }) {
            "do not rely on the transaction, which may not exist on the recovered network".into()
        } else {
            committee_file::advice_for_invalid_proof(&trust)
        };
        Failure::new(Exit::NotProven, format!("invalid proof {name}: {error}")).next(next)
    })?;
    let linked = &whole.linked;
    let proof = &linked.proof;
    witness.require().map_err(|failure| explain_undone(failure, proof, &proven, trust.kind))?;
    let proven = &proven;
    let trust = &trust;
    if Authentic::executed(&proof.body, proven.outcome).is_none() {
        let cause = format!("{name} proves no statement of the issuer: {}", proven.outcome);
        return Err(Failure::new(Exit::Refused, cause)
            .next("do not rely on its content; any key can name any account"));
    }
    let sizes = &Sizes::of(proof, bytes.len());
    let payload = &proof.body.payload;
    let sealed = args.path.as_deref().map(|file| BatchReading::load(payload, file));
    let reading =
        args.reading.map(|place| BatchReading::of(payload, place)).or(sealed).transpose()?;
    let first = trust.config_for(&proof.certificate).unwrap_or(&trust.config).number;
    let later = linked.handovers.iter().filter(|one| one.config.number > first);
    let handovers = later.count();
    let reading = reading.as_ref();
    let member = whole.opening.as_ref();
    let shown = VerifiedProof { proof, proven, sizes, trust, handovers, reading, member };
    shown.print(signers, args.content.as_deref(), witness, output)
}

impl Args {
    fn range_check(&self) -> RangeCheck {
        let mut check = RangeCheck::default();
        check.committee.clone_from(&self.committee);
        check.since.clone_from(&self.since);
        check.until.clone_from(&self.until);
        check.zone.clone_from(&self.zone);
        check.issuer.clone_from(&self.issuer);
        check.stream.clone_from(&self.stream);
        check.sensor_signature.clone_from(&self.sensor_signature);
        check.owner.clone_from(&self.required.owner);
        check
    }

    fn check_no_reading(&self, kind: &str) -> Result<(), Failure> {
        if self.reading.is_none() && self.path.is_none() {
            return Ok(());
        }
        let cause = format!("{} is {kind}", self.file.display());
        Err(Failure::usage(cause).next("omit --reading and --path"))
    }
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
        let certificate = proof.certificate.to_bytes().len();
        let body = proof.body.to_bytes().len();
        Self { whole, certificate, body, seal }
    }
}

struct VerifiedProof<'a> {
    proof: &'a Proof,
    proven: &'a Proven,
    sizes: &'a Sizes,
    trust: &'a Trust,
    /// Number of verified handovers.
    handovers: usize,
    /// The reading that `--reading` selects.
    reading: Option<&'a BatchReading>,
    /// The place in its bundle, if the body is a member.
    member: Option<&'a Opening>,
}

impl VerifiedProof<'_> {
    /// Prints the statements, and the comparison with `content`.
    fn print(
        &self,
        signers: &NetworkConfig,
        content: Option<&Path>,
        witness: &Witness,
        output: Output,
    ) -> Result<(), Failure> {
        let mut value = self.value();
        let mut text = self.text(signers.committee.quorum()) + &self.trusted(signers);
        let outcome = self.proven.outcome;
        let committed = self.proof.record.time;
        let files = content
            .map(|path| Comparison::of_body(path, &self.proof.body, outcome, committed))
            .transpose()?;
        if let (Some(files), Some(fields)) = (&files, value.as_object_mut()) {
            fields.extend([
                ("ok".to_owned(), files.is_ok().into()),
                ("content".to_owned(), files.value()),
            ]);
            text += &files.text();
        }
        witness.show(output, &value, LABEL_WIDTH, || text)?;
        if outcome != Outcome::Applied {
            let cause = format!("the transaction took no effect: {outcome}");
            return Err(Failure::new(Exit::Refused, cause)
                .next("do not rely on its content; ask for the proof of one that was applied"));
        }
        files.iter().try_for_each(Comparison::require)
    }

    fn value(&self) -> serde_json::Value {
        let Self { proof, proven, sizes, trust, handovers, reading, member } = self;
        let kind = &trust.kind;
        let not_before = proven.not_before;
        let is_applied = proven.outcome == Outcome::Applied;
        json!({
            "ok": is_applied, "id": proven.tx.to_string(), "body": proven.body.to_string(),
            "issuer": proof.body.issuer.text(*kind), "sequence": proof.body.sequence.0,
            "time": proof.body.time.as_millis(),
            "said": describe_payload(&proof.body.payload, *kind),
            "outcome": proven.outcome.to_string(), "commit": proven.commit.0,
            "applied": is_applied, "member": member.map(Opening::index),
            "not_before": not_before.ok().map(Time::as_millis),
            "no_lower_bound": not_before.err().map(|why| why.to_string()),
            "not_after": proven.not_after.as_millis(), "signed": proven.signed,
            "commit_time": proof.record.time.as_millis(),
            "certified": proven.certified.index.0, "weight": proven.weight,
            "bytes": { "all": sizes.whole, "certificate": sizes.certificate, "body": sizes.body,
                "seal": sizes.seal },
            "reading": reading, "handovers": handovers,
            "trusted": { "epoch": trust.config.number, "since": trust.since.as_millis() },
        })
    }

    /// Age of the trusted committee, and the handovers from there to the config of the `signers`.
    fn trusted(&self, signers: &NetworkConfig) -> String {
        let Trust { config, since, .. } = self.trust;
        let age = span(now_ms().saturating_sub(since.as_millis()));
        let mut text = format!("trusted      committee of epoch {}, {age} old\n", config.number);
        if self.handovers > 0 {
            text += &format!(
                "handovers    {} to epoch {}; `weft committee save` stores a newer committee\n",
                self.handovers, signers.number
            );
        }
        text
    }

    fn text(&self, quorum: u64) -> String {
        let Self { proof, proven, sizes, trust: Trust { kind, .. }, reading, .. } = self;
        let mut one = reading.map(BatchReading::line).unwrap_or_default();
        one.extend(self.member.map(|member| {
            format!("member       {} of a bundle with {} members\n", member.index(), member.count())
        }));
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

/// A customer presents such a proof after a restore, and the seller must see the payment in it.
fn explain_undone(failure: Failure, proof: &Proof, proven: &Proven, kind: NetworkKind) -> Failure {
    let payload = &proof.body.payload;
    if proven.outcome != Outcome::Applied || payload.reading().is_some() {
        return failure;
    }
    let issuer = labelled(&proof.body.issuer.text(kind));
    let next = format!(
        "{}. In that history, which a restore can have undone, {issuer} has made {}",
        failure.next_step().unwrap_or_default(),
        describe_payload(payload, kind)
    );
    failure.next(next)
}

fn describe_payload(payload: &Payload, kind: NetworkKind) -> String {
    if let (Payload::AgreementCall(call), Some(data)) = (payload, payload.reading()) {
        let reading = describe_payload(&Payload::Data(data.clone()), kind);
        return format!("{reading}, reported to agreement {}", call.agreement);
    }
    match payload {
        Payload::Data(data) => {
            let stream = data.stream.as_str();
            let kind = if stream == FLEET_STREAM { "sealed" } else { "paid" };
            match (data.sealed_batch(), data.batch()) {
                (Some(batch), _) => format!(
                    "chunk {} of the {kind} stream {stream:?}, {} readings",
                    batch.chunk, batch.count
                ),
                (None, Some(chunk)) => {
                    format!("{} readings of stream {stream:?}", chunk.readings().len())
                }
                (None, None) => format!("a reading of stream {stream:?}: {}", printable(data)),
            }
        }
        Payload::Bundle(bundle) => format!("a bundle with {} members", bundle.members().len()),
        Payload::Transfer(transfer) => {
            let paid = transfer.outputs().iter();
            let paid = paid.map(|output| format!("{} to {}", output.amount, output.to.text(kind)));
            format!("a transfer: {}", paid.collect::<Vec<_>>().join(", "))
        }
        Payload::KeyRotate(rotation) => format!("a change to key {}", rotation.key.id()),
        Payload::Offer(offer) => {
            let stream = offer.stream.as_str();
            let unit = offer.unit.name();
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
        other => OtherPayload::of(other, kind).text().unwrap_or_else(|| "unknown".to_owned()),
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
