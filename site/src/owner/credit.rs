//! Credit: the transfer of a top-up, of which each payment id gets at most one that takes effect.
//!
//! The reference of the transfer has the id. So a restored site finds the ids that its backup lacks
//! in the ledger of its partners, and needs no confirmation for them. It finds a decline in the
//! same way, as a transfer from the owner to the owner. A decline has a call id of its own, so the
//! owner can still approve the payment.
//!
//! Invariant: a call id with [`CREDIT_ID_PREFIX`] comes only from this module.

use std::time::Duration;

use tokio::time::sleep;
use weft_api::{codes, machine_time};
use weft_core::{
    address::Address,
    digest::BodyId,
    params::REFERENCE_BYTES_MAX,
    time::Span,
    tx::{Body, Output, Payload, Transfer},
    units::Amount,
};
use weft_registry::TokenHash;
use weft_sdk::{
    Error, ErrorKind,
    session::{
        change::{COLLISIONS_MAX, Change},
        journal::CREDIT_ID_PREFIX,
    },
};
use weft_site_api::changes::{Delivery, Order, Record, Settled, Signed};

use super::{SigningLock, await_current, close, journal, poster};
use crate::{members::former, site::Site};

/// Time for which a signed credit can take effect. A customer's proof contains the signed body, and
/// could bring an undone credit back beside its replay. So a restored site waits this long.
pub(super) const LIFETIME: Span = Span::from_secs(20);

/// Start of the reference of a credit.
const REFERENCE_PREFIX: &str = "weft-top-up:";

/// Digits of the hash that ends the reference of a long id.
const HASH_DIGITS: usize = 32;

/// Start of the reference of a decline, which the hash of the id follows.
const DECLINE_PREFIX: &str = "weft-declined:";

/// Length of the reference of a decline.
const DECLINE_BYTES: usize = 54;

// The reference is longer than each key, so no credit has the call id of a decline.
const _: () = assert!(DECLINE_BYTES > REFERENCE_BYTES_MAX - REFERENCE_PREFIX.len());

/// A payment of a provider. Its id is printable ASCII.
#[derive(Clone, Debug)]
pub(crate) struct Credit {
    pub(crate) id: String,
    pub(crate) to: Address,
    pub(crate) amount: u64,
}

/// The signer's knowledge of an id for which it has no credit.
#[derive(Debug, Default)]
pub(crate) struct Unpaid {
    /// The reason for which the id may be paid unnoticed.
    pub(crate) doubt: Option<String>,
    /// Whether a decline of the id took effect.
    pub(crate) is_declined: bool,
    /// The reason for which the signer would refuse the transfer now.
    pub(crate) obstacle: Option<String>,
}

impl Credit {
    /// The id in the length that a reference allows. No id has a space, so no two have one key.
    fn key(&self) -> String {
        let room = REFERENCE_BYTES_MAX - REFERENCE_PREFIX.len();
        if self.id.len() <= room {
            return self.id.clone();
        }
        let hash = String::from(TokenHash::of(self.id.as_bytes()));
        format!("{:.start$} {hash:.HASH_DIGITS$}", self.id, start = room - HASH_DIGITS - 1)
    }

    pub(crate) fn order(&self) -> Result<Order, Error> {
        let output = Output { to: self.to, amount: Amount(self.amount) };
        let payload = transfer(output, format!("{REFERENCE_PREFIX}{}", self.key()))?;
        Ok(Order { once: id_of(&payload), ..Order::new(payload) })
    }

    /// Other members read this transfer, so it names neither the customer nor the amount.
    pub(crate) fn decline_order(&self, owner: Address) -> Result<Order, Error> {
        let hash = String::from(TokenHash::of(self.id.as_bytes()));
        let mut reference = format!("{DECLINE_PREFIX}{hash}");
        reference.truncate(DECLINE_BYTES);
        let payload = transfer(Output { to: owner, amount: Amount(1) }, reference)?;
        Ok(Order { once: decline_id_of(owner, &payload), ..Order::new(payload) })
    }
}

fn transfer(output: Output, reference: String) -> Result<Payload, Error> {
    Transfer::new(vec![output], reference.into()).map(Payload::Transfer).map_err(Error::usage)
}

/// The call id of a payload that is a credit.
pub(crate) fn id_of(payload: &Payload) -> Option<String> {
    let Payload::Transfer(transfer) = payload else { return None };
    let key = str::from_utf8(transfer.reference()).ok()?.strip_prefix(REFERENCE_PREFIX)?;
    Some(format!("{CREDIT_ID_PREFIX}{key}"))
}

