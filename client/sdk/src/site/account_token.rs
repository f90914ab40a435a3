//! Account token: shows a site that a visitor has the key of an account, for its own payments.
//!
//! The token is a signed payment of the account to itself, because each client can sign that
//! already, also with a key in a hardware module. The TypeScript package makes the same tokens.
//!
//! Invariant: no ledger can apply that payment. It has expired, and names another network.

use data_encoding::BASE64URL_NOPAD;
use weft_api::ClientError;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::KeyId,
    keys::{HostVerifier, PublicKey, Sign, Verify as _},
    time::Time,
    tx::{NetworkId, SealedBody},
    units::Sequence,
};
use weft_device::Builder;

use crate::{Error, session::refill::filler};

/// Start of each account token.
pub const PREFIX: &str = "account_";

/// Distance between the time of a token and the ledger time up to which the token counts, in ms.
const VALID_MS: u64 = 15 * 60_000;

const EXPIRED: Time = Time::from_millis(1);

/// A token of the right network and time, whose signature is not checked yet.
pub struct AccountToken(SealedBody);

impl AccountToken {
    /// Signs a token at the ledger time `now`.
    pub fn issue(
        account: Address,
        key: &dyn Sign,
        network: NetworkId,
        now: Time,
    ) -> Result<String, Error> {
        let id = key.public_key().id();
        // A body with sequence 0 contains the first key, which the ledger may not have yet.
        let sequence = Sequence(u64::from(id != account.first_key()));
        let builder = Builder::new(inverse(network), account).signed_by(id);
        let draft = builder.payload(sequence, filler(account)).map_err(Error::failed)?;
        let sealed = draft.time(now).expires(EXPIRED).seal(key).map_err(ClientError::from)?;
        Ok(format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&sealed.to_bytes())))
    }

    /// `None` for a token that is damaged, outdated, or of another network.
    pub fn read(token: &str, network: NetworkId, now: Time) -> Option<Self> {
        let bytes = BASE64URL_NOPAD.decode(token.strip_prefix(PREFIX)?.as_bytes()).ok()?;
        let sealed = SealedBody::from_bytes(&bytes).ok()?;
        let body = &sealed.body;
        // Without these checks, any signed body from the ledger would serve as a token of its
        // issuer.
        let is_valid = body.network == inverse(network)
            && body.payload == filler(body.issuer)
            && body.time.as_millis().abs_diff(now.as_millis()) <= VALID_MS;
        is_valid.then_some(Self(sealed))
    }

    pub const fn account(&self) -> Address {
        self.0.body.issuer
    }

    /// The key that the token contains, if that key has this id.
    pub fn key(&self, id: KeyId) -> Option<&PublicKey> {
        self.0.seal.key.as_ref().filter(|key| key.id() == id)
    }

    pub fn is_signed_by(&self, key: &PublicKey) -> bool {
        HostVerifier.verify(key, self.0.body.id().as_bytes(), &self.0.seal.signature).is_ok()
    }
}

fn inverse(network: NetworkId) -> NetworkId {
    NetworkId(network.0.map(|byte| !byte))
}

#[cfg(test)]
mod tests {
    use weft_core::keys::{HostKey, Scheme};

    use super::*;

    #[test]
    fn a_token_counts_only_for_its_key_network_and_time() {
        let [key, other] = [1, 2].map(|it| HostKey::from_seed(Scheme::MlDsa44, &[it; 32]).unwrap());
        let account = Address::of(key.public_key().id());
        let network = NetworkId([1, 2, 3, 4]);
        let at = |ms| Time::from_millis(1_800_000_000_000 + ms);
        let token = AccountToken::issue(account, &key, network, at(0)).unwrap();

        let read = AccountToken::read(&token, network, at(VALID_MS)).unwrap();
        assert_eq!(read.account(), account);
        assert!(read.is_signed_by(read.key(account.first_key()).unwrap()));
        assert!(!read.is_signed_by(other.public_key()));
        assert_ne!(read.0.body.network, network);
        assert!(AccountToken::read(&token, network, at(VALID_MS + 1)).is_none());
        assert!(AccountToken::read(&token, NetworkId([0; 4]), at(0)).is_none());

        let of_other = AccountToken::issue(account, &other, network, at(0)).unwrap();
        let read = AccountToken::read(&of_other, network, at(0)).unwrap();
        assert!(read.key(account.first_key()).is_none() && !read.is_signed_by(key.public_key()));
    }
}
