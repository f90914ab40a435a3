//! `weft peer`: connections between devices without a node, and delegation tokens.

mod connect;
mod delegate;
mod handler;
mod journal;
mod listen;
mod mdns;
mod refresh;

use std::{path::PathBuf, sync::Arc};

use weft_api::{peer::LocalPeer, time_text::parse_span};
use weft_core::{address::Address, keys::Sign, time::Span};
use weft_device::peer::Policy;
use weft_sdk::{
    account::{address_of, default_key_file},
    key_source,
};

use crate::{failure::Failure, output::Output, peers::files::CredentialsFile};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Fetch the state proofs of this device or account and of its grants; repeat every few hours
    Refresh(refresh::Args),
    /// Accept other devices and people, and serve their commands and reads
    Listen(listen::Args),
    /// Authenticate to another device, and send a command or read a value
    Connect(connect::Args),
    /// Pass a part of a grant to another device in a token, without a transaction
    Delegate(delegate::Args),
}

/// Arguments that select the own device.
#[derive(Debug, clap::Args)]
struct DeviceArgs {
    /// Key file of this device [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// File with the trusted committee and the state proofs of this device
    #[arg(long, value_name = "FILE", default_value = "weft.credentials")]
    credentials: PathBuf,
}

/// Arguments of both sides of a handshake.
#[derive(Debug, clap::Args)]
struct HandshakeArgs {
    #[command(flatten)]
    device: DeviceArgs,
    /// Refuse state proofs above this age; a revocation takes at most this long
    #[arg(long, value_name = "SPAN", default_value = "24h", value_parser = parse_positive_span)]
    max_age: Span,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::Refresh(args) => refresh::run(args, output).await,
        Action::Listen(args) => listen::run(args, output).await,
        Action::Connect(args) => connect::run(args, output).await,
        Action::Delegate(args) => delegate::run(args, output).await,
    }
}

impl DeviceArgs {
    fn address(&self) -> Result<Address, Failure> {
        Ok(address_of(self.key.as_deref())?)
    }

    /// The key, without the lock of its sequence numbers: the device can post at the same time.
    fn key(&self) -> Result<Arc<dyn Sign>, Failure> {
        let path = self.key.clone().map_or_else(default_key_file, Ok)?;
        Ok(key_source::open(&path)?)
    }

    fn load(&self) -> Result<CredentialsFile, Failure> {
        CredentialsFile::load(&self.credentials, &self.address()?)
    }
}

impl HandshakeArgs {
    fn local_peer(&self, file: &CredentialsFile, policy: Policy) -> Result<LocalPeer, Failure> {
        let verifier = file.verifier()?.with_max_age(self.max_age).with_policy(policy);
        Ok(LocalPeer::new(file.address, self.device.key()?, verifier))
    }
}

fn parse_positive_span(text: &str) -> Result<Span, &'static str> {
    let span = parse_span(text).filter(|span| span.as_millis() > 0);
    span.ok_or("expected a span such as 90m, 24h or 7d")
}
