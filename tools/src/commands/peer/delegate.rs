//! `weft peer delegate`: signs a delegation token from a Grant in the credentials.

use std::path::PathBuf;

use serde_json::json;
use weft_api::{codes, machine_time};
use weft_core::{
    codec::Encode as _,
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    time::Span,
};
use weft_device::peer::{DelegationToken, TokenError};
use weft_text::{
    files::create_file,
    format::until_text,
    ids::{find_by_prefix, parse_prefix},
    labels::labelled,
    parse::parse_pattern,
};

use super::{DeviceArgs, parse_positive_span};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    peers::{files::TokenFile, uri},
    target::Target,
};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true))]
pub(super) struct Args {
    /// Id of a grant that this device received with --delegate
    #[arg(value_name = "ID", value_parser = parse_prefix)]
    grant: String,
    /// Address or label of the receiving device
    #[arg(long, value_name = "ADDRESS")]
    to: String,
    /// Generation of the receiving device: 1 plus the number of its sales [default: ask a node]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    generation: Option<u32>,
    /// Read the values with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern, group = "action")]
    read: Option<Scope>,
    /// Send the commands with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern, group = "action")]
    command: Option<Scope>,
    /// Lifetime of the token, at most 31d; the token ends earlier with the grant
    #[arg(long = "for", value_name = "SPAN", default_value = "1d")]
    #[arg(value_parser = parse_positive_span)]
    lifetime: Span,
    /// New file for the token
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    device: DeviceArgs,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let file = args.device.load()?;
    if file.own_state()?.0.is_none() {
        return Err(Failure::usage("only a claimed device can sign a delegation token")
            .next("derive a grant on the ledger with `weft grant create --parent ID`"));
    }
    let kind = file.trust.kind;
    let grants = file.proved_grants()?;
    let is_own = |to: AccountRef| to.address == file.address;
    let id = find_by_prefix(&args.grant, grants.iter().map(|(grant, _)| grant.id))?;
    let found = grants.iter().find(|(grant, _)| {
        Some(grant.id) == id && grant.rights.receiver.account().is_some_and(is_own)
    });
    let (parent, proof) = found.ok_or_else(|| {
        let cause = format!("the credentials contain no grant {} to this device", args.grant);
        Failure::new(Exit::NotFound, cause).next("run `weft peer refresh`")
    })?;
    let (address, _) = uri::parse(&args.to, kind)?;
    let to = address.text(kind);
    let generation = match args.generation {
        Some(generation) => generation,
        None => generation(&args.target, &to).await?,
    };

    let actions = if args.read.is_some() { Actions::READ } else { Actions::COMMAND };
    let rights = Rights {
        receiver: Receiver::Account(AccountRef { address, generation }),
        actions,
        scope: args.read.or(args.command).unwrap_or_default(),
        may_delegate: false,
        ..parent.rights.clone()
    };
    let now = file.verifier()?.now(Span::default()).max(machine_time());
    let period = (now, args.lifetime);
    let key = args.device.key()?;
    let token = DelegationToken::issue(file.trust.genesis, parent, rights, period, &*key);
    let token = token.map_err(|error| match error {
        TokenError::Key(error) => Failure::from(error),
        _ => Failure::usage(error),
    })?;
    let expiry = token.grant().expiry;
    let scope = token.grant().rights.scope.clone();
    create_file(&args.out, &TokenFile { token, parent: (*proof).clone() }.to_bytes())?;

    let value = json!({
        "file": args.out.display().to_string(), "parent": parent.id.to_string(), "receiver": to,
        "expiry": expiry.map(|expiry| expiry.as_millis()),
    });
    output.show(&value, || {
        format!("delegated  {actions} {scope} to {}, {}", labelled(&to), until_text(expiry))
    })
}

async fn generation(target: &Target, address: &str) -> Result<u32, Failure> {
    match target.client()?.device(address).await.map_err(Failure::from) {
        Err(failure) if failure.exit() == Exit::Unreachable => {
            Err(failure.next("add --generation N, which `weft device show` prints"))
        }
        Err(failure) if failure.code() == Some(codes::NOT_FOUND) => Ok(0),
        device => Ok(device?.generation),
    }
}
