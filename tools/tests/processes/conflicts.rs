//! Double-spend tests: two conflicting transactions are sent to two nodes at once. All nodes select
//! the same one, and the total supply does not change.
//!
//! `WEFT_PAIRS` sets the number of pairs. The default is small, so that `./check` stays fast.

use std::{collections::BTreeSet, env, time::Instant};

use futures_util::{
    StreamExt as _,
    future::{join, join_all},
    stream,
};
use weft_api::{Attach, Commit, FinalOutcome, NewReading, Poster, TxOutcome, TxStatus};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{BodyId, KeyId, TxId},
    keys::{HostKey, Scheme, Sign as _},
    tx::{NetworkId, Output, SealedBody},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_keys::key_file::Seed;

use crate::support::{DEADLINE, Nodes, run};

const NODES: usize = 4;

/// Pairs in flight. Few enough that they spread over several commits. Each pair leaves at most one
/// gap, and an account can have 256 gaps.
const IN_FLIGHT_MAX: usize = 16;

/// Key files of the accounts that `weft init` funds, and the total supply.
const FUNDED: [&str; 5] = ["demo0.key", "demo1.key", "demo2.key", "faucet.key", "sensor.key"];
const SUPPLY: u128 = 1_000_000_000_000;

fn pairs() -> u64 {
    env::var("WEFT_PAIRS").map_or(60, |count| count.parse().unwrap())
}

/// A network with little proof of work and a poster at each node.
struct ConflictTest {
    nodes: Nodes,
    posters: Vec<Poster>,
    network: NetworkId,
}

/// An account that can sign two bodies with the same sequence number.
struct Payer {
    key: HostKey,
    builder: Builder,
}

/// Two conflicting bodies with the nodes that receive them.
struct Pair {
    bodies: [SealedBody; 2],
    at: [usize; 2],
}

/// Outcomes of both bodies, each from the node that received it.
struct Ended {
    bodies: [BodyId; 2],
    fates: [TxStatus; 2],
}

impl ConflictTest {
    async fn start() -> Self {
        let nodes = Nodes::start_all(NODES);
        // Uses both modes to attach. The key of the poster does not matter for sealed bodies.
        let modes = [Attach::Here, Attach::AtNode].into_iter().cycle();
        let posters = (0..NODES).zip(modes).map(|(at, mode)| nodes.poster(at, 1, mode));
        let posters = join_all(posters).await;
        let network = posters[0].network();
        Self { nodes, posters, network }
    }

    fn payer(&self, key: HostKey) -> Payer {
        let builder = Builder::new(self.network, Address::of(key.public_key().id()));
        Payer { key, builder }
    }

    /// Accounts that the genesis funds.
    fn funded(&self) -> Vec<Payer> {
        let folder = self.nodes.dir().join("net");
        let key = |name| Seed::load(&folder.join(name)).unwrap().key().unwrap();
        FUNDED.iter().map(|name| self.payer(key(name))).collect()
    }

    /// Registers accounts with a first reading and waits until all nodes have executed it.
    async fn register(&self, payers: &[Payer]) {
        let registered = stream::iter(payers).enumerate().map(async |(turn, payer)| {
            let NewReading { stream, content_type, bytes, .. } = NewReading::text("load", "first");
            let draft = payer.builder.reading(Sequence(0), &stream, content_type, bytes).unwrap();
            self.apply(turn % NODES, draft.seal(&payer.key).unwrap()).await
        });
        let commits: Vec<_> = registered.buffer_unordered(IN_FLIGHT_MAX).collect().await;
        self.nodes.reach(commits.into_iter().max().unwrap()).await;
    }

    /// Sends a body that must take effect. Returns the index of its commit.
    async fn apply(&self, at: usize, sealed: SealedBody) -> u64 {
        self.posters[at].send(&sealed).await.unwrap();
        let fate = self.finish(at, sealed.body.id()).await;
        assert_eq!(code(&fate), "applied");
        fate.commit.unwrap()
    }

    async fn finish(&self, at: usize, body: BodyId) -> TxStatus {
        match self.posters[at].finish(body, DEADLINE).await.unwrap() {
            FinalOutcome::Outcome(fate) => *fate,
            FinalOutcome::Expired => panic!("{body} had no end of time"),
        }
    }

