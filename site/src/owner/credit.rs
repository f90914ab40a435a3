//! Credit: the transfer of a top-up, of which each payment id gets at most one that takes effect.
//!
//! The reference of the transfer has the id. So a restored site finds the ids that its backup lacks
//! in the ledger of its partners, and needs no confirmation for them.
//!
//! Invariant: a call id with [`CREDIT_ID_PREFIX`] comes only from this module.

use std::time::Duration;

use tokio::time::sleep;
use weft_client::host::machine_time;
use weft_core::{
    address::Address,
    digest::BodyId,
    params::REFERENCE_BYTES_MAX,
    time::Span,
    tx::{Output, Payload, Transfer},
    units::Amount,
};
use weft_registry::TokenHash;
use weft_sdk::{
    Error,
    session::{
        change::Change,
        journal::{CREDIT_ID_PREFIX, Record, Settled},
        owner::{Delivery, Order, Signed},
    },
};

use super::{SigningLock, await_current, close, journal, poster};
use crate::site::Site;

/// Time for which a signed credit can take effect. A customer's proof contains the signed body, and
/// could bring an undone credit back beside its replay. So a restored site waits this long.
pub(super) const LIFETIME: Span = Span::from_secs(20);

/// Start of the reference of a credit.
const REFERENCE_PREFIX: &str = "weft-top-up:";

/// Digits of the hash that ends the reference of a long id.
const HASH_DIGITS: usize = 32;

/// A payment of a provider. Its id is printable ASCII.
#[derive(Clone, Debug)]
pub(crate) struct Credit {
    pub(crate) id: String,
    pub(crate) to: Address,
    pub(crate) amount: u64,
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

    fn order(&self) -> Result<Order, Error> {
        let outputs = vec![Output { to: self.to, amount: Amount(self.amount) }];
        let reference = format!("{REFERENCE_PREFIX}{}", self.key());
        let transfer = Transfer::new(outputs, reference.into()).map_err(Error::usage)?;
        let payload = Payload::Transfer(transfer);
        Ok(Order { once: id_of(&payload), ..Order::new(payload) })
    }
}

/// The call id of a payload that is a credit.
pub(crate) fn id_of(payload: &Payload) -> Option<String> {
    let Payload::Transfer(transfer) = payload else { return None };
    let key = str::from_utf8(transfer.reference()).ok()?.strip_prefix(REFERENCE_PREFIX)?;
    Some(format!("{CREDIT_ID_PREFIX}{key}"))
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

/// Stores the record of a credit that only the ledger had.
pub(super) async fn adopt(site: &Site, record: &Record) -> Result<(), Error> {
    let journal = journal(site).await?;
    journal.replace(record)?;
    // The journal ignores a failed write of a result, because it normally has the open body.
    journal.find_same(record)?.map(drop).ok_or_else(|| {
        Error::failed("cannot store the id of a top-up").next("check the disk of the site")
    })
}

/// Returns the body of `credit` that took effect or can still do so. Without one, it signs a body
/// if `admit` agrees, which gets the reason for which the id may be paid unnoticed. No other credit
/// is signed while `admit` runs.
pub(crate) async fn sign(
    site: &Site,
    credit: &Credit,
    admit: impl FnOnce(Option<String>) -> Result<bool, Error>,
) -> Result<Option<Signed>, Error> {
    site.history.require_one()?;
    let order = credit.order()?;
    await_current(site).await?;
    // A credit that the lost site has signed can take effect until it expires.
    if let Some(restored) = site.signer.later.last_restore() {
        let left = (restored + LIFETIME).since(machine_time()).min(LIFETIME);
        sleep(Duration::from_millis(left.as_millis())).await;
        // A body expires by the time of the ledger, which lags at rest.
        site.node.await_current_time().await;
    }
    let mut lock = SigningLock::acquire(site).await?;
    // A lost copy of this site can have paid the id, which then only the ledger shows.
    lock.await_foreign().await?;
    site.signer.later.scan(site, &lock.state.account.ledger).await?;
    let is_refused = |it: &Signed| it.settled.as_ref().and_then(Settled::refusal).is_some();
    // The customer has paid, so a refusal must not use up the id.
    if let Some(signed) = lock.recall(&order).await?
        && !is_refused(&signed)
    {
        return Ok(Some(signed));
    }
    if !admit(site.signer.later.blind_spot())? {
        return Ok(None);
    }
    lock.sign_new(&order).await.map(Some)
}

/// Waits for the result of a signed credit. An open result is an error.
pub(crate) async fn deliver(site: &Site, signed: Signed) -> Result<(BodyId, Settled), Error> {
    let Signed { sealed, repeat, settled } = signed;
    let body = sealed.body.id();
    if let Some(settled) = settled {
        return Ok((body, settled));
    }
    let poster = poster(site).await?;
    let record = Record::new(sealed.clone(), None, id_of(&sealed.body.payload));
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
    }
}
