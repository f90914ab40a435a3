//! Open-loop load: issuers that submit at random, regardless of the results.
//!
//! Each issuer has a key of its own and creates valid bodies only. Submissions are a Poisson
//! process, and so is the sum of all issuers. Rejected bodies are not submitted again. The
//! registration is an exception, because later bodies cannot be verified without it. Bodies that
//! are due before its acknowledgement leave right after it. After a rejection, the registration
//! takes the place of the next body.
//!
//! A saturating issuer instead submits its next body as soon as the last one has a result. So the
//! admission queue never runs empty, and no backlog grows. The issuer pauses if that queue is full.

pub mod gateway;
pub mod schedule;
pub(super) mod scheduled;

use weft_core::{
    address::Address,
    keys::Sign as _,
    machine::SubmitRefusal,
    time::{Span, Time},
    tx::SealedBody,
    units::Amount,
};

use self::schedule::{Arrivals, Interval, Schedule};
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
    schedule: Schedule,
    bytes: usize,
    home: Option<usize>,
    /// Time of the next submission. Events for other times are outdated.
    planned: Option<Time>,
    /// Time at which the registration was acknowledged.
    registered: Option<Time>,
    /// Node of the last submission.
    last: Option<usize>,
    /// The account that the issuer names after its registration.
    victim: Option<Address>,
    /// The first body, until it is acknowledged.
    registration: Option<SealedBody>,
    /// Whether the issuer waits for the result of its last submission.
    is_unanswered: bool,
    is_saturating: bool,
    /// End of the last [`CROWDED_PAUSE`].
    paused_until: Time,
    rejected: u64,
    dice: Dice,
}

/// Delay before a registration without a result is submitted again.
const RETRY_DELAY: Span = Span::from_secs(1);

/// The same for each body of a saturating issuer, which can wait long in the admission queue.
const SATURATING_RETRY_DELAY: Span = Span::from_secs(20);

/// Shortest time between two bodies of a saturating issuer.
const SATURATING_GAP: Span = Span::from_millis(1);

/// Pause of a saturating issuer that finds the admission queue full. The queue lasts that long.
const CROWDED_PAUSE: Span = Span::from_secs(1);

/// Time after a registration in which an issuer keeps its node, because the others lack its key.
const SPREAD_TIME: Span = Span::from_secs(1);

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
        let interval = Interval::of(plan.every);
        (0..count).map(|_| self.add_stream(plan.home, interval, plan.bytes, span)).collect()
    }

    /// Adds an issuer of readings of `bytes` bytes, for the time `span`.
    pub fn add_stream(
        &mut self,
        home: Option<usize>,
        interval: Interval,
        bytes: usize,
        span: Span,
    ) -> Issuer {
        let number = self.streams.len();
        let now = self.now;
        let key = key(self.settings.scheme, self.seed, number as u64);
        let mut dice = self.seed.dice("stream", number as u64);
        let schedule = Schedule::new(Arrivals::Poisson, interval, [now, now + span], &mut dice);
        self.streams.push(Stream {
            device: Device::of(key, self.genesis.network()),
            schedule,
            bytes: bytes.max(1),
            home,
            planned: None,
            registered: None,
            last: None,
            victim: None,
            registration: None,
            is_unanswered: false,
            is_saturating: false,
            paused_until: now,
            rejected: 0,
            dice,
        });
        self.plan_stream(number);
        Issuer::Stream(number)
    }

    /// Adds a saturating issuer, for at most the time `span`.
    pub fn add_saturating_stream(&mut self, home: usize, bytes: usize, span: Span) -> Issuer {
        let issuer = self.add_stream(Some(home), Interval::of(SATURATING_GAP), bytes, span);
        if let Some(stream) = self.streams.last_mut() {
            stream.is_saturating = true;
        }
        issuer
    }

    /// Ends the load of all these issuers now.
    pub fn end_streams(&mut self) {
        for stream in &mut self.streams {
            stream.schedule.end(self.now);
            stream.planned = None;
        }
    }

    /// Schedules the next submission of an issuer.
    fn plan_stream(&mut self, number: usize) {
        let now = self.now;
        let Some(stream) = self.streams.get_mut(number) else { return };
        stream.planned = if stream.is_unanswered {
            let delay = if stream.is_saturating { SATURATING_RETRY_DELAY } else { RETRY_DELAY };
            Some(now + delay).filter(|at| *at < stream.schedule.until())
        } else if stream.is_saturating {
            stream.schedule.next(stream.paused_until.max(now + SATURATING_GAP))
        } else {
            stream.schedule.next(now)
        };
        if let Some(at) = stream.planned {
            self.put(at, WorldEvent::Issue { stream: number });
        }
    }

    /// Lets an open-loop issuer name the account of another one, after its own registration.
    pub fn impersonate(&mut self, forger: Issuer, victim: Issuer) {
        if let (Issuer::Stream(forger), Issuer::Stream(victim)) = (forger, victim)
            && let Ok([forger, victim]) = self.streams.get_disjoint_mut([forger, victim])
        {
            forger.victim = Some(victim.device.address());
            if forger.registered.is_some() {
                forger.device = forger.device.naming(victim.device.address());
            }
        }
    }

    /// Number of rejected bodies of all open-loop issuers.
    pub fn rejected(&self) -> u64 {
        self.streams.iter().map(|stream| stream.rejected).sum()
    }

    /// Submits the next body of an issuer.
    pub(crate) fn issue(&mut self, number: usize) {
        let now = self.now;
        let live = self.running();
        let Some(stream) = self.streams.get_mut(number).filter(|one| one.planned == Some(now))
        else {
            return;
        };
        let is_new = stream.registered.is_some_and(|at| now < at + SPREAD_TIME);
        let fixed = stream.home.or(stream.last.filter(|_| is_new));
        let at = fixed.or_else(|| stream.dice.pick(&live).copied());
        stream.last = at;
        if !stream.is_unanswered && !stream.schedule.take(now, &mut stream.dice) {
            return;
        }
        let new = || stream.device.body(stream.dice.bytes(stream.bytes), now);
        let sealed = stream.registration.clone().unwrap_or_else(new);
        if stream.registered.is_none() {
            stream.registration = Some(sealed.clone());
        }
        stream.is_unanswered = stream.registered.is_none() || stream.is_saturating;
        self.plan_stream(number);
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
            Outcome::Attached if stream.registered.is_some() => {}
            Outcome::Attached => {
                stream.registered = Some(self.now);
                stream.registration = None;
                if let Some(victim) = stream.victim {
                    stream.device = stream.device.naming(victim);
                }
            }
            Outcome::Refused(SubmitRefusal::Refused(refusal)) => {
                panic!("a valid body was refused: {refusal}")
            }
            Outcome::Refused(SubmitRefusal::Crowded { .. }) => {
                stream.rejected += 1;
                stream.paused_until = self.now + CROWDED_PAUSE;
            }
            Outcome::Refused(_) | Outcome::Busy => stream.rejected += 1,
        }
        if std::mem::take(&mut stream.is_unanswered) {
            self.plan_stream(number);
        }
    }
}
