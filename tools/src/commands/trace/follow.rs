//! `weft trace follow` and `unfollow`: change the sources of a company in `trace.toml`.
//!
//! Invariant: `follow` stores a source only after its gateway has accepted key and Grant.

use std::path::{self, Path, PathBuf};

use serde_json::json;
use weft_core::tx::StreamName;
use weft_gateway::{
    PrivateDevices,
    device::{Claim, CompanySettings, DeviceName, Registrar, Source, TraceSettings},
};
use weft_keys::Location;
use weft_market::access::{AccessClientError, ChunkQuery, Denial, Query};
use weft_node::config::FixedPeer;
use weft_sdk::{
    account::open_unlocked,
    devices::names::DeviceNames,
    ids::{IdKind, ShortId},
    private::gateway::{RemoteGateway, local_endpoint},
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of your company
    company: DeviceName,
    /// Your name for the other company
    source: DeviceName,
    /// Id of the grant, as `weft trace share` prints it
    #[arg(long, value_name = "ID")]
    grant: ShortId,
    /// Endpoint of the other gateway [default: that of your own gateway]
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Key file of the receiver of the grant. Your gateway keeps reading it, so use a key without
    /// a balance
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
}

pub(super) async fn run(
    registry: &Path,
    target: &Target,
    args: &Args,
    output: Output,
) -> Result<(), Failure> {
    claim_of(registry, &args.company)?;
    let node = target.client()?;
    let grant = args.grant.resolve(&node, IdKind::Grant).await?;
    let (kind, rights) =
        (node.tips().await?.kind, node.grant(grant).await?.decoded().rights.clone());
    let stream = StreamName::parse(rights.scope.as_str()).ok();
    let (device, stream) = rights.device.zip(stream).ok_or_else(|| {
        Failure::usage(format!("grant {grant} names no single stream of a company"))
            .next("ask the other company for the line that `weft trace share` prints")
    })?;
    let endpoint = args.gateway.clone().map_or_else(|| local_endpoint(registry), Ok)?;
    let reader = open_unlocked(Some(&args.key), output.notes())?;
    let gateway = RemoteGateway::open(&node, &endpoint, reader, None).await?;
    // A query beyond the end tests the access, and releases nothing.
    let query = ChunkQuery { grant: Some(grant), stream, next: u64::MAX, follow: false };
    match gateway.connect(device.address, Query::Chunks(query)).await {
        Ok(_) | Err(AccessClientError::Denied(Denial::NoStream | Denial::NoChunk)) => {}
        Err(error) => return Err(error.into()),
    }
    let key = if Location::of(&args.key).is_file() {
        path::absolute(&args.key).map_err(Failure::usage)?
    } else {
        args.key.clone()
    };
    let (device, account) = (device.address.text(kind), gateway.account.text(kind));
    let (stream, grant) = (rights.scope.to_string(), Some(grant.to_string()));
    let Args { company, source: name, .. } = args;
    let value = json!({ "company": company, "source": name, "device": device, "stream": stream });
    add(
        registry,
        company,
        name,
        Source::new(endpoint.to_string(), device, stream, grant, account, key),
    )?;
    output.show(&value, || format!("{company} follows {name}"))
}

/// Adds a source, or renews its Grant, key and endpoint.
pub(super) fn add(
    registry: &Path,
    company: &DeviceName,
    name: &DeviceName,
    source: Source,
) -> Result<(), Failure> {
    change(registry, company, |settings| {
        let is_other = |old: &Source| old.device != source.device || old.stream != source.stream;
        if settings.sources.get(name).is_some_and(is_other) {
            return Err(Failure::usage(format!("{company} follows another stream as {name}"))
                .next(format!("use another name, or run `weft trace unfollow {company} {name}`")));
        }
        settings.sources.insert(name.clone(), source);
        Ok(())
    })
}

pub(super) fn end(
    registry: &Path,
    company: &DeviceName,
    name: &DeviceName,
    output: Output,
) -> Result<(), Failure> {
    change(registry, company, |settings| {
        settings.sources.remove(name).ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("{company} does not follow {name}"))
                .next(format!("{} lists the sources", TraceSettings::path(registry).display()))
        })
    })?;
    let value = json!({ "company": company, "source": name });
    output.show(&value, || format!("{company} no longer follows {name}"))
}

/// Changes the settings of `company` under the lock of the registry.
pub(super) fn change<T>(
    registry: &Path,
    company: &DeviceName,
    change: impl FnOnce(&mut CompanySettings) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (claim, registrar) = (claim_of(registry, company)?, Registrar::open(registry)?);
    let mut all = TraceSettings::load(registry)?;
    let result = change(all.company_mut(company, &claim))?;
    registrar.store_trace(&all)?;
    Ok(result)
}

/// The claim of a company: a private and claimed device of `registry`.
pub(super) fn claim_of(registry: &Path, name: &DeviceName) -> Result<Claim, Failure> {
    if !PrivateDevices::load(registry)?.is_some_and(|private| private.devices.contains(name)) {
        return Err(Failure::usage(format!("{name} is no company of {}", registry.display()))
            .next(format!(
                "create it with `weft device new {name} --company`, or pass --devices"
            )));
    }
    DeviceNames::load(registry)?.claims().get(name).cloned().ok_or_else(|| {
        Failure::usage(format!("{name} is not claimed"))
            .next(format!("run `weft device claim {name} --plain`"))
    })
}
