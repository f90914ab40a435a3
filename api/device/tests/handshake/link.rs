//! D11: a handshake succeeds only if each side authenticated the other, on any link.

use std::assert_matches;

use proptest::{prelude::*, sample::Index};
use weft_core::{
    keys::{KeyError, PublicKey, Sign, Signature},
    time::Span,
};
use weft_device::peer::{
    FrameKind, Initiator, PeerError, Refusal, Responder, Session, Target, model,
};

use crate::world::{Party, hours, network, pair};

const ZERO: Span = Span::from_millis(0);

/// One action of the link. A frame that no action delivers is dropped.
#[derive(Clone, Debug)]
enum Fault {
    /// Delivers the newest frame to its receiver.
    None,
    /// Delivers any earlier frame, also one of another handshake, to any side.
    Inject { frame: Index, to_initiator: bool },
    /// Delivers the newest frame with one bit flipped.
    Flip { at: Index, bit: u8 },
    /// Delivers a prefix of the newest frame.
    Cut { at: Index },
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        3 => Just(Fault::None),
        3 => (any::<Index>(), any::<bool>())
            .prop_map(|(frame, to_initiator)| Fault::Inject { frame, to_initiator }),
        2 => (any::<Index>(), 0..8_u8).prop_map(|(at, bit)| Fault::Flip { at, bit }),
        1 => any::<Index>().prop_map(|at| Fault::Cut { at }),
    ]
}

/// One initiator, and a responder that answers every Hello.
struct Link {
    robot: Party,
    door: Party,
    initiator: Initiator,
    responders: Vec<Responder>,
    /// All frames that a side has sent.
    frames: Vec<Vec<u8>>,
    sessions: [Vec<Session>; 2],
}

impl Link {
    fn new(seed: u8) -> Self {
        let (robot, door) = pair(&network());
        let target = Target::Device(door.device.id);
        let (initiator, hello) = Initiator::new(target, None, &robot.verifier, &[], &[seed; 32]);
        let (responders, sessions) = Default::default();
        Self { robot, door, initiator, responders, frames: vec![hello], sessions }
    }

    /// The frames of a complete earlier handshake between the same devices.
    fn recorded() -> Vec<Vec<u8>> {
        let mut link = Self::new(200);
        (0..4).for_each(|_| link.apply(&Fault::None, &[]));
        link.frames
    }

    fn apply(&mut self, fault: &Fault, recorded: &[Vec<u8>]) {
        let mut frame = self.frames.last().unwrap().clone();
        let mut to_initiator =
            matches!(FrameKind::of(&frame), Some(FrameKind::Answer | FrameKind::Result));
        match fault {
            Fault::None => {}
            Fault::Inject { frame: chosen, to_initiator: side } => {
                frame.clone_from(chosen.get(&[recorded, &self.frames].concat()));
                to_initiator = *side;
            }
            Fault::Flip { at, bit } => *at.get_mut(&mut frame) ^= 1 << bit,
            Fault::Cut { at } => frame.truncate(at.index(frame.len())),
        }
        if to_initiator { self.feed_initiator(&frame) } else { self.feed_responder(&frame) }
    }

    fn feed_initiator(&mut self, frame: &[u8]) {
        match self.robot.finish(&mut self.initiator, frame) {
            Ok(finish) => return self.frames.push(finish),
            Err(error) => assert_eq!(error, PeerError::Discarded),
        }
        match self.initiator.handle_result(frame) {
            Ok(session) => self.sessions[0].push(session),
            Err(error) => assert_eq!(error, PeerError::Discarded),
        }
    }

    fn feed_responder(&mut self, frame: &[u8]) {
        for responder in &mut self.responders {
            match responder.handle_finish(frame, ZERO) {
                Ok(applicant) => {
                    let (session, result) = self.door.decide(applicant);
                    self.sessions[1].push(session.unwrap());
                    self.frames.push(result);
                }
                Err(error) => assert_eq!(error, PeerError::Discarded),
            }
        }
        let seed = [u8::try_from(self.responders.len()).unwrap(); 32];
        // Each link has other seeds, as a random source gives.
        let seed = std::array::from_fn(|at| seed[at] ^ self.frames[0][42 + at]);
        let (own, verifier) = (self.door.identity(), &self.door.verifier);
        if let Ok((responder, answer)) = Responder::new(frame, own, verifier, &[], &seed) {
            self.responders.push(responder);
            self.frames.push(answer);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_faulty_link_yields_one_shared_session_or_none(
        faults in prop::collection::vec(fault(), 0..24),
    ) {
        let (mut link, recorded) = (Link::new(100), Link::recorded());
        faults.iter().for_each(|fault| link.apply(fault, &recorded));
        prop_assert!(link.sessions[0].len() <= link.sessions[1].len());

        // Once the link repeats the genuine frames, the handshake completes.
        let hello = link.frames[0].clone();
        link.feed_responder(&hello);
        for kind in [FrameKind::Answer, FrameKind::Finish, FrameKind::Result] {
            for frame in link.frames.clone() {
                match FrameKind::of(&frame).filter(|found| *found == kind) {
                    Some(FrameKind::Finish) => link.feed_responder(&frame),
                    Some(_) => link.feed_initiator(&frame),
                    None => {}
                }
            }
        }
        let [[mut robot], [mut door]] = link.sessions.map(|all| <[_; 1]>::try_from(all).unwrap());
        prop_assert_eq!((robot.peer(), door.peer()), (link.door.device.id, link.robot.device.id));
        prop_assert_eq!(door.open(&robot.seal(b"a", ZERO).unwrap(), ZERO).unwrap(), b"a");
        prop_assert_eq!(robot.open(&door.seal(b"b", ZERO).unwrap(), ZERO).unwrap(), b"b");
    }
}

#[test]
fn every_field_of_the_hello_is_authenticated() {
    let (mut robot, door) = pair(&network());
    let (mut initiator, hello) = robot.hello(&door, None);
    for at in (0..80).chain([hello.len() - 1]) {
        let mut altered = hello.clone();
        altered[at] ^= 1;
        if let Ok((_, answer)) = door.answer(&altered) {
            assert_eq!(robot.finish(&mut initiator, &answer), Err(PeerError::Discarded), "{at}");
        }
    }
    let mut beyond_modulus = hello;
    beyond_modulus[74..77].fill(0xff);
    assert_matches!(door.answer(&beyond_modulus).err(), Some(PeerError::Malformed(_)));
}

#[test]
fn a_relay_between_two_tls_connections_fails() {
    let (mut robot, door) = pair(&network());
    let target = Target::Device(door.device.id);
    let (mut initiator, hello) = Initiator::new(target, None, &robot.verifier, b"one", &[1; 32]);
    let answer = |binding| {
        Responder::new(&hello, door.identity(), &door.verifier, binding, &[2; 32]).unwrap().1
    };
    assert_eq!(robot.finish(&mut initiator, &answer(b"two")), Err(PeerError::Discarded));
    assert!(robot.finish(&mut initiator, &answer(b"one")).is_ok());
}

/// Shows the public key of a victim, and returns a signature that the victim made earlier.
struct Replayer(PublicKey, Signature);

impl Sign for Replayer {
    fn public_key(&self) -> &PublicKey {
        &self.0
    }

    fn sign(&self, _: &[u8]) -> Result<Signature, KeyError> {
        Ok(self.1.clone())
    }
}

/// Signs with a key, and records the signature.
struct Recorder<'a>(&'a dyn Sign, std::sync::OnceLock<Signature>);

impl Sign for Recorder<'_> {
    fn public_key(&self) -> &PublicKey {
        self.0.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.0.sign(message).inspect(|signature| drop(self.1.set(signature.clone())))
    }
}

