//! `weft device key`, `sell` and `buy`: changes of the key and the owner of a device.
//!
//! Invariant: the file that links a new key to its device is on disk before the key is sent.

use std::path::{Path, PathBuf};

use weft_core::{
    device::{Device, Sale},
    digest::BodyId,
    keys::Sign,
    time::Time,
    tx::{DeviceOperation, DevicePurchase, DeviceUpdate, KeyRotate, Payload},
    units::Amount,
};
use weft_gateway::device::{Claim, DeviceName};
use weft_keys::Seed;
use weft_sdk::{
    account::{Account, is_taken},
    devices::{Ledger, PAGE, Session, for_each, names::DeviceNames, parse_expiry},
    ids::{IdKind, ShortId},
    key_source,
    session::{Applied, key_check::must_be_unused},
};

use crate::{
    devices::{SignerArgs, view},
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct KeyArgs {
    /// Name or address of the device
    device: String,
    /// Key file with the new key; created if missing, as NAME.seed in the form of the C and Python
    /// clients. The device needs FILE and FILE.account
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
    /// For a device of another owner: the grant that allows the change
    #[arg(long, value_name = "ID")]
    grant: Option<ShortId>,
    #[command(flatten)]
    signer: SignerArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct SellArgs {
    /// Name or address of the device
    device: String,
    /// Price in base units, for the device and its bond; 0 gives the device away and needs --to
    #[arg(long, value_name = "AMOUNT", required_unless_present = "cancel")]
    price: Option<u64>,
    /// Address or label of the only account that may buy [default: any account]
    #[arg(long, value_name = "ADDRESS", required_if_eq("price", "0"))]
    to: Option<String>,
    /// End of the sale: a span from now, or a date or time in UTC
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_expiry)]
    until: Time,
    /// End the sale
    #[arg(long, conflicts_with_all = ["price", "to", "until"])]
    cancel: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct BuyArgs {
    /// Address of the device, or OWNER/NAME
    device: String,
    /// Highest price that you pay, in base units
    #[arg(long, value_name = "AMOUNT")]
    max: u64,
    /// Key file with the new key of the device; created if missing [default: the device is disabled
    /// until `weft device key`]
    #[arg(long, value_name = "FILE")]
    new_key: Option<PathBuf>,
    /// Name of the device on this machine; stored in claimed.toml beside the registry
    #[arg(long)]
    name: Option<DeviceName>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) fn update(
    device: &Device,
    grant: Option<BodyId>,
    operation: DeviceOperation,
) -> Payload {
    Payload::DeviceUpdate(Box::new(DeviceUpdate { device: device.id, grant, operation }))
}

pub(super) async fn key(registry: &Path, args: KeyArgs, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.device).await?;
    let next = next_key(&session, &device, &args.to).await?;
    let grant =
        ShortId::resolve_some(args.grant.as_ref(), &session.ledger.node, IdKind::Grant).await?;
    let applied = set_key(&mut session, &device, grant, next.key()).await?;
    let (key, ledger) = (next.key().public_key().id(), &session.ledger);
    let text = format!("{} signs for {}", args.to.display(), ledger.named(&device.id));
    output.applied(
        &applied,
        "replaced",
        &text,
        &[("device", device.id.text(ledger.kind)), ("key", key.to_string())],
    )
}

/// Makes `key` the key of `device`.
pub(super) async fn set_key(
    session: &mut Session,
    device: &Device,
    grant: Option<BodyId>,
    key: &dyn Sign,
) -> Result<Applied, Failure> {
    let (network, issuer) = (session.poster.network(), session.account.address());
    let sealed = session.seal(|sequence| {
        let key = KeyRotate::new(network, &issuer, sequence, key)?;
        Ok(update(device, grant, DeviceOperation::SetKey(key)))
    });
    let sealed = sealed.await?;
    Ok(session.send(&sealed).await?)
}

/// Opens or creates the key file `file`, and links it to `device`.
pub(super) async fn next_key(
    session: &Session,
    device: &Device,
    file: &Path,
) -> Result<Account, Failure> {
    let Session { ledger, account, .. } = session;
    if file.extension().is_some_and(|ending| ending == "seed") && !is_taken(file) {
        Seed::create_raw(file)?;
    }
    key_source::create_missing_file(file)?;
    let next = Account::with_next_key(device.id, file, ledger.notes)?;
    let id = next.key().public_key().id();
    if id == account.key().public_key().id() || Some(id) == device.key {
        let cause =
            format!("{} holds your own key, or the current one of the device", file.display());
        return Err(Failure::usage(cause).next("name a new file"));
    }
    must_be_unused(&next, &ledger.node, ledger.kind).await?;
    next.keep_address(file, ledger.kind)?;
    Ok(next)
}

