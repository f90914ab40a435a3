//! Command tokens: bearer secrets with which programs send commands over MQTT or HTTP.
//!
//! ```text
//! command_ | base64url of (account 32 | key id 32 | Grant 32 | HMAC-SHA256 32)
//! ```
//!
//! Invariant: a token only names an account, its key and one Grant. The rights decide each use.

use aws_lc_rs::{hmac, rand};
use data_encoding::BASE64URL_NOPAD;
use tokio::task::spawn_blocking;
use weft_api::commands::CommandToken;
use weft_core::{
    address::Address,
    digest::{BodyId, KeyId},
    time::Time,
};

use super::{CommandRefusal, Commands, Sender};
use crate::queue::StoreError;

pub(crate) const TOKEN_PREFIX: &str = "command_";

impl Commands {
    pub(super) async fn issue_token(&self, sender: Sender) -> Result<CommandToken, CommandRefusal> {
        let describe = || {
            let state = self.follower.state();
            let mut token = CommandToken::default();
            let grant = state.rights.grant_of(&sender, &self.ended, self.follower.now())?;
            token.scope = grant.rights.scope.to_string();
            token.until = grant.expiry.map(Time::as_millis);
            Ok((grant.id, token))
        };
        let (grant, mut token) = self.decide_fresh(&sender, describe).await?;
        let secret = self.token_secret.get_or_try_init(|| self.create_secret()).await?;
        let claims = [sender.account.first_key().0, sender.key.0, grant.0].concat();
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), &claims);
        let text = BASE64URL_NOPAD.encode(&[&claims, tag.as_ref()].concat());
        token.token = format!("{TOKEN_PREFIX}{text}");
        Ok(token)
    }

    /// Returns the sender of a token that this gateway has issued. The Grant may have ended.
    pub(crate) fn open_token(
        &self,
        token: &[u8],
        is_confidential: bool,
    ) -> Result<Sender, CommandRefusal> {
        if !is_confidential {
            return Err(CommandRefusal::Insecure);
        }
        let open = || {
            let text = token.trim_ascii().strip_prefix(TOKEN_PREFIX.as_bytes())?;
            let bytes = BASE64URL_NOPAD.decode(text).ok()?;
            let (claims, tag) = bytes.split_last_chunk::<32>()?;
            let secret = hmac::Key::new(hmac::HMAC_SHA256, self.token_secret.get()?);
            hmac::verify(&secret, claims, tag).ok()?;
            let ([account, key, grant], []) = claims.as_chunks::<32>() else { return None };
            let account = Address::of(KeyId(*account));
            Some(Sender {
                account,
                key: KeyId(*key),
                grant: Some(BodyId(*grant)),
                is_hosted: false,
            })
        };
        open().ok_or(CommandRefusal::Token)
    }

    /// Whether the Grant and the key of a token are in force.
    pub(crate) fn is_in_force(&self, sender: &Sender) -> bool {
        self.follower.state().rights.grant_of(sender, &self.ended, self.follower.now()).is_ok()
    }

    async fn create_secret(&self) -> Result<[u8; 32], CommandRefusal> {
        let mut secret = [0; 32];
        let current = self.current.clone();
        rand::fill(&mut secret).map_err(|_| CommandRefusal::Storage)?;
        // The secret is on disk before its first token leaves, or a restart would void that token.
        let stored = spawn_blocking(move || current.store()?.set_token_secret(secret));
        stored.await.unwrap_or(Err(StoreError::Stopped)).map(|()| secret).map_err(|error| {
            tracing::error!(%error, "cannot store the secret of command tokens");
            CommandRefusal::Storage
        })
    }
}
