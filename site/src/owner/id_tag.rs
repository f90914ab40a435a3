//! Id tag: 17 bits of a keyed digest of a call id, which the expiry of its body carries.
//!
//! A restored site thus recognises an id that its backup lacks, whatever receiver and amount come
//! with it. The reference stays the user's, and top-ups and proposals, which have none, get a tag
//! too. Without the secret of the signing key, a tag confirms no guess of an id.
//!
//! Invariant: a tag only shortens the lifetime of a body. An equal tag is no proof, because one id
//! in 131,072 has it by chance, so it only causes a question.

use std::path::Path;

use weft_core::{
    digest::Hasher,
    time::{Span, Time},
};
use weft_keys::Seed;
use weft_sdk::session::LIFETIME;

/// The number of tags, each of which is one millisecond of an expiry.
const TAGS: u64 = 1 << 17;

/// A tagged body lives at least this much shorter than any other, in ms. Half of it covers the time
/// between the two looks of a signer at its clock.
const MARGIN_MS: u64 = 30_000;

const _: () = assert!(2 * (MARGIN_MS + TAGS) < LIFETIME.as_millis());

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IdTag(u64);

impl IdTag {
    /// The tag of `id` under the key in `file`. `None` if the site cannot read that key.
    pub(super) fn of(file: &Path, id: &str) -> Option<Self> {
        Some(Self::with_secret(&Seed::load(file).ok()?.bytes, id))
    }

    pub(super) fn with_secret(secret: &[u8], id: &str) -> Self {
        let digest = Hasher::personal(b"weft.tag").chain(secret).chain(id.as_bytes()).finish();
        let [a, b, c, ..] = digest;
        Self(u64::from(u32::from_le_bytes([a, b, c, 0])) % TAGS)
    }

    /// The expiry with this tag, for a body whose usual expiry is `usual`.
    pub(super) fn expiry(self, usual: Time) -> Time {
        let latest = usual.before(Span::from_millis(MARGIN_MS));
        latest.before(Span::from_millis(latest.as_millis().wrapping_sub(self.0) % TAGS))
    }

    /// Whether a body with this expiry can have the tag.
    pub(super) const fn is_in(self, expires: u64) -> bool {
        expires % TAGS == self.0
    }

    /// Whether a body with these times has any tag. After a signature under a clock that is behind
    /// the ledger, a tagged body can look like one of an earlier version.
    pub(super) fn is_carried(signed_at: u64, expires: u64) -> bool {
        let cut = signed_at.saturating_add(LIFETIME.as_millis()).saturating_sub(expires);
        (MARGIN_MS / 2..MARGIN_MS + TAGS).contains(&cut)
    }

    /// Whether a body has the usual lifetime, as from version 0.4.0 or from a copy of the key.
    pub(super) const fn is_absent(signed_at: u64, expires: u64) -> bool {
        signed_at.saturating_add(LIFETIME.as_millis()).abs_diff(expires) < MARGIN_MS / 2
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn an_expiry_has_its_tag_and_differs_from_each_usual_one(
            secret in any::<[u8; 32]>(),
            id in ".{1,16}",
            signed_at in 1_000_000..1_u64 << 42,
            ledger_lead in 0..10_000_u64,
        ) {
            let tag = IdTag::with_secret(&secret, &id);
            let usual = Time::from_millis(signed_at + ledger_lead) + LIFETIME;
            let expires = tag.expiry(usual).as_millis();
            prop_assert!(tag.is_in(expires) && IdTag::is_carried(signed_at, expires));
            prop_assert!(expires < usual.as_millis());
            // Earlier versions, bodies without an expiry, and the credits of a shop.
            for other in [usual.as_millis(), 0, signed_at + 20_000] {
                prop_assert!(!IdTag::is_carried(signed_at, other));
            }
        }
    }

    #[test]
    fn a_tag_depends_on_the_id_and_on_the_secret() {
        let tag = IdTag::with_secret(&[1; 32], "invoice-17");
        assert_ne!(tag, IdTag::with_secret(&[1; 32], "invoice-18"));
        assert_ne!(tag, IdTag::with_secret(&[2; 32], "invoice-17"));
    }
}
