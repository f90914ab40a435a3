//! State of an account: all state that decides whether the ledger takes its next body.

use serde::Deserialize;
use weft_core::replay::SequenceRestart;

use super::NodeClient;
use crate::host::{Account, ClientError, agreements::Base64};

/// An account with its membership and the restart of its sequences, from one commit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccountState {
    /// Key and sequences.
    pub account: Account,
    /// Whether the network admits the account. True at a node that does not report it.
    pub is_admitted: bool,
    /// The sequences that changes of the key have reopened.
    pub restart: Option<SequenceRestart>,
}

impl NodeClient {
    /// Returns key, sequences and membership of the account at `address`.
    pub async fn account_state(&self, address: &str) -> Result<AccountState, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            #[serde(flatten)]
            account: Account,
            admitted: Option<bool>,
            restart: Option<Restart>,
        }
        #[derive(Deserialize)]
        struct Restart {
            bytes: Base64<SequenceRestart>,
        }
        let answer: Answer = self.json(&["v1", "accounts", address], &[]).await?;
        Ok(AccountState {
            account: answer.account,
            is_admitted: answer.admitted != Some(false),
            restart: answer.restart.map(|restart| restart.bytes.0),
        })
    }
}
