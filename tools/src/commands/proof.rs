//! `weft proof`: downloads the proof of a transaction and its outcome, for offline verification.

use std::{fs, path::PathBuf, time::Duration};

use serde_json::json;
use weft_client::host::content::history::HistoryPosition;
use weft_job::{ProofQuery, Task};
use weft_sdk::{files::committee_file, ids::ShortId, query::proof};

use crate::{
    data::{self, RemoteArgs},
    failure::Failure,
    output::Output,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of a transaction or of its signed content (body); the first digits suffice for a final
    /// transaction
    #[arg(required_unless_present = "history", conflicts_with = "history")]
    id: Option<ShortId>,
    /// File for the proof; `-` = standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Genesis or committee file that the verifier trusts; a newer committee gives a shorter proof
    #[arg(long, value_name = "FILE", conflicts_with = "trust")]
    committee: Option<PathBuf>,
    /// Epoch whose committee the verifier trusts; 0 = the genesis [default: that of `weft
    /// committee trust`, or else 0]
    #[arg(long, value_name = "EPOCH")]
    trust: Option<u32>,
    /// How long to wait for the signatures of the committee
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    patience: u64,
    /// Build the proof from the tables of `weft export --to`, in place of a node
    #[arg(long, value_name = "URL", requires = "at")]
    history: Option<String>,
    /// Position of the transaction: the columns commit and leaf of the tables
    #[arg(long, value_name = "COMMIT.LEAF", requires = "history")]
    at: Option<HistoryPosition>,
    /// Also prove this reading of a sealed batch: the column item
    #[arg(long, value_name = "INDEX", requires_all = ["history", "path"])]
    item: Option<u16>,
    /// File for that reading and its Merkle path, for `weft verify --path`
    #[arg(long, value_name = "FILE", requires = "item")]
    path: Option<PathBuf>,
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(flatten)]
    target: Target,
}

impl Args {
    async fn trusted_epoch(&self) -> Result<u32, Failure> {
        let trusted = match (self.trust, &self.history) {
            (Some(epoch), _) => return Ok(epoch),
            (None, Some(_)) => {
                let file = self.committee.clone().or_else(committee_file::saved);
                file.as_deref().map(committee_file::load).transpose()?
            }
            (None, None) => {
                committee_file::select(&self.target.client()?, self.committee.as_deref()).await?
            }
        };
        Ok(trusted.map_or(0, |trusted| trusted.config.number))
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let trust = args.trusted_epoch().await?;
    let id = match (args.id, args.history.zip(args.at)) {
        (_, Some((url, at))) => {
            let history = args.remote.remote(&url, &args.target)?;
            let (out, item) = (args.out, args.item.zip(args.path));
            let query = ProofQuery { history, position: at.0, trust, out, item };
            return data::run(Task::Proof(query), output);
        }
        (id, None) => id.expect("the parser requires an id or a history"),
    };
    let patience = Duration::from_secs(args.patience);
    let bytes = proof::download(&args.target.client()?, &id, trust, patience).await?;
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
