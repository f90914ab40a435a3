//! `weft grant request`, `approve` and `create`: the three ways to a new Grant.

use std::path::Path;

use clap::builder::PossibleValuesParser;
use serde_json::json;
use weft_core::{device::Purpose, time::Time};
use weft_sdk::{Client, GivenGrant, NewGrant};
use weft_text::{
    ids::ShortId,
    parse::{parse_digest, parse_expiry, parse_grant_start, parse_pattern},
};

use crate::{args::checked, devices::SignerArgs, failure::Failure, output::Output};

/// The actions of a Grant.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct ActionArgs {
    /// Read the streams with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = checked(parse_pattern))]
    #[arg(conflicts_with = "command")]
    read: Option<String>,
    /// Send the commands with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = checked(parse_pattern))]
    command: Option<String>,
    /// Disable the device
    #[arg(long)]
    disable: bool,
    /// Disable and enable the device, and replace its key, which controls its balance
    #[arg(long)]
    manage: bool,
}

/// The content of a Grant, apart from its parties.
#[derive(Debug, clap::Args)]
struct TermArgs {
    #[command(flatten)]
    actions: ActionArgs,
    /// Purpose of the access [default: service, or that of the parent grant]
    #[arg(long, value_parser = PossibleValuesParser::new(Purpose::NAMES))]
    purpose: Option<String>,
    /// Digest of a contract, such as its SHA-256: 64 hexadecimal digits
    #[arg(long, value_name = "DIGEST", value_parser = checked(parse_digest))]
    terms: Option<String>,
    /// Also open the readings from this time on: a date or time in UTC, a span before now (7d), or
    /// `all` [default: now]
    #[arg(long, value_name = "TIME", value_parser = checked(parse_grant_start))]
    since: Option<String>,
    /// Expiry: a span from now (30d), or a date or time in UTC [default: until revoked, or that of
    /// the parent grant]
    #[arg(long, value_name = "TIME", value_parser = checked(parse_expiry))]
    until: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct RequestArgs {
    /// Name or address of the device
    device: String,
    #[command(flatten)]
    content: TermArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct ApproveArgs {
    /// Id of the request; `weft grant list` shows the requests to your account
    #[arg(value_name = "ID")]
    request: ShortId,
    /// Accept a request for readings from this time on, or with `all` from any time. The start
    /// stays as requested [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_grant_start)]
    since: Option<Time>,
    /// Expiry: a span from now (7d), or a date or time in UTC [default: as requested]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
    #[command(flatten)]
    signer: SignerArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Name or address of the device
    #[arg(required_unless_present = "all")]
    device: Option<String>,
    /// Cover all present and future devices of the owner; a site asks before it includes a new one
    #[arg(long, conflicts_with = "device")]
    all: bool,
    /// Address or label of the receiver, or the word `anyone`
    #[arg(long, value_name = "ADDRESS")]
    to: String,
    /// Let the receiver derive grants for others
    #[arg(long, conflicts_with = "parent")]
    delegate: bool,
    /// Derive the grant from one that you received with --delegate
    #[arg(long, value_name = "ID")]
    parent: Option<ShortId>,
    #[command(flatten)]
    content: TermArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

impl TermArgs {
    fn into_grant(self, device: Option<String>, to: String) -> NewGrant {
        let mut grant = NewGrant::new("", to);
        grant.device = device;
        grant.read = self.actions.read;
        grant.command = self.actions.command;
        grant.disable = self.actions.disable;
        grant.manage = self.actions.manage;
        grant.purpose = self.purpose;
        grant.terms = self.terms;
        grant.since = self.since;
        grant.until = self.until;
        grant
    }
}

pub(super) async fn request(
    registry: &Path,
    args: RequestArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.client_for(Some(registry), output)?;
    // The signer of a request is its receiver.
    let grant = args.content.into_grant(Some(args.device), String::new());
    let (applied, expiry) = client.internal().request_grant(&grant).await?;
    output.changed_grant(&applied, "requested", applied.body, expiry)
}

pub(super) async fn approve(
    registry: &Path,
    args: ApproveArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.client_for(Some(registry), output)?;
    let given = client.internal().approve_grant(&args.request, args.since, args.until).await?;
    show_given(&client, given, "approved", output).await
}

pub(super) async fn create(
    registry: &Path,
    args: CreateArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.client_for(Some(registry), output)?;
    let mut grant = args.content.into_grant(args.device, args.to);
    grant.delegate = args.delegate;
    grant.parent = args.parent.map(|id| id.to_string());
    show_given(&client, client.grant(&grant).await?, "granted", output).await
}

/// Prints a Grant, with the command for the receiver.
async fn show_given(
    client: &Client,
    mut given: GivenGrant,
    verb: &str,
    output: Output,
) -> Result<(), Failure> {
    let line = client.internal().reader_line(&given).await;
    given.applied.describe(json!({ "read": line }));
    output.changed_grant(&given.applied, verb, given.id, given.expiry)?;
    match line {
        Some(line) if !output.is_json() => {
            output.line(&format!("send this line to the receiver; it is no secret:\n  {line}"))
        }
        _ => Ok(()),
    }
}
