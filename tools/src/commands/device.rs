//! `weft device`: manages the registry of a gateway, and claimed devices on the ledger.
//!
//! A running gateway applies changes of its registry within two seconds and disconnects disabled
//! devices. The commands for the registry need no node.
//!
//! Invariant: a token is printed once, when it is created. The file holds only its hash.

mod batch;
mod claim;
mod list;
mod login;
mod owner;
mod pair;
mod pairing;
mod presence;
mod report;
mod show;
mod switch;

use std::{fs, path::Path};

use clap::Subcommand;
use weft_gateway::device::{Device, DeviceName, Quota, Registrar};

use crate::{
    devices::{
        input::{self, InputArgs},
        names::{DEV_REGISTRY, RegistryArgs},
        private::{self, Credential},
    },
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

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a device and print its token, its password for MQTT, HTTP and CoAP
    New {
        /// Name: 1 to 48 letters, digits or characters of `._-:@`
        name: DeviceName,
        /// Batch readings: post up to 256 readings of a stream, or those of ten seconds, as one
        /// transaction
        #[arg(long)]
        batch: bool,
        /// Maximum number of messages per day [default: 200000]
        #[arg(long, value_name = "COUNT")]
        messages: Option<u64>,
        /// Maximum number of bytes per day [default: 67108864]
        #[arg(long, value_name = "BYTES")]
        bytes: Option<u64>,
        /// Maximum proof of work that the gateway spends per day, in hash attempts: about 4096 per
        /// transaction on a `weft dev` network [default: 8589934592]
        #[arg(long, value_name = "TRIES")]
        work: Option<u64>,
        #[command(flatten)]
        private: private::Args,
        #[command(flatten)]
        input: InputArgs,
    },
    /// Change or show the time field, topic rules and reply of a device
    Set(input::SetArgs),
    /// List the devices; with --gateway also the time of their last message
    List(list::Args),
    /// Enable a device; a claimed device also on the ledger
    On(switch::Args),
    /// Disable a device: disconnects it within seconds; accepted messages are kept. A claimed
    /// device is also disabled on the ledger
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
    /// Send the readings of a stream to an agreement, until the agreement ends
    Report(report::Args),
    /// Become the first owner of a device that has a key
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
    History(show::HistoryArgs),
    /// Replace the key of a claimed device; enables a stolen or bought device
    Key(owner::KeyArgs),
    /// Offer a device for sale
    Sell(owner::SellArgs),
    /// Buy a device: payment, ownership and key change in one transaction
    Buy(owner::BuyArgs),
    /// End a device for good; its owner gets its balance and its bond
    Retire(owner::RetireArgs),
    /// Publish the addresses of manufactured devices, and write a proof for each
    Batch(batch::Args),
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let (file, action) = (args.registry.devices, args.action);
    match action {
        Action::List(args) => list::run(&file, args, output).await,
        Action::New { name, batch, messages, bytes, work, private, input } => {
            let usual = Quota::default();
            let quota = Quota {
                messages_per_day: messages.unwrap_or(usual.messages_per_day),
                bytes_per_day: bytes.unwrap_or(usual.bytes_per_day),
                work_per_day: work.unwrap_or(usual.work_per_day),
            };
            let mut registrar = Registrar::open(&file)?;
            if registrar.registry.devices.contains_key(&name) {
                let next = format!("replace its token with `weft device token {name}`");
                return Err(Failure::usage(format!("device {name} already exists")).next(next));
            }
            input.apply(&registrar, &file, &name)?;
            private.apply(&registrar, &file, &name)?;
            let token = Credential::generate(&file, &name)?;
            let device = Device { batch, quota, ..Device::new(token.hash) };
            registrar.registry.devices.insert(name.clone(), device);
            registrar.store()?;
            show_token(&file, &name, &token, output)
        }
        Action::Set(args) => input::set(&file, args, output),
        Action::On(args) => switch::on(&file, args, output).await,
        Action::Off { device, reason } => switch::off(&file, device, reason, output).await,
        Action::Token { name } => {
            let token = Credential::generate(&file, &name)?;
            change(&file, &name, |device| device.token = token.hash)?;
            show_token(&file, &name, &token, output)
        }
        Action::Report(args) => report::run(&file, args, output).await,
        Action::Claim(args) => claim::run(&file, args, output).await,
        Action::Pair(args) => pair::run(args, output).await,
        Action::Login(args) => login::run(args, output).await,
        Action::Presence(args) => presence::run(&file, args, output).await,
        Action::Show(args) => show::run(&file, args, output).await,
        Action::History(args) => show::history(&file, args, output).await,
        Action::Key(args) => owner::key(&file, args, output).await,
        Action::Sell(args) => owner::sell(&file, args, output).await,
        Action::Buy(args) => owner::buy(&file, args, output).await,
        Action::Retire(args) => owner::retire(&file, args, output).await,
        Action::Batch(args) => batch::run(args, output).await,
    }
}

fn change(file: &Path, name: &DeviceName, change: impl FnOnce(&mut Device)) -> Result<(), Failure> {
    let mut registrar = Registrar::open(file)?;
    let Some(device) = registrar.registry.devices.get_mut(name) else {
        let cause = format!("{} does not contain device {name}", file.display());
        return Err(Failure::usage(cause).next("list the devices with `weft device list`"));
    };
    change(device);
    Ok(registrar.store()?)
}

fn show_token(
    file: &Path,
    name: &DeviceName,
    Credential { token, endpoint, .. }: &Credential,
    output: Output,
) -> Result<(), Failure> {
    let file = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    let (token, path) = (token.as_str(), file.display().to_string());
    let is_dev = fs::canonicalize(DEV_REGISTRY).ok().map(|dev| dev == file);
    let fields = [("device", name.as_str()), ("token", token), ("file", &path)].into_iter();
    let fields = fields.chain(endpoint.as_deref().map(|endpoint| ("gateway", endpoint)));
    let value = serde_json::Value::from_iter(fields);
    let private = endpoint.as_ref().map_or_else(String::new, |endpoint| {
        format!("\nprivate once claimed with --name {name}; readers use --gateway {endpoint}")
    });
    output.show(&value, || {
        let reader = match is_dev {
            Some(true) => "the gateway of `weft dev`".to_owned(),
            _ => format!("`weft gateway --devices {path}`"),
        };
        format!(
            "device  {name}\ntoken   {token}  (shown only once)\n\
             try     mosquitto_pub -t up/{name}/temp -u {name} -P {token} -q 1 -m 21.4\n\
             file    {path}, read by {reader}{private}"
        )
    })?;
    if is_dev == Some(false) {
        output.note(&format!(
            "the gateway of `weft dev` reads another file; select it with --devices {DEV_REGISTRY}"
        ));
    }
    Ok(())
}
