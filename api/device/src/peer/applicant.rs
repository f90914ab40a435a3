//! Decision of the responder: from an initiator that signed to a session or a refusal.
//!
//! Invariant: only a check of the initiator's key against the ledger creates an [`Admitted`], and
//! only an [`Admitted`] releases the session.

use alloc::vec::Vec;

use weft_core::{address::Address, device::Device, digest::KeyId, keys::PublicKey, time::Span};

use super::{Credentials, Identity, Refusal, Request, Session, Verifier};

/// An initiator that holds [`Self::key`]. Its address and its request are claims.
pub struct Applicant {
    session: Session,
    key: PublicKey,
    credentials: Credentials,
}

/// An authenticated initiator whose request, if it has one, is allowed.
pub struct Admitted {
    session: Session,
    device: Option<Device>,
}

/// A refusal, and the frame that reports it to the initiator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The reason.
    pub refusal: Refusal,
    /// The frame Result.
    pub frame: Vec<u8>,
}

impl Applicant {
    pub(super) const fn new(session: Session, key: PublicKey, credentials: Credentials) -> Self {
        Self { session, key, credentials }
    }

    /// The claimed account.
    pub const fn address(&self) -> Address {
        self.session.peer()
    }

    /// The key that signed the handshake.
    pub const fn key(&self) -> KeyId {
        self.key.id()
    }

    /// The public key with the id [`Self::key`].
    pub const fn public_key(&self) -> &PublicKey {
        &self.key
    }

    /// The request; `None` for a login.
    pub const fn request(&self) -> Option<&Request> {
        self.session.request()
    }

    /// Checks the initiator and its request with state proofs. A login succeeds for every enabled
    /// Device of the network, and needs no Device on this side.
    pub fn verify(
        mut self,
        own: Identity<'_>,
        verifier: &mut Verifier,
        uptime: Span,
    ) -> Result<Admitted, Refused> {
        match self.decide(own, verifier, uptime) {
            Ok((device, validity)) => {
                self.session.limit(validity);
                Ok(Admitted { session: self.session, device })
            }
            Err(refusal) => Err(self.refuse(refusal)),
        }
    }

    /// Checks a login against `active_key`: the key that a node names for [`Self::address`] now.
    /// Declines a request, because a key shows no right.
    pub fn verify_online(mut self, active_key: KeyId, validity: Span) -> Result<Admitted, Refused> {
        if self.key() != active_key {
            return Err(self.refuse(Refusal::WrongKey));
        }
        if self.request().is_some() {
            return Err(self.refuse(Refusal::Declined));
        }
        self.session.limit(validity);
        Ok(Admitted { session: self.session, device: None })
    }

    /// Refuses the initiator without a check.
    pub fn refuse(self, refusal: Refusal) -> Refused {
        Refused::new(self.session, refusal)
    }

    fn decide(
        &self,
        own: Identity<'_>,
        verifier: &mut Verifier,
        uptime: Span,
    ) -> Result<(Option<Device>, Span), Refusal> {
        let mut evidence = verifier.gather(own.credentials, &self.credentials, uptime);
        let address = self.address();
        let proof = self.credentials.device.as_ref();
        let (device, validity) = match evidence.authenticate(&address, self.key()) {
            Err(Refusal::Unproved)
                if verifier.policy.plain_accounts && self.request().is_some() =>
            {
                let validity =
                    verifier.authenticate_account(proof, &address, self.key(), uptime)?;
                evidence.plain_account = Some(address);
                (None, validity)
            }
            proved => proved.map(|(device, validity)| (Some(device), validity))?,
        };
        let Some(request) = self.request() else { return Ok((device, validity)) };
        let genesis = verifier.trust().genesis;
        let tokens = self.credentials.tokens.iter();
        let tokens: Vec<_> =
            tokens.filter(|token| token.is_signed(genesis, verifier.signatures)).collect();
        let allowed =
            evidence.authorize(&own.address, &address, request, &tokens, &verifier.policy)?;
        Ok((device, validity.min(allowed)))
    }
}

impl Admitted {
    /// The account of the initiator.
    pub const fn address(&self) -> Address {
        self.session.peer()
    }

    /// The allowed request; `None` for a login.
    pub const fn request(&self) -> Option<&Request> {
        self.session.request()
    }

    /// The proved Device of the initiator; `None` for a plain account, and after
    /// [`Applicant::verify_online`].
    pub const fn device(&self) -> Option<&Device> {
        self.device.as_ref()
    }

    /// Returns the session and the frame Result.
    pub fn accept(mut self) -> (Session, Vec<u8>) {
        let frame = self.session.seal_result(None);
        (self.session, frame)
    }

    /// Refuses the initiator by a policy of the caller.
    pub fn refuse(self, refusal: Refusal) -> Refused {
        Refused::new(self.session, refusal)
    }
}

impl Refused {
    fn new(mut session: Session, refusal: Refusal) -> Self {
        Self { refusal, frame: session.seal_result(Some(refusal)) }
    }
}
