//! `weft device batch`: publishes a manufacturer batch, and writes the proof of each device.
//!
//! Invariant: the proofs are on disk before the batch is sent. They contain random salts, so no
//! later command could create them again.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, Encode as _},
    device::{Actions, BatchEntry, BatchProof, ManufacturerBatch, Rights, Scope},
    tx::{GrantIssuance, Payload},
};

use crate::{
    devices::{SignerArgs, parse_scope},
    failure::Failure,
    output::{Output, hex},
    text_file,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// CSV file with up to 65,536 lines, each beginning with the address of a device; a first line
    /// that begins with `address` is skipped
    file: PathBuf,
    /// Model of the devices, such as acme/t100
    #[arg(long, value_parser = parse_scope)]
    model: Scope,
    /// New CSV file with address and proof of each device, for `weft device claim --proof`
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(None, output).await?;
    let kind = session.ledger.kind;
    let entries = read_entries(&args.file, kind)?;
    let count = entries.len();
    let batch = ManufacturerBatch::new(entries).ok_or_else(|| {
        let cause = format!("{} has no address, or more than 65,536", args.file.display());
        Failure::usage(cause).next("write one address per line, and split a longer file")
    })?;
    let rights = Rights::new(batch.receiver(), Actions::MANUFACTURED, args.model.clone());
    let payload = Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }));
    let sealed = session.seal(|_| Ok(payload.clone())).await?;
    let grant = sealed.body.id();
    let lines = batch.proofs(grant);
    let lines =
        lines.map(|(device, proof)| format!("{},{}\n", device.text(kind), hex(&proof.to_bytes())));
    text_file::create(&args.out, &format!("address,proof\n{}", String::from_iter(lines)))?;
    let out = args.out.display().to_string();
    let applied = session.send(&sealed).await;
    let applied =
        applied.map_err(|failure| failure.during(format!("batch with the proofs in {out}")))?;
    let text = format!("{grant}, a batch of {count} {}, proofs in {out}", args.model);
    applied.show("published", &text, &[("grant", grant.to_string()), ("file", out)])
}

/// Reads at most one device more than a batch takes, and draws their salts.
fn read_entries(file: &Path, kind: NetworkKind) -> Result<Vec<BatchEntry>, Failure> {
    let (mut entries, mut seen) = (Vec::new(), BTreeSet::new());
    for (number, line) in (1..).zip(lines(file)?) {
        let line = line?;
        let text = line.split([',', ';']).next().unwrap_or_default();
        let text = text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\u{feff}'));
        if line.trim().is_empty() || (number == 1 && text.eq_ignore_ascii_case("address")) {
            continue;
        }
        let invalid = |cause: String| {
            Failure::usage(format!("{}, line {number}: {cause}", file.display()))
                .next("begin each line with the address of another device")
        };
        let device = Address::parse(text, kind).map_err(|error| invalid(error.to_string()))?;
        if !seen.insert(device) {
            return Err(invalid("the device is listed twice".to_owned()));
        }
        let mut salt = [0; 16];
        getrandom::fill(&mut salt)
            .map_err(|error| Failure::failed(format!("cannot get random bytes: {error}")))?;
        entries.push(BatchEntry { device, salt });
        if entries.len() > ManufacturerBatch::DEVICES_MAX {
            break;
        }
    }
    Ok(entries)
}

/// Reads the proof of the device at `address` from a file of this command.
pub(super) fn find_proof(file: &Path, address: &str) -> Result<BatchProof, Failure> {
    let missing = |what: &str| {
        Failure::usage(format!("{} has {what} proof for device {address}", file.display()))
            .next("ask the manufacturer for the line of this device, or omit --proof")
    };
    for line in lines(file)? {
        if let Some((_, digits)) = line?.trim().split_once(',').filter(|(of, _)| *of == address) {
            let bytes = HEXLOWER.decode(digits.as_bytes()).unwrap_or_default();
            return BatchProof::from_bytes(&bytes).map_err(|_| missing("a damaged"));
        }
    }
    Err(missing("no"))
}

fn lines(file: &Path) -> Result<impl Iterator<Item = Result<String, Failure>>, Failure> {
    let unreadable = |error| Failure::usage(format!("cannot read {}: {error}", file.display()));
    let opened = File::open(file).map_err(unreadable)?;
    Ok(BufReader::new(opened).lines().map(move |line| line.map_err(unreadable)))
}
