//! `weft firmware manifest` and `provision`: the files with which a device checks a release.
//!
//! Invariant: `manifest` writes only a verified proof, and replaces only another manifest.

use std::{
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_client::offline::{Manifest, ReleaseName};
use weft_core::{codec::Encode as _, keys::HostVerifier};
use weft_sdk::{
    account::is_taken,
    devices::await_proof,
    files::{committee_file, text_file},
    text::minute,
};

use super::{ManufacturerArgs, image::Image};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Bytes of a manifest that are read. A handover of 100 validators takes 320 kB.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Model and version
    release: ReleaseName,
    /// File with the published firmware
    image: PathBuf,
    /// Genesis or committee file that the devices trust; the manifest gets all later handovers
    #[arg(long, value_name = "FILE")]
    committee: PathBuf,
    /// New file, or a manifest to replace
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    source: ManufacturerArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct ProvisionArgs {
    /// Genesis file, or a file of `weft committee save`
    #[arg(long, value_name = "FILE")]
    committee: PathBuf,
    /// New file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let Args { release, out, .. } = args;
    if is_taken(out) && Manifest::from_bytes(&read(out)?).is_err() {
        let cause = format!("{} exists, and is no manifest", out.display());
        return Err(Failure::usage(cause).next("select a new file"));
    }
    let mut trust = committee_file::load(&args.committee)?;
    let image = Image::read(&args.image)?;
    let (ledger, manufacturer) = args.source.read(output).await?;
    let parts = image.parts();
    let grants = super::grants_of(&ledger, manufacturer, release).await?;
    let root = parts.root();
    let grant = grants.iter().find(|grant| grant.rights.terms == root).ok_or_else(|| {
        let cause = format!("{} is not the image of {release}", args.image.display());
        Failure::usage(cause).next("select the file that was published")
    })?;
    let proof = await_proof(async || ledger.node.grant_proof(grant.id).await).await?;
    let mut handovers = Vec::new();
    ledger.node.follow_handovers(&mut trust, |one| handovers.push(one.clone())).await?;
    let state = proof.verify(&trust.config.committee, trust.network(), &HostVerifier);
    let state = state.map_err(|error| invalid(&error.to_string()))?;
    let proven = state.grant(&grant.id).filter(|proven| proven.giver == manufacturer);
    if proven.is_none_or(|proven| proven.rights != grant.rights) {
        return Err(invalid("the proof does not contain the release"));
    }
    let commit = state.commit.0;
    let time = state.time;
    let count = handovers.len();
    let bytes = Manifest { grant: grant.id, parts, handovers, proof }.to_bytes();
    if count > Manifest::HANDOVERS_MAX || bytes.len() as u64 > FILE_BYTES_MAX {
        let cause = format!("{count} handovers are too many for a manifest");
        return Err(Failure::usage(cause).next("select a newer committee file"));
    }
    text_file::replace(out, &bytes)?;
    let file = out.display().to_string();
    let length = bytes.len();
    let value = json!({
        "release": release.to_string(), "file": file, "bytes": length, "handovers": count,
        "commit": commit, "time": time.as_millis(),
    });
    output.show(&value, || {
        let time = minute(time);
        format!("saved      manifest of {release} in {file}, {length} bytes, state of {time}")
    })
}

fn invalid(cause: &str) -> Failure {
    Failure::new(Exit::NotProven, cause).next("check the committee file, or ask another node")
}

pub(super) fn provision(args: &ProvisionArgs, output: Output) -> Result<(), Failure> {
    let trust = committee_file::load(&args.committee)?;
    text_file::create(&args.out, &trust.to_bytes())?;
    let file = args.out.display().to_string();
    let epoch = trust.config.number;
    let value = json!({ "file": file, "epoch": epoch, "genesis": trust.genesis.to_string() });
    output.show(&value, || format!("saved      committee of epoch {epoch} in {file}"))
}

/// Reads the bytes of a manifest.
pub(super) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?;
    Ok(bytes)
}
