//! Simulated driver: delivers payments as the SDK does, or readings as a gateway does.

use bytes::Bytes;
use weft_core::{
    digest::KeyId,
    outcome::Outcome,
    time::{Span, Time},
    tx::{Body, Output, Payload, Transfer},
    units::{Amount, CommitIndex, Sequence},
};
use weft_delivery::{
    Answer, BodyStatus, Consumer, Delivery, LastCommit, Origin, Probe, Question, SequenceState,
    Signer, Verdict, next_sequence,
};
use weft_sim_kernel::random::Dice;

use crate::{
    account::{KEYS, OrderedBody, SimulatedAccount, reading, shown, version},
    validator::{FUNDS, Validator},
};

const PAYMENT_LIFETIME: Span = Span::from_secs(90);

pub(crate) struct Driver {
    pub(crate) account: SimulatedAccount,
    dice: Dice,
    has_queue: bool,
    /// Whether the driver pays. With a queue, it passes on the payments of a device.
    pays: bool,
    has_token: bool,
    has_faults: bool,
    key: KeyId,
    /// The state on disk: the counter, the number of the present content, and its signed body.
    counter: Sequence,
    content: usize,
    stored: Option<Body>,
    memory: Memory,
    /// Steps until the driver runs again.
    absence: u64,
    /// All signed versions of the stored body, which anybody can attach.
    versions: Vec<Body>,
    /// The versions of all bodies with the verdict `Refused`.
    refused: Vec<Body>,
    situations: Vec<String>,
}

/// The state that a crash erases.
#[derive(Default)]
struct Memory {
    signed: Option<LastCommit>,
    delivery: Option<Delivery>,
    has_renewed: bool,
}

impl Driver {
    pub(crate) fn new(account: SimulatedAccount) -> Self {
        let mut dice = account.seed.dice("driver", 0);
        let has_queue = dice.chance(60);
        Self {
            has_queue,
            pays: !has_queue || dice.chance(20),
            has_token: dice.chance(70),
            has_faults: true,
            key: account.address.first_key(),
            counter: Sequence(1),
            content: 0,
            stored: None,
            memory: Memory::default(),
            absence: 0,
            versions: Vec::new(),
            refused: Vec::new(),
            situations: Vec::new(),
            account,
            dice,
        }
    }

    pub(crate) fn step_with_faults(&mut self, validator: &mut Validator) {
        if self.absence > 0 {
            self.absence -= 1;
        } else if self.stored.is_some() {
            self.examine(validator);
        } else if self.dice.chance(50) {
            self.sign(validator);
        }
        // The one assumption of the machine: nobody revives a reading above restarted sequences.
        if !self.pays && self.stored.as_ref().is_some_and(|it| self.account.is_far_below(it)) {
            self.account.pending.clear();
            self.restart();
        } else {
            self.disturb(validator);
        }
    }

    pub(crate) fn step_calmly(&mut self, validator: &mut Validator) {
        self.has_faults = false;
        self.account.delayed_percent = 0;
        if self.key != self.account.key_in_force() {
            self.restart();
        }
        self.examine(validator);
        if self.account.membership.is_none() {
            self.account.toggle_membership(validator);
        }
    }

    pub(crate) fn attach_refused(&mut self, validator: &mut Validator) {
        let key = self.account.key_in_force();
        for body in self.refused.iter().filter(|body| body.signing_key() == key) {
            self.account.submit(body.clone(), validator);
        }
    }

    /// Compares all verdicts with the ledger, and returns the situations of this seed.
    pub(crate) fn check_reports(self) -> Vec<String> {
        self.require(self.stored.is_none(), "a body has no verdict although the faults are over");
        for one in self.applied() {
            self.require(!self.refused.contains(&one.body), "a refused body took effect");
            let equal = self.applied().filter(|other| other.body.payload == one.body.payload);
            let is_rotation = matches!(one.body.payload, Payload::KeyRotate(_));
            self.require(is_rotation || equal.count() == 1, "a content took effect twice");
        }
        self.situations
    }

