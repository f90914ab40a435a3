//! `weft grant receipts`: shows the readers of a private device, and audits its gateway.
//!
//! Invariant: the command fails if the ledger has a root over a receipt that the gateway did not
//! return unchanged, or if a number is missing.

use std::{collections::BTreeMap, path::Path};

use serde_json::json;
use weft_core::{
    address::Address, codec::Encode as _, commit::merkle, device::Actions, digest::StreamId,
    tx::StreamName,
};
use weft_market::access::{FLEET_DEVICE, FLEET_STREAM, Query, Receipt, ReceiptEvent, ReceiptLog};
use weft_sdk::{
    devices::Ledger,
    text::{date, hex},
};

use super::known_device;
use crate::{
    args::gateway::GatewayArgs,
    devices::audit::{Audit, PostedRoot, check_gateway, proof_text, unproved_note},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device; `fleet` for the whole fleet chunks of your gateway
    device: String,
    #[command(flatten)]
    gateway: GatewayArgs,
    /// Account that posts the receipts; fails for another one [default: the account of the first
    /// call, with a warning for another one]
    #[arg(long, value_name = "ADDRESS")]
    gateway_account: Option<String>,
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
            show(&ledger, streams.get(&receipt.stream), receipt, path, proved, output)?;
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

fn show(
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
