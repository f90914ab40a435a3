//! `weft bench handshake`: compares the handshake between two devices with its lower bound.
//!
//! Measures the CPU time of one thread for both state machines, with a request that needs a Grant.
//! The bound is the time of the signature and KEM operations that the handshake contains. Each
//! round measures both, so a change of the clock rate affects both alike.
//!
//! Left out on purpose: the transport, and the first handshake, which also verifies the own proof.

use clap::value_parser;
use libcrux_ml_kem::mlkem768;
use serde_json::{Value, json};
use weft_benches::cpu::ThreadTime;
use weft_core::{
    device::{Actions, Grant, GrantState, Receiver, Rights, Scope},
    digest::BodyId,
    keys::{DeviceKey, HostVerifier, Sign as _, Verify as _},
    time::{Span, Time},
    units::Amount,
};
use weft_device::peer::{
    Credentials, Identity, Initiator, PeerError, Request, Responder, Target, Verifier,
    model::{self, ModelNetwork},
};

use crate::stats::{hundredths, median};
use weft_cli::{failure::Failure, output::Output};

/// Handshakes per round. The time of a signature varies with the message.
const HANDSHAKES: u8 = 50;
/// Certificates per handshake: both Devices and the Grant.
const CERTIFICATES: u64 = 3;
const UPTIME: Span = Span::from_millis(0);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Size of the committee that signs the state proofs
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u8).range(1..=100))]
    validators: u8,
    /// Number of measurements; the report contains the median
    #[arg(long, value_name = "N", default_value_t = 15)]
    #[arg(value_parser = value_parser!(u8).range(1..=100))]
    rounds: u8,
}

struct Side {
    key: DeviceKey,
    credentials: Credentials,
    verifier: Verifier,
}

/// CPU time per handshake, in ms.
#[derive(Default)]
struct Round {
    initiator: f64,
    responder: f64,
    bound: f64,
    bytes: usize,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let network = ModelNetwork::new("bench", args.validators);
    let checks = 2 + CERTIFICATES * network.trust.config.committee.quorum();
    let [mut robot, mut door] = sides(&network);
    Round::default().add_handshake(&mut robot, &mut door, [0; 32])?;
    let mut rounds = Vec::new();
    for number in 0..args.rounds {
        let mut round = Round::default();
        for count in 0..HANDSHAKES {
            let mut seed = [number; 32];
            seed[0] = count;
            round.add_handshake(&mut robot, &mut door, seed)?;
            timed(&mut round.bound, || primitives([&robot.key, &door.key], seed, checks))?;
        }
        rounds.push(round);
    }
    let median = |of: fn(&Round) -> f64| hundredths(median(rounds.iter().map(of).collect()));
    let value = json!({
        "event": "handshake", "validators": args.validators, "rounds": args.rounds,
        "signature_checks": checks, "bytes": rounds.first().map(|round| round.bytes),
        "initiator_ms": median(|round| round.initiator),
        "responder_ms": median(|round| round.responder),
        "both_ms": median(|round| round.initiator + round.responder),
        "bound_ms": median(|round| round.bound),
        "ratio_to_bound": median(|round| (round.initiator + round.responder) / round.bound),
    });
    output.show(&value, || text(&value))
}

/// Two devices of one owner. The first has a Grant for one command.
fn sides(network: &ModelNetwork) -> [Side; 2] {
    let owner = model::address(&model::key(0));
    let time = Time::ZERO;
    let [mut robot, door] = [1, 2].map(model::key).map(|key| {
        let mut credentials = Credentials::default();
        credentials.device = Some(network.prove(&[model::device(&key, owner).into()], time));
        Side {
            key,
            credentials,
            verifier: Verifier::new(network.trust.clone(), &HostVerifier, UPTIME),
        }
    });
    let device = model::device(&robot.key, owner);
    let rights =
        Rights::new(Receiver::Account(device.reference()), Actions::COMMAND, Scope::default());
    let id = BodyId([1; 32]);
    let state = GrantState::Given;
    let bond = Amount::ZERO;
    let grant = Grant { id, giver: owner, rights, state, bond, created: time, expiry: None };
    robot.credentials.grants.push(network.prove(&[grant.into(), device.into()], time));
    [robot, door]
}