    /// Sends both bodies at the same time and waits for their outcomes.
    async fn send_pair(&self, Pair { bodies: [one, other], at: [here, there] }: Pair) -> Ended {
        let sent = join(self.posters[here].send(&one), self.posters[there].send(&other)).await;
        sent.0.and(sent.1).unwrap();
        let bodies = [one.body.id(), other.body.id()];
        let fates = join(self.finish(here, bodies[0]), self.finish(there, bodies[1])).await;
        Ended { bodies, fates: fates.into() }
    }

    /// Sends all pairs, many of them concurrently.
    async fn send_all(&self, pairs: impl Iterator<Item = Pair>) -> Vec<Ended> {
        let fights = stream::iter(pairs).map(|pair| self.send_pair(pair));
        fights.buffer_unordered(IN_FLIGHT_MAX).collect().await
    }

    /// Fails unless all nodes report the same outcomes and commits. Returns the last commit with an
    /// outcome.
    async fn check_agreement(&self, ended: &[Ended]) -> Commit {
        let last = ended.iter().flat_map(|ended| &ended.fates).filter_map(|fate| fate.commit).max();
        let last = last.unwrap();
        self.nodes.reach(last).await;
        let mut commits = Vec::new();
        for index in 0..NODES {
            let client = self.nodes.client(index);
            let outcome = stream::iter(ended).map(async |Ended { bodies, fates }| {
                for (body, fate) in bodies.iter().zip(fates) {
                    let outcome = client.body(*body).await.unwrap().fate;
                    assert_eq!(verdict(&outcome), verdict(fate), "{body} on node {index}");
                }
            });
            outcome.buffer_unordered(IN_FLIGHT_MAX).collect::<()>().await;
            commits.push(client.commit(Some(last)).await.unwrap());
        }
        assert!(commits.iter().all(|commit| commit.id == commits[0].id), "{commits:?}");
        commits.swap_remove(0)
    }

    /// Fails unless the balances of `touched` add up to the supply on every node.
    async fn check_supply(&self, touched: &BTreeSet<Address>) {
        for index in 0..NODES {
            let client = self.nodes.client(index);
            let balances = stream::iter(touched).map(async |address| {
                let account = client.account(&address.text(NetworkKind::Test)).await.unwrap();
                account.ledger.balance.parse::<u128>().unwrap()
            });
            let balances: Vec<_> = balances.buffer_unordered(IN_FLIGHT_MAX).collect().await;
            assert_eq!(balances.iter().sum::<u128>(), SUPPLY, "node {index}");
        }
    }
}

impl Payer {
    fn address(&self) -> Address {
        self.builder.issuer()
    }

    fn pays(&self, sequence: u64, outputs: Vec<Output>) -> SealedBody {
        let draft = self.builder.transfer(Sequence(sequence), outputs, []).unwrap();
        draft.seal(&self.key).unwrap()
    }
}

fn output(to: Address, amount: u64) -> Output {
    Output { to, amount: Amount(amount) }
}

/// An account that only receives payments.
fn receiver(number: u8) -> Address {
    Address::of(KeyId([number; 32]))
}

/// Two different nodes. All combinations are used in turn.
fn two_nodes(turn: u64) -> [usize; 2] {
    let turn = usize::try_from(turn).unwrap();
    let (here, further) = (turn % NODES, turn / NODES % (NODES - 1));
    [here, (here + 1 + further) % NODES]
}

fn code(fate: &TxStatus) -> &str {
    fate.outcome.as_ref().map_or("", |outcome: &TxOutcome| outcome.code.as_str())
}

/// The part of a status that must be the same on all nodes: everything except the certificate.
fn verdict(fate: &TxStatus) -> (&str, Option<u64>, Option<u32>, Option<TxId>) {
    (code(fate), fate.commit, fate.leaf, fate.winner)
}

impl Ended {
    /// Index of the body that took effect. Fails unless the other one ended with the code `lost`.
    fn winner(&self, lost: &str) -> usize {
        let codes = [code(&self.fates[0]), code(&self.fates[1])];
        let winner = codes.iter().position(|code| *code == "applied");
        let winner = winner.unwrap_or_else(|| panic!("none of {codes:?}"));
        assert_eq!(codes[1 - winner], lost, "{codes:?}");
        winner
    }

