//! `weft trace`: records events of goods, shares them with partners, and traces an item.
//!
//! ```text
//! capture, withdraw   send events; input: reads a file; sheet: converts its rows
//! preview             the events of a capture that are new, known or withdrawn
//! show                the trace; sensors: its logger readings; recall: its recall list
//! partners            share and follow, at the machine of the gateway
//! company             the connection to the gateway
//! ```

mod capture;
mod company;
mod input;
mod partners;
mod preview;
mod recall;
mod sensors;
mod sheet;
mod show;
mod withdraw;

use weft_registry::DeviceName;

use self::company::CompanyArgs;
use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
#[command(subcommand_negates_reqs = true)]
#[command(after_help = "`weft device new NAME --company` creates a company.")]
pub(crate) struct Args {
    /// Lot code, serial number or container; also as (01)..(10).., EPC URN or Digital Link
    #[arg(required = true, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    item: Option<String>,
    #[command(flatten)]
    show: show::ShowArgs,
    #[command(flatten)]
    company: CompanyArgs,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Store the events of spreadsheets (CSV) and EPCIS documents (JSON)
    Capture(capture::Args),
    /// Declare an event of your company as wrong, also to the partners that have it
    #[command(after_help = "`weft trace capture FILE --withdraw` withdraws all events of a file.")]
    Withdraw(withdraw::Args),
    /// Add a partner, which then reads the events that you capture for it
    Share(partners::ShareArgs),
    /// Let your gateway receive the events that another company shares
    Follow(partners::FollowArgs),
    /// End the following of another company; the received events stay
    Unfollow {
        /// Name of your company
        company: DeviceName,
        /// Your name for the other company
        source: DeviceName,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let own = &args.company;
    let registry = || own.registry.open(own.target.ca.as_deref(), output);
    match (args.item, args.action) {
        (Some(item), None) => show::run(own, &item, &args.show, output).await,
        (None, Some(Action::Capture(args))) => capture::run(own, &args, output).await,
        (None, Some(Action::Withdraw(args))) => withdraw::run(own, &args, output).await,
        (None, Some(Action::Share(args))) => partners::share(&registry()?, &args, output).await,
        (None, Some(Action::Follow(args))) => {
            partners::follow(&registry()?, &own.target, &args, output).await
        }
        (None, Some(Action::Unfollow { company, source })) => {
            partners::unfollow(&registry()?, &company, &source, output).await
        }
        _ => {
            Err(Failure::usage("expected either an item or a command")
                .next("see `weft help trace`"))
        }
    }
}