    fn disturb(&mut self, validator: &mut Validator) {
        let account = &mut self.account;
        let sequence = self.stored.as_ref().map_or(self.counter, |body| body.sequence);
        match self.dice.below(100) {
            // The key of the first version returns before the second version is ordered.
            0..60 if let [first, _] = self.versions.as_slice() => {
                account.pending.clear();
                account.revive(first.clone(), validator);
            }
            0..8 => account.rotate(self.dice.index(KEYS), validator),
            8..11 => account.toggle_membership(validator),
            11..30 if account.membership.is_none() => account.toggle_membership(validator),
            30..34 => account.use_sequence(sequence, validator),
            34..36 => account.use_high_sequence(validator),
            36..48 => account.pending.extend(self.dice.pick(&self.versions).cloned()),
            48..54 if !account.pending.is_empty() => {
                account.pending.clear();
                self.note("lost attachment");
            }
            54..62 if self.absence == 0 => {
                // The node is out of reach, or the machine is off.
                self.absence = self.dice.below(20);
                self.memory.delivery = None;
                if self.dice.chance(60) {
                    self.restart();
                    self.note("crash");
                }
            }
            62..90 if self.key != account.key_in_force() => self.restart(),
            _ => {}
        }
        // Each fourth node is an archive.
        if !self.account.seed.number().is_multiple_of(4) && self.dice.chance(40) {
            self.account.prune();
        }
    }

    /// Starts the driver again, with the key in force.
    fn restart(&mut self) {
        self.memory = Memory::default();
        self.key = self.account.key_in_force();
    }

    fn sign(&mut self, validator: &Validator) {
        let state = self.account.state();
        let sequence = next_sequence(state.account.next(), self.counter, state.restart.is_some());
        // Other bodies in flight put the counter ahead of the ledger.
        let lead = if self.dice.chance(30) { 5 } else { 1 };
        self.counter = Sequence(sequence.0 + lead);
        let mut body = validator.draft(self.account.address, sequence, reading("a", self.content));
        if self.pays {
            let amount = if self.dice.chance(10) { Amount(FUNDS.0 + 1) } else { Amount(1) };
            let outputs = vec![Output { to: validator.address, amount }];
            let reference = Bytes::from(self.content.to_string());
            body.payload = Payload::Transfer(Transfer::new(outputs, reference).unwrap());
            body.expires = validator.time + PAYMENT_LIFETIME;
        }
        self.memory = Memory { signed: Some(last_commit(validator)), ..Memory::default() };
        self.store_and_send(version(&body, self.key));
    }

    fn store_and_send(&mut self, body: Body) {
        // Without the history, no answer of a node shows that a replaced version took effect.
        if !self.has_token {
            self.versions.clear();
            self.account.pending.retain(|other| other.sequence != body.sequence);
        }
        if !self.versions.contains(&body) {
            self.versions.push(body.clone());
        }
        if !self.fails(20) {
            self.account.pending.push(body.clone());
        }
        self.stored = Some(body);
    }

    /// Answers questions until the verdict, a lost answer, or the next commit.
    fn examine(&mut self, validator: &Validator) {
        let Some(body) = self.stored.clone() else { return };
        let mut delivery =
            self.memory.delivery.take().unwrap_or_else(|| self.begin(&body, validator.time));
        loop {
            let answer = match delivery.next_verdict() {
                Ok(verdict) => return self.handle_verdict(body, verdict),
                Err(question) => self.ask(question, &body, validator),
            };
            if self.fails(5) {
                return self.note("lost answer");
            }
            delivery.handle(answer);
            if self.fails(10) {
                self.memory.delivery = Some(delivery);
                return;
            }
        }
    }

    fn begin(&self, body: &Body, now: Time) -> Delivery {
        let is_ready = self.key == self.account.key_in_force() && self.account.membership.is_some();
        let origin = match self.memory.signed {
            _ if self.has_queue && self.pays => {
                Origin::Queue { after: body.beacon.index, signer: Signer::Absent }
            }
            signed if self.has_queue => Origin::Queue {
                after: signed.map_or(CommitIndex::ZERO, |commit| commit.index),
                signer: if is_ready { Signer::Ready } else { Signer::Obstructed },
            },
            Some(signed) => Origin::Call { age: now.since(signed.time) },
            None => Origin::Journal,
        };
        let mut delivery = Delivery::new(body.sequence, body.expires, origin);
        if self.memory.has_renewed
            && let Some(status) = self.account.last_attachment(body)
        {
            delivery.handle(Answer::Attachment(status));
        }
        delivery
    }

