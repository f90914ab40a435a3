//! `weft proof`: downloads the proof of a transaction and its outcome, for offline verification.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde_json::json;
use tokio::time::sleep;
use weft_client::host::ClientError;
use weft_core::{codec::Encode as _, digest::TxId};

use crate::{committee_file, failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of a transaction or of its signed content (body): 64 hexadecimal digits
    id: TxId,
    /// File for the proof; `-` = standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Genesis or committee file that the verifier trusts; a newer committee gives a shorter proof
    #[arg(long, value_name = "FILE", conflicts_with = "trust")]
    committee: Option<PathBuf>,
    /// Epoch whose committee the verifier trusts; 0 = the genesis
    #[arg(long, value_name = "EPOCH", default_value_t = 0)]
    trust: u32,
    /// How long to wait for the signatures of the committee
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    patience: u64,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let trusted = args.committee.as_deref().map(committee_file::load).transpose()?;
    let trust = trusted.map_or(args.trust, |trusted| trusted.config.number);
    let until = Instant::now() + Duration::from_secs(args.patience);
    let is_early =
        |error: &ClientError| error.problem().is_some_and(|problem| problem.code == "not_final");
    let bytes = loop {
        match node.epoch_proof(args.id, trust).await {
            Ok(proof) => break proof.to_bytes(),
            Err(error) if is_early(&error) && Instant::now() < until => {
                sleep(Duration::from_millis(200)).await;
            }
            Err(error) => return Err(error.into()),
        }
    };
    if args.out.as_os_str() == "-" {
        return output.bytes(&bytes);
    }
    let file = args.out.display().to_string();
    fs::write(&args.out, &bytes)
        .map_err(|error| Failure::failed(format!("cannot write {file}: {error}")))?;
    let known = if trust == 0 { "GENESIS" } else { "COMMITTEE_FILE" };
    output.show(&json!({ "file": file, "bytes": bytes.len() }), || {
        format!(
            "wrote {} bytes to {file}; verify it with `weft verify {file} --committee {known}`",
            bytes.len()
        )
    })
}
