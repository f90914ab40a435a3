//! `weft device`: manages the registry of a gateway, and claimed devices on the ledger.
//!
//! A change applies at a running gateway when its command ends. The commands for the registry need
//! no node.

mod batch;
mod claim;
mod company;
mod endpoint;
mod entry;
mod erase;
mod history;
mod input;
mod list;
mod login;
mod name;
mod owner;
mod pair;
mod pairing;
mod presence;
mod replace;
mod report;
mod retire;
mod show;
mod switch;

use std::path::PathBuf;

use clap::Subcommand;
use weft_gateway::device::DeviceName;
use weft_sdk::devices::manage::replace_token;

use crate::{devices::ManageArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    registry: ManageArgs,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, global = true, value_name = "FILE", env = "WEFT_CA_FILE")]
    ca: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a device and print its token, its password for MQTT, HTTP and CoAP
    New(entry::NewArgs),
    /// Change or show the time field, topic rules and reply of a device
    Set(input::SetArgs),
    /// List your devices with their state; with --gateway also their last message
    List(list::Args),
    /// Enable a device; a claimed device also on the ledger
    #[command(alias = "enable")]
    On(switch::Args),
    /// Disable a device; a claimed device also on the ledger
    #[command(alias = "disable")]
    Off {
        #[command(flatten)]
        device: switch::Args,
        /// For a claimed device: the reason; only a new key enables a stolen or compromised device
        #[arg(long, value_enum)]
        reason: Option<switch::Reason>,
    },
    /// Replace the token of a device; the old token becomes invalid
    Token {
        /// Name of the device
        name: DeviceName,
    },
    /// Show or change the endpoint at which the gateway serves the readers of private devices
    Endpoint(endpoint::Args),
    /// Show or set the time for which the gateway keeps the readings of a private device
    Retention(erase::RetentionArgs),
    /// Erase the readings of a private device in a span of time, for good
    Erase(erase::EraseArgs),
    /// Send the readings of a stream to an agreement, until the agreement ends
    Report(report::Args),
    /// Let new hardware continue the streams of a device, with a new token and key
    Replace(replace::Args),
    /// Publish the name of a claimed device, so that others can write OWNER/NAME
    Name(name::Args),
    /// Become the first owner of a device; add --plain for a sensor without a key
    Claim(claim::Args),
    /// On a device: enter pairing mode, and sign one claim or presence check
    Pair(pair::Args),
    /// On a claimed device: prove its key to a gateway that admits its owner, and get a token
    Login(login::Args),
    /// Check that the device whose button you press has the key of its label
    Presence(presence::Args),
    /// Show owner, state and manufacturer of a claimed device, or list your devices
    Show(show::Args),
    /// List the changes of a claimed device
    History(history::Args),
    /// Replace the key of a claimed device; enables a stolen or bought device
    Key(owner::KeyArgs),
    /// Offer a device for sale
    Sell(owner::SellArgs),
    /// Buy a device: payment, ownership and key change in one transaction
    Buy(owner::BuyArgs),
    /// End a device for good; its owner gets its balance and its bond
    Retire(retire::Args),
    /// Publish the addresses of manufactured devices, and write a proof for each
    Batch(batch::Args),
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let registry = || args.registry.open(args.ca.as_deref(), output);
    match args.action {
        Action::List(args) => list::run(&registry()?, args, output).await,
        Action::New(args) => entry::add(&registry()?, args, output).await,
        Action::Set(args) => input::set(&registry()?, args, output).await,
        Action::Name(args) => name::run(&registry()?, args, output).await,
        Action::Replace(args) => replace::run(&registry()?, args, output).await,
        Action::On(args) => switch::on(&registry()?, args, output).await,
        Action::Off { device, reason } => switch::off(&registry()?, device, reason, output).await,
        Action::Token { name } => {
            let registry = registry()?;
            entry::show_token(&registry, &replace_token(&registry, &name).await?, None, output)
        }
        Action::Endpoint(args) => endpoint::run(&registry()?, &args, output).await,
        Action::Retention(args) => erase::retention(&registry()?, args, output).await,
        Action::Erase(args) => erase::erase(&registry()?, args, output).await,
        Action::Report(args) => report::run(&registry()?, args, output).await,
        Action::Claim(args) => claim::run(&registry()?, args, output).await,
        Action::Pair(args) => pair::run(args, output).await,
        Action::Login(args) => login::run(args, output).await,
        Action::Presence(args) => presence::run(&registry()?, args, output).await,
        Action::Show(args) => show::run(&registry()?, args, output).await,
        Action::History(args) => history::run(&registry()?, args, output).await,
        Action::Key(args) => owner::key(&registry()?, args, output).await,
        Action::Sell(args) => owner::sell(&registry()?, args, output).await,
        Action::Buy(args) => owner::buy(&registry()?, args, output).await,
        Action::Retire(args) => retire::run(&registry()?, args, output).await,
        Action::Batch(args) => batch::run(args, output).await,
    }
}
