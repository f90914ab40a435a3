//! `weft device show` and `history`: the state of devices, their changes and their keys.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use weft_api::{
    BodyView, ClientError, Cursor, NodeClient, Page, devices::DeviceEvent, machine_time,
    names::PublishedName, pages::try_for_each,
};
use weft_core::{
    address::Address,
    codec::Decode as _,
    device::Device,
    keys::HostVerifier,
    object::{Object, ObjectKey},
    time::Time,
    tx::{DeviceOperation, Payload, Transaction},
};
use weft_readings::trusted;
use weft_registry::{DeviceName, DeviceRecord};
use weft_sdk::{
    Client, Error, ErrorKind,
    devices::{Ledger, PAGE, await_proof, registry::RegistryAccess},
};
use weft_site_api::api::DeviceSigner;
use weft_text::{
    format::{date, device_state, minute, span, until_text},
    labels::labelled,
};
use weft_views::DeviceView;

use super::correct::{privacy_line, record_fields, record_lines};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

#[derive(Debug, clap::Args)]
pub(super) struct ShowArgs {
    /// Name or address of the device, or OWNER/NAME [default: list the devices of your account]
    pub(super) device: Option<String>,
    /// Verify the state against this genesis or committee file, instead of trusting the node
    #[arg(long, value_name = "FILE", requires = "device")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn show(
    client: impl FnOnce() -> Result<Client, Failure>,
    registry: &RegistryAccess,
    args: ShowArgs,
    output: Output,
) -> Result<(), Failure> {
    let manager = args.signer.manager(registry)?;
    if let (Some(name), None) = (&args.device, &args.committee)
        && let Some(record) = manager.unclaimed(name).await
    {
        return show_unclaimed(&record, output);
    }
    let ledger = manager.ledger().await?;
    match (&args.device, &args.committee) {
        (None, _) => list(&ledger, &args.signer.address()?.text(ledger.kind), output).await,
        (Some(device), Some(file)) => {
            show_proven(&ledger, ledger.account(device).await?, file, output).await
        }
        (Some(device), None) => {
            let device = ledger.device(device).await?;
            let record = manager.record_of(&device, &ledger).await;
            let sensor = match &record {
                Some(record) if record.private || record.was_private => {
                    sensor_of(&client()?, &record.name).await?
                }
                _ => None,
            };
            show_device(&ledger, &device, record.as_ref(), sensor, output).await
        }
    }
}

fn show_unclaimed(record: &DeviceRecord, output: Output) -> Result<(), Failure> {
    let name = &record.name;
    let is_enabled = record.entry.is_some_and(|entry| entry.enabled) && !record.private;
    let fields = [("name", json!(name)), ("owner", Value::Null), ("enabled", json!(is_enabled))];
    output.show(&Value::from_iter(fields.into_iter().chain(record_fields(record))), || {
        let mut lines = vec![format!("device     {name}")];
        lines.extend(record_lines(record));
        lines.push(privacy_line(record));
        lines.push(format!("owner      none; `weft device claim {name} --plain` makes it yours"));
        lines.join("\n")
    })
}

async fn show_device(
    ledger: &Ledger,
    device: &Device,
    record: Option<&DeviceRecord>,
    sensor: Option<String>,
    output: Output,
) -> Result<(), Failure> {
    let mut signs_for_itself = false;
    let mut value = device_value(ledger, device, ledger.time);
    let mut lines = vec![device_text(ledger, device, ledger.time)];
    let address = device.id.text(ledger.kind);
    if let Some(published) = ledger.node.name_of(&address).await?
        && let Some(fields) = value.as_object_mut()
    {
        let PublishedName { name, signer, .. } = published;
        let account = signer.text(ledger.kind);
        let confirmed = ledger.node.signer_confirmed(&address, &name, &account).await?;
        signs_for_itself = signer == device.id;
        let is_third_party = ![device.id, device.owner].contains(&signer);
        let state = match confirmed {
            Some(time) => format!(", confirmed {}", minute(time)),
            None if is_third_party && ledger.rules().confirmed_names => {
                ", not confirmed by that account".to_owned()
            }
            None => String::new(),
        };
        // That account signs only the batches of a sensor that signs its own readings.
        let role = if sensor.is_some() { "issuer   " } else { "signed by" };
        lines.push(format!("name       {name}\n{role}  {}{state}", ledger.named(&signer)));
        fields.insert("name".to_owned(), json!(name));
        fields.insert("signer".to_owned(), json!(account));
        fields.extend(confirmed.map(|at| ("signer_confirmed".to_owned(), json!(at.as_millis()))));
    }
    if let (Some(sensor), Some(fields)) = (sensor, value.as_object_mut()) {
        lines.push(format!("sensor     {sensor} signs the readings"));
        fields.insert("sensor".to_owned(), json!(sensor));
    }
    if let (Some(record), Some(fields)) = (record, value.as_object_mut()) {
        fields.extend(record_fields(record).map(|(key, value)| (key.to_owned(), value)));
        lines.extend(record_lines(record));
    }
    if signs_for_itself && record.is_none_or(|record| !record.private) {
        lines.push("readings   public, because the device signs for itself".to_owned());
    } else {
        lines.extend(record.map(privacy_line));
    }
    output.show(&value, || lines.join("\n"))
}

