//! Initiator: the state machine that sends Hello and Finish.
//!
//! Invariant: the initiator reveals its address, credentials and request only to a responder that
//! it has authenticated.

use alloc::{boxed::Box, vec::Vec};
use core::mem;

use libcrux_ml_kem::mlkem768::{self, MlKem768PrivateKey};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _, Reader},
    device::Device,
    digest::KeyId,
    state_proof::StateProof,
    time::Span,
};
use zeroize::{Zeroize as _, Zeroizing};

use super::{
    Credentials, FrameKind, Identity, PeerError, Refusal, Request, Session, Verifier,
    frame::{AnswerHeader, Hello},
    schedule::{Label, Secret, Transcript},
    statement::{Context, Role, Statement},
};

/// The responder that an initiator expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// A Device, which proves its key and that it is enabled.
    Device(Address),
    /// An account with a key that the caller trusts, such as a gateway. The ledger is not
    /// consulted. Without a rotation, the key is [`Address::first_key`].
    Pinned(Address, KeyId),
}

/// A handshake on the side that starts it.
pub struct Initiator {
    target: Target,
    state: State,
}

enum State {
    AwaitsAnswer { transcript: Transcript, kem_key: Box<KemKey>, request: Option<Request> },
    AwaitsResult(Session),
    Ended,
}

/// The ephemeral decapsulation key. Wiped when dropped.
struct KemKey(MlKem768PrivateKey);

impl Target {
    /// The account.
    pub const fn address(&self) -> Address {
        let (Self::Device(address) | Self::Pinned(address, _)) = self;
        *address
    }
}

impl Initiator {
    /// Starts a handshake, and returns the Hello. Without a `request`, the handshake is a login.
    ///
    /// `binding` ties the handshake to its transport: a TLS exporter value, or empty through a
    /// relay. `seed` must come from a secure random source, and must never be used again.
    pub fn new(
        target: Target,
        request: Option<Request>,
        verifier: &Verifier,
        binding: &[u8],
        seed: &[u8; 32],
    ) -> (Self, Vec<u8>) {
        let trust = verifier.trust();
        let transcript = Transcript::new(trust.genesis, binding);
        let mut kem_seed = Zeroizing::new([0; 64]);
        let (halves, _) = kem_seed.as_chunks_mut::<32>();
        for (half, label) in halves.iter_mut().zip([Label::KemD, Label::KemZ]) {
            half.copy_from_slice(&*transcript.derive(label, seed));
        }
        let (private, public) = mlkem768::generate_key_pair(*kem_seed).into_parts();
        let hello = Hello {
            network: trust.network(),
            responder: target.address(),
            epoch: trust.config.number,
            nonce: *transcript.derive(Label::Nonce, seed),
            kem_key: public.into(),
        };
        let hello = hello.to_bytes();
        let transcript = transcript.with(&hello);
        let kem_key = Box::new(KemKey(private));
        (Self { target, state: State::AwaitsAnswer { transcript, kem_key, request } }, hello)
    }

    /// Authenticates the responder, and returns the Finish. Every error but
    /// [`PeerError::Discarded`] ends the handshake.
    pub fn handle_answer(
        &mut self,
        frame: &[u8],
        own: Identity<'_>,
        verifier: &mut Verifier,
        uptime: Span,
    ) -> Result<Vec<u8>, PeerError> {
        self.handle_answer_with(frame, own, verifier, uptime, |_| None)
    }

