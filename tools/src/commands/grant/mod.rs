//! `weft grant`: requests, gives, lists and revokes access rights to devices.

mod access;
mod give;

use weft_text::ids::ShortId;

use crate::{
    args::once::Once,
    devices::{RegistryArgs, SignerArgs},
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
    Token(access::TokenArgs),
    /// Read or follow a private stream by chunks; `weft read` and `weft export` select by time
    Read(access::ReadArgs),
    /// Show who read the private streams of your device, and prove it against the ledger
    Receipts(access::ReceiptsArgs),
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
        Action::Read(args) => access::read(registry, args, output).await,
        Action::Receipts(args) => access::receipts(registry, args, output).await,
        Action::List(signer) => access::list(registry, &signer, output).await,
        Action::Revoke { grants, signer } => {
            let client = signer.client(output)?;
            client.internal().revoke(&grants, |applied, id| output.revoked(applied, id)).await
        }
        Action::Token(args) => access::token(registry, args, output).await,
    }
}