async fn list(ledger: &Ledger, owner: &str, output: Output) -> Result<(), Failure> {
    let mut is_empty = true;
    let mut list = List::new(["DEVICE", "STATE"], output);
    let fetch =
        async |after: Option<String>| ledger.node.devices(owner, after.as_deref(), PAGE).await;
    try_for_each::<_, _, Failure>(fetch, |device| {
        is_empty = false;
        let cells = || [ledger.named(&device.id), device_state(&device).to_owned()];
        list.add(&device_value(ledger, &device, ledger.time), cells)
    })
    .await?;
    list.finish()?;
    if is_empty {
        ledger.notes.note(&format!("{owner} owns no device; see `weft device claim`"));
    }
    Ok(())
}

async fn show_proven(
    ledger: &Ledger,
    address: Address,
    file: &Path,
    output: Output,
) -> Result<(), Failure> {
    let invalid = |cause: String| {
        Failure::new(Exit::NotProven, cause).next("check the committee file, or ask another node")
    };
    let mut trust = trusted::load(file)?;
    let text = address.text(ledger.kind);
    let proof = await_proof(async || ledger.node.device_proof(&text).await).await?;
    ledger.node.advance_trust(&mut trust).await?;
    let state = proof.verify(&trust.config.committee, trust.network(), &HostVerifier);
    let state = state.map_err(|error| invalid(error.to_string()))?;
    let Some(Object::Device(device)) = state.object(&ObjectKey::device(&address)) else {
        return Err(invalid("the proof does not contain the device".to_owned()));
    };
    let mut value = device_value(ledger, device, state.time);
    if let Some(fields) = value.as_object_mut() {
        let proven = json!({ "commit": state.commit.0, "time": state.time.as_millis() });
        fields.insert("proven".to_owned(), proven);
    }
    output.show(&value, || {
        let age = span(machine_time().since(state.time).as_millis());
        let text = device_text(ledger, device, state.time);
        let commit = state.commit;
        format!("{text}\nverified   state of commit {commit}, {age} ago")
    })
}

/// The fields of a device at the ledger time `now`, with the names of the node API.
fn device_value(ledger: &Ledger, device: &Device, now: Time) -> Value {
    let mut fields = DeviceView::brief(device, ledger.kind, now);
    fields.insert("name".to_owned(), json!(ledger.names.name(&device.id.text(ledger.kind))));
    fields.into()
}

/// One line per field of a device at the ledger time `now`.
fn device_text(ledger: &Ledger, device: &Device, now: Time) -> String {
    let made = device.origin.as_ref().map_or("not proved".to_owned(), |origin| {
        let manufacturer = ledger.named(&origin.manufacturer);
        let made = minute(origin.made);
        format!("{}, batch of {made} by {manufacturer}", origin.model)
    });
    let sale = device.open_sale(now).map_or("not for sale".to_owned(), |sale| {
        let buyer = sale.buyer.map_or("anyone".to_owned(), |buyer| ledger.named(&buyer));
        format!("for {} to {buyer}, {}", sale.price, until_text(Some(sale.expiry)))
    });
    format!(
        "device     {}\nstate      {}\nowner      {}\ngeneration {}, since {}\nkey        {}\n\
             model      {made}\nsale       {sale}\nbond       {}, returned at retirement",
        ledger.named(&device.id),
        device_state(device),
        ledger.named(&device.owner),
        device.generation,
        minute(device.since),
        device.key.map_or("none".to_owned(), |key| key.to_string()),
        device.bond,
    )
}

#[derive(Debug, clap::Args)]
pub(super) struct HistoryArgs {
    /// Name or address of the device
    pub(super) device: String,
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

pub(super) async fn history(
    registry: &RegistryAccess,
    args: HistoryArgs,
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
            let what = event.content.payload.summary.replace(&format!(" {address}"), "");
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

/// The address of the sensor that signs the private readings of `device`. Only a site names it.
async fn sensor_of(client: &Client, device: &DeviceName) -> Result<Option<String>, Error> {
    let Some(site) = client.internal().site() else { return Ok(None) };
    match site.get::<DeviceSigner>(&["devices", device.as_str()]).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        details => Ok(details?.sensor),
    }
}
