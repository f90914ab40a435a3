//! `weft firmware`: publishes, lists and withdraws firmware releases, which are Grants `install`.

mod check;
mod image;
mod manifest;

use std::path::{Path, PathBuf};

use serde_json::json;
use weft_client::offline::ReleaseName;
use weft_core::{
    address::Address,
    device::Grant,
    epoch::PROTOCOL_RECOVERY,
    time::Time,
    tx::{GrantIssuance, Payload},
};
use weft_sdk::{
    devices::{Ledger, PAGE, for_each, parse_expiry},
    text::{hex, minute},
};

use self::image::Image;
use crate::{
    devices::{SignerArgs, revoke, view},
    failure::{Exit, Failure},
    output::Output,
};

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
    Manifest(manifest::Args),
    /// Check a manifest and an image as a device does, without a node
    Check(check::Args),
    /// Write a trusted committee in the binary form that firmware contains
    Provision(manifest::ProvisionArgs),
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
            revoke(&mut session, grants.iter().map(|grant| grant.id).collect(), output).await
        }
        Action::Manifest(args) => manifest::run(&args, output).await,
        Action::Check(args) => check::run(args, output),
        Action::Provision(args) => manifest::provision(&args, output),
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
    let issuance = GrantIssuance::New { rights: release.rights(root), expiry };
    let applied = session.apply(Payload::GrantIssuance(Box::new(issuance))).await?;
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
    for (release, Grant { id, rights, created, expiry, .. }) in &releases {
        let value = json!({
            "release": release.to_string(), "grant": id.to_string(), "root": hex(&rights.terms),
            "created": created.as_millis(), "expiry": expiry.map(Time::as_millis),
        });
        let line = || format!("{release}  published {}, {}", minute(*created), until(*expiry));
        output.show(&value, line)?;
    }
    if releases.is_empty() {
        let name = ledger.named(&manufacturer);
        output.note(&format!("{name} has no releases; see `weft firmware publish`"));
    }
    Ok(())
}

fn until(expiry: Option<Time>) -> String {
    expiry.map_or_else(|| "until withdrawn".to_owned(), |_| view::until(expiry))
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
