//! `weft grant list`, `read`, `token` and `receipts`: shows and uses access rights.
//!
//! Invariant: `receipts` fails if the ledger has a root over a receipt that the gateway did not
//! return unchanged, or if a number is missing.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde::Serialize;
use serde_json::json;
use weft_api::{
    FixedPeer,
    content::Decoded,
    devices::GrantInfo,
    time_text::{self, TimeZone},
};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    commit::merkle,
    device::{Actions, Grant, GrantState, Receiver, Scope},
    digest::{BodyId, StreamId},
    time::Time,
    tx::StreamName,
};
use weft_readings::private::{ChunkReader, OpenedReading, PostedBatch, RemoteGateway};
use weft_sdk::{
    account::open_unlocked,
    devices::{Ledger, names::DeviceNames},
    grants::start_of,
    ids::IdKind,
    private::gateway::default_endpoint,
    site::reader::sign_at_site,
};
use weft_sealed::access::{
    ChunkQuery, FLEET_DEVICE, FLEET_STREAM, Query, Receipt, ReceiptEvent, ReceiptLog, TokenQuery,
};
use weft_text::{
    format::{date, hex, until_text, values},
    ids::ShortId,
    parse::parse_pattern,
};
use weft_views::GrantView;
use weft_views::ReadScope;

use crate::{
    devices::{
        SignerArgs,
        audit::{Audit, PostedRoot, check_gateway, proof_text, unproved_note},
    },
    failure::Failure,
    output::Output,
};

