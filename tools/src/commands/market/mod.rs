//! `weft market`: commands to sell and buy paid streams.
//!
//! Each command has its own file. The records of sellers and buyers are in the folder of their
//! account, by stream and by offer, so a repeated command resumes after a crash.
//!
//! Invariant: all runs of a buyer together spend at most `--max` on an offer.

mod bill;
mod buy;
mod channels;
mod credits;
mod offers;
mod pattern;
mod proofs;
mod revenue;
mod sale_events;
mod sales;
mod sell;
mod subscribe;

use clap::Subcommand;
use weft_core::{market::terms::WITHDRAW_DELAY, units::Amount};
use weft_trade::buy::ChannelSettings;

use crate::{
    args::{
        market::ContextArgs,
        once::{Once, tracked},
    },
    failure::Failure,
    output::Output,
};

/// Last paragraph of `weft market --help`.
const AFTER_HELP: &str = "\
A buyer pays from a channel: a deposit for one seller, which `buy` opens. Readings are delivered and
paid in chunks. All amounts are in base units, the smallest amount.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

impl Args {
    pub(crate) const fn is_purchase(&self) -> bool {
        matches!(self.command, Command::Buy(_) | Command::Subscribe(_))
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Seller: sell private streams, standard input, a CSV file, or this machine's telemetry
    Sell(Box<sell::Args>),
    /// Seller: list the streams that your site sells
    Sales(sales::Args),
    /// Seller: end an offer; its bond returns, and its running seller stops
    End(offers::EndArgs),
    /// Seller: create, renew or end the token with which a payment provider credits customers
    Hook(credits::HookArgs),
    /// Seller: list the top-ups that wait for you, decide them, or replay a provider's list
    Credits(credits::Args),
    /// Search the offers by words, unit and area, also of several shops
    List(offers::ListArgs),
    /// Buyer: show free sample readings of an offer
    Sample(buy::SampleArgs),
    /// Buyer: buy a stream or a period, and print each reading as a JSON line
    Buy(buy::Args),
    /// Buyer: buy all streams of a seller with a pattern, within a budget per month
    Subscribe(subscribe::Args),
    /// List the payment channels of an account, as buyer and as seller
    Channels(channels::ListArgs),
    /// List purchases and sales by month, partner and stream, with quantities and prices
    Bill(bill::Args),
    /// Buyer: save and check the proofs of your top-ups and payments at a shop
    Proofs(proofs::Args),
    /// Seller: show the revenue of an account from its channels, and unclaimed payments
    Revenue(revenue::Args),
    /// Seller: collect the payments of buyers; `sell` does this by itself while it runs
    Claim(channels::ClaimArgs),
    /// Seller: close a channel, which collects its payments and refunds the rest to the buyer
    Close(channels::CloseArgs),
    #[command(about = withdraw_about())]
    Withdraw(channels::WithdrawArgs),
    /// Buyer: increase the deposit of a channel
    TopUp(Once<channels::TopUpArgs>),
}

/// Description of `withdraw`, with the delay for channels that `buy` opens.
fn withdraw_about() -> String {
    let grace = ChannelSettings::of(Amount(0)).grace.as_secs();
    let hours = (WITHDRAW_DELAY.as_millis() / 1_000 + grace) / 3_600;
    format!(
        "Buyer: end a channel; its rest returns at once if its offer is served, or in {hours} hours"
    )
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.command {
        Command::Sell(args) => sell::run(*args, output).await,
        Command::Sales(args) => sales::run(args, output).await,
        Command::End(args) => offers::end(args, output).await,
        Command::Hook(args) => credits::hook(args, output).await,
        Command::Credits(args) => credits::run(args, output).await,
        Command::Proofs(args) => proofs::run(args, output).await,
        Command::List(args) => offers::list(args, output).await,
        Command::Sample(args) => buy::sample(args, output).await,
        Command::Buy(args) if args.quote => buy::run(args, output).await,
        Command::Buy(args) => {
            keeping_proofs(args.context.clone(), buy::run(args, output), output).await
        }
        Command::Subscribe(args) => subscribe::run(args, output).await,
        Command::Channels(args) => channels::list(args, output).await,
        Command::Bill(args) => bill::run(args, output).await,
        Command::Revenue(args) => revenue::run(args, output).await,
        Command::Claim(args) => tracked(channels::claim(args, output)).await,
        Command::Close(args) => tracked(channels::close(args, output)).await,
        Command::Withdraw(args) => tracked(channels::withdraw(args, output)).await,
        Command::TopUp(args) => args.run(async |args| channels::top_up(args, output).await).await,
    }
}

async fn keeping_proofs(
    context: ContextArgs,
    purchase: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<(), Failure> {
    context.client(output)?.internal().keeping_proofs(context.dir(), purchase).await
}