    fn is_of_one_commit(&self) -> bool {
        self.fates[0].commit == self.fates[1].commit
    }
}

/// Prints a summary.
fn report(what: &str, started: Instant, ended: &[Ended], lost: &str, commit: &Commit) {
    let (count, took) = (ended.len(), started.elapsed());
    let first = ended.iter().filter(|ended| ended.winner(lost) == 0).count();
    let together = ended.iter().filter(|ended| ended.is_of_one_commit()).count();
    let (index, id) = (commit.index, &commit.id);
    println!(
        "{count} pairs {what}: {count} applied ({first} the first of the two), {count} {lost}, \
         {together} pairs within one commit; sent, settled and compared in {took:?}; \
         commit {index} is {id} on all {NODES} nodes; supply {SUPPLY} on all"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn one_of_two_transactions_with_the_same_sequence_takes_effect() {
    let test = ConflictTest::start().await;
    let payers = test.funded();
    test.register(&payers).await;
    let touched = payers.iter().map(Payer::address).chain((0..3).map(receiver)).collect();

    let started = Instant::now();
    let ended = test.send_all((0..pairs()).map(|turn| {
        let (payer, sequence) = (&payers[usize::try_from(turn % 4).unwrap()], 1 + turn / 4);
        // Two different amounts, or two different receivers.
        let [one, other] = match turn / 4 % 2 {
            0 => [output(receiver(0), 1_000 + turn), output(receiver(0), 500_000 + turn)],
            _ => [output(receiver(1), 5_000), output(receiver(2), 5_000)],
        };
        let bodies = [payer.pays(sequence, vec![one]), payer.pays(sequence, vec![other])];
        Pair { bodies, at: two_nodes(turn) }
    }));
    let ended = ended.await;

    let commit = test.check_agreement(&ended).await;
    let client = test.nodes.client(0);
    for pair in &ended {
        let winner = pair.winner("seq_used");
        assert_eq!(pair.fates[winner].winner, None);
        let named = pair.fates[1 - winner].winner.unwrap();
        assert_eq!(client.transaction(named).await.unwrap().body, pair.bodies[winner]);
    }
    // The command line shows the winner.
    let (lost, url) = (ended[0].bodies[1 - ended[0].winner("seq_used")], test.nodes.url(3));
    let text = run(test.nodes.dir(), &["get", &lost.to_string(), "--node", &url]).ok();
    let named = ended[0].fates.iter().find_map(|fate| fate.winner).unwrap();
    assert!(text.contains(&format!("winner       {named}")), "{text}");
    test.check_supply(&touched).await;
    report("of one sequence", started, &ended, "seq_used", &commit);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn one_of_two_transfers_that_overspend_takes_effect() {
    const BALANCE: u64 = 10_000;
    const OUTPUTS_MAX: usize = 64;
    let test = ConflictTest::start().await;
    let funded = test.funded();
    test.register(&funded[..1]).await;
    let payers: Vec<_> = (0..pairs())
        .map(|turn| {
            let mut seed = [0xee; Scheme::SEED_BYTES];
            seed[..8].copy_from_slice(&turn.to_le_bytes());
            test.payer(HostKey::from_seed(Scheme::MlDsa44, &seed).unwrap())
        })
        .collect();
    for (sequence, payers) in (1..).zip(payers.chunks(OUTPUTS_MAX)) {
        let outputs = payers.iter().map(|payer| output(payer.address(), BALANCE)).collect();
        test.apply(0, funded[0].pays(sequence, outputs)).await;
    }
    test.register(&payers).await;
    let accounts = funded.iter().chain(&payers).map(Payer::address);
    let touched = accounts.chain((0..2).map(receiver)).collect();

    let started = Instant::now();
    let ended = test.send_all((0..).zip(&payers).map(|(turn, payer)| {
        // Each transfer takes more than half of the balance.
        let more = turn % (BALANCE / 2);
        let bodies = [
            payer.pays(1, vec![output(receiver(0), BALANCE / 2 + 1 + more)]),
            payer.pays(2, vec![output(receiver(1), BALANCE - more)]),
        ];
        Pair { bodies, at: two_nodes(turn) }
    }));
    let ended = ended.await;

    let commit = test.check_agreement(&ended).await;
    test.check_supply(&touched).await;
    report("that together overspend", started, &ended, "insufficient", &commit);
}
