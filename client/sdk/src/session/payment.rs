//! Payments: one transfer to one address.

use std::mem;

use serde_json::json;
use weft_api::{Attach, ClientError, NodeClient, Poster};
use weft_core::{
    keys::Sign as _,
    time::Time,
    tx::{Output as Paid, Payload, SealedBody},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_site_api::changes::{Order, Signed};

use super::{
    Applied,
    change::{Change, Collisions, signed_before},
    expiry,
    key_check::require_in_force,
    last_commit, once,
    unanswered::{self, Stake},
};
use crate::{Error, ErrorKind, account::Account, addresses};
use weft_text::clock::now_ms;

/// A transfer to one address.
pub struct Payment<'a> {
    pub to: &'a str,
    pub amount: u64,
    pub reference: &'a str,
}

impl Payment<'_> {
    /// Posts the transfer and waits for its outcome if `waits` is set. Otherwise the commit is 0.
    pub async fn pay(
        &self,
        account: &mut Account,
        node: NodeClient,
        waits: bool,
    ) -> Result<Applied, Error> {
        let kind = node.kind().await?;
        let to = addresses::parse(self.to, kind, Error::usage)?;
        let poster = account.poster(node, Attach::Here).await?;
        let outputs = vec![Paid { to, amount: Amount(self.amount) }];
        let builder = Builder::new(poster.network(), poster.issuer());
        let planned = builder.transfer(Sequence::ZERO, outputs, self.reference);
        let planned = planned.map_err(ClientError::from)?;
        let summary = once::summary(&planned.body().payload, kind).unwrap_or_default();
        let terms = format!("{summary}\n{}", self.reference);
        unanswered::resume(account, &poster, &terms, Stake::Money).await?;
        let mut collisions = Collisions::default();
        let mut may_renew = true;
        let mut paid = loop {
            let signed = self.sign(account, &poster, &planned.body().payload).await?;
            let mut change = Change::post(account, &poster, signed).await?;
            match if waits { change.settle(&poster).await } else { change.acknowledged() } {
                Ok(paid) => break paid,
                Err(_) if change.is_void_repeat() && mem::take(&mut may_renew) => {}
                Err(error) => collisions.pass(error, account, &poster).await?,
            }
        };
        let amount = self.amount.to_string();
        paid.describe(json!({ "from": poster.address(), "to": self.to, "amount": amount }));
        Ok(paid)
    }

    async fn sign(
        &self,
        account: &Account,
        poster: &Poster,
        payload: &Payload,
    ) -> Result<Signed, Error> {
        // A repeat skips the checks below, whose failure would hide that the first call has paid.
        if let Some(signed) = signed_before(account, poster, payload)? {
            return Ok(signed);
        }
        self.check_supply(poster.node(), poster).await?;
        match account.order(poster, Order::new(payload.clone())).await? {
            Some(signed) => Ok(signed),
            None => Ok(Self::seal(account, poster, payload).await?.into()),
        }
    }

    async fn seal(
        account: &Account,
        poster: &Poster,
        payload: &Payload,
    ) -> Result<SealedBody, Error> {
        let node = poster.node();
        // Refers to the last commit, so the proof of the transfer has a lower bound for its time.
        let beacon = last_commit(node).await;
        require_in_force(node, &poster.address(), account.key().public_key().id()).await?;
        let expires = expiry(node).await;
        let sealed = poster.seal_draft(|builder, sequence| {
            let draft = builder.payload(sequence, payload.clone())?;
            Ok(draft.time(Time::from_millis(now_ms())).beacon(beacon).expires(expires))
        });
        Ok(sealed.await?)
    }

    /// Refuses an amount above the total supply before it consumes a sequence number. A balance
    /// that is too low is no reason to refuse: value may be in flight to the account.
    async fn check_supply(&self, node: &NodeClient, poster: &Poster) -> Result<(), Error> {
        let balance = node.account(&poster.address()).await?.ledger.balance;
        if balance.parse().is_ok_and(|balance: u64| self.amount <= balance) {
            return Ok(());
        }
        match node.genesis().await?.supply() {
            Some(Amount(supply)) if self.amount > supply => {
                let amount = self.amount;
                let cause =
                    format!("amount {amount} exceeds the total supply of {supply} base units");
                Err(Error::new(ErrorKind::Refused, cause)
                    .next("check your balance with `weft balance`"))
            }
            _ => Ok(()),
        }
    }
}
