//! `weft firmware`: publishes releases, which are Grants `install`, and checks them as a device.
//!
//! Invariant: `manifest` writes only a verified proof, and replaces only another manifest.

use std::{
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::{machine_time, time_text::parse_span};
use weft_core::{
    address::Address,
    codec::Encode as _,
    device::Grant,
    epoch::PROTOCOL_RECOVERY,
    keys::HostVerifier,
    time::{Span, Time},
};
use weft_device::offline::{
    FirmwarePolicy, Freshness, ImageParts, Manifest, OfflineError, PART_BYTES, PARTS_MAX,
    ReleaseName,
};
use weft_readings::trusted;
use weft_sdk::{
    Error, addresses,
    devices::{Ledger, PAGE, await_proof, for_each},
    files::committee_file,
    grants::revoke,
};
use weft_text::{
    files::{create_file, is_taken, replace_file},
    format::{hex, minute, span, until_text},
    labels,
    parse::parse_expiry,
};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

/// Bytes of a manifest that are read. A handover of 100 validators takes 320 kB.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Publish a release; the ledger stores the digest of the image, not the image
    Publish {
        /// Model and version, such as acme/t100/1.2.0
        release: ReleaseName,
        /// File with the firmware, up to 4 GiB
        image: PathBuf,
        /// Expiry: a span from now (90d), or a date or time in UTC [default: until withdrawn]
        #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
        until: Option<Time>,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// List the releases of a manufacturer, by model and version
    List(ManufacturerArgs),
    /// Withdraw a release; devices refuse it once their manifest is too old
    Withdraw {
        /// Model and version
        release: ReleaseName,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Write the manifest that proves a release to devices; renew it before it is too old
    Manifest(ManifestArgs),
    /// Check a manifest and an image as a device does, without a node
    Check(CheckArgs),
    /// Write a trusted committee in the binary form that firmware contains
    Provision(ProvisionArgs),
}

/// Arguments that select a manufacturer and a node.
#[derive(Debug, clap::Args)]
struct ManufacturerArgs {
    /// Address or label of the manufacturer [default: the account of the key]
    #[arg(long, value_name = "ADDRESS")]
    manufacturer: Option<String>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::Publish { release, image, until, signer } => {
            publish(&release, &image, until, &signer, output).await
        }
        Action::List(args) => list(&args, output).await,
        Action::Withdraw { release, signer } => {
            let mut session = signer.open(None, output).await?;
            let grants = grants_of(&session.ledger, session.account.address(), &release).await?;
            let ids = grants.iter().map(|grant| grant.id).collect();
            revoke(&mut session, ids, |applied, id| output.revoked(applied, id)).await
        }
        Action::Manifest(args) => manifest(&args, output).await,
        Action::Check(args) => check(args, output),
        Action::Provision(args) => provision(&args, output),
    }
}

async fn publish(
    release: &ReleaseName,
    image: &Path,
    expiry: Option<Time>,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let root = Image::read(image)?.parts().root();
    let mut session = signer.open(None, output).await?;
    session.ledger.require("firmware releases", PROTOCOL_RECOVERY)?;
    let published = releases(&session.ledger, session.account.address()).await?;
    if published.iter().any(|(name, _)| name == release) {
        let cause = format!("release {release} exists already");
        return Err(Failure::new(Exit::Refused, cause).next("select a higher version"));
    }
    let applied = session.issue(release.rights(root), expiry).await?;
    let fields = [
        ("release", release.to_string()),
        ("grant", applied.body.to_string()),
        ("root", hex(&root)),
    ];
    output.applied(&applied, "published", &format!("{release}, {}", until(expiry)), &fields)
}

async fn list(args: &ManufacturerArgs, output: Output) -> Result<(), Failure> {
    let (ledger, manufacturer) = args.read(output).await?;
    let releases = releases(&ledger, manufacturer).await?;
    let mut list = List::new(["RELEASE", "VALID"], output);
    for (release, Grant { id, rights, created, expiry, .. }) in &releases {
        let value = json!({
            "release": release.to_string(), "grant": id.to_string(), "root": hex(&rights.terms),
            "created": created.as_millis(), "expiry": expiry.map(Time::as_millis),
        });
        let valid = format!("published {}, {}", minute(*created), until(*expiry));
        list.add(&value, || [release.to_string(), valid])?;
    }
    list.finish()?;
    if releases.is_empty() {
        let name = ledger.named(&manufacturer);
        output.note(&format!("{name} has no releases; see `weft firmware publish`"));
    }
    Ok(())
}

fn until(expiry: Option<Time>) -> String {
    expiry.map_or_else(|| "until withdrawn".to_owned(), |_| until_text(expiry))
}

impl ManufacturerArgs {
    async fn read(&self, output: Output) -> Result<(Ledger, Address), Failure> {
        let ledger = self.signer.read(None, output).await?;
        let named = self.manufacturer.as_deref().map(|text| ledger.address(text));
        let manufacturer = named.transpose()?.map_or_else(|| self.signer.address(), Ok)?;
        Ok((ledger, manufacturer))
    }
}

/// The releases of `manufacturer`, ascending by model and version.
async fn releases(
    ledger: &Ledger,
    manufacturer: Address,
) -> Result<Vec<(ReleaseName, Grant)>, Failure> {
    let address = &manufacturer.text(ledger.kind);
    let mut releases = Vec::new();
    let fetch =
        async |after: Option<String>| ledger.node.grants_by(address, after.as_deref(), PAGE).await;
    for_each(fetch, |info| {
        let grant = info.decoded();
        releases.extend(ReleaseName::of(grant).map(|name| (name, grant.clone())));
        Ok(())
    })
    .await?;
    releases.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok(releases)
}

/// The Grants of a release: at least one. The ledger does not enforce unique names.
async fn grants_of(
    ledger: &Ledger,
    manufacturer: Address,
    release: &ReleaseName,
) -> Result<Vec<Grant>, Failure> {
    let all = releases(ledger, manufacturer).await?.into_iter();
    let grants = Vec::from_iter(all.filter_map(|(name, one)| (name == *release).then_some(one)));
    if grants.is_empty() {
        let cause = format!("{} has no release {release}", ledger.named(&manufacturer));
        return Err(Failure::new(Exit::NotFound, cause)
            .next("the release may be withdrawn or expired; see `weft firmware list`"));
    }
    Ok(grants)
}

#[derive(Debug, clap::Args)]
struct ManifestArgs {
    /// Model and version
    release: ReleaseName,
    /// File with the published firmware
    image: PathBuf,
    /// Genesis or committee file that the devices trust; the manifest gets all later handovers
    #[arg(long, value_name = "FILE")]
    committee: PathBuf,
    /// New file, or a manifest to replace
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    source: ManufacturerArgs,
}

#[derive(Debug, clap::Args)]
struct ProvisionArgs {
    /// Genesis file, or a file of `weft committee save`
    #[arg(long, value_name = "FILE")]
    committee: PathBuf,
    /// New file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

async fn manifest(args: &ManifestArgs, output: Output) -> Result<(), Failure> {
    let ManifestArgs { release, out, .. } = args;
    if is_taken(out) && Manifest::from_bytes(&read_file(out)?).is_err() {
        let cause = format!("{} exists, and is no manifest", out.display());
        return Err(Failure::usage(cause).next("select a new file"));
    }
    let mut trust = trusted::load(&args.committee)?;
    let image = Image::read(&args.image)?;
    let (ledger, manufacturer) = args.source.read(output).await?;
    let parts = image.parts();
    let grants = grants_of(&ledger, manufacturer, release).await?;
    let root = parts.root();
    let grant = grants.iter().find(|grant| grant.rights.terms == root).ok_or_else(|| {
        let cause = format!("{} is not the image of {release}", args.image.display());
        Failure::usage(cause).next("select the file that was published")
    })?;
    let proof = await_proof(async || ledger.node.grant_proof(grant.id).await).await?;
    let mut handovers = Vec::new();
    ledger.node.follow_handovers(&mut trust, |one| handovers.push(one.clone())).await?;
    let state = proof.verify(&trust.config.committee, trust.network(), &HostVerifier);
    let state = state.map_err(|error| invalid(&error.to_string()))?;
    let proven = state.grant(&grant.id).filter(|proven| proven.giver == manufacturer);
    if proven.is_none_or(|proven| proven.rights != grant.rights) {
        return Err(invalid("the proof does not contain the release"));
    }
    let commit = state.commit.0;
    let time = state.time;
    let count = handovers.len();
    let bytes = Manifest { grant: grant.id, parts, handovers, proof }.to_bytes();
    if count > Manifest::HANDOVERS_MAX || bytes.len() as u64 > FILE_BYTES_MAX {
        let cause = format!("{count} handovers are too many for a manifest");
        return Err(Failure::usage(cause).next("select a newer committee file"));
    }
    replace_file(out, &bytes)?;
    let file = out.display().to_string();
    let length = bytes.len();
    let value = json!({
        "release": release.to_string(), "file": file, "bytes": length, "handovers": count,
        "commit": commit, "time": time.as_millis(),
    });
    output.show(&value, || {
        let time = minute(time);
        format!("saved      manifest of {release} in {file}, {length} bytes, state of {time}")
    })
}

fn invalid(cause: &str) -> Failure {
    Failure::new(Exit::NotProven, cause).next("check the committee file, or ask another node")
}

fn provision(args: &ProvisionArgs, output: Output) -> Result<(), Failure> {
    let trust = trusted::load(&args.committee)?;
    create_file(&args.out, &trust.to_bytes())?;
    let file = args.out.display().to_string();
    let epoch = trust.config.number;
    let value = json!({ "file": file, "epoch": epoch, "genesis": trust.genesis.to_string() });
    output.show(&value, || format!("saved      committee of epoch {epoch} in {file}"))
}

/// Reads the bytes of a manifest.
fn read_file(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?;
    Ok(bytes)
}

#[derive(Debug, clap::Args)]
struct CheckArgs {
    /// File of `weft firmware manifest`
    manifest: PathBuf,
    /// File with the firmware
    image: PathBuf,
    /// Trusted genesis or committee file [default: that of `weft committee trust`]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Address or label of the trusted manufacturer
    #[arg(long, value_name = "ADDRESS")]
    manufacturer: String,
    /// Model of the device with its current version, such as acme/t100/1.1.0
    #[arg(long, value_name = "RELEASE")]
    installed: ReleaseName,
    /// Maximum age of the manifest, and thus the longest time that a withdrawal stays unknown
    #[arg(long, value_name = "SPAN", default_value = "24h", value_parser = parse_age)]
    max_age: Span,
}

fn check(args: CheckArgs, output: Output) -> Result<(), Failure> {
    let mut trust = committee_file::require(args.committee.as_deref())?;
    let manufacturer =
        addresses::parse(&labels::resolve(&args.manufacturer)?, trust.kind, |error| {
            Error::usage(error).during("--manufacturer")
        })?;
    let bytes = read_file(&args.manifest)?;
    let manifest = Manifest::from_bytes(&bytes).map_err(|error| refusal(&error.into()))?;
    let policy = FirmwarePolicy { manufacturer, installed: args.installed };
    let freshness = Freshness { now: machine_time(), age_max: args.max_age };
    let mut update = policy.check(&manifest, &mut trust, freshness).map_err(|e| refusal(&e))?;
    let parts = update.image.remaining();
    for part in read_parts(&args.image)? {
        update.image.check_part(&part?).map_err(|error| refusal(&error))?;
    }
    update.image.finish().map_err(|error| refusal(&error))?;
    let release = format!("{}/{}", policy.installed.model(), update.version);
    let value = json!({
        "release": release, "grant": manifest.grant.to_string(), "parts": parts,
        "time": update.time.as_millis(),
    });
    output.show(&value, || {
        let age = span(freshness.now.since(update.time).as_millis());
        format!("verified   {release}, {parts} of {parts} parts, state of {age} ago")
    })
}

/// A valid release that is no update for this device has another exit code than invalid files.
fn refusal(error: &OfflineError) -> Failure {
    let (exit, next) = match error {
        OfflineError::NotNewer { .. } => (Exit::Refused, "keep the installed version"),
        OfflineError::Model => (Exit::Refused, "get a release for the model of --installed"),
        OfflineError::Expired => (Exit::Refused, "ask the manufacturer for a current release"),
        OfflineError::Stale { .. } | OfflineError::Clock(_) => {
            (Exit::NotProven, "get a new manifest, and check the clock of this machine")
        }
        OfflineError::Manufacturer => (Exit::NotProven, "check --manufacturer; do not install"),
        OfflineError::Part(_) | OfflineError::Incomplete(_) => {
            (Exit::NotProven, "do not install the image; download it again")
        }
        _ => (Exit::NotProven, "check --committee, and get a new manifest for that committee"),
    };
    Failure::new(exit, error).next(next)
}

fn parse_age(text: &str) -> Result<Span, &'static str> {
    parse_span(text).ok_or("expected a span such as 90m, 24h or 7d")
}

/// The digests of 1 to [`PARTS_MAX`] parts.
struct Image(Vec<[u8; 32]>);

impl Image {
    fn read(file: &Path) -> Result<Self, Failure> {
        let digests = read_parts(file)?.map(|part| Ok(ImageParts::digest(&part?)));
        let digests = digests.take(PARTS_MAX + 1).collect::<Result<Vec<_>, Failure>>()?;
        if ImageParts::new(&digests).is_none() {
            let cause = format!("{} is empty or larger than 4 GiB", file.display());
            return Err(Failure::usage(cause).next("select the file with the firmware image"));
        }
        Ok(Self(digests))
    }

    fn parts(&self) -> ImageParts<'_> {
        ImageParts::new(&self.0).expect("`read` checked the number of parts")
    }
}

/// The parts of a file, in order.
fn read_parts(file: &Path) -> Result<impl Iterator<Item = Result<Vec<u8>, Failure>>, Failure> {
    let unreadable = |error| Failure::usage(format!("cannot read {}: {error}", file.display()));
    let opened = File::open(file).map_err(unreadable)?;
    Ok(std::iter::from_fn(move || {
        let mut part = Vec::with_capacity(PART_BYTES);
        let read = (&opened).take(PART_BYTES as u64).read_to_end(&mut part);
        read.map(|length| (length > 0).then_some(part)).map_err(unreadable).transpose()
    }))
}
