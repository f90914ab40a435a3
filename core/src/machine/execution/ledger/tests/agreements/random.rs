//! A2 and A3: random payloads against a reference model that knows each answer in advance.

use alloc::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

/// A payment: paying party, receiving party, amount.
type Payment = (u8, u8, u64);

#[derive(Clone, Debug)]
enum Script {
    Fail(usize),
    Proceed(Vec<Payment>),
    End(Vec<Payment>),
}

#[derive(Clone, Debug)]
enum Operation {
    Propose([u64; 2]),
    Accept(u8),
    Say(Script),
    /// Sets a timer for this number of days.
    Timer(u64, Script),
    Vote(u8, Vec<Payment>),
    Wait(u64),
}

/// Balances of buyer and seller, and their agreements.
struct Model {
    balances: [u64; 2],
    agreements: Vec<Entry>,
}

#[derive(Default)]
struct Entry {
    id: BodyId,
    proposed: u64,
    deposits: [u64; 2],
    is_started: bool,
    /// Time of the end, until the bond returns.
    ended: Option<u64>,
    timer: Option<(u64, Script)>,
    timers_run: u8,
    votes: BTreeMap<u8, Vec<Payment>>,
}

impl Entry {
    fn can_pay(&self, payments: &[Payment]) -> bool {
        let sum = |of| payments.iter().filter(|one| one.0 == of).map(|one| one.2).sum::<u64>();
        sum(0) <= self.deposits[0] && sum(1) <= self.deposits[1]
    }

    /// Returns whether the module succeeded.
    fn run(&mut self, script: &Script, now: u64, balances: &mut [u64; 2]) -> bool {
        let (Script::Proceed(payments) | Script::End(payments)) = script else { return false };
        if !self.can_pay(payments) {
            return false;
        }
        for (from, to, amount) in payments {
            self.deposits[usize::from(*from)] -= amount;
            balances[usize::from(*to)] += amount;
        }
        self.timer = None;
        if matches!(script, Script::End(_)) {
            balances[0] += self.deposits[0];
            balances[1] += if self.is_started { self.deposits[1] } else { 0 };
            self.ended = Some(now);
        }
        true
    }

    fn vote(&mut self, by: u8, payments: &[Payment], now: u64, balances: &mut [u64; 2]) -> bool {
        let is_valid = match by {
            _ if !self.is_started => by == BUYER && payments.is_empty(),
            CARRIER => false,
            _ => self.can_pay(payments),
        };
        if is_valid {
            self.votes.insert(by, payments.to_vec());
            let agrees = |party| self.votes.get(&party).is_some_and(|vote| vote == payments);
            if by == LAB || (agrees(BUYER) && (agrees(SELLER) || !self.is_started)) {
                self.run(&Script::End(payments.to_vec()), now, balances);
            }
        }
        is_valid
    }
}

impl Model {
    fn pass_time(&mut self, now: u64) {
        for entry in &mut self.agreements {
            if let Some((_, script)) = entry.timer.take_if(|(at, _)| *at < now) {
                entry.timers_run += 1;
                entry.run(&script, now, &mut self.balances);
            }
            let last = entry.proposed + if entry.is_started { 10 * DAY } else { DAY };
            if entry.ended.is_none() && last < now {
                entry.run(&Script::End(Vec::new()), now, &mut self.balances);
            }
        }
        let is_over = |entry: &mut Entry| entry.ended.is_some_and(|at| at + 30 * DAY < now);
        self.balances[0] += BOND * self.agreements.extract_if(.., is_over).count() as u64;
    }

    fn propose(&mut self, deposits: [u64; 2], net: &mut Network) {
        let mut spec = net.spec();
        [spec.parties[0].deposit, spec.parties[1].deposit] = deposits.map(Amount);
        let id = net.run_now(BUYER, proposal(spec));
        assert_eq!(id.is_ok(), self.balances[0] >= deposits[0] + BOND);
        if let Ok(id) = id {
            self.balances[0] -= deposits[0] + BOND;
            self.agreements.push(Entry { id, proposed: net.now, deposits, ..Entry::default() });
        }
    }

