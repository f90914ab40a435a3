//! `weft device`: manages the registry of a gateway, and claimed devices on the ledger.
//!
//! A change applies at a running gateway when its command ends. The commands for the registry need
//! no node.

mod change;
mod correct;
mod entry;
mod import;
mod list;
mod owner;
mod pairing;
mod private;
mod report;
mod rights;
mod show;

use std::path::PathBuf;

use clap::Subcommand;
use weft_registry::DeviceName;
use weft_sdk::{Client, Error, Notes, devices::registry::RegistryAccess};
use weft_text::labels;

use crate::{args::once::tracked, devices::ManageArgs, failure::Failure, output::Output};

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
    /// At a site: add the devices of a CSV file, and write their tokens to a file
    Import(import::Args),
    /// Make a device private or public; change its quota; change or show its time field and topics
    Set(entry::SetArgs),
    /// Change the name that lists show; token, topics and streams stay
    Rename(correct::RenameArgs),
    /// Disable and hide a device, and end its token; its readings stay
    Remove {
        /// Name of the device
        name: String,
    },
    /// List your devices with their state; with --gateway also their last message
    List(list::Args),
    /// Enable a device, or bring back a removed one; a claimed device also on the ledger
    #[command(alias = "enable")]
    On(change::SwitchArgs),
    /// Disable a device; a claimed device also on the ledger
    #[command(alias = "disable")]
    Off {
        #[command(flatten)]
        device: change::SwitchArgs,
        /// For a claimed device: the reason; only a new key enables a stolen or compromised device
        #[arg(long, value_enum)]
        reason: Option<change::Reason>,
    },
    /// Replace the token of a device; the old token becomes invalid
    Token {
        /// Name of the device
        name: String,
    },
    /// At a site: list the sales, tokens and shares of a device, or extend earlier ones to it
    Rights(rights::Args),
    /// Show or change the endpoint at which the gateway serves the readers of private devices
    Endpoint(private::EndpointArgs),
    /// Show or set the time for which the gateway keeps the readings of a private device
    Retention(private::RetentionArgs),
    /// Erase the readings of a private device in a span of time, for good
    Erase(private::EraseArgs),
    /// Send the readings of a stream to an agreement, until the agreement ends
    Report(report::Args),
    /// Let new hardware continue the streams of a device, with a new token and key
    Replace(change::ReplaceArgs),
    /// Publish the name of a claimed device, so that others can write OWNER/NAME
    Name(change::NameArgs),
    /// Become the first owner of a device; add --plain for a sensor without a key
    Claim(pairing::ClaimArgs),
    /// On a device: enter pairing mode, and sign one claim or presence check
    Pair(pairing::PairArgs),
    /// On a claimed device: prove its key to a gateway that admits its owner, and get a token
    Login(pairing::LoginArgs),
    /// Check that the device whose button you press has the key of its label
    Presence(pairing::PresenceArgs),
    /// Show a device, with owner and manufacturer if it is claimed; or list your claimed devices
    Show(show::ShowArgs),
    /// List the changes of a claimed device
    History(show::HistoryArgs),
    /// Replace the key of a claimed device; enables a stolen or bought device
    Key(owner::KeyArgs),
    /// Offer a device for sale
    Sell(owner::SellArgs),
    /// Buy a device: payment, ownership and key change in one transaction
    Buy(owner::BuyArgs),
    /// End a device for good; its owner gets its balance and its bond
    Retire(change::RetireArgs),
    /// Publish the addresses of manufactured devices, and write a proof for each
    Batch(owner::BatchArgs),
}

impl Action {
    /// The argument that selects an existing device.
    const fn device_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Set(entry::SetArgs { name, .. })
            | Self::Rename(correct::RenameArgs { name, .. })
            | Self::Remove { name }
            | Self::Rights(rights::Args { name, .. })
            | Self::Token { name }
            | Self::On(change::SwitchArgs { name, .. })
            | Self::Off { device: change::SwitchArgs { name, .. }, .. }
            | Self::Retention(private::RetentionArgs { name, .. })
            | Self::Erase(private::EraseArgs { target: name, .. })
            | Self::Replace(change::ReplaceArgs { name, .. }) => Some(name),
            Self::Name(change::NameArgs { device, .. })
            | Self::History(show::HistoryArgs { device, .. })
            | Self::Key(owner::KeyArgs { device, .. })
            | Self::Sell(owner::SellArgs { device, .. })
            | Self::Retire(change::RetireArgs { device, .. }) => Some(device),
            Self::Show(args) => args.device.as_mut(),
            _ => None,
        }
    }

    /// Replaces the shown name of a device by its name.
    async fn resolve_shown_name(&mut self, client: &Client) -> Result<(), Failure> {
        let has_stream = matches!(self, Self::Erase(_));
        let Some(text) = self.device_mut() else { return Ok(()) };
        let end = if has_stream { text.find('/') } else { None };
        let (shown, stream) = text.split_at(end.unwrap_or(text.len()));
        if let Some(name) = device_shown_as(client, shown).await? {
            *text = format!("{name}{stream}");
        }
        Ok(())
    }
}

