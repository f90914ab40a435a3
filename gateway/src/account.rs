//! Account of a gateway: its key, the account that the key signs for, and why it cannot post.
//!
//! The file `account` in the data directory links the key to the account for which the queue has
//! posted. For that key it wins over the files of the key.
//!
//! Invariant: a gateway never leaves an account for which its key is in force, unless its operator
//! chooses so. Agreements and names follow that account.

use std::{path::PathBuf, sync::Arc};

use parking_lot::Mutex;
use weft_api::{ClientError, NodeClient, Obstacle};
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    keys::{KeyError, PublicKey, Sign, Signature},
    tx::Body,
};
use weft_keys::account_file::AccountLink;

use crate::{Config, Gateway, StartError};

/// The key of a gateway, with its account.
pub(crate) struct GatewayAccount {
    key: Arc<dyn Sign>,
    address: Address,
    file: PathBuf,
    /// The content of the file at the start.
    recorded: Option<AccountLink>,
    problem: Mutex<Option<AccountProblem>>,
}

/// Reason why a gateway posts nothing. Its messages stay in the queue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AccountProblem {
    #[error(
        "messages stay in the queue: {0}{then}",
        then = if .0.is_key() { ", and restart" } else { "" }
    )]
    Obstacle(Obstacle),
    #[error(
        "messages stay in the queue: this gateway has posted for {before}, but the files of its \
         key now name {named}, and agreements and names follow only one of the two; stop the \
         gateway, choose with `weft gateway --account ADDRESS`, and start it again"
    )]
    TwoAccounts { before: String, named: String },
}

impl AccountProblem {
    /// Whether the problem lasts until the operator of the gateway acts.
    pub(crate) const fn needs_operator(&self) -> bool {
        match self {
            Self::Obstacle(obstacle) => obstacle.is_key(),
            Self::TwoAccounts { .. } => true,
        }
    }
}

impl Gateway {
    /// Makes the gateway of `config` post for `account` while it has `key`, from its next start on.
    /// `kind` selects the form of the stored address.
    pub fn choose_account(
        config: &Config,
        key: KeyId,
        account: Address,
        kind: NetworkKind,
    ) -> std::io::Result<()> {
        AccountLink { key, account }.store(&file(config), kind)
    }
}

fn file(config: &Config) -> PathBuf {
    config.gateway.data_dir.join("account")
}

impl GatewayAccount {
    pub(crate) fn open(config: &Config, key: Arc<dyn Sign>) -> Result<Self, StartError> {
        let file = file(config);
        let recorded = AccountLink::load(&file).map_err(StartError::Account)?;
        let own = recorded.filter(|link| link.key == key.public_key().id());
        let address = own.map_or_else(|| key.signs_for(), |link| link.account);
        Ok(Self { key, address, file, recorded, problem: Mutex::default() })
    }

    pub(crate) fn problem(&self) -> Option<AccountProblem> {
        self.problem.lock().clone()
    }

    /// Sets the problem, and logs each change.
    pub(crate) fn set_problem(&self, problem: Option<AccountProblem>) {
        let before = std::mem::replace(&mut *self.problem.lock(), problem.clone());
        match problem {
            problem if problem == before => {}
            Some(problem) => tracing::error!("{problem}"),
            None => tracing::info!("the gateway posts again"),
        }
    }

    /// Looks for an account for which the queue has posted, and the key is still in force.
    /// `has_posted` tells whether the queue has ever signed a body.
    pub(crate) async fn find_other_account(
        &self,
        node: &NodeClient,
        kind: NetworkKind,
        has_posted: bool,
    ) -> Result<Option<AccountProblem>, ClientError> {
        let key = self.public_key().id();
        // Programs without the file posted under the own address of their key.
        let implied = has_posted.then_some(Address::of(key));
        let before = self.recorded.map(|link| link.account).or(implied);
        let Some(before) = before.filter(|before| *before != self.address) else { return Ok(None) };
        let before = before.text(kind);
        let named = self.address.text(kind);
        let known = node.account(&before).await?;
        if known.next > 0 && known.ledger.key == key.to_string() {
            return Ok(Some(AccountProblem::TwoAccounts { before, named }));
        }
        if self.recorded.is_some() {
            tracing::warn!(
                before,
                now = named,
                "the key is that of another account; agreements and names of devices still follow \
                 the account before"
            );
        }
        Ok(None)
    }

    /// Notes that the queue posts for the account.
    pub(crate) fn record(&self, kind: NetworkKind) {
        let link = AccountLink { key: self.public_key().id(), account: self.address };
        // Read again, because the operator can have chosen since the start.
        if AccountLink::load(&self.file).is_ok_and(|now| now == self.recorded && now != Some(link))
            && let Err(error) = link.store(&self.file, kind)
        {
            tracing::warn!(%error, "cannot note the account in the data directory");
        }
    }
}

impl Sign for GatewayAccount {
    fn public_key(&self) -> &PublicKey {
        self.key.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.key.sign(message)
    }

    fn sign_body(&self, body: &Body) -> Result<Signature, KeyError> {
        self.key.sign_body(body)
    }

    fn signs_for(&self) -> Address {
        self.address
    }

    fn sign_once(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.key.sign_once(message)
    }
}
