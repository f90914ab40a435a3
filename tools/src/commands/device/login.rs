//! `weft device login`: a claimed device proves its key to a gateway, and gets a token.

use std::path::PathBuf;

use serde_json::json;
use weft_client::{
    host::LoginError,
    peer::{PeerError, Refusal},
};
use weft_core::digest::KeyId;
use weft_sdk::{
    Error,
    account::address_of,
    addresses,
    files::{committee_file, labels},
    key_source,
};

use super::pairing::{GatewayArgs, gateway_failure};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Address or label of the gateway's account: `weft address --key weft-gateway.key`
    account: String,
    /// Key file of this device
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Genesis or committee file of the network [default: that of `weft committee trust`]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Id of the gateway's key after a rotation: `weft key show` at the gateway [default: the first
    /// key of its account]
    #[arg(long, value_name = "ID")]
    gateway_key: Option<KeyId>,
    #[command(flatten)]
    gateway: GatewayArgs,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let trust = committee_file::require(args.committee.as_deref())?;
    let account = addresses::parse(&labels::resolve(&args.account)?, trust.kind, Error::usage)?;
    let key = key_source::open(&args.key)?;
    let device = address_of(Some(&args.key))?;
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(Failure::failed)?;
    let client = args.gateway.client()?;
    let pinned = args.gateway_key.unwrap_or(account.first_key());
    let login = client.login_at((trust, account), pinned, (device, &*key), &seed).await;
    let login = login.map_err(|error| match error {
        LoginError::Client(error) => gateway_failure(&args.gateway.gateway, error),
        LoginError::Handshake(refusal @ PeerError::Refused(_)) => {
            Failure::new(Exit::Refused, refusal)
                .next("check the device with `weft device show`, and devices.owners of the gateway")
        }
        LoginError::Handshake(PeerError::Unverified(Refusal::WrongKey)) => {
            Failure::new(Exit::NotProven, format!("the gateway does not sign with key {pinned}"))
                .next("check its address; after its rotation, name its key with --gateway-key ID")
        }
        other => Failure::new(Exit::NotProven, other).next("check the address of the gateway"),
    })?;
    let name = login.name;
    let token = login.token;
    let seconds = login.validity.as_millis() / 1_000;
    let value = json!({ "device": name, "token": token, "valid_seconds": seconds });
    output.show(&value, || {
        format!("device  {name}\ntoken   {token}  (valid for {} h)", seconds / 3_600)
    })
}
