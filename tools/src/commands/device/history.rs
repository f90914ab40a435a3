//! `weft device history`: the changes of a claimed device, and the period of each of its keys.

use std::collections::BTreeMap;

use serde_json::json;
use weft_client::host::{BodyView, ClientError, Cursor, NodeClient, Page, devices::DeviceEvent};
use weft_core::{
    codec::Decode as _,
    time::Time,
    tx::{DeviceOperation, Payload, Transaction},
};
use weft_sdk::{
    devices::{Ledger, PAGE, registry::RegistryAccess},
    files::labels::labelled,
    text::{date, minute},
};

use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device
    device: String,
    /// List each key of the device with its period; reads all transactions of the device
    #[arg(long)]
    keys: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

/// The start of a key, or of a period without a key.
struct KeyChange {
    time_ms: u64,
    key: Option<String>,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let ledger = args.signer.manager(registry)?.ledger().await?;
    let address = ledger.account(&args.device).await?.text(ledger.kind);
    let fetch = async |after| ledger.node.device_history(&address, after, PAGE).await;
    let events = collect(fetch, Some).await?;
    if events.is_empty() {
        output.note("no changes found: the device was never claimed, or the node has pruned them");
    }
    if args.keys {
        return show_keys(&address, &events, &ledger, output).await;
    }
    for event in &events {
        output.show(event, || {
            let what = event.content.summary.replace(&format!(" {address}"), "");
            let time = minute(Time::from_millis(event.time));
            let by = labelled(&event.issuer);
            format!("{time}  commit {:<7} {what}, by {by}", event.commit)
        })?;
    }
    if events.len() > 1 && !output.is_json() {
        output.note("--keys lists the period of each key");
    }
    Ok(())
}

async fn show_keys(
    address: &str,
    events: &[DeviceEvent],
    ledger: &Ledger,
    output: Output,
) -> Result<(), Failure> {
    let node = &ledger.node;
    let mut changes = rotations(address, node).await?;
    for event in events {
        changes
            .extend(KeyChange::of(event, node).await?.map(|one| ((event.commit, event.leaf), one)));
    }
    // A transfer by an agreement ends the key, and is no event of the device.
    let keyless = node.device(address).await.ok().filter(|device| device.key.is_none());
    let last_end = keyless.map(|device| device.since.as_millis());
    let ends = changes.values().skip(1).map(|next| Some(next.time_ms)).chain([last_end]);
    for (((commit, _), KeyChange { time_ms, key }), until) in changes.iter().zip(ends) {
        let Some(key) = key else { continue };
        let value = json!({ "key": key, "commit": commit, "since": time_ms, "until": until });
        output.show(&value, || {
            format!(
                "key {key}  from {} until {}",
                date(*time_ms),
                until.map_or("now".to_owned(), date)
            )
        })?;
    }
    if let Some(name) =
        node.name_of(address).await?.filter(|name| name.signer != name.device.address)
    {
        let gateway = ledger.named(&name.signer);
        output.note(&format!("each key stands for one sensor; gateway {gateway} signs for them"));
    }
    Ok(())
}

/// The key changes that the device made by itself, by commit and leaf.
async fn rotations(
    address: &str,
    node: &NodeClient,
) -> Result<BTreeMap<(u64, u32), KeyChange>, Failure> {
    let found = collect(
        async |after| node.history(address, after, PAGE).await,
        |entry| {
            let BodyView::KeyRotate { key, .. } = entry.content else { return None };
            entry.fate.outcome?.is_applied().then_some((entry.fate.commit?, entry.fate.leaf?, key))
        },
    );
    let mut changes = BTreeMap::new();
    for (commit, leaf, key) in found.await? {
        let time_ms = node.commit(Some(commit)).await?.time;
        changes.insert((commit, leaf), KeyChange { time_ms, key: Some(key.to_string()) });
    }
    Ok(changes)
}

impl KeyChange {
    async fn of(event: &DeviceEvent, node: &NodeClient) -> Result<Option<Self>, Failure> {
        let bytes = node.transaction_bytes(event.id).await?;
        let key = match Transaction::from_bytes(&bytes).map_err(Failure::failed)?.body.payload {
            Payload::DeviceClaim(claim) => Some(claim.key),
            Payload::DevicePurchase(purchase) => purchase.key.map(|new| new.key),
            Payload::DeviceUpdate(update) => match update.operation {
                DeviceOperation::SetKey(new) => Some(new.key),
                DeviceOperation::Retire => None,
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        Ok(Some(Self { time_ms: event.time, key: key.map(|key| key.id().to_string()) }))
    }
}

/// The items of all pages that `select` keeps.
async fn collect<T, K>(
    fetch: impl AsyncFn(Cursor) -> Result<Page<T>, ClientError>,
    select: impl Fn(T) -> Option<K>,
) -> Result<Vec<K>, Failure> {
    let mut kept = Vec::new();
    let mut after = Cursor::START;
    loop {
        let Page { items, next } = fetch(after).await?;
        kept.extend(items.into_iter().filter_map(&select));
        if next == after {
            return Ok(kept);
        }
        after = next;
    }
}
