//! `weft device list`: the devices of the registry and of the user, with their state at the
//! gateway and on the ledger.
//!
//! Invariant: a claimed device is shown as `on` only after an answer of the node.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde_json::json;
use weft_client::host::{Authorities, ClientError, NodeClient};
use weft_gateway::{
    PrivateDevices,
    device::{Device, DeviceName, NAME_BYTES_MAX, Quota, Registry},
};
use weft_sdk::{devices::names::DeviceNames, text::date};

use super::ownership::{Ownership, UNKNOWN, fetch_all};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Metric with the Unix time of the last message of each enabled device.
const METRIC: &str = "weft_gateway_last_message_seconds";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// HTTP address of a running gateway, such as 127.0.0.1:4880
    #[arg(long, value_name = "URL")]
    gateway: Option<String>,
    /// With --json: also list claimed devices without an entry at the gateway, as the text does
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

/// Enabled devices of a gateway, with their last message in ms since the Unix epoch.
type LastMessages = BTreeMap<DeviceName, Option<u64>>;

/// One device of the list.
struct Row<'a> {
    name: &'a str,
    entry: Option<&'a Device>,
    ownership: Option<&'a Ownership>,
    is_private: bool,
}

pub(super) async fn run(file: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let Registry { devices } = Registry::load(file)?;
    let private = PrivateDevices::load(file)?.map(|private| private.devices).unwrap_or_default();
    let gateway = match &args.gateway {
        Some(url) => Some(fetch_last_messages(url, args.signer.authorities()?).await?),
        None => None,
    };
    let entry = |name: &str| devices.get(&name.parse().ok()?);
    let claimed = claimed(file, &args.signer, |name| entry(name).is_some(), output).await?;
    // Programs expect the devices of the gateway, which is a released interface.
    let further = claimed.keys().map(String::as_str).filter(|_| args.all || !output.is_json());
    // The registry of the gateway may be on another machine.
    let names = devices.keys().chain(gateway.iter().flat_map(BTreeMap::keys));
    let names = BTreeSet::from_iter(names.map(DeviceName::as_str).chain(further));
    if names.is_empty() {
        output.note(&format!(
            "no devices in {}; add one with `weft device new NAME`",
            file.display()
        ));
    }
    let width = names.iter().map(|name| name.len()).filter(|bytes| *bytes <= NAME_BYTES_MAX).max();
    names.into_iter().try_for_each(|name| {
        let is_private = name.parse().is_ok_and(|name| private.contains(&name));
        let row = Row { name, entry: entry(name), ownership: claimed.get(name), is_private };
        row.show(width.unwrap_or_default(), gateway.as_ref(), output)
    })
}

/// The claimed devices. Without a node, those of `claimed.toml` have an unknown state.
async fn claimed(
    file: &Path,
    signer: &SignerArgs,
    is_taken: impl Fn(&str) -> bool,
    output: Output,
) -> Result<BTreeMap<String, Ownership>, Failure> {
    let (names, owner) = (DeviceNames::load(file)?, signer.address().ok());
    if names.claims().is_empty() && owner.is_none() {
        return Ok(BTreeMap::new());
    }
    let fetched =
        async { fetch_all(&signer.read(Some(file), output).await?, owner, is_taken).await };
    Ok(fetched.await.unwrap_or_else(|failure| {
        output.note(&format!("warning: the state on the ledger is unknown: {}", failure.cause()));
        names
            .claims()
            .iter()
            .map(|(name, claim)| (name.to_string(), Ownership::unknown(claim)))
            .collect()
    }))
}

impl Row<'_> {
    fn show(
        &self,
        width: usize,
        gateway: Option<&LastMessages>,
        output: Output,
    ) -> Result<(), Failure> {
        let Self { name, entry, ownership, is_private } = *self;
        let is_blocked = ownership.map_or(is_private, |ownership| ownership.is_blocked);
        let enabled = !is_blocked && entry.is_none_or(|entry| entry.enabled);
        let state = ownership.map_or("not claimed", |ownership| &ownership.state);
        let mut fields = vec![
            ("device", json!(name)),
            ("enabled", json!(enabled)),
            ("state", json!(state)),
            ("address", json!(ownership.map(|ownership| &ownership.address))),
            ("private", json!(is_private)),
        ];
        let switch = match (enabled, state) {
            (false, _) => "off",
            (true, UNKNOWN) => "?",
            (true, _) => "on",
        };
        let mut columns = vec![format!("{name:<width$}  {switch:<3}")];
        if let Some(last) = gateway.map(|gateway| gateway.get(&name.parse().ok()?).copied()) {
            fields.push(("last_message", json!(last.flatten())));
            columns.push(match last {
                Some(Some(time_ms)) => format!("last message {}", date(time_ms)),
                Some(None) => "no message yet".to_owned(),
                None => "not enabled at this gateway".to_owned(),
            });
        }
        columns.push(format!("{state:<17}"));
        if let Some(Device { batch, quota, .. }) = entry {
            fields.extend([("batch", json!(batch)), ("quota", json!(quota))]);
            columns.push(if is_private { "private" } else { "public " }.to_owned());
            columns.push(if *batch { "batched" } else { "single " }.to_owned());
            let Quota { messages_per_day, bytes_per_day, work_per_day } = quota;
            columns.extend((*quota != Quota::default()).then(|| {
                format!(
                    "per day: {messages_per_day} messages, {bytes_per_day} bytes, \
                     {work_per_day} hash attempts"
                )
            }));
        }
        output.show(&serde_json::Value::from_iter(fields), || {
            columns.join("  ").trim_end().to_owned()
        })
    }
}

/// Reads the metrics of a gateway, which serves them on the same route as a node.
async fn fetch_last_messages(url: &str, authorities: Authorities) -> Result<LastMessages, Failure> {
    let failure = |exit, cause: &str| {
        Failure::new(exit, format!("cannot query the gateway at {url}: {cause}"))
            .next("pass the HTTP address that `weft gateway` prints, such as http://127.0.0.1:4880")
    };
    let explain = |error| match error {
        ClientError::Url { reason, .. } => failure(Exit::Usage, &reason),
        ClientError::Unreachable { reason, .. } => failure(Exit::Unreachable, &reason),
        other => failure(Exit::Unreachable, &other.to_string()),
    };

    let client = NodeClient::with_authorities(url, authorities);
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
