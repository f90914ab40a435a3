//! Authenticity: a body counts for its issuer only under a key that the ledger authorises.
//!
//! Admission checks that the key in a body signed the body. Any key can name any issuer, so
//! [`Body::issuer`] is a claim. Code that shows, counts or charges a body under its issuer needs an
//! [`Authentic`] body. All other bodies are *foreign*.

use core::ops::Deref;

use crate::{account::Account, outcome::Outcome, tx::Body};

/// A body that a key of its issuer signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authentic<'a>(&'a Body);

impl<'a> Authentic<'a> {
    /// Checks a body against the account of its issuer. Without an account, the first key counts.
    pub fn under(body: &'a Body, account: Option<&Account>) -> Option<Self> {
        let key = account.map_or(body.issuer.first_key(), |it| it.key_in_force(&body.issuer));
        (body.signing_key() == key).then_some(Self(body))
    }

    /// Checks a body by the outcome of one attachment. Later changes of the key do not matter.
    pub fn executed(body: &'a Body, outcome: Outcome) -> Option<Self> {
        match outcome {
            // The ledger checks the anchor before the key.
            Outcome::BadAnchor | Outcome::BadKey => None,
            Outcome::NoAccount => Self::under(body, None),
            _ => Some(Self(body)),
        }
    }
}

impl Deref for Authentic<'_> {
    type Target = Body;

    fn deref(&self) -> &Body {
        self.0
    }
}
