//! `weft agree`: agreements, whose module decides about deposits and devices by sensor data.
//!
//! The rules are in `weft-sdk`. The commands parse their arguments, and print.

mod build;
mod change;
mod demo;
mod propose;
mod reading_file;
mod report;
mod show;
mod stored_steps;
mod terms;
mod trial;
mod watch;

use weft_text::ids::parse_prefix;

use crate::{
    args::once::{Once, tracked},
    devices::SignerArgs,
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
#[command(mut_arg("key", |key| key.global(true)))]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    signer: SignerArgs,
}

impl Args {
    pub(crate) const fn is_watch(&self) -> bool {
        matches!(self.action, Action::Watch(_))
    }
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the templates
    Templates,
    /// Propose an agreement, and lock your deposit
    New(Box<Once<propose::Args>>),
    /// Run an agreement on old readings and let its time pass; posts nothing
    Try(Box<trial::Args>),
    /// Show a proposal, and accept it after a confirmation
    Accept(change::AcceptArgs),
    /// Withdraw your proposal before it is accepted; your deposit returns
    Cancel(AgreementId),
    /// Refuse a proposal that invites you; the deposit of the proposer returns
    Decline(AgreementId),
    /// Show parties, sources, terms, state and alerts of an agreement
    Show(show::ShowArgs),
    /// List the agreements that name an account
    List {
        /// Address or label [default: the account of the key]
        account: Option<String>,
    },
    /// Follow the steps of an agreement or of an account, and post them to a webhook
    Watch(watch::Args),
    /// As a sensor with its own key, send readings to an agreement
    Report(Box<report::ReportArgs>),
    /// Make a statement, such as `arrived`
    Say(change::SayArgs),
    /// Present readings that a source posted without naming the agreement
    Evidence(report::EvidenceArgs),
    /// As a party or an arbiter, vote to end an agreement
    Settle(change::SettleArgs),
    /// As a party, add to your deposit
    TopUp(Once<change::TopUpArgs>),
    /// As a tenant, decrypt the door code with the key that the landlord stated
    DoorCode(show::DoorCodeArgs),
    /// Download all steps with their proof, for `weft verify`
    Save(show::SaveArgs),
    /// Create or compile the Rust project of an own module
    Build(build::BuildArgs),
    /// Store a compiled module on the ledger
    Publish(build::PublishArgs),
    /// Play a cold-chain trip on `weft dev`
    Demo(demo::Args),
}

/// Argument that selects an agreement.
#[derive(Debug, clap::Args)]
struct AgreementId {
    /// Id of the agreement, or its first digits
    #[arg(value_parser = parse_prefix)]
    id: String,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    execute(args.action, &args.signer, output).await
}

async fn execute(action: Action, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    match action {
        Action::Templates => show::templates(output),
        Action::New(args) => {
            args.run(async |args| propose::run(&args, signer, output).await.map(drop)).await
        }
        Action::Try(args) => trial::run(&args, signer, output).await,
        Action::Accept(args) => tracked(change::accept(&args, signer, output)).await,
        Action::Cancel(id) | Action::Decline(id) => change::cancel(&id, signer, output).await,
        Action::Show(args) => show::show(&args, signer, output).await,
        Action::List { account } => show::list(account.as_deref(), signer, output).await,
        Action::Watch(args) => watch::run(&args, signer, output).await,
        Action::Report(args) => report::report(&args, signer, output).await,
        Action::Say(args) => tracked(change::say(&args, signer, output)).await,
        Action::Evidence(args) => report::evidence(&args, signer, output).await,
        Action::Settle(args) => change::settle(&args, signer, output).await,
        Action::TopUp(args) => {
            args.run(async |args| change::top_up(&args, signer, output).await).await
        }
        Action::DoorCode(args) => show::door_code(&args, signer, output).await,
        Action::Save(args) => show::save(&args, signer, output).await,
        Action::Build(args) => build::run(&args, output),
        Action::Publish(args) => build::publish(&args, signer, output).await,
        Action::Demo(args) => demo::run(&args, signer, output).await,
    }
}