    fn apply(&mut self, pick: usize, operation: Operation, net: &mut Network) {
        net.wait(if let Operation::Wait(hours) = operation { hours * DAY / 24 } else { 10 });
        self.pass_time(net.now);
        if let Operation::Propose(deposits) = operation {
            return self.propose(deposits, net);
        }
        let Some(entry) = self.agreements.iter_mut().nth_back(pick) else { return };
        let (id, now, balances) = (entry.id, net.now, &mut self.balances);
        let is_open = entry.ended.is_none();
        let is_active = is_open && entry.is_started;
        let (by, payload, expected) = match operation {
            Operation::Propose(_) | Operation::Wait(_) => return,
            Operation::Accept(by) => {
                let may = is_open && !entry.is_started && by == SELLER;
                let may = may && balances[1] >= entry.deposits[1];
                balances[1] -= if may { entry.deposits[1] } else { 0 };
                entry.is_started |= may;
                (by, call(id, CallInput::Acceptance), may)
            }
            Operation::Say(script) => {
                (LAB, say(id, answer(&script)), is_active && entry.run(&script, now, balances))
            }
            Operation::Timer(days, script) => {
                let at = now + days * DAY;
                let is_kept = entry.timers_run < 2 && at < entry.proposed + 10 * DAY;
                entry.timer = (is_active && is_kept).then(|| (at, script.clone()));
                (LAB, say(id, timer(at, answer(&script))), is_active)
            }
            Operation::Vote(by, payments) => {
                let is_counted = is_open && entry.vote(by, &payments, now, balances);
                (by, vote(id, &effects(&payments)), is_counted)
            }
        };
        assert_eq!(net.run_now(by, payload).is_ok(), expected);
    }
}

fn effects(payments: &[Payment]) -> Vec<Effect> {
    payments.iter().map(|(from, to, amount)| pay(*from, *to, *amount)).collect()
}

fn answer(script: &Script) -> Bytes {
    match script {
        Script::Fail(kind) => Bytes::from_static(FAULTS[*kind]),
        Script::Proceed(payments) => proceed(&effects(payments)),
        Script::End(payments) => end(1, &effects(payments)),
    }
}

fn operation() -> impl Strategy<Value = Operation> {
    let amount = || (0..4_u64).prop_map(|steps| steps * steps * 500);
    let payments = move || prop::collection::vec((0..2_u8, 0..2_u8, amount()), 0..3);
    let script = move || {
        prop_oneof![
            1 => (0..FAULTS.len()).prop_map(Script::Fail),
            3 => payments().prop_map(Script::Proceed),
            1 => payments().prop_map(Script::End),
        ]
    };
    prop_oneof![
        2 => [amount(), amount()].prop_map(Operation::Propose),
        4 => prop_oneof![5 => Just(SELLER), 1 => 0..4_u8].prop_map(Operation::Accept),
        3 => script().prop_map(Operation::Say),
        3 => (0..12_u64, script()).prop_map(|(days, script)| Operation::Timer(days, script)),
        3 => (0..4_u8, payments()).prop_map(|(by, payments)| Operation::Vote(by, payments)),
        2 => (1..100_u64).prop_map(Operation::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn random_agreements_match_the_reference(
        operations in prop::collection::vec((0..2_usize, operation()), 1..60),
    ) {
        let mut net = Network::new();
        let mut model = Model { balances: [START; 2], agreements: Vec::new() };
        let rest = [(0, Operation::Wait(11 * 24)), (0, Operation::Wait(31 * 24))];
        for (pick, operation) in operations.into_iter().chain(rest) {
            model.apply(pick, operation, &mut net);
            prop_assert_eq!([BUYER, SELLER].map(|of| net.balance(of)), model.balances);
        }
        prop_assert_eq!(model.balances.iter().sum::<u64>(), 2 * START, "A3: nothing stays locked");
    }
}
