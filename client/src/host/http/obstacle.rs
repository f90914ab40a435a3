//! Obstacles: states of an account in which the ledger refuses bodies without using their sequence.

use serde::Deserialize;
use weft_core::digest::KeyId;

use super::NodeClient;
use crate::host::{ClientError, codes};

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
        matches!(code, codes::BAD_KEY | codes::UNKNOWN_KEY | codes::NOT_MEMBER)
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

impl NodeClient {
    /// Returns the obstacle for bodies that `key` signs for the account at `address`. A node of an
    /// older version does not report a missing membership.
    pub async fn obstacle(
        &self,
        address: &str,
        key: KeyId,
    ) -> Result<Option<Obstacle>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            key: Option<String>,
            admitted: Option<bool>,
        }
        let answer: Answer = self.json(&["v1", "accounts", address], &[]).await?;
        let address = address.to_owned();
        if answer.key.is_some_and(|in_force| in_force != key.to_string()) {
            return Ok(Some(Obstacle::Key { key, address }));
        }
        Ok((answer.admitted == Some(false)).then_some(Obstacle::Membership { address }))
    }
}