    fn ask(&mut self, question: Question, body: &Body, validator: &Validator) -> Answer {
        // A balancer can pass each request of a payment to a node that lags.
        let lags = !self.has_queue && self.fails(15);
        match question {
            Question::LastCommit => Answer::LastCommit(last_commit(validator)),
            Question::Account if lags => {
                self.note("lagging account");
                Answer::Account(self.dice.pick(&self.account.states).unwrap().view(body))
            }
            Question::Account => Answer::Account(self.account.state().view(body)),
            Question::Body if lags => Answer::Body(BodyStatus::Missing),
            Question::Body => Answer::Body(self.account.status(body)),
            Question::Consumer if !self.has_token => {
                self.note("withheld history");
                Answer::Consumer(Consumer::Withheld)
            }
            Question::Consumer => Answer::Consumer(match self.account.consumer(body.sequence) {
                Some(one) if self.versions.contains(&one.body) => Consumer::Own(shown(one.outcome)),
                Some(_) => Consumer::Other,
                None => Consumer::Missing,
            }),
            Question::Probe if self.pays => Answer::Probe(Probe::Inconclusive),
            Question::Probe => {
                self.note("probe");
                Answer::Probe(self.account.probe(version(body, self.key)))
            }
            Question::OldestCommit => Answer::OldestCommit(self.account.oldest_commit),
        }
    }

    fn handle_verdict(&mut self, body: Body, verdict: Verdict) {
        let status = self.account.status(&body);
        match verdict {
            Verdict::Open if status.needs_attachment() => self.store_and_send(body),
            Verdict::Open => {}
            Verdict::Obstructed if self.account.membership.is_none() => {
                self.note("obstructed by the membership");
            }
            Verdict::Obstructed => self.note("obstructed by the key"),
            Verdict::Renew if self.account.pending.contains(&body) => {}
            Verdict::Renew => {
                if body.signing_key() != self.key {
                    self.note("renewed under another key");
                }
                self.memory.has_renewed = true;
                self.store_and_send(version(&body, self.key));
            }
            Verdict::Applied | Verdict::Refused(_) | Verdict::Pruned | Verdict::Outdated => {
                self.report(&body, verdict);
                self.versions.clear();
                self.stored = None;
            }
        }
    }

    /// Compares a final verdict with the ledger.
    fn report(&mut self, body: &Body, verdict: Verdict) {
        let applied = self.applied().find(|one| one.body.payload == body.payload);
        let is_version = applied.is_some_and(|one| one.body != *body);
        let is_applied = applied.is_some();
        let sequence = self.account.state().view(body).sequence;
        match verdict {
            Verdict::Applied => {
                self.require(is_applied, "a body without effect is reported as applied");
                self.note(if is_version { "applied as an earlier version" } else { "applied" });
                self.content += 1;
            }
            Verdict::Pruned => {
                self.require(sequence != SequenceState::Unused, "an open body is given up");
                let signed = self.memory.signed.map_or(0, |commit| commit.index.0);
                let has_all_commits = self.account.oldest_commit.0 <= signed + 1;
                self.require(!(self.has_queue && has_all_commits), "a known result is lost");
                let is_shown = self.has_token && self.account.consumer(body.sequence).is_some();
                self.require(
                    !is_shown || sequence != SequenceState::Used,
                    "the history is ignored",
                );
                self.note(match (is_applied, sequence, self.account.status(body).settled()) {
                    (false, ..) => "unknown, without effect",
                    (true, SequenceState::Reopened, _) => "applied, pruned and reopened",
                    (true, _, Some(_)) => "applied, pruned and attached again",
                    (true, _, None) => "applied and pruned",
                });
                self.content += 1;
            }
            Verdict::Refused(outcome) => {
                self.require(!is_applied, "an applied body is reported as refused");
                if outcome == Outcome::SeqUsed && sequence == SequenceState::Unused {
                    self.note("stale beacon");
                }
                self.note(&format!("refused: {}", outcome.code()));
                self.refused.append(&mut self.versions);
            }
            _ => {
                self.account.pending.clear();
                self.require(!is_applied, "an applied body is reported as outdated");
                self.note("outdated");
            }
        }
    }

    fn applied(&self) -> impl Iterator<Item = &OrderedBody> {
        self.account.ordered.iter().filter(|one| one.outcome == Outcome::Applied)
    }

    fn fails(&mut self, percent: u64) -> bool {
        self.has_faults && self.dice.chance(percent)
    }

    fn note(&mut self, situation: &str) {
        self.situations.push(situation.to_owned());
    }

    #[track_caller]
    fn require(&self, is_right: bool, violation: &str) {
        assert!(is_right, "seed {}: {violation}", self.account.seed.number());
    }
}

fn last_commit(validator: &Validator) -> LastCommit {
    LastCommit { index: validator.anchor.index, time: validator.time }
}
