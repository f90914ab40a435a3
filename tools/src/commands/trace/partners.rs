//! `weft trace share`, `follow` and `unfollow`: the partners and the sources of a company.
//!
//! Invariant: a repeated `share` keeps the stream of the partner and each term that it does not
//! name, and leaves the partner with one Grant.
//!
//! Invariant: `follow` stores a source only after its gateway has accepted key and Grant.
//!
//! A source names a key file that the gateway opens, so no management route may set one.

use std::{
    fs,
    path::{self, Path, PathBuf},
};

use serde_json::json;
use weft_api::codes;
use weft_core::{
    device::{Actions, Grant, Receiver, Rights, Scope},
    digest::BodyId,
    time::Time,
    tx::{GrantUpdate, Payload, StreamName},
};
use weft_keys::Location;
use weft_node::config::FixedPeer;
use weft_readings::private::RemoteGateway;
use weft_registry::{
    Claim, CompanySettings, DeviceChange, DeviceName, DeviceRecord, Partner, READER_KEYS_FOLDER,
    Registrar, Source, TraceSettings,
};
use weft_sdk::{
    account::{address_of, open_unlocked},
    devices::{Session, registry::RegistryAccess},
    ids::IdKind,
    key_source,
    private::gateway::default_endpoint,
    site::{finder, reader::sign_at_site},
};
use weft_sealed::access::{AccessClientError, ChunkQuery, Denial, Query};
use weft_site::Folder;
use weft_text::{
    format::{quote, until_text},
    ids::ShortId,
    parse::parse_expiry,
};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

/// The reason for which sources change only in the files.
const NEEDS_FILES: &str = "the gateway reads a source with a key on its own machine";

#[derive(Debug, clap::Args)]
pub(super) struct ShareArgs {
    /// Name of your company
    company: DeviceName,
    /// Your name for the partner; only your gateway knows it
    partner: DeviceName,
    /// Address or label of the key with which the partner reads. Omit it for a company of the same
    /// gateway, which then follows at once
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// Let the partner derive grants for its own customers
    #[arg(long)]
    delegate: bool,
    /// Expiry: a span from now (30d), or a date or time in UTC [default: that of the present
    /// share, or until revoked]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn share(
    registry: &RegistryAccess,
    args: &ShareArgs,
    output: Output,
) -> Result<(), Failure> {
    let ShareArgs { company, partner: name, .. } = args;
    let (claim, record) = find_company(registry, company).await?;
    if company == name {
        return Err(Failure::usage("a company cannot be its own partner").next("name another one"));
    }
    let known = record.partners.get(name);
    let mut partner = known
        .cloned()
        .or_else(|| Partner::generate(company))
        .ok_or_else(|| Failure::failed("cannot get random bytes from the system"))?;
    let mut session = args.signer.manager(registry)?.session().await?;
    let advertiser = session.ledger.advertiser()?;
    let reader = match &args.to {
        Some(account) => account.clone(),
        None => {
            address_of(Some(&args.create_reader_key(registry).await?))?.text(session.ledger.kind)
        }
    };
    let earlier = present_grant(&session, &partner).await?;
    let expiry = args.until.or(earlier.as_ref().and_then(|old| old.expiry));
    let id = args.grant(&mut session, &partner, &reader, earlier.as_ref(), expiry).await?;
    let grant = id.to_string();
    partner.grant = Some(grant.clone());
    let stream = partner.stream.clone();
    let gateway = match args.to {
        Some(_) => registry.reader_endpoint(registry.socket().await?, &advertiser).to_string(),
        None => default_endpoint(&registry_file(registry)?, None).await?.to_string(),
    };
    let partners = [(name.clone(), partner)].into();
    registry.change(company, DeviceChange { partners, ..DeviceChange::default() }).await?;
    let endpoint = quote(&gateway);
    let mut line =
        format!("weft trace follow {name} {company} --grant {grant:.16} --gateway {endpoint}");
    // The partner of a site has a site too, and `--node` would hide that site from the command.
    let is_site = finder::selected_site(&args.signer.target.settings()).is_some();
    if args.to.is_some() && advertiser.is_real() && !is_site {
        line = advertiser.with_node(&session.ledger.node, &line).await;
    }
    let value = json!({
        "company": company, "partner": name, "stream": stream, "grant": grant, "gateway": gateway,
        "follow": args.to.is_some().then_some(&line),
    });
    let next = if args.to.is_some() {
        format!("send this line to the partner, who adds --key; it is no secret:\n  {line}")
    } else {
        let source = Source::new(
            gateway,
            claim.address,
            stream,
            Some(grant.clone()),
            reader,
            args.reader_key(),
        );
        add(registry, name, company, source).await?;
        format!("{name} follows {company}")
    };
    if let Some(old) = earlier.map(|old| old.id).filter(|old| *old != id) {
        let revocation = Payload::GrantUpdate(GrantUpdate::Revoke(vec![old]));
        session.apply(revocation).await.map_err(|error| {
            Failure::from(error)
                .during("shared, but the earlier grant may still be valid")
                .next(format!("run `weft grant revoke {old}`, and repeat this command"))
        })?;
        output.note(&format!("the earlier grant {old} has ended; the partner needs the new one"));
    }
    output.show(&value, || format!("granted    {grant}, {}\n{next}", until_text(expiry)))
}

