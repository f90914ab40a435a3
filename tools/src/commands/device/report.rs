//! `weft device report`: links a stream of a gateway to an agreement.
//!
//! Invariant: a new entry names an open agreement that has the stream as a source.

use std::path::PathBuf;

use serde_json::json;
use weft_client::host::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Agreement, FUEL_MAX},
    digest::BodyId,
    keys::Sign as _,
    time::Time,
    tx::StreamName,
};
use weft_gateway::device::{DeviceName, Report};
use weft_sdk::{
    agreements::source::carries,
    devices::registry::{DeviceChange, RegistryAccess},
    ids::{IdKind, ShortId},
    key_source,
    network::fetch,
    text::date,
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Stream of a device at this gateway, such as box-7/temp
    #[arg(value_name = "DEVICE/STREAM", value_parser = parse_stream)]
    stream: DeviceStream,
    /// Agreement that has the stream, or a field of the stream, as a source
    #[arg(required_unless_present = "stop")]
    id: Option<ShortId>,
    /// Post plain readings again
    #[arg(long, conflicts_with = "id")]
    stop: bool,
    /// Fuel of each transaction, in addition to 3000 per reading and 400 per byte; the default
    /// suffices for the templates
    #[arg(long, default_value_t = 40_000, conflicts_with = "stop")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=i64::from(FUEL_MAX)))]
    fuel: u32,
    /// Key file or key URI of the gateway, to check its account [default: weft-gateway.key or
    /// gateway.key beside the registry]
    #[arg(long, value_name = "FILE", conflicts_with = "stop")]
    gateway_key: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Debug)]
struct DeviceStream {
    device: DeviceName,
    /// The complete name on the ledger.
    name: StreamName,
}

fn parse_stream(text: &str) -> Result<DeviceStream, String> {
    let parts = text.split_once('/').filter(|(_, stream)| !stream.is_empty());
    let (device, _) = parts.ok_or("expected a device and its stream, such as box-7/temp")?;
    Ok(DeviceStream {
        device: device.parse::<DeviceName>().map_err(|error| error.to_string())?,
        name: StreamName::parse(text).map_err(|error| error.to_string())?,
    })
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let stream = args.stream.name.as_str();
    let Some(id) = args.id else { return stop(registry, &args.stream, output).await };
    let node = args.target.client()?;
    let id: BodyId = id.resolve(&node, IdKind::Agreement).await?;
    let (kind, agreement) = (node.tips().await?.kind, node.agreement(&id).await?);
    let now = Time::from_millis(fetch(&node).await?.last_commit.time);
    let agreement = agreement.filter(|agreement| agreement.is_open(now)).ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("agreement {id} does not exist, or has ended"))
            .next("list the agreements with `weft agree list`")
    })?;
    let gateway = match &args.gateway_key {
        Some(uri) => Some(key_source::open(uri)?.signs_for()),
        None => registry.account().await?,
    };
    let accounts = source_accounts(&agreement, &args.stream.name, gateway, kind)?;
    require_unsold(&args.stream.name, &accounts, &node).await?;

    let device = &args.stream.device;
    let record = registry.record(device).await?;
    let sources = agreement
        .spec
        .sources
        .iter()
        .filter(|source| accounts.contains(&source.account.text(kind)));
    let sources = sources.map(|source| source.stream.as_str());
    let sources = Vec::from_iter(sources.filter(|source| carries(source, stream)));
    let listed = sources.iter().filter_map(|source| record.as_ref()?.reports.get(*source));
    for other in listed.filter_map(|old| old.agreement.parse::<BodyId>().ok()) {
        if other != id && node.agreement(&other).await?.is_some_and(|other| other.is_open(now)) {
            return Err(Failure::usage(format!("{stream} already reports to agreement {other}"))
                .next(format!("end that report with `weft device report {stream} --stop`")));
        }
    }
    let (since, end) = (now.as_millis(), agreement.end_in_force().as_millis());
    let report = Report { agreement: id.to_string(), accounts, since, end, fuel: args.fuel };
    let reports = sources.into_iter().map(|source| (source.to_owned(), Some(report.clone())));
    let change = DeviceChange { reports: reports.collect(), ..DeviceChange::default() };
    registry.change(device, change).await?;
    let value = json!({ "stream": stream, "agreement": report.agreement, "end": end });
    output.show(&value, || {
        format!("reporting  {stream} to agreement {id} until it ends, at the latest {}", date(end))
    })?;
    if gateway.is_none() {
        let accounts = report.accounts.join(" or ");
        output.note(&format!("the gateway must post as {accounts}; check that with --gateway-key"));
    }
    // A device that logs in with its key has no entry.
    if record.is_none_or(|record| record.entry.is_none()) {
        let place = registry.location().display();
        output.note(&format!("{place} has no device {device}; check --devices FILE"));
    }
    Ok(())
}

async fn stop(
    registry: &RegistryAccess,
    DeviceStream { device, name }: &DeviceStream,
    output: Output,
) -> Result<(), Failure> {
    let stream = name.as_str();
    let mut reports = registry.record(device).await?.map(|one| one.reports).unwrap_or_default();
    reports.retain(|source, _| carries(source, stream));
    if reports.is_empty() {
        let place = registry.location().display();
        let cause = format!("the gateway of {place} has no report of {stream}");
        let next = "check the stream, and --devices FILE; a report that the owner accepted ends \
                    with its agreement, or by `weft device off`";
        return Err(Failure::usage(cause).next(next));
    }
    let stopped = Vec::from_iter(reports.values().map(|one| one.agreement.as_str())).join(", ");
    let reports = reports.into_keys().map(|source| (source, None)).collect();
    registry.change(device, DeviceChange { reports, ..DeviceChange::default() }).await?;
    let value = json!({ "stream": stream, "agreement": null });
    output.show(&value, || format!("stopped    {stream} to agreement {stopped}"))
}

/// The addresses from which the agreement takes `stream`, of which the gateway must have one.
fn source_accounts(
    agreement: &Agreement,
    stream: &StreamName,
    gateway: Option<Address>,
    kind: NetworkKind,
) -> Result<Vec<String>, Failure> {
    let sources = &agreement.spec.sources;
    let matching = sources.iter().filter(|source| {
        carries(source.stream.as_str(), stream.as_str())
            && gateway.is_none_or(|gateway| gateway == source.account)
    });
    let accounts = Vec::from_iter(matching.map(|source| source.account.text(kind)));
    if !accounts.is_empty() {
        return Ok(accounts);
    }
    let own = gateway.map(|gateway| format!("{}/", gateway.text(kind))).unwrap_or_default();
    let names = sources.iter().map(|one| format!("{}/{}", one.account.text(kind), one.stream));
    let names =
        if sources.is_empty() { "none".to_owned() } else { Vec::from_iter(names).join(", ") };
    let id = agreement.id;
    Err(Failure::usage(format!("{own}{stream} is no source of agreement {id}, which has: {names}"))
        .next("report a source at the gateway with its account, or propose a new agreement"))
}

/// Refuses a stream that is for sale. The change itself refuses a private device.
async fn require_unsold(
    name: &StreamName,
    accounts: &[String],
    node: &NodeClient,
) -> Result<(), Failure> {
    for account in accounts {
        if !node.offers(None, 1, Some(name.as_str()), Some(account)).await?.items.is_empty() {
            let cause =
                format!("stream {name} is for sale, and a report would publish its readings");
            let next =
                "present selected readings with `weft agree evidence`, or use a public stream";
            return Err(Failure::usage(cause).next(next));
        }
    }
    Ok(())
}