pub(super) async fn sell(registry: &Path, args: SellArgs, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.device).await?;
    let Some(price) = args.price.map(Amount) else {
        let applied = session.apply(update(&device, None, DeviceOperation::Sell(None))).await?;
        return output.changed_device(&applied, "withdrawn", &session.ledger, &device);
    };
    let buyer = args.to.map(|to| session.ledger.address(&to)).transpose()?;
    let Holdings { balance, channels, offers } = Holdings::of(&device, &session.ledger).await?;
    output.note(&format!(
        "the buyer also gets the account of the device: balance {balance}, {channels} open \
         channels, {offers} offers"
    ));
    let sale = DeviceOperation::Sell(Some(Sale { buyer, price, expiry: args.until }));
    let (applied, ledger) = (session.apply(update(&device, None, sale)).await?, &session.ledger);
    let buyer = buyer.map_or("anyone".to_owned(), |buyer| ledger.named(&buyer));
    let (name, until) = (ledger.named(&device.id), view::until(Some(args.until)));
    let fields = [("device", device.id.text(ledger.kind)), ("price", price.to_string())];
    output.applied(&applied, "offered", &format!("{name} for {price} to {buyer}, {until}"), &fields)
}

pub(super) async fn buy(registry: &Path, args: BuyArgs, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.device).await?;
    let address = device.id.text(session.ledger.kind);
    args.name.iter().try_for_each(|name| session.ledger.names.check_free(name, &address))?;
    let price = device.open_sale(session.ledger.time).map(|sale| sale.price);
    let Some(price) = price.filter(|price| price.0 <= args.max) else {
        let cause = price.map_or("the device is not for sale".to_owned(), |price| {
            format!("the price is {price}, above --max {}", args.max)
        });
        return Err(
            Failure::new(Exit::Refused, cause).next("ask the owner; see `weft device show`")
        );
    };
    let next = match &args.new_key {
        Some(file) => Some(next_key(&session, &device, file).await?),
        None => None,
    };
    let (network, issuer) = (session.poster.network(), session.account.address());
    // The limit is the price just read, so the seller cannot raise the price up to --max.
    let sealed = session.seal(|sequence| {
        let sign = |next: &Account| KeyRotate::new(network, &issuer, sequence, next.key());
        let key = next.as_ref().map(sign).transpose()?;
        Ok(Payload::DevicePurchase(Box::new(DevicePurchase {
            device: device.id,
            limit: price,
            key,
        })))
    });
    let sealed = sealed.await?;
    let applied = session.send(&sealed).await?;
    let text = format!("{address} for {price} from {}", session.ledger.named(&device.owner));
    output.applied(
        &applied,
        "bought",
        &text,
        &[("device", address.clone()), ("price", price.to_string())],
    )?;
    if next.is_none() {
        output.note("the device is disabled until `weft device key` or `weft device replace`");
    }
    let claim = Claim::new(address, device.generation.saturating_add(1));
    args.name.map_or(Ok(()), |name| Ok(DeviceNames::add(registry, name, claim, output.notes())?))
}

/// The value of the account of a device.
pub(super) struct Holdings {
    pub(super) balance: String,
    pub(super) channels: usize,
    pub(super) offers: usize,
}

impl Holdings {
    pub(super) async fn of(
        device: &Device,
        Ledger { node, kind, .. }: &Ledger,
    ) -> Result<Self, Failure> {
        let address = &device.id.text(*kind);
        let balance = node.account(address).await?.ledger.balance;
        let (mut channels, mut offers) = (0, 0);
        let fetch =
            async |after: Option<String>| node.channels(address, after.as_deref(), PAGE).await;
        for_each(fetch, |_| {
            channels += 1;
            Ok(())
        })
        .await?;
        let fetch = async |after: Option<String>| {
            node.offers(after.as_deref(), PAGE, None, Some(address)).await
        };
        for_each(fetch, |_| {
            offers += 1;
            Ok(())
        })
        .await?;
        Ok(Self { balance, channels, offers })
    }
}