impl Side {
    fn parts(&mut self) -> (Identity<'_>, &mut Verifier) {
        let Self { key, credentials, verifier } = self;
        (Identity { address: model::address(key), key, credentials }, verifier)
    }
}

impl Round {
    fn add_handshake(
        &mut self,
        robot: &mut Side,
        door: &mut Side,
        seed: [u8; 32],
    ) -> Result<(), Failure> {
        let (robot, of_robot) = robot.parts();
        let (door, of_door) = door.parts();
        let request = Some(Request { action: Actions::COMMAND, name: Scope::default() });
        let (mut initiator, hello) = timed(&mut self.initiator, || {
            Initiator::new(Target::Device(door.address), request, of_robot, &[], &seed)
        });
        let answered =
            timed(&mut self.responder, || Responder::new(&hello, door, of_door, &[], &seed));
        let (mut responder, answer) = answered.map_err(Failure::failed)?;
        let finish = timed(&mut self.initiator, || {
            initiator.handle_answer(&answer, robot, of_robot, UPTIME)
        });
        let finish = finish.map_err(Failure::failed)?;
        let result = timed(&mut self.responder, || {
            let verdict = responder.handle_finish(&finish, UPTIME)?.verify(door, of_door, UPTIME);
            Ok(verdict.map_or_else(|refused| refused.frame, |admitted| admitted.accept().1))
        });
        let result = result.map_err(|error: PeerError| Failure::failed(error))?;
        timed(&mut self.initiator, || initiator.handle_result(&result)).map_err(Failure::failed)?;
        self.bytes = [hello, answer, finish, result].iter().map(Vec::len).sum();
        Ok(())
    }
}

/// One key exchange, a signature of each key, and `checks` signature checks.
fn primitives(keys: [&DeviceKey; 2], seed: [u8; 32], checks: u64) -> Result<(), Failure> {
    let pair = mlkem768::generate_key_pair([seed[0]; 64]);
    let (ciphertext, secret) = mlkem768::encapsulate(pair.public_key(), seed);
    let is_shared = mlkem768::decapsulate(pair.private_key(), &ciphertext) == secret;
    let [first, second] = keys.map(|key| key.sign(&secret).map_err(Failure::failed));
    let signed = [(keys[0], first?), (keys[1], second?)];
    let are_valid = (0..checks).zip(signed.iter().cycle()).all(|(_, (key, signature))| {
        HostVerifier.verify(key.public_key(), &secret, signature).is_ok()
    });
    let failed = || Failure::failed("a key exchange or signature failed").next("report this error");
    (is_shared && are_valid).then_some(()).ok_or_else(failed)
}

/// Runs `step`, and adds its share of the mean CPU time to `mean_ms`.
fn timed<T>(mean_ms: &mut f64, step: impl FnOnce() -> T) -> T {
    let began = ThreadTime::now();
    let result = step();
    *mean_ms += began.elapsed().as_secs_f64() * 1e3 / f64::from(HANDSHAKES);
    result
}

pub(crate) fn text(value: &Value) -> String {
    format!(
        "handshake with one grant, {} validators, median of {} rounds; CPU time\n\
         initiator   {} ms\n\
         responder   {} ms\n\
         both sides  {} ms, {} bytes\n\
         bound       {} ms: ML-KEM-768, 2 signatures, {} signature checks\n\
         ratio       {} of the bound\n",
        value["validators"],
        value["rounds"],
        value["initiator_ms"],
        value["responder_ms"],
        value["both_ms"],
        value["bytes"],
        value["bound_ms"],
        value["signature_checks"],
        value["ratio_to_bound"],
    )
}
