//! `weft device report`: links a stream of a gateway to an agreement.
//!
//! Invariant: a new entry names an open agreement that has the stream as a source.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use serde_json::json;
use weft_api::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    agreement::{FUEL_MAX, Status},
    digest::BodyId,
    keys::Sign as _,
    time::Time,
    tx::StreamName,
};
use weft_registry::{Claim, DeviceChange, DeviceName, Report};
use weft_sdk::{
    agreements::source::{DefinedSource, carries},
    devices::registry::RegistryAccess,
    ids::IdKind,
    key_source,
    network::fetch,
};
use weft_text::{format::date, ids::ShortId};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

const FUEL_DEFAULT: u32 = 40_000;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Stream of a device at this gateway, such as box-7/temp
    #[arg(value_name = "DEVICE/STREAM", value_parser = parse_stream)]
    stream: DeviceStream,
    /// Agreement that has the stream, or a field of the stream, as a source
    #[arg(required_unless_present = "stop")]
    id: Option<ShortId>,
    /// End the reports of the stream, also those that its owner accepted; the id resumes one
    #[arg(long, conflicts_with = "id")]
    stop: bool,
    /// Fuel of each transaction, in addition to 7000 per reading and 400 per byte; the default
    /// suffices for the templates [default: as in the running report, or 40000]
    #[arg(long, conflicts_with = "stop")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=i64::from(FUEL_MAX)))]
    fuel: Option<u32>,
    /// Key file or key URI of the gateway, to check its account [default: weft-gateway.key or
    /// gateway.key beside the registry]
    #[arg(long, value_name = "FILE")]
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

