//! `weft trace follow` and `unfollow`: change the sources of a company in `trace.toml`.
//!
//! Invariant: `follow` stores a source only after its gateway has accepted key and Grant.
//!
//! A source names a key file that the gateway opens, so no management route may set one.

use std::path::{self, PathBuf};

use serde_json::json;
use weft_core::tx::StreamName;
use weft_gateway::device::{Claim, CompanySettings, DeviceName, Registrar, Source, TraceSettings};
use weft_keys::Location;
use weft_market::access::{AccessClientError, ChunkQuery, Denial, Query};
use weft_node::config::FixedPeer;
use weft_sdk::{
    account::open_unlocked,
    devices::registry::{DeviceRecord, RegistryAccess},
    ids::{IdKind, ShortId},
    private::gateway::{RemoteGateway, local_endpoint},
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

/// The reason for which sources change only in the files.
pub(super) const NEEDS_FILES: &str = "the gateway reads a source with a key on its own machine";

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
    registry: &RegistryAccess,
    target: &Target,
    args: &Args,
    output: Output,
) -> Result<(), Failure> {
    let file = registry.file(NEEDS_FILES)?;
    find_company(registry, &args.company).await?;
    let node = target.client()?;
    let grant = args.grant.resolve(&node, IdKind::Grant).await?;
    let kind = node.tips().await?.kind;
    let rights = node.grant(grant).await?.decoded().rights.clone();
    let stream = StreamName::parse(rights.scope.as_str()).ok();
    let (device, stream) = rights.device.zip(stream).ok_or_else(|| {
        Failure::usage(format!("grant {grant} names no single stream of a company"))
            .next("ask the other company for the line that `weft trace share` prints")
    })?;
    let endpoint = args.gateway.clone().map_or_else(|| local_endpoint(file), Ok)?;
    let (reader, key) = open_unlocked(Some(&args.key), output.notes())?;
    let gateway = RemoteGateway::open(&node, &endpoint, reader, key, None).await?;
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
    let device = device.address.text(kind);
    let account = gateway.account.text(kind);
    let stream = rights.scope.to_string();
    let grant = Some(grant.to_string());
    let Args { company, source: name, .. } = args;
    let value = json!({ "company": company, "source": name, "device": device, "stream": stream });
    add(
        registry,
        company,
        name,
        Source::new(endpoint.to_string(), device, stream, grant, account, key),
    )
    .await?;
    output.show(&value, || format!("{company} follows {name}"))
}

/// Adds a source, or renews its Grant, key and endpoint.
pub(super) async fn add(
    registry: &RegistryAccess,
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
    .await
}

pub(super) async fn end(
    registry: &RegistryAccess,
    company: &DeviceName,
    name: &DeviceName,
    output: Output,
) -> Result<(), Failure> {
    change(registry, company, |settings| {
        settings.sources.remove(name).ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("{company} does not follow {name}"))
                .next("trace.toml beside the registry lists the sources")
        })
    })
    .await?;
    let value = json!({ "company": company, "source": name });
    output.show(&value, || format!("{company} no longer follows {name}"))
}

/// Changes the settings of `company` under the lock of the registry.
async fn change<T>(
    registry: &RegistryAccess,
    company: &DeviceName,
    change: impl FnOnce(&mut CompanySettings) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let file = registry.file(NEEDS_FILES)?;
    let (claim, _) = find_company(registry, company).await?;
    let registrar = Registrar::open(file)?;
    let mut all = TraceSettings::load(file)?;
    let result = change(all.company_mut(company, &claim))?;
    registrar.store_trace(&all)?;
    Ok(result)
}

/// Claim and record of a company: a private and claimed device of `registry`.
pub(super) async fn find_company(
    registry: &RegistryAccess,
    name: &DeviceName,
) -> Result<(Claim, DeviceRecord), Failure> {
    let record = registry.record(name).await?.filter(|record| record.private).ok_or_else(|| {
        Failure::usage(format!("{name} is no company of {}", registry.location().display()))
            .next(format!("create it with `weft device new {name} --company`, or pass --devices"))
    })?;
    let claim = record.claim.clone().ok_or_else(|| {
        Failure::usage(format!("{name} is not claimed"))
            .next(format!("run `weft device claim {name} --plain`"))
    })?;
    Ok((claim, record))
}