/// The call id of a payload of `owner` that is a decline.
pub(crate) fn decline_id_of(owner: Address, payload: &Payload) -> Option<String> {
    let Payload::Transfer(transfer) = payload else { return None };
    let reference = str::from_utf8(transfer.reference()).ok()?;
    // The receiver of a payment can have chosen its reference, to block a customer's top-up.
    let is_decline = transfer.outputs().iter().all(|output| output.to == owner)
        && reference.starts_with(DECLINE_PREFIX)
        && reference.len() == DECLINE_BYTES;
    is_decline.then(|| format!("{CREDIT_ID_PREFIX}{reference}"))
}

/// The call id of a body that is a credit or a decline.
pub(super) fn call_id_of(body: &Body) -> Option<String> {
    id_of(&body.payload).or_else(|| decline_id_of(body.issuer, &body.payload))
}

pub(super) fn is_id(id: &str) -> bool {
    id.starts_with(CREDIT_ID_PREFIX)
}

pub(super) fn refuse_id(id: &str) -> Result<(), Error> {
    if is_id(id) {
        return Err(Error::usage("the id begins with a null character").next("pass another id"));
    }
    Ok(())
}

/// Stores the record of a credit or a decline that only the ledger had.
pub(super) async fn adopt(site: &Site, record: &Record) -> Result<(), Error> {
    // The book comes first, because the scan after a crash skips each body that has a record.
    site.credits.adopt(&record.sealed.body)?;
    let journal = journal(site).await?;
    journal.replace(record)?;
    // The journal ignores a failed write of a result, because it normally has the open body.
    journal.find_same(record)?.map(drop).ok_or_else(|| {
        Error::failed("cannot store the id of a top-up").next("check the disk of the site")
    })
}

/// Returns the body of `credit` that took effect or can still do so. Without one, it signs a body
/// if `admit` agrees. No other credit is signed while `admit` runs.
pub(crate) async fn sign(
    site: &Site,
    credit: &Credit,
    admit: impl FnOnce(Unpaid) -> Result<bool, Error>,
) -> Result<Option<Signed>, Error> {
    let order = credit.order()?;
    let mut lock = lock_and_scan(site).await?;
    if let Some(signed) = find(&lock, &order).await? {
        return Ok(Some(signed));
    }
    let is_declined = has_decline(&lock, credit)?;
    let obstacle =
        former::check_payment(site, &order.payload).err().map(|it| it.cause().to_owned());
    if !admit(Unpaid { doubt: site.signer.later.blind_spot(), is_declined, obstacle })? {
        return Ok(None);
    }
    lock.sign_new(&order).await.map(Some)
}

/// Puts a decline of `credit` on the ledger, unless the credit is signed or declined already.
pub(crate) async fn decline(site: &Site, credit: &Credit) -> Result<(), Error> {
    let mut collisions = 0;
    while let Some(signed) = sign_decline(site, credit).await? {
        let (_, settled) = deliver(site, signed).await.map_err(|it| unrecorded(credit, it))?;
        let Some(refusal) = settled.refusal() else { break };
        collisions += 1;
        if !settled.void || collisions > COLLISIONS_MAX {
            return Err(unrecorded(credit, Error::new(ErrorKind::Refused, &refusal.detail)));
        }
    }
    Ok(())
}

/// The error of a decline that the ledger does not have.
pub(crate) fn unrecorded(credit: &Credit, error: Error) -> Error {
    error
        .during(format!("cannot record the decline of the top-up {:?} on the ledger", credit.id))
        .next("the top-up stays on the list; check `weft doctor` and `weft balance`, and repeat")
}

async fn sign_decline(site: &Site, credit: &Credit) -> Result<Option<Signed>, Error> {
    let payment = credit.order()?;
    let mut lock = lock_and_scan(site).await?;
    if find(&lock, &payment).await?.is_some() || has_decline(&lock, credit)? {
        return Ok(None);
    }
    let order = credit.decline_order(lock.poster.issuer())?;
    match find(&lock, &order).await {
        Ok(Some(signed)) => return Ok(Some(signed)),
        Err(error) if error.code() != Some(codes::PRUNED) => return Err(error),
        // A second decline does no harm, so an unknown outcome needs no care.
        _ => {}
    }
    lock.sign_new(&order).await.map(Some)
}

