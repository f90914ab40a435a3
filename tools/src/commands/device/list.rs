//! `weft device list`: the devices of a registry, with their last message at a running gateway.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_client::host::{Authorities, ClientError, NodeClient};
use weft_gateway::device::{Device, DeviceName, Quota, Registry};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    time::date,
};

/// Metric with the Unix time of the last message of each enabled device.
const METRIC: &str = "weft_gateway_last_message_seconds";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// HTTP address of a running gateway, such as 127.0.0.1:4880
    #[arg(long, value_name = "URL")]
    gateway: Option<String>,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE", env = "WEFT_CA_FILE")]
    ca: Option<PathBuf>,
}

/// Enabled devices of a gateway, with their last message in ms since the Unix epoch.
type LastMessages = BTreeMap<DeviceName, Option<u64>>;

pub(super) async fn run(file: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let Registry { devices } = Registry::load(file)?;
    let gateway = match &args.gateway {
        Some(url) => Some(fetch_last_messages(url, args.ca.as_deref()).await?),
        None => None,
    };
    // The registry of the gateway may be on another machine.
    let names: BTreeSet<_> =
        devices.keys().chain(gateway.iter().flat_map(BTreeMap::keys)).collect();
    if names.is_empty() {
        output.note(&format!(
            "no devices in {}; add one with `weft device new NAME`",
            file.display()
        ));
    }
    names.into_iter().try_for_each(|name| show(name, devices.get(name), gateway.as_ref(), output))
}

fn show(
    name: &DeviceName,
    device: Option<&Device>,
    gateway: Option<&LastMessages>,
    output: Output,
) -> Result<(), Failure> {
    let enabled = device.is_none_or(|device| device.enabled);
    let mut fields = vec![("device", json!(name)), ("enabled", json!(enabled))];
    let mut line = format!("{name}  {:<3}", if enabled { "on" } else { "off" });
    if let Some(last) = gateway.map(|gateway| gateway.get(name).copied()) {
        fields.push(("last_message", json!(last.flatten())));
        line += &match last {
            Some(Some(time_ms)) => format!("  last message {}", date(time_ms)),
            Some(None) => "  no message yet".to_owned(),
            None => "  not enabled at this gateway".to_owned(),
        };
    }
    if let Some(Device { batch, quota, .. }) = device {
        fields.extend([("batch", json!(batch)), ("quota", json!(quota))]);
        let how = if *batch { "batched" } else { "single" };
        let Quota { messages_per_day, bytes_per_day, work_per_day } = quota;
        line += &format!(
            "  {how:<10}  per day: {messages_per_day} messages, {bytes_per_day} bytes, \
             {work_per_day} hash attempts"
        );
    }
    output.show(&serde_json::Value::from_iter(fields), || line)
}

/// Reads the metrics of a gateway, which serves them on the same route as a node.
async fn fetch_last_messages(url: &str, ca: Option<&Path>) -> Result<LastMessages, Failure> {
    let failure = |exit, cause: &str| {
        Failure::new(exit, format!("cannot query the gateway at {url}: {cause}"))
            .next("pass the HTTP address that `weft gateway` prints, such as http://127.0.0.1:4880")
    };
    let explain = |error| match error {
        ClientError::Url { reason, .. } => failure(Exit::Usage, &reason),
        ClientError::Unreachable { reason, .. } => failure(Exit::Unreachable, &reason),
        other => failure(Exit::Unreachable, &other.to_string()),
    };
    let authorities = ca.map(Authorities::load).transpose().map_err(Failure::usage)?;
    let client = NodeClient::with_authorities(url, authorities.unwrap_or_default());
    let metrics = client.map_err(explain)?.metrics().await.map_err(explain)?;
    // A gateway without devices omits the metric; its count of readers is of the same version.
    if !metrics.contains("weft_gateway_readers") {
        return Err(failure(Exit::Unreachable, "the server is not a gateway, or an older version"));
    }
    Ok(metrics.lines().filter_map(parse_series).collect())
}

fn parse_series(line: &str) -> Option<(DeviceName, Option<u64>)> {
    let (name, seconds) =
        line.strip_prefix(METRIC)?.strip_prefix("{device=\"")?.split_once("\"} ")?;
    let time_ms = seconds.parse::<u64>().ok()?.checked_mul(1_000)?;
    Some((name.parse().ok()?, (time_ms > 0).then_some(time_ms)))
}
