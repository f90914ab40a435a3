//! `weft grant`: requests, gives, lists and revokes access rights to devices.

mod advice;
mod give;
mod read;
mod receipts;
mod token;

use std::path::Path;

use weft_core::address::Address;
use weft_sdk::{devices::Ledger, grants, ids::ShortId};

use crate::{
    args::once::Once,
    devices::{RegistryArgs, SignerArgs, revoke, view},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Ask the owner of a device for access; the request closes after 30 days
    Request(Once<give::RequestArgs>),
    /// Approve a request
    Approve(give::ApproveArgs),
    /// Give access to a device without a request
    Create(Once<give::CreateArgs>),
    /// List the grants and requests from and to your account
    List(SignerArgs),
    /// End grants, or reject or withdraw requests; their bonds return
    Revoke {
        /// Ids of the grants
        #[arg(required = true, value_name = "ID")]
        grants: Vec<ShortId>,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Get a reader token for a grant from a node, or for private streams from a gateway
    Token(token::Args),
    /// Read or follow a private stream by chunks; `weft read` and `weft export` select by time
    Read(read::Args),
    /// Show who read the private streams of your device, and prove it against the ledger
    Receipts(receipts::Args),
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let registry = args.registry.devices.as_path();
    match args.action {
        Action::Request(args) => {
            args.run(async |args| give::request(registry, args, output).await).await
        }
        Action::Approve(args) => give::approve(registry, args, output).await,
        Action::Create(args) => {
            args.run(async |args| give::create(registry, args, output).await).await
        }
        Action::Read(args) => read::run(registry, args, output).await,
        Action::Receipts(args) => receipts::run(registry, args, output).await,
        Action::List(signer) => list(registry, &signer, output).await,
        Action::Revoke { grants, signer } => {
            let mut session = signer.open(None, output).await?;
            let ids = grants::find_all(&session.ledger, &grants).await?;
            revoke(&mut session, ids, output).await
        }
        Action::Token(args) => token::run(registry, args, output).await,
    }
}

/// Resolves a device, also by its name before a sale: an earlier owner keeps its access receipts.
async fn known_device(ledger: &Ledger, text: &str) -> Result<Address, Failure> {
    Ok(ledger.account(ledger.names.address(text).unwrap_or(text)).await?)
}

async fn list(registry: &Path, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let ledger = signer.read(Some(registry), output).await?;
    let own = signer.address()?;
    let grants = grants::list(&ledger, own).await?;
    if grants.is_empty() {
        output.note(&format!("no grants or requests from or to {}", own.text(ledger.kind)));
    }
    grants.iter().try_for_each(|info| view::show_grant(&ledger, info, output))
}