/// The Grant of `partner`, unless it has ended.
async fn present_grant(session: &Session, partner: &Partner) -> Result<Option<Grant>, Failure> {
    let Some(id) = partner.grant.as_ref().and_then(|id| id.parse::<BodyId>().ok()) else {
        return Ok(None);
    };
    match session.ledger.node.grant(id).await {
        Ok(info) if info.void => Ok(None),
        Ok(info) => Ok(Some(info.decoded().clone())),
        Err(error) if error.has_code(codes::NOT_FOUND) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

impl ShareArgs {
    /// The key with which a partner of the same gateway reads, relative to the registry.
    fn reader_key(&self) -> PathBuf {
        format!("{READER_KEYS_FOLDER}/{}+{}.key", self.partner, self.company).into()
    }

    async fn create_reader_key(&self, registry: &RegistryAccess) -> Result<PathBuf, Failure> {
        find_company(registry, &self.partner).await.map_err(|failure| {
            failure.next("for a partner with its own gateway, pass --to ADDRESS")
        })?;
        write_files(registry, |registry| {
            let folder = registry.with_file_name(READER_KEYS_FOLDER);
            fs::create_dir_all(&folder).map_err(|error| {
                Failure::failed(format!("cannot create {}: {error}", folder.display()))
            })?;
            let file = registry.with_file_name(self.reader_key());
            Ok(key_source::create_missing_file(&file).map(|_| file)?)
        })
    }

    /// Gives the `earlier` Grant this expiry if its rights are unchanged, and else issues one.
    async fn grant(
        &self,
        session: &mut Session,
        partner: &Partner,
        reader: &str,
        earlier: Option<&Grant>,
        expiry: Option<Time>,
    ) -> Result<BodyId, Failure> {
        let ledger = &session.ledger;
        let receiver = Receiver::Account(ledger.account_ref(reader).await?);
        let scope = Scope::parse(&partner.stream).map_err(Failure::usage)?;
        let rights = Rights {
            device: Some(ledger.device(self.company.as_str()).await?.reference()),
            may_delegate: self.delegate || earlier.is_some_and(|old| old.rights.may_delegate),
            ..Rights::new(receiver, Actions::READ, scope)
        };
        if let Some(old) = earlier.filter(|old| old.rights == rights) {
            if old.expiry != expiry {
                let update = GrantUpdate::SetExpiry(vec![old.id], expiry);
                session.apply(Payload::GrantUpdate(update)).await?;
            }
            return Ok(old.id);
        }
        Ok(session.issue(rights, expiry).await?.body)
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct FollowArgs {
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

pub(super) async fn follow(
    registry: &RegistryAccess,
    target: &Target,
    args: &FollowArgs,
    output: Output,
) -> Result<(), Failure> {
    let file = registry_file(registry)?;
    find_company(registry, &args.company).await?;
    let node = target.client()?;
    let grant = IdKind::Grant.resolve(&args.grant, &node).await?;
    let kind = node.kind().await?;
    let rights = node.grant(grant).await?.decoded().rights.clone();
    let stream = StreamName::parse(rights.scope.as_str()).ok();
    let (device, stream) = rights.device.zip(stream).ok_or_else(|| {
        Failure::usage(format!("grant {grant} names no single stream of a company"))
            .next("ask the other company for the line that `weft trace share` prints")
    })?;
    let endpoint = match &args.gateway {
        Some(endpoint) => endpoint.clone(),
        None => default_endpoint(&file, None).await?,
    };
    let (reader, key) = open_unlocked(Some(&args.key), output.notes())?;
    let gateway = RemoteGateway::open(&node, &endpoint, reader, key, sign_at_site, None).await?;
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
    let FollowArgs { company, source: name, .. } = args;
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

pub(super) async fn unfollow(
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
async fn change<T: Send>(
    registry: &RegistryAccess,
    company: &DeviceName,
    change: impl FnOnce(&mut CompanySettings) -> Result<T, Failure> + Send,
) -> Result<T, Failure> {
    let (claim, _) = find_company(registry, company).await?;
    write_files(registry, |file| {
        let registrar = Registrar::open(file)?;
        let mut all = TraceSettings::load(file)?;
        let result = change(all.company_mut(company, &claim))?;
        registrar.store_trace(&all)?;
        Ok(result)
    })
}

/// Passes the registry file to `write`. At a site, `write` has the rights of the site's user.
fn write_files<T: Send>(
    registry: &RegistryAccess,
    write: impl FnOnce(&Path) -> Result<T, Failure> + Send,
) -> Result<T, Failure> {
    match local_site(registry) {
        Some(folder) => folder.as_owner(|| Ok(write(&folder.registry())))?,
        None => write(registry.file(NEEDS_FILES)?),
    }
}

fn registry_file(registry: &RegistryAccess) -> Result<PathBuf, Failure> {
    match local_site(registry) {
        Some(folder) => Ok(folder.registry()),
        None => Ok(registry.file(NEEDS_FILES)?.to_owned()),
    }
}

/// The folder of the site that runs at the URL of `registry`, if this user can open that folder.
fn local_site(registry: &RegistryAccess) -> Option<Folder> {
    Folder::at(&finder::folder_at(registry.location().to_str()?)?).ok()
}

/// Claim and record of a company: a private and claimed device of `registry`.
async fn find_company(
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
