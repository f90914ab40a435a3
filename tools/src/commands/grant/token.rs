//! `weft grant token`: gets a grant token from a node, or a query token from a gateway.

use std::path::Path;

use serde_json::json;
use weft_core::{address::Address, device::Scope, digest::BodyId, time::Time};
use weft_market::access::{AccessClientError, Denial, Query, TokenQuery};
use weft_sdk::{
    account::open_unlocked,
    devices::{Ledger, parse_pattern},
    ids::{IdKind, ShortId},
};

use super::known_device;
use crate::{
    args::gateway::GatewayArgs,
    devices::view,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Id of the grant; with --private, the owner needs none
    #[arg(value_name = "ID", required_unless_present = "private")]
    grant: Option<ShortId>,
    /// Name or address of the device [default: the device of the grant, or the first part of the
    /// pattern]
    #[arg(long)]
    device: Option<String>,
    /// Ask the gateway for a token that opens these private streams at its /query and /v1/series; a
    /// final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern)]
    private: Option<Scope>,
    /// Also open the matching streams of each other device of the gateway that you own, or that
    /// the grant covers
    #[arg(long, requires = "private")]
    all_devices: bool,
    /// End your earlier tokens for this device at the gateway
    #[arg(long, requires = "private")]
    replace: bool,
    #[command(flatten)]
    gateway: GatewayArgs,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let grant = ShortId::resolve_some(args.grant.as_ref(), &ledger.node, IdKind::Grant).await?;
    let device = args.select_device(&ledger, grant).await?;
    match (args.private.clone(), grant) {
        (Some(streams), _) => {
            let mut query = TokenQuery::new(grant, streams);
            query.all_devices = args.all_devices;
            query.replaces = args.replace;
            ask_gateway(registry, &args.gateway, &ledger, device, query, output).await
        }
        (None, Some(grant)) => ask_node(&args.gateway, &ledger, device, grant, output).await,
        (None, None) => unreachable!("the parser requires a grant or --private"),
    }
}

impl Args {
    async fn select_device(
        &self,
        ledger: &Ledger,
        grant: Option<BodyId>,
    ) -> Result<Address, Failure> {
        let named = match grant {
            Some(grant) => ledger.node.grant(grant).await?.decoded().rights.device,
            None => None,
        };
        let first_level = self.private.as_ref().and_then(|it| it.as_str().split_once('/'));
        let next = "select one with --device";
        match (&self.device, named, first_level) {
            (Some(text), ..) => Ok(ledger.account(text).await?),
            (None, Some(named), _) => Ok(named.address),
            (None, None, Some((name, _))) => {
                known_device(ledger, name).await.map_err(|failure| failure.next(next))
            }
            (None, None, None) => {
                let source = if grant.is_some() { "grant" } else { "pattern" };
                Err(Failure::usage(format!("the {source} names no single device")).next(next))
            }
        }
    }
}

async fn ask_node(
    args: &GatewayArgs,
    ledger: &Ledger,
    device: Address,
    grant: BodyId,
    output: Output,
) -> Result<(), Failure> {
    let (account, key) = open_unlocked(args.signer.key.as_deref(), output.notes())?;
    let issued = ledger.node.grant_token(account, &*key, grant, device).await?;
    output.show(&issued, || {
        let until = view::until(issued.until.map(Time::from_millis));
        let token = &issued.token;
        let scope = &issued.scope;
        let device = ledger.named(&device);
        format!(
            "token      {token}\nreads      {scope} of {device} at {}, {until}",
            ledger.node.url()
        )
    })
}

async fn ask_gateway(
    registry: &Path,
    args: &GatewayArgs,
    ledger: &Ledger,
    device: Address,
    query: TokenQuery,
    output: Output,
) -> Result<(), Failure> {
    let gateway = args.open(registry, ledger).await?;
    let token = match gateway.connect(device, Query::Token(query.clone())).await {
        Err(AccessClientError::Denied(Denial::Malformed)) => {
            return Err(Failure::new(Exit::Refused, "this gateway issues no query tokens")
                .next("ask its operator to update the gateway"));
        }
        client => client?.token().await?.to_text(),
    };
    let scope = query.streams.as_str();
    output.show(&json!({ "token": token, "scope": scope }), || {
        let others = if query.all_devices { " and other devices" } else { "" };
        let limit = if query.grant.is_some() { ", as far as the grant allows" } else { "" };
        format!(
            "token      {token}\nreads      {scope} of {}{others} at the gateway{limit}",
            ledger.named(&device)
        )
    })
}
