//! Accounts: their keys, sequences and membership, their history, and their locked funds.

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_core::{
    codec::Encode as _, digest::KeyId, keys::PublicKey, outcome::Outcome, params::LEAVES_MAX,
    replay::SequenceRestart, units::Sequence,
};

use super::{NodeClient, paging, present, time_parameter};
use crate::{
    Account, ClientError, Cursor, HistoryEntry, IncomingTransfer, Page, codes,
    locks::AccountLocks,
    lookups::{HistoryPage, KeyView, ReceivedPage},
    statement::{Statement, StatementQuery},
};

/// Reason why the ledger refuses the bodies of a key at present. The reason can pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Obstacle {
    /// The account has another key, or is a disabled device.
    #[error(
        "key {key} is not in force for {address}; use the current key of the account, with its \
         .account file"
    )]
    #[non_exhaustive]
    Key {
        /// The key that signs.
        key: KeyId,
        /// The account.
        address: String,
    },
    /// The network admits only members.
    #[error(
        "the network admits only members, and {address} is none; ask the organisation to run \
         `weft org add {address}`"
    )]
    #[non_exhaustive]
    Membership {
        /// The account.
        address: String,
    },
}

impl Obstacle {
    /// Whether a refusal or an outcome with this code can stem from an obstacle.
    pub fn explains(code: &str) -> bool {
        code == codes::UNKNOWN_KEY || Outcome::from_code(code).is_some_and(Outcome::is_revocable)
    }

    /// Whether the key is not in force.
    pub const fn is_key(&self) -> bool {
        matches!(self, Self::Key { .. })
    }

    /// The outcome of a body under this obstacle.
    pub const fn code(&self) -> &'static str {
        if self.is_key() { codes::BAD_KEY } else { codes::NOT_MEMBER }
    }
}

impl Cursor {
    /// Returns the cursor of [`NodeClient::received`] before the transfers of the commit `index`.
    pub const fn before_commit(index: u64) -> Self {
        Self(index.saturating_mul(LEAVES_MAX as u64))
    }
}

impl NodeClient {
    /// Returns the state of the account at `address`.
    pub async fn account(&self, address: &str) -> Result<Account, ClientError> {
        self.json(&["v1", "accounts", address], &[]).await
    }

    /// Returns the key in force of the account at `address`, if the ledger names one.
    #[doc(hidden)]
    pub async fn key_in_force(&self, address: &str) -> Result<Option<KeyId>, ClientError> {
        Ok(self.account(address).await?.ledger.key.parse().ok())
    }

    /// Returns the obstacle for bodies that `key` signs for the account at `address`.
    pub async fn obstacle(
        &self,
        address: &str,
        key: KeyId,
    ) -> Result<Option<Obstacle>, ClientError> {
        let account = self.account(address).await?;
        let address = address.to_owned();
        if account.ledger.key != key.to_string() {
            return Ok(Some(Obstacle::Key { key, address }));
        }
        Ok((!account.admitted).then_some(Obstacle::Membership { address }))
    }

    /// Returns the restart of the sequences of the account at `address`, if it had one. `reached`
    /// is a sequence of the account: a low one needs no request.
    pub async fn sequence_restart(
        &self,
        address: &str,
        reached: Sequence,
    ) -> Result<Option<SequenceRestart>, ClientError> {
        if reached < SequenceRestart::FLOOR_MIN {
            return Ok(None);
        }
        Ok(self.account(address).await?.sequence_restart().cloned())
    }

    /// Supplies the key of the account `address` to a node that lacks it. Fails with the code
    /// `unknown_key` if the ledger does not refer to the key.
    pub async fn supply_key(&self, address: &str, key: &PublicKey) -> Result<(), ClientError> {
        let path = ["v1", "accounts", address, "key"];
        self.submit::<serde::de::IgnoredAny>(&path, key.to_bytes()).await.map(drop)
    }

    /// Returns the public key with this id, and verifies the id. Fails with status 404 if the node
    /// does not know the key.
    pub async fn key(&self, id: KeyId) -> Result<PublicKey, ClientError> {
        let answer: KeyView = self.json(&["v1", "keys", &id.to_string()], &[]).await?;
        let bytes = HEXLOWER_PERMISSIVE.decode(answer.key.as_bytes()).ok();
        let key = bytes.and_then(|bytes| PublicKey::new(answer.scheme, bytes.into()).ok());
        key.filter(|key| key.id() == id).ok_or_else(|| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: "the returned key does not have the requested id".to_owned(),
        })
    }

    /// Returns at most `limit` (1 to 1,000) bodies of the account at `address` that used their
    /// sequences, in ascending order.
    pub async fn history(
        &self,
        address: &str,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<HistoryEntry>, ClientError> {
        let query = paging(after, limit);
        let answer: HistoryPage =
            self.json(&["v1", "accounts", address, "history"], &query).await?;
        Ok(Page { items: answer.bodies, next: answer.next })
    }

    /// Returns at most `limit` (1 to 1,000) transfers to the account at `address`, in ledger order.
    /// Transfers older than the node's retention period are missing.
    pub async fn received(
        &self,
        address: &str,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<IncomingTransfer>, ClientError> {
        let query = paging(after, limit);
        let answer: ReceivedPage =
            self.json(&["v1", "accounts", address, "received"], &query).await?;
        Ok(Page { items: answer.transfers, next: answer.next })
    }

    /// Returns the locks of the account at `address`.
    pub async fn locks(&self, address: &str) -> Result<AccountLocks, ClientError> {
        self.json(&["v1", "accounts", address, "locks"], &[]).await
    }

    /// Returns one page of the statement of an account.
    pub async fn statement(
        &self,
        address: &str,
        query: &StatementQuery,
    ) -> Result<Statement, ClientError> {
        let StatementQuery { since, until, partner, cause, after } = query.clone();
        let query = present([
            ("since", time_parameter(since)),
            ("until", time_parameter(until)),
            ("partner", partner),
            ("cause", cause),
            ("after", after),
            ("limit", Some("1000".to_owned())),
        ]);
        self.json(&["v1", "accounts", address, "statement"], &query).await
    }
}
