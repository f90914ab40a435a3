//! Seed of pay chains: lets a restored buyer recognise and use the channels of a newer copy.
//!
//! ```text
//! salt   = 20 random bytes | the first 8 bytes of HMAC-SHA256(seed, these 20 bytes)
//! secret = HMAC-SHA256(seed, salt 28)
//! ```

use aws_lc_rs::hmac;
use weft_core::digest::Salt;
use weft_market::store::BuyerRecords;

use super::channel::use_records;
use crate::{MarketError, random_secret};

/// Length of the random part of a salt, in bytes.
const RANDOM_BYTES: usize = 20;

/// Secret from which a store derives all of its pay chains.
pub(super) struct ChainSeed(hmac::Key);

impl ChainSeed {
    /// Reads the seed of `records`, which is created when first needed.
    pub(super) async fn load(records: &BuyerRecords) -> Result<Self, MarketError> {
        let fresh = random_secret()?;
        let seed = use_records(records, move |records| records.seed(fresh)).await?;
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &seed)))
    }

    pub(super) fn create_salt(&self) -> Result<Salt, MarketError> {
        Ok(self.tagged(Salt(random_secret()?)))
    }

    /// Whether this seed has created `salt`.
    pub(super) fn has_created(&self, salt: &Salt) -> bool {
        self.tagged(*salt) == *salt
    }

    /// The last element of the pay chain with `salt`.
    pub(super) fn secret(&self, salt: &Salt) -> [u8; 32] {
        hmac::sign(&self.0, &salt.0).as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    fn tagged(&self, mut salt: Salt) -> Salt {
        let (random, tag) = salt.0.split_at_mut(RANDOM_BYTES);
        let digest = hmac::sign(&self.0, random);
        tag.iter_mut().zip(digest.as_ref()).for_each(|(byte, of_digest)| *byte = *of_digest);
        salt
    }
}
