//! Public keys by key id.

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_core::{
    codec::Encode as _,
    digest::{BodyId, KeyId},
    keys::{PublicKey, Scheme},
};

use super::NodeClient;
use crate::host::{ClientError, text};

impl NodeClient {
    /// Returns whether the ledger authorises the key of a body for the issuer that the body names.
    pub async fn is_authentic(&self, body: BodyId) -> Result<bool, ClientError> {
        let shown: serde_json::Value = self.json(&["v1", "bodies", &body.to_string()], &[]).await?;
        // Older nodes state the outcome only.
        let is_refused = shown.pointer("/outcome/code").is_some_and(|code| code == "bad_key");
        Ok(shown.get("authentic").map_or(!is_refused, |authentic| authentic == true))
    }

    /// Supplies the key of the account `address` to a node that lacks it. Fails with the code
    /// `unknown_key` if the ledger does not refer to the key, and with status 404 at older nodes.
    pub async fn supply_key(&self, address: &str, key: &PublicKey) -> Result<(), ClientError> {
        let path = ["v1", "accounts", address, "key"];
        self.submit::<serde::de::IgnoredAny>(&path, key.to_bytes()).await.map(drop)
    }

    /// Returns the public key with this id, and verifies the id. Fails with status 404 if the node
    /// does not know the key.
    pub async fn key(&self, id: KeyId) -> Result<PublicKey, ClientError> {
        #[derive(serde::Deserialize)]
        struct Answer {
            #[serde(with = "text")]
            scheme: Scheme,
            key: String,
        }
        let answer: Answer = self.json(&["v1", "keys", &id.to_string()], &[]).await?;
        let bytes = HEXLOWER_PERMISSIVE.decode(answer.key.as_bytes()).ok();
        let key = bytes.and_then(|bytes| PublicKey::new(answer.scheme, bytes.into()).ok());
        key.filter(|key| key.id() == id).ok_or_else(|| ClientError::NotANode {
            url: self.url().to_owned(),
            reason: "the returned key does not have the requested id".to_owned(),
        })
    }
}
