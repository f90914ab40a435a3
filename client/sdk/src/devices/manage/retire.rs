//! Retirement: ends a device, unless money or other devices depend on it.

use weft_api::locks::LockKind;
use weft_core::{
    address::Address,
    agreement::{Agreement, Source, Status},
    device::Device,
    tx::DeviceOperation,
    units::Amount,
};
use weft_text::{format::grouped, ids::short};

use super::{ChangedDevice, Manager, naming::withdraw, update::update};
use crate::{
    Error, ErrorKind,
    devices::{Ledger, PAGE, Session, for_each},
};

/// A retirement that has passed its checks.
pub(crate) struct Retirement {
    session: Session,
    pub(crate) device: Device,
    /// The address of the device for people.
    pub(crate) named: String,
    pub(crate) balance: String,
}

/// The value of the account of a device.
pub struct Holdings {
    pub balance: String,
    pub channels: usize,
    pub offers: usize,
}

impl Manager {
    pub(crate) async fn check_retirement(&self, device: &str) -> Result<Retirement, Error> {
        let session = self.session().await?;
        let ledger = &session.ledger;
        let device = ledger.device(device).await?;
        let Holdings { balance, channels, offers } = Holdings::of(&device, ledger).await?;
        if channels + offers > 0 {
            let cause = format!(
                "the device has {channels} open channels and {offers} offers, whose value would \
                 be lost"
            );
            let next =
                "end them with `weft market` and the key of the device, or wait for their expiry";
            return Err(Error::new(ErrorKind::Refused, cause).next(next));
        }
        let address = device.id.text(ledger.kind);
        check_devices(&address, ledger).await?;
        check_locks(&address, ledger).await?;
        check_agreements(&device, ledger).await?;
        Ok(Retirement { named: ledger.named(&device.id), session, device, balance })
    }
}

impl Retirement {
    /// The address of the device.
    pub(crate) fn address(&self) -> String {
        self.device.id.text(self.session.ledger.kind)
    }

    /// Retires the device, and ends its published name.
    pub(crate) async fn apply(self) -> Result<ChangedDevice, Error> {
        let Self { mut session, device, .. } = self;
        let names = session.ledger.node.name_grants(&device.id.text(session.ledger.kind)).await?;
        let applied = session.apply(update(&device, None, DeviceOperation::Retire)).await?;
        withdraw(&mut session, &names).await.map_err(|error| {
            let grants = Vec::from_iter(names.iter().map(|name| name.grant.to_string()));
            let next = format!("weft grant revoke {}", grants.join(" "));
            error.during("retired, but the bond of the name is still locked").next(next)
        })?;
        Ok(ChangedDevice::new(applied, &session.ledger, &device))
    }
}

impl Holdings {
    pub async fn of(device: &Device, Ledger { node, kind, .. }: &Ledger) -> Result<Self, Error> {
        let address = &device.id.text(*kind);
        let balance = node.account(address).await?.ledger.balance;
        let mut holdings = Self { balance, channels: 0, offers: 0 };
        let fetch = |after: Option<String>| async move {
            node.channels(address, after.as_deref(), PAGE).await
        };
        for_each(fetch, |_| {
            holdings.channels += 1;
            Ok(())
        })
        .await?;
        let fetch = |after: Option<String>| async move {
            node.offers(after.as_deref(), PAGE, None, Some(address)).await
        };
        for_each(fetch, |_| {
            holdings.offers += 1;
            Ok(())
        })
        .await?;
        Ok(holdings)
    }
}

/// Refuses a device that owns devices.
async fn check_devices(address: &str, ledger: &Ledger) -> Result<(), Error> {
    let owned = ledger.node.devices(address, None, 1).await?.items;
    let Some(owned) = owned.first() else { return Ok(()) };
    let cause = format!("the device owns {}, which would lose its owner", ledger.named(&owned.id));
    Err(Error::new(ErrorKind::Refused, cause)
        .next("sell or retire that device first, with the key of this one"))
}

/// Refuses a device with a deposit, or with a bond that would not reach its owner.
async fn check_locks(address: &str, ledger: &Ledger) -> Result<(), Error> {
    let locks = ledger.node.locks(address).await?.locks;
    let is_lost = |kind| kind == LockKind::AgreementDeposit || !forwards_value(ledger);
    let Some(lock) = locks.iter().find(|lock| is_lost(lock.kind)) else { return Ok(()) };
    let cause = format!(
        "the device has locked {} in {}, which could be lost",
        grouped(Amount(lock.amount)),
        short(&lock.id)
    );
    Err(Error::new(ErrorKind::Refused, cause)
        .next(format!("end the locks that `weft balance {address}` lists, or wait for them")))
}

/// Refuses a party of a running agreement, and a source of a running agreement of the owner.
async fn check_agreements(device: &Device, ledger: &Ledger) -> Result<(), Error> {
    let as_party = running(&device.id, ledger).await?.into_iter().next();
    let as_source = agreement_with_source(device, ledger).await?;
    let Some(agreement) = as_party.or(as_source) else { return Ok(()) };
    let id = short(agreement.id);
    let cause = format!("the payments of agreement {id} depend on the device");
    Err(Error::new(ErrorKind::Refused, cause)
        .next(format!("wait for its end, or end it with `weft agree settle {id}`")))
}

/// A running agreement of the owner that takes the readings of `device`.
pub(super) async fn agreement_with_source(
    device: &Device,
    ledger: &Ledger,
) -> Result<Option<Agreement>, Error> {
    let sensor = ledger.resolver().sensor_at(&device.id).await?;
    let is_own = |source: &Source| {
        source.account == device.id
            || sensor.as_ref().is_some_and(|sensor| {
                sensor.gateway == Some(source.account) && sensor.has_stream(source.stream.as_str())
            })
    };
    let of_owner = running(&device.owner, ledger).await?;
    Ok(of_owner.into_iter().find(|agreement| agreement.spec.sources.iter().any(is_own)))
}

/// The running agreements that `account` has accepted. Others can name an account as a party
/// without its consent, which must not prevent a retirement.
async fn running(account: &Address, ledger: &Ledger) -> Result<Vec<Agreement>, Error> {
    if !ledger.rules().agreements {
        return Ok(Vec::new());
    }
    let mut all = match ledger.node.agreements_of(account).await.map_err(Error::from) {
        Err(error) if error.kind() == ErrorKind::Refused && forwards_value(ledger) => {
            ledger.notes.note(&format!("warning: agreements not checked: {}", error.cause()));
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
    ledger.rules().retired_devices
}
