//! `weft device key`, `sell`, `buy` and `batch`: the key, the owner and the maker of a device.

use std::{
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use weft_api::machine_time;
use weft_core::{
    device::{Actions, Device, Sale, Scope},
    keys::Sign as _,
    time::{Span, Time},
    tx::{DeviceOperation, DevicePurchase, KeyRotate, Payload},
    units::Amount,
};
use weft_registry::{Claim, DeviceName};
use weft_sdk::{
    account::Account,
    devices::{
        Session,
        manage::{
            ChangedDevice, Holdings,
            update::{next_key, set_key, update},
        },
        registry::RegistryAccess,
    },
    ids::IdKind,
    session::unanswered::Stake,
};
use weft_site_api::changes::Signed;
use weft_text::{
    format::until_text,
    ids::ShortId,
    parse::{parse_expiry, parse_scope},
};

use super::change::{agree, confirm};
use crate::{
    devices::{ManageArgs, SignerArgs, address_list::AddressList},
    failure::{Exit, Failure},
    output::Output,
};

/// Default term of a sale.
const SALE_TERM: Span = Span::from_secs(7 * 86_400);

#[derive(Debug, clap::Args)]
pub(super) struct KeyArgs {
    /// Name or address of the device
    pub(super) device: String,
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
    pub(super) device: String,
    /// Price in base units, for the device and its bond; 0 gives the device away and needs --to
    #[arg(long, value_name = "AMOUNT", required_unless_present = "cancel")]
    price: Option<u64>,
    /// Address or label of the only account that may buy, or `anyone` [default: as in the open
    /// sale, or anyone]
    #[arg(long, value_name = "ADDRESS", required_if_eq("price", "0"))]
    to: Option<String>,
    /// End of the sale: a span from now, or a date or time in UTC [default: as in the open sale, or
    /// 7d]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
    /// End the sale
    #[arg(long, conflicts_with_all = ["price", "to", "until"])]
    cancel: bool,
    /// Do not ask, although the sale deletes the private readings of the device
    #[arg(long)]
    yes: bool,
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

pub(super) async fn key(
    registry: &RegistryAccess,
    args: KeyArgs,
    output: Output,
) -> Result<(), Failure> {
    let mut session = args.signer.manager(registry)?.session().await?;
    let device = session.ledger.device(&args.device).await?;
    let next = next_key(&session, &device, &args.to).await?;
    let grant = IdKind::Grant.resolve_some(args.grant.as_ref(), &session.ledger.node).await?;
    let applied = set_key(&mut session, &device, grant, next.key()).await?;
    let key = next.key().public_key().id();
    let ledger = &session.ledger;
    let text = format!("{} signs for {}", args.to.display(), ledger.named(&device.id));
    output.applied(
        &applied,
        "replaced",
        &text,
        &[("device", device.id.text(ledger.kind)), ("key", key.to_string())],
    )
}

pub(super) async fn sell(
    gateway: &ManageArgs,
    registry: &RegistryAccess,
    args: SellArgs,
    output: Output,
) -> Result<(), Failure> {
    let mut session = args.signer.manager(registry)?.session().await?;
    let device = session.ledger.device(&args.device).await?;
    let Some(price) = args.price.map(Amount) else {
        let applied = session.apply(update(&device, None, DeviceOperation::Sell(None))).await?;
        return output
            .changed_device(&ChangedDevice::new(applied, &session.ledger, &device), "withdrawn");
    };
    let open = device.open_sale(machine_time());
    let buyer = match args.to.as_deref() {
        None => open.and_then(|sale| sale.buyer),
        Some("anyone") if price == Amount::ZERO => {
            return Err(Failure::usage("a gift needs its receiver").next("name it with --to"));
        }
        Some("anyone") => None,
        Some(to) => Some(session.ledger.address(to)?),
    };
    let expiry = args.until.or(open.map(|sale| sale.expiry));
    let expiry = expiry.unwrap_or_else(|| machine_time() + SALE_TERM);
    let Holdings { balance, channels, offers } = Holdings::of(&device, &session.ledger).await?;
    output.note(&format!(
        "the buyer also gets the account of the device: balance {balance}, {channels} open \
         channels, {offers} offers"
    ));
    let mut client = args.signer.managing(gateway, output)?;
    if args.yes {
        client = client.with_consent(agree);
    } else if io::stdin().is_terminal() && io::stderr().is_terminal() {
        client = client.with_consent(confirm);
    }
    client.internal().confirm_device_sale(&device.id.text(session.ledger.kind)).await?;
    let sale = DeviceOperation::Sell(Some(Sale { buyer, price, expiry }));
    let applied = session.apply(update(&device, None, sale)).await?;
    let ledger = &session.ledger;
    let buyer = buyer.map_or("anyone".to_owned(), |buyer| ledger.named(&buyer));
    let name = ledger.named(&device.id);
    let until = until_text(Some(expiry));
    let fields = [("device", device.id.text(ledger.kind)), ("price", price.to_string())];
    output.applied(&applied, "offered", &format!("{name} for {price} to {buyer}, {until}"), &fields)
}

pub(super) async fn buy(
    registry: &RegistryAccess,
    args: BuyArgs,
    output: Output,
) -> Result<(), Failure> {
    let mut session = args.signer.manager(registry)?.session().await?;
    let device = session.ledger.device(&args.device).await?;
    let address = device.id.text(session.ledger.kind);
    args.name.iter().try_for_each(|name| session.ledger.names.check_free(name, &address))?;
    let terms = format!("purchase of {address} for at most {}, {:?}", args.max, args.new_key);
    let (price, signed) = match session.resume(&terms, Stake::Bond).await? {
        Some(Payload::DevicePurchase(first)) => {
            (first.limit, session.sign(Payload::DevicePurchase(first), None).await?)
        }
        _ => sign_purchase(&session, &device, args.max, args.new_key.as_deref()).await?,
    };
    let applied = session.send(&signed).await?;
    let mut text = format!("{address} for {price}");
    let mut generation = device.generation;
    // A repeat can have read the device after its purchase.
    if !applied.is_repeat || device.owner != session.account.address() {
        text += &format!(" from {}", session.ledger.named(&device.owner));
        generation = generation.saturating_add(1);
    }
    output.applied(
        &applied,
        "bought",
        &text,
        &[("device", address.clone()), ("price", price.to_string())],
    )?;
    if args.new_key.is_none() {
        output.note("the device is disabled until `weft device key` or `weft device replace`");
    }
    let Some(name) = &args.name else { return Ok(()) };
    let claim = Claim::new(address, generation);
    Ok(registry.link(name, claim, &session.ledger.names).await?)
}

/// Returns the present price, and the purchase at that price.
async fn sign_purchase(
    session: &Session,
    device: &Device,
    max: u64,
    new_key: Option<&Path>,
) -> Result<(Amount, Signed), Failure> {
    let price = device.open_sale(session.ledger.time).map(|sale| sale.price);
    let Some(price) = price.filter(|price| price.0 <= max) else {
        let cause = price.map_or("the device is not for sale".to_owned(), |price| {
            format!("the price is {price}, above --max {max}")
        });
        return Err(
            Failure::new(Exit::Refused, cause).next("ask the owner; see `weft device show`")
        );
    };
    let next = match new_key {
        Some(file) => Some(next_key(session, device, file).await?),
        None => None,
    };
    let network = session.poster.network();
    let issuer = session.account.address();
    // The limit is the price just read, so the seller cannot raise the price up to --max.
    let signed = session.seal(|sequence| {
        let sign = |next: &Account| KeyRotate::new(network, &issuer, sequence, next.key());
        let key = next.as_ref().map(sign).transpose()?;
        Ok(Payload::DevicePurchase(Box::new(DevicePurchase {
            device: device.id,
            limit: price,
            key,
        })))
    });
    Ok((price, signed.await?))
}

#[derive(Debug, clap::Args)]
pub(super) struct BatchArgs {
    /// CSV file with up to 65,536 lines, each beginning with the address of a device; a first line
    /// that begins with `address` is skipped
    file: PathBuf,
    /// Model of the devices, such as acme/t100
    #[arg(long, value_parser = parse_scope)]
    model: Scope,
    /// New CSV file with address and proof of each device, for `weft device claim --proof`
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn batch(args: BatchArgs, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(None, output).await?;
    let file = &args.file;
    let out = &args.out;
    let actions = Actions::MANUFACTURED;
    let batch = AddressList { file, out, actions, scope: args.model, expiry: None };
    batch.publish("batch", &mut session, output).await
}
