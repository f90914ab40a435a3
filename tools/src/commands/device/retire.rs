//! `weft device retire`: ends a device, unless money or other devices depend on it.

use std::path::Path;

use weft_client::host::{codes, locks::LockKind};
use weft_core::{
    address::Address,
    agreement::{Agreement, Source, Status},
    device::Device,
    epoch::{PROTOCOL_AGREEMENTS, PROTOCOL_CORRECTIONS},
    tx::DeviceOperation,
    units::Amount,
};
use weft_sdk::{devices::Ledger, ids::prefix::short, text::grouped};

use super::{
    name::withdraw,
    owner::{Holdings, update},
};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device
    device: String,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.device).await?;
    let Holdings { balance, channels, offers } = Holdings::of(&device, &session.ledger).await?;
    if channels + offers > 0 {
        let cause = format!(
            "the device has {channels} open channels and {offers} offers, whose value would be lost"
        );
        let next =
            "end them with `weft market` and the key of the device, or wait for their expiry";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    let address = device.id.text(session.ledger.kind);
    check_devices(&address, &session.ledger).await?;
    check_locks(&address, &session.ledger).await?;
    check_agreements(&device, &session.ledger).await?;
    let question = format!(
        "retire {} for good? Its owner gets its balance of {balance} and its bond of {}",
        session.ledger.named(&device.id),
        device.bond
    );
    if !args.yes && !output.confirm(&question) {
        return Err(Failure::usage("not confirmed").next("answer with y, or add --yes"));
    }
    let names = session.ledger.node.name_grants(&address).await?;
    let applied = session.apply(update(&device, None, DeviceOperation::Retire)).await?;
    output.changed_device(&applied, "retired", &session.ledger, &device)?;
    withdraw(&mut session, &names).await.map_err(|failure| {
        let grants = Vec::from_iter(names.iter().map(|name| name.grant.to_string()));
        let next = format!("weft grant revoke {}", grants.join(" "));
        failure.during("retired, but the bond of the name is still locked").next(next)
    })
}

/// Refuses a device that owns devices.
async fn check_devices(address: &str, ledger: &Ledger) -> Result<(), Failure> {
    let owned = ledger.node.devices(address, None, 1).await?.items;
    let Some(owned) = owned.first() else { return Ok(()) };
    let cause = format!("the device owns {}, which would lose its owner", ledger.named(&owned.id));
    Err(Failure::new(Exit::Refused, cause)
        .next("sell or retire that device first, with the key of this one"))
}

/// Refuses a device with a deposit, or with a bond that would not reach its owner.
async fn check_locks(address: &str, ledger: &Ledger) -> Result<(), Failure> {
    let locks = match ledger.node.locks(address).await {
        // An older node lacks the route.
        Err(error) if error.has_code(codes::NOT_FOUND) => return Ok(()),
        locks => locks?.locks,
    };
    let is_lost = |kind| kind == LockKind::AgreementDeposit || !forwards_value(ledger);
    let Some(lock) = locks.iter().find(|lock| is_lost(lock.kind)) else { return Ok(()) };
    let cause = format!(
        "the device has locked {} in {}, which could be lost",
        grouped(Amount(lock.amount)),
        short(&lock.id)
    );
    Err(Failure::new(Exit::Refused, cause)
        .next(format!("end the locks that `weft balance {address}` lists, or wait for them")))
}

/// Refuses a party of a running agreement, and a source of a running agreement of the owner.
async fn check_agreements(device: &Device, ledger: &Ledger) -> Result<(), Failure> {
    let sensor = ledger.resolver().sensor_at(&device.id).await?;
    let is_own = |source: &Source| {
        source.account == device.id
            || sensor.as_ref().is_some_and(|sensor| {
                sensor.gateway == Some(source.account) && sensor.has_stream(source.stream.as_str())
            })
    };
    let (as_party, of_owner) =
        (running(&device.id, ledger).await?, running(&device.owner, ledger).await?);
    let as_source = of_owner.iter().find(|agreement| agreement.spec.sources.iter().any(is_own));
    let Some(agreement) = as_party.first().or(as_source) else { return Ok(()) };
    let id = short(agreement.id);
    let cause = format!("the payments of agreement {id} depend on the device");
    Err(Failure::new(Exit::Refused, cause)
        .next(format!("wait for its end, or end it with `weft agree settle {id}`")))
}

/// The running agreements that `account` has accepted. Others can name an account as a party
/// without its consent, which must not prevent a retirement.
async fn running(account: &Address, ledger: &Ledger) -> Result<Vec<Agreement>, Failure> {
    if !ledger.has_protocol(PROTOCOL_AGREEMENTS) {
        return Ok(Vec::new());
    }
    let mut all = match ledger.node.agreements_of(account).await.map_err(Failure::from) {
        Err(failure) if failure.exit() == Exit::Refused && forwards_value(ledger) => {
            ledger.notes.note(&format!("warning: agreements not checked: {}", failure.cause()));
            Vec::new()
        }
        all => all?,
    };
    all.retain(|Agreement { status, spec, .. }| {
        *status == Status::Active
            && spec.parties.iter().any(|party| party.address == *account && party.must_accept)
    });
    Ok(all)
}

/// Whether value for a retired device goes to its last owner.
const fn forwards_value(ledger: &Ledger) -> bool {
    ledger.has_protocol(PROTOCOL_CORRECTIONS)
}