impl Args {
    async fn gateway(&self, registry: &RegistryAccess) -> Result<Option<Address>, Failure> {
        match &self.gateway_key {
            Some(uri) => Ok(Some(key_source::open(uri)?.signs_for())),
            None => Ok(registry.account().await?),
        }
    }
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
    let Some(id) = args.id.clone() else { return stop(registry, &args, output).await };
    let node = args.target.client()?;
    let id: BodyId = IdKind::Agreement.resolve(&id, &node).await?;
    let kind = node.kind().await?;
    let agreement = node.agreement(&id).await?;
    let now = Time::from_millis(fetch(&node).await?.last_commit.time);
    let agreement = agreement.filter(|agreement| agreement.is_open(now)).ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("agreement {id} does not exist, or has ended"))
            .next("list the agreements with `weft agree list`")
    })?;
    let gateway = args.gateway(registry).await?;
    let sources = DefinedSource::all(&agreement.spec, &node).await?;
    let accounts = source_accounts(id, &sources, &args.stream.name, gateway, kind)?;
    require_unsold(&args.stream.name, &accounts, &node).await?;

    let device = &args.stream.device;
    let record = registry.record(device).await?;
    let sources = sources.iter().filter(|source| accounts.contains(&source.account.text(kind)));
    let sources = sources.map(|source| source.definition.as_str());
    let sources = Vec::from_iter(sources.filter(|source| carries(source, stream)));
    let listed = sources.iter().filter_map(|source| record.as_ref()?.reports.get(*source));
    let (stopped, listed): (Vec<_>, Vec<_>) = listed.partition(|old| old.is_stop());
    for other in listed.iter().filter_map(|old| old.agreement.parse::<BodyId>().ok()) {
        if other != id && node.agreement(&other).await?.is_some_and(|other| other.is_open(now)) {
            return Err(Failure::usage(format!("{stream} already reports to agreement {other}"))
                .next(format!("end that report with `weft device report {stream} --stop`")));
        }
    }
    let since = now.as_millis();
    let end = agreement.end_in_force().as_millis();
    let running = listed.iter().find(|old| old.agreement == id.to_string());
    let fuel = args.fuel.or(running.map(|old| old.fuel)).unwrap_or(FUEL_DEFAULT);
    let report = Report { agreement: id.to_string(), accounts, since, end, fuel };
    // Only the acceptance by its owner reports a private device, so its stop is just removed.
    let resumes = record.as_ref().is_some_and(|record| record.private) && !stopped.is_empty();
    let entry = (!resumes).then(|| report.clone());
    let reports = sources.into_iter().map(|source| (source.to_owned(), entry.clone()));
    let change = DeviceChange { reports: reports.collect(), ..DeviceChange::default() };
    registry.change(device, change).await?;
    let value = json!({ "stream": stream, "agreement": report.agreement, "end": end });
    output.show(&value, || {
        let end = format!("by {} unless the ledger halts", date(end));
        format!("reporting  {stream} to agreement {id} until it ends, {end}")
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

async fn stop(registry: &RegistryAccess, args: &Args, output: Output) -> Result<(), Failure> {
    let device = &args.stream.device;
    let stream = args.stream.name.as_str();
    let record = registry.record(device).await?;
    let claim = record.as_ref().and_then(|record| record.claim.clone());
    let mut listed = record.map(|one| one.reports).unwrap_or_default();
    listed.retain(|source, report| carries(source, stream) && !report.is_stop());
    let accepted = match args.gateway(registry).await? {
        Some(gateway) if claim.is_some() || is_login(device) => {
            stops_of_accepted(claim, &gateway, stream, &args.target.client()?).await
        }
        _ => Ok(BTreeMap::new()),
    };
    let is_empty = listed.is_empty() && accepted.as_ref().is_ok_and(BTreeMap::is_empty);
    if is_empty {
        let place = registry.location().display();
        let cause = format!("the gateway of {place} has no report of {stream}");
        return Err(Failure::usage(cause).next("check the stream, and --devices FILE"));
    }
    let accepted = match accepted {
        Err(failure) if !listed.is_empty() => {
            let cause = failure.cause();
            output.note(&format!("warning: a report that the owner accepted would go on: {cause}"));
            BTreeMap::new()
        }
        accepted => accepted?,
    };
    let ids = listed.values().chain(accepted.values()).map(|one| one.agreement.clone());
    let stopped = Vec::from_iter(BTreeSet::from_iter(ids)).join(", ");
    let removed = listed.into_keys().map(|source| (source, None));
    let reports = removed.chain(accepted.into_iter().map(|(source, stop)| (source, Some(stop))));
    let change = DeviceChange { reports: reports.collect(), ..DeviceChange::default() };
    registry.change(device, change).await?;
    let value = json!({ "stream": stream, "agreement": null });
    output.show(&value, || format!("stopped    {stream} to agreement {stopped}"))?;
    let next = format!("`weft device report {stream} ID` resumes the report");
    output.note(&format!("an open agreement goes on without data; {next}"));
    Ok(())
}

/// Whether `device` is the start of an address, as for a device that logs in with its key.
fn is_login(device: &DeviceName) -> bool {
    device.as_str().trim_start_matches('t').starts_with("weft1")
}

/// The entries that stop the reports of `stream` to the active agreements of the device's owner. A
/// device that logs in with its key has no `claim`, so each agreement can be one of its owner.
async fn stops_of_accepted(
    claim: Option<Claim>,
    gateway: &Address,
    stream: &str,
    node: &NodeClient,
) -> Result<BTreeMap<String, Report>, Failure> {
    let owner = match claim {
        Some(claim) => Some(node.device(&claim.address).await?.owner),
        None => None,
    };
    let mut active = node.agreements_of(gateway).await?;
    let kind = node.kind().await?;
    active.retain(|agreement| {
        let mut parties = agreement.spec.parties.iter().filter(|party| party.must_accept);
        agreement.status == Status::Active
            && owner.is_none_or(|owner| parties.any(|party| party.address == owner))
    });
    // The entry of the latest start covers the earlier ones.
    active.sort_by_key(|agreement| agreement.start);
    let mut stops = BTreeMap::new();
    for agreement in active {
        let since = agreement.start.map_or(0, Time::as_millis);
        for source in DefinedSource::all(&agreement.spec, node).await? {
            if source.account == *gateway && source.carries(stream) {
                let id = agreement.id.to_string();
                let accounts = vec![gateway.text(kind)];
                stops.insert(source.definition, Report::stop(id, accounts, since));
            }
        }
    }
    Ok(stops)
}

/// The addresses from which the agreement takes `stream`, of which the gateway must have one.
fn source_accounts(
    id: BodyId,
    sources: &[DefinedSource],
    stream: &StreamName,
    gateway: Option<Address>,
    kind: NetworkKind,
) -> Result<Vec<String>, Failure> {
    let matching = sources.iter().filter(|source| {
        source.carries(stream.as_str()) && gateway.is_none_or(|gateway| gateway == source.account)
    });
    let accounts = Vec::from_iter(matching.map(|source| source.account.text(kind)));
    if !accounts.is_empty() {
        return Ok(accounts);
    }
    let own = gateway.map(|gateway| format!("{}/", gateway.text(kind))).unwrap_or_default();
    let names = sources.iter().map(|one| format!("{}/{}", one.account.text(kind), one.definition));
    let names =
        if sources.is_empty() { "none".to_owned() } else { Vec::from_iter(names).join(", ") };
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