    /// As [`Self::handle_answer`]. `choose` gets the proved Device of the responder, and can return
    /// the proofs of Grants to send. So an initiator can have more Grants than fit into a frame.
    pub fn handle_answer_with(
        &mut self,
        frame: &[u8],
        own: Identity<'_>,
        verifier: &mut Verifier,
        uptime: Span,
        choose: impl FnOnce(&Device) -> Option<Vec<StateProof>>,
    ) -> Result<Vec<u8>, PeerError> {
        let State::AwaitsAnswer { transcript, kem_key, request } = &mut self.state else {
            return Err(PeerError::Discarded);
        };
        let (transcript, secret, content) = kem_key.open_answer(*transcript, frame)?;
        let request = request.take();
        self.state = State::Ended;

        let network = verifier.trust().network();
        let context = Context { role: Role::Responder, network, transcript };
        let peer = Statement::verify(&content, context, verifier.signatures)?;
        let (device, validity) = self.authenticate(&peer, own, verifier, uptime)?.unzip();
        let chosen = device.as_ref().and_then(choose);
        let chosen = chosen.map(|grants| Credentials { grants, ..own.credentials.clone() });
        let credentials = chosen.as_ref().unwrap_or(own.credentials);

        let statement = Statement {
            address: own.address,
            key: own.key.public_key().clone(),
            epoch: verifier.trust().config.number,
            credentials: credentials.select(peer.epoch, request.is_some())?,
            request,
        };
        let role = Role::Initiator { responder: peer.address };
        let transcript = transcript.with(&content);
        let content = statement.sign(Context { role, network, transcript }, own.key)?;
        let mut cipher = transcript.cipher(Label::FinishKey, &secret);
        let finish = cipher.seal(&[FrameKind::Finish as u8], &content)?;

        let labels = [Label::InitiatorKey, Label::ResponderKey];
        let ciphers = labels.map(|label| transcript.with(&content).cipher(label, &secret));
        let mut session = Session::new(peer.address, statement.request, ciphers, uptime);
        validity.into_iter().for_each(|validity| session.limit(validity));
        self.state = State::AwaitsResult(session);
        Ok(finish)
    }

    /// Returns the session, or the refusal of the responder. Every error but
    /// [`PeerError::Discarded`] ends the handshake.
    pub fn handle_result(&mut self, frame: &[u8]) -> Result<Session, PeerError> {
        match mem::replace(&mut self.state, State::Ended) {
            State::AwaitsResult(mut session) => match session.open_result(frame) {
                Err(PeerError::Discarded) => {
                    self.state = State::AwaitsResult(session);
                    Err(PeerError::Discarded)
                }
                result => result.map(|()| session),
            },
            other => {
                self.state = other;
                Err(PeerError::Discarded)
            }
        }
    }

    /// Checks that the key of `peer` is that of the target. Returns its Device and the validity.
    fn authenticate(
        &self,
        peer: &Statement,
        own: Identity<'_>,
        verifier: &mut Verifier,
        uptime: Span,
    ) -> Result<Option<(Device, Span)>, PeerError> {
        if peer.address != self.target.address() {
            return Err(PeerError::OtherAddress);
        }
        let verdict = match self.target {
            Target::Pinned(_, key) if key == peer.key.id() => Ok(None),
            Target::Pinned(..) => Err(Refusal::WrongKey),
            Target::Device(address) => {
                let evidence = verifier.gather(own.credentials, &peer.credentials, uptime);
                evidence.authenticate(&address, peer.key.id()).map(Some)
            }
        };
        verdict.map_err(PeerError::Unverified)
    }
}

impl KemKey {
    /// The transcript with the header of the Answer, the KEM secret, and the decrypted content.
    fn open_answer(
        &self,
        transcript: Transcript,
        frame: &[u8],
    ) -> Result<(Transcript, Secret, Vec<u8>), PeerError> {
        let header = AnswerHeader::decode(&mut Reader::new(frame));
        let header = header.map_err(|_| PeerError::Discarded)?;
        let secret = Secret::new(mlkem768::decapsulate(&self.0, &header.kem_ciphertext.into()));
        let header = header.to_bytes();
        let transcript = transcript.with(&header);
        let content = transcript.cipher(Label::AnswerKey, &secret).open(&header, frame)?;
        Ok((transcript, secret, content))
    }
}

impl Drop for KemKey {
    fn drop(&mut self) {
        self.0[0..].zeroize();
    }
}
