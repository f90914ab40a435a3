//! `weft grant receipts`: shows the readers of a private device, and audits its gateway.
//!
//! Invariant: the command fails if the ledger has a root over a receipt that the gateway did not
//! return unchanged, or if a number is missing.

use std::{collections::BTreeMap, path::Path};

use data_encoding::HEXLOWER;
use serde_json::json;
use weft_client::host::TimeQuery;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    commit::merkle,
    digest::{BodyId, StreamId},
    tx::{ContentType, Data, StreamName},
};
use weft_market::access::{
    FLEET_DEVICE, FLEET_STREAM, Query, ROOT_STREAM, Receipt, ReceiptAudit, ReceiptEvent,
    ReceiptLog, ReceiptRoot,
};
use weft_sdk::{
    devices::{Ledger, PAGE},
    private::gateway::RemoteGateway,
    text::{date, hex},
};

use super::known_device;
use crate::{
    args::gateway::GatewayArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device; `fleet` for the whole fleet chunks of your gateway
    device: String,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// A root on the ledger.
#[derive(Clone, Copy)]
struct PostedRoot {
    root: ReceiptRoot,
    body: BodyId,
    commit: u64,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let is_fleet = args.device == FLEET_STREAM && ledger.names.address(FLEET_STREAM).is_none();
    let device = if is_fleet { FLEET_DEVICE } else { known_device(&ledger, &args.device).await? };
    let gateway = args.gateway.open(registry, &ledger).await?;
    let streams = stream_names(&ledger, device).await?;
    // A root of a later commit can cover receipts that the gateway writes after the request.
    let commit = ledger.node.network().await?.last_commit.index;
    let mut client = gateway.connect(device, Query::Receipts).await?;
    let posted = posted_roots(&ledger, client.gateway(), commit).await?;
    let log = ReceiptLog { device, owner: gateway.account };
    let mut audit = ReceiptAudit::new(log, posted.values().map(|posted| posted.root));
    let mut unproved = 0;
    let end = loop {
        let page = match client.next_receipts().await? {
            ReceiptEvent::Page(page) => audit.handle_page(page),
            ReceiptEvent::End(end) => break end,
        };
        let root = page.root.and_then(|root| posted.get(&root.to_bytes()).copied());
        let proved = prove(&gateway, client.gateway(), root).await?;
        unproved += if proved.is_some() { 0 } else { page.receipts.len() };
        for (receipt, path) in &page.receipts {
            show(&ledger, streams.get(&receipt.stream), (receipt, path), proved, output)?;
        }
    };
    let findings = Vec::from_iter(audit.finish(end).iter().map(ToString::to_string));
    if !findings.is_empty() {
        return Err(Failure::new(Exit::NotProven, findings.join("; ")).next(
            "ask the operator of the gateway: its store was changed, or restored from a copy",
        ));
    }
    if end == 0 {
        output.note(&format!("the gateway has no receipts for {}", ledger.named(&device)));
    } else if unproved > 0 {
        output.note(&format!(
            "note: {unproved} of {end} receipts are not proved: the gateway posts a root once per \
             minute, and a node can prune or withhold its proof"
        ));
    }
    Ok(())
}

/// Reads the roots of all logs of a gateway up to `commit`, by their bytes.
async fn posted_roots(
    ledger: &Ledger,
    gateway: Address,
    commit: u64,
) -> Result<BTreeMap<Vec<u8>, PostedRoot>, Failure> {
    let issuer = Some(gateway.text(ledger.kind));
    let mut query = TimeQuery { issuer, limit: Some(PAGE), ..TimeQuery::default() };
    let mut roots = BTreeMap::new();
    loop {
        let page = ledger.node.readings_by_time(ROOT_STREAM, &query).await?;
        roots.extend(page.readings.into_iter().filter_map(|reading| {
            let is_root = reading.decoded.content_type == ContentType::ACCESS_RECEIPTS.0;
            let data = reading.decoded.data.filter(|_| is_root && reading.commit <= commit)?;
            let bytes = HEXLOWER.decode(data.as_bytes()).ok()?;
            let root = ReceiptRoot::from_bytes(&bytes).ok()?;
            Some((bytes, PostedRoot { root, body: reading.body, commit: reading.commit }))
        }));
        if !page.more {
            return Ok(roots);
        }
        query.after = Some(page.next);
    }
}

/// Returns `posted` if the committee proves it.
async fn prove(
    gateway: &RemoteGateway,
    issuer: Address,
    posted: Option<PostedRoot>,
) -> Result<Option<PostedRoot>, Failure> {
    let Some(PostedRoot { root, body, .. }) = posted else { return Ok(None) };
    let stream = StreamName::parse(ROOT_STREAM).map_err(Failure::failed)?;
    let (content_type, bytes) = (ContentType::ACCESS_RECEIPTS, root.to_bytes().into());
    let is_proved = gateway.prove(body, issuer, Data { stream, content_type, bytes }).await?;
    Ok(posted.filter(|_| is_proved))
}

/// Reads the names of the streams of a device, or of all streams if the device has no name here.
async fn stream_names(
    ledger: &Ledger,
    device: Address,
) -> Result<BTreeMap<StreamId, String>, Failure> {
    let name = ledger.names.name(&device.text(ledger.kind));
    let pattern = name.and_then(|name| format!("{name}/*").parse().ok());
    let (mut names, mut after) = (BTreeMap::new(), None);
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

fn show(
    ledger: &Ledger,
    stream: Option<&String>,
    (receipt, path): (&Receipt, &merkle::Path),
    proved: Option<PostedRoot>,
    output: Output,
) -> Result<(), Failure> {
    let Receipt { number, time, grant, reader, first, last, action, purpose, .. } = receipt;
    let proof = proved.map(|PostedRoot { body, commit, .. }| {
        let path = Vec::from_iter(path.digests().iter().map(|digest| hex(digest)));
        json!({ "body": body.to_string(), "commit": commit, "path": path })
    });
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
            None => format!("{first}..{last}"),
        };
        let state = proved.map(|posted| format!("proved (commit {})", posted.commit));
        format!(
            "{number}  {}  {}  {action} {stream} {chunks}  {purpose}  {right}  {}",
            date(time.as_millis()),
            ledger.named(reader),
            state.as_deref().unwrap_or("not proved"),
        )
    })
}
