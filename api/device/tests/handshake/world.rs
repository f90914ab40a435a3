//! A network with one owner, and devices that run handshakes.

use weft_core::{
    address::Address,
    device::{Actions, Device, Grant, GrantState, Receiver, Rights, Scope},
    digest::{BodyId, KeyId},
    keys::{DeviceKey, DeviceVerifier},
    object::Object,
    time::{Span, Time},
    units::Amount,
};
use weft_device::peer::{
    Applicant, Credentials, Identity, Initiator, PeerError, Request, Responder, Session, Target,
    Verifier,
    model::{self, ModelNetwork},
};

pub(crate) const OWNER: Address = Address::of(KeyId([9; 32]));
/// The ledger time of the first proofs.
pub(crate) const START: Time = Time::from_millis(1_800_000_000_000);

pub(crate) const fn hours(count: u64) -> Span {
    Span::from_secs(count * 3_600)
}

pub(crate) fn network() -> ModelNetwork {
    ModelNetwork::new("handshake", 1)
}

pub(crate) fn request(action: Actions, name: &str) -> Option<Request> {
    Some(Request { action, name: Scope::parse(name).unwrap() })
}

/// Rights of `receiver` on `device`.
pub(crate) fn rights(receiver: &Party, device: &Party, actions: Actions, scope: &str) -> Rights {
    let receiver = Receiver::Account(receiver.device.reference());
    let rights = Rights::new(receiver, actions, Scope::parse(scope).unwrap());
    Rights { device: Some(device.device.reference()), ..rights }
}

/// A Grant of the owner without an expiry.
pub(crate) const fn grant(rights: Rights) -> Grant {
    let (id, state, bond) = (BodyId([1; 32]), GrantState::Given, Amount::ZERO);
    Grant { id, giver: OWNER, rights, state, bond, created: START, expiry: None }
}

/// A device with its own verifier and timer.
pub(crate) struct Party {
    pub(crate) key: DeviceKey,
    pub(crate) device: Device,
    pub(crate) credentials: Credentials,
    pub(crate) verifier: Verifier,
    pub(crate) uptime: Span,
}

impl Party {
    pub(crate) fn new(number: u8, network: &ModelNetwork) -> Self {
        let (key, uptime) = (model::key(number), Span::default());
        let verifier = Verifier::new(network.trust.clone(), &DeviceVerifier, uptime);
        let (device, credentials) = (model::device(&key, OWNER), Credentials::default());
        let mut party = Self { key, device, credentials, verifier, uptime };
        party.refresh(network, START);
        party
    }

    /// Replaces the proof of the own Device.
    pub(crate) fn refresh(&mut self, network: &ModelNetwork, time: Time) {
        self.credentials.device = Some(network.prove(&[self.object()], time));
    }

    pub(crate) fn object(&self) -> Object {
        self.device.clone().into()
    }

    pub(crate) fn identity(&self) -> Identity<'_> {
        Identity { address: self.device.id, key: &self.key, credentials: &self.credentials }
    }

    pub(crate) fn hello(&self, to: &Self, request: Option<Request>) -> (Initiator, Vec<u8>) {
        Initiator::new(Target::Device(to.device.id), request, &self.verifier, &[], &[1; 32])
    }

    pub(crate) fn answer(&self, hello: &[u8]) -> Result<(Responder, Vec<u8>), PeerError> {
        Responder::new(hello, self.identity(), &self.verifier, &[], &[2; 32])
    }

    pub(crate) fn finish(
        &mut self,
        of: &mut Initiator,
        answer: &[u8],
    ) -> Result<Vec<u8>, PeerError> {
        let Self { key, device, credentials, verifier, uptime } = self;
        let own = Identity { address: device.id, key, credentials };
        of.handle_answer(answer, own, verifier, *uptime)
    }

    /// The session of the responder, if any, and the frame Result.
    pub(crate) fn decide(&mut self, applicant: Applicant) -> (Option<Session>, Vec<u8>) {
        let Self { key, device, credentials, verifier, uptime } = self;
        let own = Identity { address: device.id, key, credentials };
        match applicant.verify(own, verifier, *uptime).map(|admitted| admitted.accept()) {
            Ok((session, frame)) => (Some(session), frame),
            Err(refused) => (None, refused.frame),
        }
    }

    /// Runs a handshake over a perfect link. Returns the sessions of initiator and responder.
    pub(crate) fn connect(
        &mut self,
        to: &mut Self,
        request: Option<Request>,
    ) -> Result<[Session; 2], PeerError> {
        let (mut initiator, hello) = self.hello(to, request);
        let (mut responder, answer) = to.answer(&hello)?;
        let finish = self.finish(&mut initiator, &answer)?;
        let (session, result) = to.decide(responder.handle_finish(&finish, to.uptime)?);
        let own = initiator.handle_result(&result);
        assert_eq!(own.is_ok(), session.is_some(), "both sides reach the same verdict");
        Ok([own?, session.unwrap()])
    }

    /// The validity of a session with `to`.
    pub(crate) fn ask(&mut self, to: &mut Self, what: Option<Request>) -> Result<Span, PeerError> {
        self.connect(to, what).map(|[session, _]| session.validity())
    }
}

/// Two devices of the owner.
pub(crate) fn pair(network: &ModelNetwork) -> (Party, Party) {
    (Party::new(1, network), Party::new(2, network))
}