/// Arguments that select a gateway, an account, a node and the trusted committee.
#[derive(Debug, clap::Args)]
struct GatewayArgs {
    /// Endpoint of the gateway, as `weft device new --private` prints it [default: that of
    /// your site or gateway, or of the partner who shares the device]
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Genesis or committee file; that committee or a successor must certify the proofs [default:
    /// that of `weft committee trust`, or else the genesis that the node reports]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

impl GatewayArgs {
    async fn open(
        &self,
        registry: &Path,
        ledger: &Ledger,
        device: Address,
    ) -> Result<RemoteGateway, Failure> {
        let peer = match &self.gateway {
            Some(peer) => peer.clone(),
            None => default_endpoint(registry, Some(device)).await?,
        };
        let (reader, key) = open_unlocked(self.signer.key.as_deref(), ledger.notes)?;
        let committee = self.committee.as_deref();
        Ok(RemoteGateway::open(&ledger.node, &peer, reader, key, sign_at_site, committee).await?)
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct ReadArgs {
    /// Name of the stream, such as hall-2/temp; `fleet` for all readings in fleet chunks
    #[arg(value_parser = StreamName::parse)]
    stream: StreamName,
    /// Id of your grant to read; the owner needs none
    #[arg(long, value_name = "ID")]
    grant: Option<ShortId>,
    /// Name or address of the device [default: the device of the grant, or the first part of the
    /// stream name]
    #[arg(long)]
    device: Option<String>,
    /// First chunk; --json shows the chunk of each reading
    #[arg(long, value_name = "CHUNK", default_value_t = 0)]
    from: u64,
    /// Continue with new readings until the grant ends; reconnects after an outage
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// A reading as JSON. The names of the fields are part of the interface.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    decoded: Decoded,
    stream: &'a str,
    chunk: u64,
    /// Body that contains the batch of the chunk.
    body: String,
    /// Whether the committee's proof of the batch was verified.
    proved: bool,
    /// `signed` or `undated` with a verified sensor signature, or else `unsigned` or `cut`.
    signature: &'static str,
    /// For evidence: the blinding in hexadecimal, in the first row of a chunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    blinding: Option<String>,
    /// For evidence: the encoded reading in hexadecimal, if the row shows another text or time.
    #[serde(skip_serializing_if = "Option::is_none")]
    stored: Option<String>,
}

pub(super) async fn read(registry: &Path, args: ReadArgs, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let grant = IdKind::Grant.resolve_some(args.grant.as_ref(), &ledger.node).await?;
    let device = args.select_device(&ledger, grant).await?;
    let gateway = args.gateway.open(registry, &ledger, device).await?;
    let ReadArgs { stream, from: next, follow, .. } = args;
    let query = ChunkQuery { grant, stream: stream.clone(), next, follow };
    let mut reader = ChunkReader::open(gateway.into(), device, query, output.notes()).await?;
    let mut count = 0;
    while let Some((posted, readings)) = reader.next().await? {
        let proved = reader.prove(&posted).await?;
        readings.iter().try_for_each(|one| show_reading(&stream, one, &posted, proved, output))?;
        count += 1;
    }
    if count == 0 {
        output.note(&format!("note: no final readings from chunk {next} on"));
    }
    Ok(())
}

impl ReadArgs {
    async fn select_device(
        &self,
        ledger: &Ledger,
        grant: Option<BodyId>,
    ) -> Result<Address, Failure> {
        if let Some(text) = &self.device {
            return Ok(ledger.account(text).await?);
        }
        if self.stream.as_str() == FLEET_STREAM {
            return Ok(FLEET_DEVICE);
        }
        if let Some(grant) = grant
            && let Some(device) = ledger.node.grant(grant).await?.decoded().rights.device
        {
            return Ok(device.address);
        }
        let name = self.stream.as_str().split('/').next().unwrap_or_default();
        let next = "select the device with --device";
        Ok(ledger.account(name).await.map_err(|error| error.next(next))?)
    }
}

fn show_reading(
    requested: &StreamName,
    opened: &OpenedReading,
    posted: &PostedBatch,
    proved: bool,
    output: Output,
) -> Result<(), Failure> {
    let stream = opened.stream.as_str();
    let label = if opened.stream == *requested { String::new() } else { format!("{stream}  ") };
    for decoded in opened.decode() {
        let reading = &opened.reading;
        let is_first = decoded.part == 0;
        let is_exact = decoded.time == reading.time.as_millis()
            && decoded.text.as_ref().is_none_or(|text| text.as_bytes() == reading.bytes);
        let blinding = posted.blinding.as_ref().filter(|_| is_first && opened.item == 0);
        let row = Row {
            blinding: blinding.map(|blinding| hex(&blinding.bytes)),
            stored: (is_first && !is_exact).then(|| hex(&reading.to_bytes())),
            decoded,
            stream,
            chunk: posted.batch.chunk,
            body: posted.body.to_string(),
            proved,
            signature: opened.mark.name(),
        };
        output.show(&row, || {
            let time = time_text::format(Time::from_millis(row.decoded.time), &TimeZone::UTC);
            format!("{time}  {label}{}", values(&row.decoded))
        })?;
    }
    Ok(())
}

#[derive(Debug, clap::Args)]
pub(super) struct TokenArgs {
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

pub(super) async fn token(registry: &Path, args: TokenArgs, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let grant = IdKind::Grant.resolve_some(args.grant.as_ref(), &ledger.node).await?;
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

impl TokenArgs {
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
                Ok(ledger.account(name).await.map_err(|error| error.next(next))?)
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
        let until = until_text(issued.until.map(Time::from_millis));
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
    let gateway = args.open(registry, ledger, device).await?;
    let connected = gateway.connect(device, Query::Token(query.clone())).await;
    let token = connected?.token().await?.to_text();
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

#[derive(Debug, clap::Args)]
pub(super) struct ReceiptsArgs {
    /// Name or address of the device; `fleet` for the whole fleet chunks of your gateway
    device: String,
    #[command(flatten)]
    gateway: GatewayArgs,
    /// Account that posts the receipts; fails for another one [default: the account of the first
    /// call, with a warning for another one]
    #[arg(long, value_name = "ADDRESS")]
    gateway_account: Option<String>,
}

pub(super) async fn receipts(
    registry: &Path,
    args: ReceiptsArgs,
    output: Output,
) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let is_fleet = args.device == FLEET_STREAM && ledger.names.address(FLEET_STREAM).is_none();
    let device = if is_fleet { FLEET_DEVICE } else { ledger.account(&args.device).await? };
    let gateway = args.gateway.open(registry, &ledger, device).await?;
    let streams = stream_names(&ledger, device).await?;
    // A root of a later commit can cover receipts that the gateway writes after the request.
    let commit = ledger.node.network().await?.last_commit.index;
    let mut client = gateway.connect(device, Query::Receipts).await?;
    let expected = args.gateway_account.as_deref();
    // Only the operator of a gateway reads its fleet log.
    if !is_fleet {
        match check_gateway(&ledger, device, client.gateway(), expected, output).await {
            Err(failure) if expected.is_none() => {
                let next = failure.next_step().unwrap_or_default();
                output.note(&format!("warning: {}; {next}", failure.cause()));
            }
            checked => checked?,
        }
    }
    let log = ReceiptLog { device, owner: gateway.account };
    let mut audit = Audit::open(&ledger, &gateway.prover, client.gateway(), log, commit).await?;
    let mut unproved = 0;
    let end = loop {
        let (page, proved) = match client.next_receipts().await? {
            ReceiptEvent::Page(page) => audit.handle_page(page).await?,
            ReceiptEvent::End(end) => break end,
        };
        unproved += if proved.is_some() { 0 } else { page.receipts.len() };
        for (receipt, path) in &page.receipts {
            show_receipt(&ledger, streams.get(&receipt.stream), receipt, path, proved, output)?;
        }
    };
    audit.finish(end)?;
    if end == 0 {
        output.note(&format!("the gateway has no receipts for {}", ledger.named(&device)));
    } else if unproved > 0 {
        output.note(&unproved_note(unproved, end));
    }
    Ok(())
}

/// Reads the names of the streams of a device, or of all streams if the device has no name here.
async fn stream_names(
    ledger: &Ledger,
    device: Address,
) -> Result<BTreeMap<StreamId, String>, Failure> {
    let name = ledger.names.name(&device.text(ledger.kind));
    let pattern = name.and_then(|name| format!("{name}/*").parse().ok());
    let mut names = BTreeMap::new();
    let mut after = None;
    loop {
        let page = ledger.node.streams(pattern.as_ref(), after.as_deref()).await?;
        let named = page.streams.into_iter().map(|stream| stream.name);
        names.extend(named.filter_map(|name| Some((StreamName::parse(&name).ok()?.id(), name))));
        if !page.more {
            return Ok(names);
        }
        after = Some(page.next);
    }
}

fn show_receipt(
    ledger: &Ledger,
    stream: Option<&String>,
    receipt: &Receipt,
    path: &merkle::Path,
    proved: Option<PostedRoot>,
    output: Output,
) -> Result<(), Failure> {
    let Receipt { number, time, grant, reader, first, last, action, purpose, .. } = receipt;
    let proof = proved.map(|posted| posted.proof(path));
    let until = (*last == Receipt::OPEN_END).then(|| (*time + Receipt::QUERY_PERIOD).as_millis());
    let value = json!({
        "number": number, "time": time.as_millis(), "reader": reader.text(ledger.kind),
        "device": receipt.device.text(ledger.kind), "grant": grant.map(|grant| grant.to_string()),
        "stream": stream, "stream_id": receipt.stream.to_string(), "first": first, "last": last,
        "until": until,
        "action": action.to_string(), "purpose": purpose.to_string(),
        "bytes": hex(&receipt.to_bytes()), "proved": proved.is_some(), "proof": proof,
    });
    output.show(&value, || {
        let stream = stream.cloned().unwrap_or_else(|| receipt.stream.to_string());
        let right = grant.map_or("owner".to_owned(), |id| format!("grant {:.8}", id.to_string()));
        let chunks = match until {
            Some(until) => format!("{first}.. in queries until {}", date(until)),
            None if *action == Actions::COMMAND => "(see `weft command log`)".to_owned(),
            None => format!("{first}..{last}"),
        };
        format!(
            "{number}  {}  {}  {action} {stream} {chunks}  {purpose}  {right}  {}",
            date(time.as_millis()),
            ledger.named(reader),
            proof_text(proved),
        )
    })
}

pub(super) async fn list(
    registry: &Path,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = signer.client_for(Some(registry), output)?;
    let grants = client.grants().await?;
    let kind = client.node().kind().await?;
    let names = DeviceNames::load(registry)?;
    if grants.is_empty() {
        output.note(&format!("no grants or requests from or to {}", signer.address()?.text(kind)));
    }
    grants.iter().try_for_each(|info| show_grant(info, &names, kind, output))
}

/// Prints a Grant or request.
fn show_grant(
    info: &GrantInfo,
    names: &DeviceNames,
    kind: NetworkKind,
    output: Output,
) -> Result<(), Failure> {
    let named = |address: &Address| names.named(&address.text(kind));
    let grant @ Grant { id, giver, rights, expiry, .. } = info.decoded();
    let state = match grant.state {
        GrantState::Given => "given",
        GrantState::Requested => "requested",
        GrantState::Approved => "approved",
    };
    let since = start_of(rights).map(Time::as_millis);
    let mut value = GrantView::brief(grant, kind, info.void);
    value.insert("since".to_owned(), since.into());
    output.show(&value, || {
        let receiver = match rights.receiver {
            Receiver::Account(account) => named(&account.address),
            Receiver::Batch { count, .. } if rights.is_privacy_set() => {
                format!("a privacy set of {count}")
            }
            Receiver::Batch { count, .. } => format!("a batch of {count}"),
            _ => "anyone".to_owned(),
        };
        let device = match (rights.device, rights.actions) {
            (Some(device), _) => format!("\n  on       {}", named(&device.address)),
            (None, actions) if !actions.are_on_devices() => String::new(),
            (None, _) => "\n  on       all devices of the owner".to_owned(),
        };
        let allowed = match since.map(date) {
            Some(since) => {
                format!("{} {} since {since}", rights.actions, ReadScope::of(&rights.scope).streams)
            }
            None => format!("{} {}", rights.actions, rights.scope),
        };
        format!(
            "{:<10} {id}\n  allows   {}, for {}, {}{device}\n  from     {}\n  \
                 to       {receiver}",
            if info.void { "void" } else { state },
            allowed.trim_end(),
            rights.purpose,
            until_text(*expiry),
            named(giver),
        )
    })
}
