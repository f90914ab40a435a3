//! Responder: the state machine that answers a Hello and reads the Finish.
//!
//! Invariant: one Answer yields at most one [`Applicant`], so a repeated Finish has no effect.

use alloc::vec::Vec;

use libcrux_ml_kem::mlkem768::{self, MlKem768PublicKey};
use weft_core::{
    codec::{Decode as _, DecodeError, Encode as _},
    keys::Verify,
    time::Span,
};

use super::{
    Applicant, FrameKind, Identity, PeerError, Session, Verifier,
    frame::{AnswerHeader, Hello},
    schedule::{Label, Secret, Transcript},
    statement::{Context, Role, Statement},
};

/// A handshake on the side that answers. Keeps digests and a secret, but no frame.
pub struct Responder {
    /// The position of the initiator's statement.
    context: Context,
    signatures: &'static dyn Verify,
    /// The KEM secret, until the Finish has arrived.
    secret: Option<Secret>,
}

impl Responder {
    /// Returns the Answer to `hello`. `binding` and `seed` are as for
    /// [`Initiator::new`](super::Initiator::new).
    ///
    /// Any sender can cause this call, which costs a signature. Callers limit the rate.
    pub fn new(
        hello: &[u8],
        own: Identity<'_>,
        verifier: &Verifier,
        binding: &[u8],
        seed: &[u8; 32],
    ) -> Result<(Self, Vec<u8>), PeerError> {
        let trust = verifier.trust();
        let network = verifier.trust().network();
        let transcript = Transcript::new(trust.genesis, binding).with(hello);
        let hello = Hello::from_bytes(hello)?;
        if hello.network != network {
            return Err(PeerError::OtherNetwork { expected: network, actual: hello.network });
        }
        if hello.responder != own.address {
            return Err(PeerError::OtherAddress);
        }
        let (header, secret) = encapsulate(&hello.kem_key.into(), &transcript, seed)?;
        let transcript = transcript.with(&header);

        let statement = Statement {
            address: own.address,
            key: own.key.public_key().clone(),
            epoch: trust.config.number,
            credentials: own.credentials.select(hello.epoch, false)?,
            request: None,
        };
        let context = Context { role: Role::Responder, network, transcript };
        let content = statement.sign(context, own.key)?;
        let answer = transcript.cipher(Label::AnswerKey, &secret).seal(&header, &content)?;

        let role = Role::Initiator { responder: own.address };
        let context = Context { role, network, transcript: transcript.with(&content) };
        Ok((Self { context, signatures: verifier.signatures, secret: Some(secret) }, answer))
    }

    /// Verifies the signature of the initiator. Every outcome but [`PeerError::Discarded`] ends
    /// this state machine.
    pub fn handle_finish(&mut self, frame: &[u8], uptime: Span) -> Result<Applicant, PeerError> {
        let transcript = self.context.transcript;
        let secret = self.secret.as_ref();
        let secret = secret.ok_or(PeerError::Discarded)?;
        let mut cipher = transcript.cipher(Label::FinishKey, secret);
        let content = cipher.open(&[FrameKind::Finish as u8], frame)?;
        let transcript = transcript.with(&content);
        let ciphers = [Label::ResponderKey, Label::InitiatorKey]
            .map(|label| transcript.cipher(label, secret));
        self.secret = None;

        let peer = Statement::verify(&content, self.context, self.signatures)?;
        let session = Session::new(peer.address, peer.request, ciphers, uptime);
        Ok(Applicant::new(session, peer.key, peer.credentials))
    }
}

/// The header of the Answer and the KEM secret. Both depend on the Hello, so a seed that is
/// repeated by mistake does not reveal the secret of one initiator to another.
fn encapsulate(
    key: &MlKem768PublicKey,
    transcript: &Transcript,
    seed: &[u8; 32],
) -> Result<(Vec<u8>, Secret), DecodeError> {
    if !mlkem768::validate_public_key(key) {
        let rule = "coefficients are below the modulus (FIPS 203 section 7.2)";
        return Err(DecodeError::NotCanonical { field: "KEM key", rule });
    }
    let (ciphertext, secret) = mlkem768::encapsulate(key, *transcript.derive(Label::KemM, seed));
    let nonce = *transcript.derive(Label::Nonce, seed);
    Ok((AnswerHeader { nonce, kem_ciphertext: ciphertext.into() }.to_bytes(), secret.into()))
}