#[test]
fn a_signature_from_another_handshake_authenticates_nobody() {
    let (mut robot, door) = pair(&network());
    let (mut initiator, hello) = robot.hello(&door, None);
    let (recorder, mut own) = (Recorder(&door.key, Default::default()), door.identity());
    own.key = &recorder;
    let (mut responder, answer) =
        Responder::new(&hello, own, &door.verifier, &[], &[3; 32]).unwrap();
    let replayer = Replayer(door.key.public_key().clone(), recorder.1.get().unwrap().clone());
    own.key = &replayer;

    // As the responder: the same Hello and statement, with another KEM ciphertext.
    let (_, forged) = Responder::new(&hello, own, &door.verifier, &[], &[4; 32]).unwrap();
    assert_eq!(robot.finish(&mut robot.hello(&door, None).0, &forged), Err(PeerError::Signature));

    // As the initiator: the signature of the responder is reflected within its own handshake.
    let finish = initiator.handle_answer(&answer, own, &mut robot.verifier, ZERO).unwrap();
    assert_eq!(responder.handle_finish(&finish, ZERO).err(), Some(PeerError::Signature));
    assert_eq!(responder.handle_finish(&finish, ZERO).err(), Some(PeerError::Discarded));
}

#[test]
fn copied_credentials_are_of_no_use_without_the_key() {
    let (mut thief, mut door) = pair(&network());
    thief.key = model::key(66);
    assert_eq!(thief.ask(&mut door, None), Err(PeerError::Refused(Refusal::WrongKey)));
    assert_eq!(door.ask(&mut thief, None), Err(PeerError::Unverified(Refusal::WrongKey)));
}

#[test]
fn another_device_or_network_gets_no_answer() {
    let (robot, door) = pair(&network());
    let (_, hello) = robot.hello(&door, None);
    assert_eq!(Party::new(3, &network()).answer(&hello).err(), Some(PeerError::OtherAddress));
    let elsewhere = Party::new(2, &model::ModelNetwork::new("other", 1));
    assert_matches!(elsewhere.answer(&hello).err(), Some(PeerError::OtherNetwork { .. }));
}

#[test]
fn a_session_opens_each_frame_once_in_order_and_in_one_direction() {
    let (mut robot, mut door) = pair(&network());
    let [mut robot, mut door] = robot.connect(&mut door, None).unwrap();
    let [first, second] = [b"same"; 2].map(|message| robot.seal(message, ZERO).unwrap());
    let discarded = Err(PeerError::Discarded);
    assert_ne!(first, second);
    assert_eq!(door.open(&second, ZERO), discarded);
    assert_eq!(door.open(&first, ZERO).unwrap(), b"same");
    assert_eq!(door.open(&first, ZERO), discarded);
    // After the Result, the robot expects the number that its own second frame has.
    assert_eq!(robot.open(&second, ZERO), discarded);
    assert_eq!(door.open(&second, ZERO).unwrap(), b"same");

    let longest = vec![7; Session::MESSAGE_BYTES_MAX];
    let too_long = door.seal(&[&longest[..], &[7]].concat(), ZERO);
    assert_matches!(too_long, Err(PeerError::TooLarge { .. }));
    for message in [longest, Vec::new()] {
        assert_eq!(robot.open(&door.seal(&message, hours(24)).unwrap(), hours(24)), Ok(message));
    }
    let last = door.seal(b"late", hours(24)).unwrap();
    assert_eq!(robot.open(&last, hours(25)), Err(PeerError::Expired));
    assert_eq!(door.seal(b"late", hours(25)), Err(PeerError::Expired));
}