/// The stored result counts without a look at the ledger, because no rejoin undoes a decision.
fn has_decline(lock: &SigningLock<'_>, credit: &Credit) -> Result<bool, Error> {
    let id = credit.decline_order(lock.poster.issuer())?.once.unwrap_or_default();
    let settled = lock.journal.find_id(&id)?.and_then(|record| record.settled);
    Ok(settled.is_some_and(|settled| settled.refusal().is_none()))
}

/// Returns the signing lock, once the journal has each credit and decline of the ledger.
async fn lock_and_scan(site: &Site) -> Result<SigningLock<'_>, Error> {
    site.history.require_one()?;
    await_current(site).await?;
    // A credit that the lost site has signed can take effect until it expires.
    if let Some(restored) = site.signer.later.last_restore() {
        let left = (restored + LIFETIME).since(machine_time()).min(LIFETIME);
        sleep(Duration::from_millis(left.as_millis())).await;
        // A body expires by the time of the ledger, which lags at rest.
        site.node.await_current_time().await;
    }
    let mut lock = SigningLock::acquire(site).await?;
    // A lost copy of this site can have paid or declined the id, which then only the ledger shows.
    lock.await_foreign().await?;
    site.signer.later.scan(site, &lock.state.ledger).await?;
    Ok(lock)
}

/// The body of `order` that took effect or can still do so.
async fn find(lock: &SigningLock<'_>, order: &Order) -> Result<Option<Signed>, Error> {
    let signed = lock.recall(order).await?;
    // The customer has paid, so a refusal must not use up the id.
    Ok(signed.filter(|it| it.settled.as_ref().and_then(Settled::refusal).is_none()))
}

/// Waits for the result of a signed credit or decline. An open result is an error.
pub(crate) async fn deliver(site: &Site, signed: Signed) -> Result<(BodyId, Settled), Error> {
    let Signed { sealed, repeat, settled } = signed;
    let body = sealed.body.id();
    if let Some(settled) = settled {
        return Ok((body, settled));
    }
    let poster = poster(site).await?;
    let record = Record::new(sealed.clone(), None, call_id_of(&sealed.body));
    let mut change = Change::of_delivery(Delivery { sealed, once: None, repeat, id: None })?;
    change.send(poster).await?;
    let result = change.settle(poster).await;
    let Some(settled) = change.delivered().settled.map(Settled::at_site) else {
        return Err(result.err().unwrap_or_else(|| Error::open(body, "it has no outcome yet")));
    };
    close(site, &record, Some(settled.clone())).await?;
    Ok((body, settled))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::digest::KeyId;
    use weft_sdk::session::once;

    use super::*;

    proptest! {
        #[test]
        fn each_payment_id_has_a_call_id_of_its_own(
            start in "[!-~]{0,200}",
            one in "[!-~]{1,55}",
            other in "[!-~]{1,55}",
        ) {
            let call_id = |end: &str| {
                let to = Address::of(KeyId([1; 32]));
                Credit { id: format!("{start}{end}"), to, amount: 1 }.order().unwrap().once.unwrap()
            };
            prop_assert_eq!(call_id(&one) == call_id(&other), one == other);
            prop_assert!(once::check_id(&call_id(&one)).is_ok());
            prop_assert!(refuse_id(&call_id(&one)).is_err());
        }

        #[test]
        fn a_decline_names_only_its_payment_id_and_pays_nobody(
            start in "[!-~]{0,200}",
            one in "[!-~]{1,55}",
            other in "[!-~]{1,55}",
        ) {
            let owner = Address::of(KeyId([1; 32]));
            let customer = Address::of(KeyId([2; 32]));
            let credit = Credit { id: format!("{start}{one}"), to: customer, amount: 7 };
            let order = credit.decline_order(owner).unwrap();
            let call_id = order.once.clone().unwrap();
            prop_assert!(once::check_id(&call_id).is_ok() && refuse_id(&call_id).is_err());
            prop_assert!(id_of(&order.payload).is_none());

            let second = Credit { id: format!("{start}{other}"), to: owner, amount: 8 };
            let is_same = second.decline_order(owner).unwrap().payload == order.payload;
            prop_assert_eq!(is_same, one == other);
            let to_customer = credit.decline_order(customer).unwrap().payload;
            prop_assert!(decline_id_of(owner, &to_customer).is_none());
        }
    }
}
