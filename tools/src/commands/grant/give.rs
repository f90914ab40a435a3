//! `weft grant request`, `approve` and `create`: the three ways to a new Grant.

use std::path::Path;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use weft_core::{
    device::{Actions, Purpose, Scope},
    digest::BodyId,
    time::Time,
    tx::{GrantIssuance, GrantRequest, Payload},
};
use weft_sdk::{
    Settings,
    devices::{parse_expiry, parse_pattern, parse_start},
    grants::{
        GrantDraft,
        advice::{note_history, shared_streams, warn_of_no_match},
        limit_scope, parse_digest, select_actions,
    },
    ids::{IdKind, ShortId},
    session::Applied,
};

use super::advice::reader_line;
use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// The actions of a Grant.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct ActionArgs {
    /// Read the streams with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern, conflicts_with = "command")]
    read: Option<Scope>,
    /// Send the commands with this name; a final `*` or `/#` matches any suffix
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern)]
    command: Option<Scope>,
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
    #[arg(
        long,
        value_parser = PossibleValuesParser::new(Purpose::NAMES)
            .try_map(|name| Purpose::from_name(&name).ok_or("unknown purpose")),
    )]
    purpose: Option<Purpose>,
    /// Digest of a contract, such as its SHA-256: 64 hexadecimal digits
    #[arg(long, value_name = "DIGEST", value_parser = parse_digest)]
    terms: Option<[u8; 32]>,
    /// Open only readings from this time on: a date or time in UTC, `now`, or a span before now
    /// (7d) [default: all history, or the start of the parent grant]
    #[arg(long, value_name = "TIME", value_parser = parse_start)]
    since: Option<Time>,
    /// Expiry: a span from now (30d), or a date or time in UTC [default: until revoked, or that of
    /// the parent grant]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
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
    /// Cover all present and future devices of the owner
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

impl ActionArgs {
    fn into_parts(self) -> Result<(Actions, Scope), Failure> {
        Ok(select_actions(self.read, self.command, self.disable, self.manage)?)
    }
}

/// Prints a Grant, with the command for the receiver.
fn show_shared(
    mut applied: Applied,
    verb: &str,
    grant: BodyId,
    expiry: Option<Time>,
    line: Option<String>,
    output: Output,
) -> Result<(), Failure> {
    if let Some(fields) = applied.value.as_object_mut() {
        fields.insert("read".to_owned(), line.clone().into());
    }
    output.changed_grant(&applied, verb, grant, expiry)?;
    let Some(line) = line.filter(|_| !output.is_json()) else { return Ok(()) };
    output.line(&format!("send this line to the receiver; it is no secret:\n  {line}"))
}

/// The settings that select the gateway of `registry`, which may be a URL.
fn gateway_settings(registry: &Path, signer: &SignerArgs) -> Result<Settings, Failure> {
    let mut settings = signer.target.settings();
    settings.devices = Some(registry.to_owned());
    Ok(settings.complete()?)
}

pub(super) async fn request(
    registry: &Path,
    args: RequestArgs,
    output: Output,
) -> Result<(), Failure> {
    let TermArgs { actions, purpose, terms, since, until: expiry } = args.content;
    let (actions, scope) = actions.into_parts()?;
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.device).await?;
    warn_of_no_match(&session.ledger, Some(device.id), actions, &scope).await;
    let scope = limit_scope(actions, scope, since)?;
    let giver = device.owner;
    let device = Some(device.id);
    let purpose = purpose.unwrap_or(Purpose::SERVICE);
    let terms = terms.unwrap_or_default();
    let request = GrantRequest { giver, device, actions, scope, purpose, terms, expiry };
    let applied = session.apply(Payload::GrantRequest(Box::new(request))).await?;
    let grant = applied.body;
    output.changed_grant(&applied, "requested", grant, expiry)
}

pub(super) async fn approve(
    registry: &Path,
    args: ApproveArgs,
    output: Output,
) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let advertiser = session.ledger.advertiser()?;
    let settings = gateway_settings(registry, &args.signer)?;
    let request = args.request.resolve(&session.ledger.node, IdKind::Grant).await?;
    let requested = session.ledger.node.grant(request).await?;
    let expiry = args.until.or(requested.decoded().expiry);
    let approval = GrantIssuance::Approval { request, expiry };
    let applied = session.apply(Payload::GrantIssuance(Box::new(approval))).await?;
    let rights = &requested.decoded().rights;
    note_history(&session.ledger, rights);
    let shared = shared_streams(&session.ledger, &settings, &advertiser, request, rights).await;
    let line = reader_line(&session.ledger.node, &advertiser, shared).await;
    show_shared(applied, "approved", request, expiry, line, output)
}

pub(super) async fn create(
    registry: &Path,
    args: CreateArgs,
    output: Output,
) -> Result<(), Failure> {
    let TermArgs { actions, purpose, terms, since, until } = args.content;
    let (actions, scope) = actions.into_parts()?;
    let mut session = args.signer.open(Some(registry), output).await?;
    let settings = gateway_settings(registry, &args.signer)?;
    let CreateArgs { device, to, delegate: may_delegate, parent, .. } = args;
    let draft = GrantDraft {
        to,
        device,
        actions,
        scope,
        purpose,
        terms,
        since,
        until,
        may_delegate,
        parent,
    };
    let advertiser = session.ledger.advertiser()?;
    let given = draft.give(&mut session, &settings, &advertiser).await?;
    let line = reader_line(&session.ledger.node, &advertiser, given.shared).await;
    show_shared(given.applied, "granted", given.id, given.expiry, line, output)
}