/// The registry file or the URL of the gateway, for the text of an operation.
fn gateway_location(client: &Client) -> Result<PathBuf, Error> {
    // That operation explains the selection.
    Ok(RegistryAccess::open(client.settings(), Notes::NONE)?.location().to_owned())
}

/// The name of the device that is shown as `text`; `None` for a name, a label or an address,
/// and for a gateway that cannot be read, which the next operation reports.
async fn device_shown_as(client: &Client, text: &str) -> Result<Option<DeviceName>, Error> {
    if !matches!(labels::find(text), Ok(None)) {
        return Ok(None);
    }
    let Ok(registry) = RegistryAccess::open(client.settings(), Notes::NONE) else {
        return Ok(None);
    };
    let mut names = registry.shown_as(text).await.unwrap_or_default();
    if let [first, second, ..] = names.as_slice() {
        let cause = format!("{text:?} is ambiguous: {first} and {second} are shown so");
        return Err(Error::usage(cause).next("write the name of the device"));
    }
    Ok(names.pop())
}

fn parse_name(text: &str) -> Result<DeviceName, Failure> {
    text.parse().map_err(|error| {
        Failure::usage(format!("no device is shown as {text:?}; {error}"))
            .next("list the devices with `weft device list`")
    })
}

pub(crate) async fn run(mut args: Args, output: Output) -> Result<(), Failure> {
    let gateway = &args.registry;
    let client = || gateway.client(args.ca.as_deref(), output);
    let registry = || gateway.open(args.ca.as_deref(), output);
    // A command that needs this client reports its failure.
    if let Ok(client) = client() {
        args.action.resolve_shown_name(&client).await?;
    }
    match args.action {
        Action::List(args) => list::run(gateway, args, output).await,
        Action::New(args) => entry::add(gateway, args, output).await,
        Action::Import(args) => import::run(&client()?, args, output.of_change()).await,
        Action::Set(args) => match args.privacy() {
            Some(_) => entry::set(&args.signer.managing(gateway, output)?, args, output).await,
            None => entry::set(&client()?, args, output).await,
        },
        Action::Rename(args) => correct::rename(&client()?, args, output).await,
        Action::Remove { name } => correct::remove(&client()?, &name, output).await,
        Action::Name(args) => change::name(gateway, args, output).await,
        Action::Replace(args) => change::replace(gateway, args, output).await,
        Action::On(args) => change::on(gateway, args, output).await,
        Action::Off { device, reason } => change::off(gateway, device, reason, output).await,
        Action::Token { name } => {
            let client = client()?;
            let location = gateway_location(&client)?;
            let token = client.replace_device_token(parse_name(&name)?.as_str()).await?;
            entry::show_token(&client, &location, &token, output).await
        }
        Action::Rights(args) => rights::run(&client()?, args, output).await,
        Action::Endpoint(args) => private::endpoint(gateway, &args, output).await,
        Action::Retention(args) => private::retention(&client()?, args, output).await,
        Action::Erase(args) => private::erase(&client()?, args, output).await,
        Action::Report(args) => report::run(&registry()?, args, output).await,
        Action::Claim(args) => pairing::claim(gateway, args, output).await,
        Action::Pair(args) => pairing::pair(args, output).await,
        Action::Login(args) => pairing::login(args, output).await,
        Action::Presence(args) => pairing::presence(&registry()?, args, output).await,
        Action::Show(args) => show::show(client, &registry()?, args, output).await,
        Action::History(args) => show::history(&registry()?, args, output).await,
        Action::Key(args) => owner::key(&registry()?, args, output).await,
        Action::Sell(args) => owner::sell(gateway, &registry()?, args, output).await,
        Action::Buy(args) => tracked(owner::buy(&registry()?, args, output)).await,
        Action::Retire(args) => change::retire(gateway, args, output).await,
        Action::Batch(args) => owner::batch(args, output).await,
    }
}
