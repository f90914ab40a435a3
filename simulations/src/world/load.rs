//! Open-loop load: issuers that submit at random, regardless of the results.
//!
//! Each issuer has a key of its own and creates valid bodies only. Submissions are a Poisson
//! process, and so is the sum of all issuers. Rejected bodies are not submitted again. The
//! registration is an exception, because later bodies cannot be verified without it.

use weft_core::{
    address::Address,
    keys::Sign as _,
    machine::SubmitRefusal,
    time::{Span, Time},
    tx::SealedBody,
    units::Amount,
};

use crate::{
    kernel::random::{Dice, Seed},
    world::{
        device::{Device, attach},
        life::Outcome,
        measure::Issuer,
        signer::{Key, Scheme},
        {World, WorldEvent},
    },
};

/// Load of an issuer.
#[derive(Clone, Copy, Debug)]
pub struct Issuing {
    /// Mean time between two bodies.
    pub every: Span,
    /// Size of each reading, in bytes.
    pub bytes: usize,
    /// Receiving node; a random one each time if `None`.
    pub home: Option<usize>,
}

/// An open-loop issuer.
#[derive(Debug)]
pub(crate) struct Stream {
    device: Device,
    plan: Issuing,
    until: Time,
    /// The first body, until it is acknowledged.
    registration: Option<SealedBody>,
    rejected: u64,
    dice: Dice,
}

/// Delay before an unacknowledged registration is submitted again.
const RETRY_DELAY: Span = Span::from_secs(1);

fn key(scheme: Scheme, seed: Seed, number: u64) -> Key {
    scheme.key(&seed.bytes("stream", number))
}

/// Initial balances of the first issuers.
pub(crate) fn accounts(
    funds: &[Amount],
    scheme: Scheme,
    seed: Seed,
) -> impl Iterator<Item = (Address, Amount)> {
    let address = move |number| Address::of(key(scheme, seed, number).public_key().id());
    (0..).zip(funds).map(move |(number, amount)| (address(number), *amount))
}

impl World {
    /// Adds `count` issuers for the time `span` and returns them.
    pub fn add_streams(&mut self, count: usize, plan: Issuing, span: Span) -> Vec<Issuer> {
        let mut issuers = Vec::new();
        for _ in 0..count {
            let number = self.streams.len();
            let key = key(self.settings.scheme, self.seed, number as u64);
            let mut dice = self.seed.dice("stream", number as u64);
            let mut device = Device::of(key, self.genesis.network());
            let registration = Some(device.body(vec![0; plan.bytes.max(1)], self.now));
            let first = self.now + Span::from_millis(dice.below(plan.every.as_millis() + 1));
            let until = self.now + span;
            let stream = Stream { device, plan, until, registration, rejected: 0, dice };
            self.streams.push(stream);
            self.put(first, WorldEvent::Issue { stream: number });
            issuers.push(Issuer::Stream(number));
        }
        issuers
    }

    /// Lets an open-loop issuer name the account of another one, after its own registration.
    pub fn impersonate(&mut self, forger: Issuer, victim: Issuer) {
        if let (Issuer::Stream(forger), Issuer::Stream(victim)) = (forger, victim)
            && let Ok([forger, victim]) = self.streams.get_disjoint_mut([forger, victim])
        {
            forger.device = forger.device.naming(victim.device.address());
        }
    }

    /// Number of rejected bodies of all open-loop issuers.
    pub fn rejected(&self) -> u64 {
        self.streams.iter().map(|stream| stream.rejected).sum()
    }

    /// Submits the next body of an issuer.
    pub(crate) fn issue(&mut self, number: usize) {
        let now = self.now;
        let live: Vec<usize> = (0..self.parties.len()).filter(|node| self.runs(*node)).collect();
        let Some(stream) = self.streams.get_mut(number).filter(|stream| now < stream.until) else {
            return;
        };
        let wait = Span::from_millis(stream.dice.exponential(stream.plan.every.as_millis()));
        let anywhere = stream.dice.pick(&live).copied();
        let at = stream.plan.home.or(anywhere);
        let (sealed, next) = match &stream.registration {
            Some(first) => (first.clone(), RETRY_DELAY),
            None => {
                let content = stream.dice.bytes(stream.plan.bytes.max(1));
                (stream.device.body(content, now), wait)
            }
        };
        self.put(now + next, WorldEvent::Issue { stream: number });
        let Some(at) = at else { return };
        let Some((tips, anchor, rules)) = self.attach_point(at) else { return };
        let Some(stream) = self.streams.get_mut(number) else { return };
        let tx = attach(&sealed, &tips, anchor, &rules, &mut stream.dice);
        self.submit_as(Issuer::Stream(number), at, &tx);
    }

    /// Handles the result of a submission.
    pub(crate) fn handle_stream_outcome(&mut self, number: usize, outcome: &Outcome) {
        let Some(stream) = self.streams.get_mut(number) else { return };
        match outcome {
            Outcome::Attached => stream.registration = None,
            Outcome::Refused(SubmitRefusal::Refused(refusal)) => {
                panic!("a valid body was refused: {refusal}")
            }
            Outcome::Refused(_) | Outcome::Busy => stream.rejected += 1,
        }
    }
}
