//! `weft device list`: the devices of the registry and of the user, with their state at the
//! gateway and on the ledger.

use std::collections::BTreeMap;

use serde_json::json;
use weft_api::{Authorities, ClientError, NodeClient};
use weft_registry::{DeviceName, Quota};
use weft_sdk::ListedDevice;
use weft_text::format::{UNKNOWN_STATE, date};

use super::gateway_location;
use crate::{
    devices::{ManageArgs, SignerArgs},
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

/// Metric with the Unix time of the last message of each enabled device.
const METRIC: &str = "weft_gateway_last_message_seconds";

const HEADER: [&str; 8] =
    ["DEVICE", "SWITCH", "MESSAGES", "LEDGER", "READINGS", "POSTS", "QUOTA", "SHOWN AS"];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// HTTP address of a running gateway, such as 127.0.0.1:4880
    #[arg(long, value_name = "URL")]
    gateway: Option<String>,
    /// Also list removed devices; with --json, also claimed devices without an entry at the
    /// gateway, as the text does
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

/// Enabled devices of a gateway, with their last message in ms since the Unix epoch.
type LastMessages = BTreeMap<DeviceName, Option<u64>>;

pub(super) async fn run(registry: &ManageArgs, args: Args, output: Output) -> Result<(), Failure> {
    let client = args.signer.managing(registry, output)?;
    let gateway = match &args.gateway {
        Some(url) => {
            Some(fetch_last_messages(url, args.signer.authorities()?, client.node()).await?)
        }
        None => None,
    };
    let listed = client.internal().manager()?.list().await?.into_iter();
    let listed = listed.filter(|device| args.all || !device.removed);
    let mut devices = BTreeMap::from_iter(listed.map(|device| (device.name.clone(), device)));
    // Programs expect the devices of the gateway, which is a released interface.
    let is_at_gateway = |name: &str| {
        let name = name.parse::<DeviceName>();
        name.is_ok_and(|name| gateway.as_ref().is_some_and(|all| all.contains_key(&name)))
    };
    devices.retain(|name, device| {
        args.all || !output.is_json() || device.quota.is_some() || is_at_gateway(name)
    });
    // The registry of the gateway may be on another machine.
    for name in gateway.iter().flat_map(BTreeMap::keys).map(DeviceName::to_string) {
        devices.entry(name.clone()).or_insert_with(|| ListedDevice::named(name));
    }
    if devices.is_empty() {
        let place = gateway_location(&client)?.display().to_string();
        output.note(&format!("no devices in {place}; add one with `weft device new NAME`"));
    }
    let mut list = List::new(HEADER, output);
    devices.values().try_for_each(|device| add(&mut list, device, gateway.as_ref()))?;
    list.finish()
}

fn add(
    list: &mut List<{ HEADER.len() }>,
    device: &ListedDevice,
    gateway: Option<&LastMessages>,
) -> Result<(), Failure> {
    let ListedDevice { name, enabled, state, address, private, batch, quota, .. } = device;
    let mut fields = vec![
        ("device", json!(name)),
        ("enabled", json!(enabled)),
        ("state", json!(state)),
        ("address", json!(address)),
        ("private", json!(private)),
    ];
    fields.extend(device.shown_name.iter().map(|shown| ("shown_name", json!(shown))));
    fields.extend(device.removed.then_some(("removed", json!(true))));
    let switch = match (enabled, state.as_str()) {
        _ if device.removed => "removed",
        (false, _) => "off",
        (true, UNKNOWN_STATE) => "?",
        (true, _) => "on",
    };
    let mut messages = String::new();
    if let Some(last) = gateway.map(|gateway| gateway.get(&name.parse().ok()?).copied()) {
        fields.push(("last_message", json!(last.flatten())));
        messages = match last {
            Some(Some(time_ms)) => format!("last message {}", date(time_ms)),
            Some(None) => "no message yet".to_owned(),
            None => "not enabled at this gateway".to_owned(),
        };
    }
    let mut readings = "";
    let mut posts = "";
    if let Some(quota) = quota {
        fields.extend([("batch", json!(batch)), ("quota", json!(quota))]);
        readings = if *private { "private" } else { "public" };
        posts = if *batch { "batched" } else { "single" };
    }
    let quota = quota.as_ref().map(quota_text).unwrap_or_default();
    list.add(&serde_json::Value::from_iter(fields), || {
        let shown = device.shown_name.as_deref().unwrap_or_default();
        [name.as_str(), &format!("{switch:<3}"), &messages, state, readings, posts, &quota, shown]
            .map(str::to_owned)
    })
}

/// Empty for the default.
fn quota_text(quota: &Quota) -> String {
    if *quota == Quota::default() {
        return String::new();
    }
    let Quota { messages_per_day, bytes_per_day, work_per_day } = quota;
    format!(
        "per day: {messages_per_day} messages, {bytes_per_day} bytes, {work_per_day} hash attempts"
    )
}

/// Reads the metrics of a gateway, which serves them on the same route as a node. At a site, the
/// `selected` node has the same URL, and the login.
async fn fetch_last_messages(
    url: &str,
    authorities: Authorities,
    selected: &NodeClient,
) -> Result<LastMessages, Failure> {
    let failure = |exit, cause: &str| {
        Failure::new(exit, format!("cannot query the gateway at {url}: {cause}"))
            .next("pass the HTTP address that `weft gateway` prints, such as http://127.0.0.1:4880")
    };
    let explain = |error| match error {
        ClientError::Url { reason, .. } => failure(Exit::Usage, &reason),
        ClientError::Unreachable { reason, .. } => failure(Exit::Unreachable, &reason),
        other => failure(Exit::Unreachable, &other.to_string()),
    };

    let named = NodeClient::with_authorities(url, authorities).map_err(explain)?;
    let client = if named.url() == selected.url() { selected } else { &named };
    let metrics = client.metrics().await.map_err(explain)?;
    if metrics.lines().any(|line| line == "weft_gateway_withheld 1") {
        let cause = format!("the site at {url} shows its devices only to a login");
        let next = "log in with `weft login CODE`, and pass the URL of that login";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    // A gateway without devices omits the metric, but each one counts its readers.
    if !metrics.contains("weft_gateway_readers") {
        return Err(failure(Exit::Unreachable, "the server is not a gateway"));
    }
    Ok(metrics.lines().filter_map(parse_series).collect())
}

fn parse_series(line: &str) -> Option<(DeviceName, Option<u64>)> {
    let (name, seconds) =
        line.strip_prefix(METRIC)?.strip_prefix("{device=\"")?.split_once("\"} ")?;
    let time_ms = seconds.parse::<u64>().ok()?.checked_mul(1_000)?;
    Some((name.parse().ok()?, (time_ms > 0).then_some(time_ms)))
}
