//! Account of a client: its address, balance and payments, and proofs of transactions.

use std::time::Duration;

use weft_api::{statement::Statement, time_text::TimeZone};

use super::Client;
use crate::{
    Error,
    account::{Account, open_unlocked},
    session::{Applied, payment::Payment, unanswered::repeatable},
    statement::StatementOptions,
};

/// Time to wait for the signatures of the committee.
const PROOF_TIME_MAX: Duration = Duration::from_secs(30);

/// A payment of [`Client::send`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Transfer {
    /// The address, label or device name of the receiver.
    pub to: String,
    /// The amount, in base units.
    pub amount: u64,
    /// A text for the receiver, of at most 64 bytes. It is public.
    pub reference: String,
}

impl Transfer {
    /// A payment without a reference.
    pub fn new(to: impl Into<String>, amount: u64) -> Self {
        Self { to: to.into(), amount, reference: String::new() }
    }

    /// Sets [`Self::reference`].
    #[must_use]
    pub fn with_reference(self, reference: impl Into<String>) -> Self {
        Self { reference: reference.into(), ..self }
    }
}

impl Client {
    /// Lists each credit, debit, lock and refund of an account, with the balances around them.
    pub async fn statement(&self, options: &StatementOptions) -> Result<Statement, Error> {
        let address = match &options.account {
            Some(account) => self.internal().account(account).await?,
            None => self.address().await?,
        };
        let query = options.query(&self.node, &TimeZone::UTC).await?;
        let mut entries = Vec::new();
        let keep = |entry| {
            entries.push(entry);
            Ok::<_, Error>(())
        };
        let mut statement = self.internal().scan_statement(&address, query, keep).await?;
        statement.entries = entries;
        Ok(statement)
    }

    /// The address of the key's account. It stays the same after `weft rotate`.
    pub async fn address(&self) -> Result<String, Error> {
        let kind = self.node.kind().await?;
        // Two calls must not both create the default key.
        let _turn = self.posts.lock().await;
        Ok(open_unlocked(self.key(), self.notes)?.0.text(kind))
    }

    /// The balance of the key's account, in base units.
    pub async fn balance(&self) -> Result<u64, Error> {
        self.balance_of(&self.address().await?).await
    }

    /// The balance of an address, a label or a device, in base units.
    pub async fn balance_of(&self, account: &str) -> Result<u64, Error> {
        let address = self.internal().account(account).await?;
        let balance = self.node.account(&address).await?.ledger.balance;
        balance.parse().map_err(|_| Error::failed(format!("the node sent the balance {balance:?}")))
    }

    /// Pays, and returns once the payment took effect.
    ///
    /// After an error, [`Error::result`] tells whether the payment is refused or open. A repeat of
    /// a call that has failed or was dropped pays at most once: see [`again`](crate::again).
    pub async fn send(&self, transfer: &Transfer) -> Result<Applied, Error> {
        self.pay(transfer, true).await
    }

    /// The proof of a transaction or body, which `weft verify` checks without a node. `id` may be
    /// the first digits of the id. The proof begins at the trusted committee.
    pub async fn proof(&self, id: &str) -> Result<Vec<u8>, Error> {
        let id = id.parse().map_err(Error::usage)?;
        let epoch = self.internal().trusted_epoch(None).await?;
        self.internal().proof(&id, epoch, PROOF_TIME_MAX).await
    }

    pub(super) async fn pay(&self, transfer: &Transfer, waits: bool) -> Result<Applied, Error> {
        repeatable(self.key(), &format!("{transfer:?}"), self.try_payment(transfer, waits)).await
    }

    async fn try_payment(&self, transfer: &Transfer, waits: bool) -> Result<Applied, Error> {
        if let Some(member) = self.internal().unconfirmed_receiver(&transfer.to).await? {
            self.notes.note(&member.introduction());
            self.internal().confirm_receiver(&member).await?;
        }
        let to = &self.internal().account(&transfer.to).await?;
        let payment = Payment { to, amount: transfer.amount, reference: &transfer.reference };
        let _turn = self.posts.lock().await;
        let mut account = Account::lock_for_payment(self.key(), self.notes).await?;
        payment.pay(&mut account, self.node.clone(), waits).await
    }
}
