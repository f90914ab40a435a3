//! Byzantine peer: speaks the protocol and attacks its neighbours.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use weft_core::{
    admit::Rules,
    codec::{Decode as _, Encode as _},
    digest::{NodeId, TxId},
    keys::Sign as _,
    machine::{Ticket, ToNet},
    message::{End, GetAncestors, Message, PeerAddress},
    params::{IDS_MAX, PAYLOAD_BYTES_MAX},
    time::{Span, Time},
    tx::{Attachment, CommitRef, NetworkId, SealedBody, Transaction},
    units::Position,
};

use crate::{
    kernel::random::Dice,
    world::{
        World,
        device::{Device, attach_to, bytes_of},
        node::address_of,
        signer::Scheme,
    },
};

/// An attack, repeated against each peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attack {
    /// Sends valid transactions with unknown parents.
    UnknownParents,
    /// Announces a frontier of unknown transactions.
    FalseFrontier,
    /// Announces unknown transactions.
    FalseHave,
    /// Sends transactions of unregistered accounts.
    UnknownKeys,
    /// Attaches one body again and again.
    ManyAttachments,
    /// Announces addresses without nodes.
    FalseAddresses,
    /// Requests the whole history repeatedly.
    Greed,
    /// Sends a transaction with a forged signature. Ends its connection.
    ForgedSeal,
    /// Sends undecodable bytes. Ends its connection.
    Garbage,
    /// Sends a transaction without proof of work, on networks that require it. Ends its connection.
    TooLittleWork,
    /// Sends a transaction of another network. Ends its connection.
    OtherNetwork,
    /// Sends valid transactions of maximum size.
    Huge,
    /// Sends valid transactions with extreme timestamps.
    StrangeTimes,
    /// Sends one known transaction fifty times.
    Repeats,
    /// Sends ten short requests with long answers at once.
    Amplify,
    /// Exceeds the limit of open requests. Ends its connection.
    ManyRequests,
}

/// Number of copies of a known transaction per attack.
const REPEATS: usize = 50;

/// Answers of a Byzantine peer to requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answers {
    /// An empty answer at once.
    Empty,
    /// No answer.
    Silence,
    /// A known transaction, with the promise of more.
    Endless,
    /// A transaction with unknown parents, with the promise of more.
    Unsolid,
    /// A key that was not requested.
    WrongKey,
}

/// A Byzantine peer.
#[derive(Debug)]
pub struct ByzantinePeer {
    id: NodeId,
    scheme: Scheme,
    rules: Rules,
    anchor: CommitRef,
    body: SealedBody,
    /// A transaction with unknown parents.
    unsolid: Bytes,
    attacks: Vec<Attack>,
    answers: Answers,
    every: Span,
    peers: BTreeSet<NodeId>,
    /// Transactions received from honest nodes.
    heard: VecDeque<Transaction>,
    outgoing: Vec<ToNet>,
    due: Time,
    dice: Dice,
    next_ticket: u64,
    pub(crate) planned: Option<Time>,
}

/// Maximum number of remembered transactions.
const HEARD_MAX: usize = 16;

impl ByzantinePeer {
    /// The party with this `number` in `world`. Runs each of `attacks` once in `every`.
    pub fn new(
        number: u64,
        world: &World,
        attacks: &[Attack],
        answers: Answers,
        every: Span,
    ) -> Self {
        let seed = world.seed;
        let key = seed.bytes("rogue device", number);
        let scheme = world.settings.scheme;
        let mut device = Device::of(scheme.key(&key), world.genesis.network());
        let body = device.body(vec![0; 8], Time::ZERO);
        let anchor = world.genesis.commit();
        let rules = world.rules.clone();
        let unknown = [TxId(seed.bytes("nowhere", number)), TxId::ZERO];
        let unsolid = bytes_of(&attach_to(&body, unknown, anchor, &rules, number));
        Self {
            id: NodeId(seed.bytes("rogue id", number)),
            scheme,
            rules,
            anchor,
            body,
            unsolid,
            attacks: attacks.into(),
            answers,
            every,
            peers: BTreeSet::new(),
            heard: VecDeque::new(),
            outgoing: Vec::new(),
            due: world.now() + every,
            dice: seed.dice("rogue", number),
            next_ticket: 0,
            planned: None,
        }
    }

    pub(crate) const fn id(&self) -> NodeId {
        self.id
    }

    /// Connected peers.
    pub const fn peers(&self) -> &BTreeSet<NodeId> {
        &self.peers
    }

    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        let soon = now + Span::from_millis(1);
        Some(if self.outgoing.is_empty() { self.due.max(soon) } else { soon })
    }

    pub(crate) fn met(&mut self, peer: NodeId) {
        self.peers.insert(peer);
    }

    pub(crate) fn lost(&mut self, peer: &NodeId) {
        self.peers.remove(peer);
    }

    pub(crate) fn receive(&mut self, _from: NodeId, message: Message) {
        if let Message::Transaction(bytes) = message
            && let Ok(tx) = Transaction::from_bytes(&bytes)
        {
            self.heard.push_back(tx);
            if self.heard.len() > HEARD_MAX {
                self.heard.pop_front();
            }
        }
    }

    pub(crate) fn asked(&mut self, to: NodeId, ticket: Ticket, message: Message) {
        let end = |next| Message::End(End { next });
        let parts = match self.answers {
            Answers::Empty => vec![end(None)],
            Answers::Silence => return,
            Answers::Endless | Answers::Unsolid => {
                let from = match message {
                    Message::GetCone(GetAncestors { from, .. }) => from,
                    _ => Position::ZERO,
                };
                let known = self.heard.front().map(|tx| Message::Transaction(bytes_of(tx)));
                let unsolid = Some(Message::Transaction(self.unsolid.clone()));
                let part = if self.answers == Answers::Endless { known } else { unsolid };
                part.into_iter().chain([end(from.checked_add(1))]).collect()
            }
            Answers::WrongKey => {
                let seed = self.dice.bytes(32).try_into().unwrap_or([0; 32]);
                vec![Message::Key(self.scheme.key(&seed).public_key().clone()), end(None)]
            }
        };
        self.outgoing.push(ToNet::Answer { to, ticket, parts });
    }

    pub(crate) fn step(&mut self, now: Time) -> Vec<ToNet> {
        if now >= self.due {
            self.due = now + self.every;
            for peer in self.peers.clone() {
                for attack in self.attacks.clone() {
                    self.perform(peer, attack, now);
                }
            }
        }
        std::mem::take(&mut self.outgoing)
    }

    fn perform(&mut self, to: NodeId, attack: Attack, now: Time) {
        let message = match attack {
            Attack::FalseFrontier => Message::Frontier(self.unknown_ids(64)),
            Attack::FalseHave => Message::Have(self.unknown_ids(IDS_MAX)),
            Attack::FalseAddresses => {
                let far: Vec<u64> = (0..32).map(|_| self.dice.between(1_000, 60_000)).collect();
                let peer = |number| {
                    let id = NodeId(self.unknown_id().0);
                    PeerAddress { id, address: address_of(number) }
                };
                Message::Peers(far.into_iter().map(peer).collect())
            }
            Attack::Greed => {
                let want = self.heard.iter().map(Transaction::id).collect();
                return self.ask(to, want, Position(u64::MAX));
            }
            Attack::Amplify | Attack::ManyRequests => {
                let count = if attack == Attack::Amplify { 10 } else { 40 };
                let want: Vec<TxId> = self.heard.iter().map(Transaction::id).collect();
                return (0..count).for_each(|_| self.ask(to, want.clone(), Position::ZERO));
            }
            Attack::Repeats => {
                let Some(known) = self.heard.front().map(bytes_of) else { return };
                let message = Message::Transaction(known);
                let copies = std::iter::repeat_n(ToNet::Send { to, message }, REPEATS);
                return self.outgoing.extend(copies);
            }
            Attack::Garbage => Message::Transaction(self.dice.bytes(300).into()),
            _ => Message::Transaction(self.transaction(attack, now)),
        };
        self.outgoing.push(ToNet::Send { to, message });
    }

    fn ask(&mut self, to: NodeId, want: Vec<TxId>, from: Position) {
        let message = Message::GetCone(GetAncestors { want, have: Vec::new(), from });
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.outgoing.push(ToNet::Ask { to, ticket, message });
    }

    /// An invalid or unusual transaction for `attack`.
    fn transaction(&mut self, attack: Attack, now: Time) -> Bytes {
        let mut stranger = self.stranger();
        match attack {
            Attack::UnknownParents => {
                let parents = [self.unknown_id(), self.unknown_id()];
                let body = stranger.body(vec![1; 8], now);
                self.attached(&body, parents)
            }
            Attack::UnknownKeys => {
                drop(stranger.body(Vec::new(), now));
                let body = stranger.body(vec![2; 8], now);
                self.attached(&body, [TxId::ZERO; 2])
            }
            Attack::ManyAttachments => {
                let body = self.body.clone();
                let parent = self.heard.back().map_or(TxId::ZERO, Transaction::id);
                self.attached(&body, [TxId::ZERO, parent])
            }
            Attack::ForgedSeal => {
                let mut forged = stranger.body(vec![3; 8], now);
                forged.seal.signature = self.body.seal.signature.clone();
                self.attached(&forged, [TxId::ZERO; 2])
            }
            Attack::TooLittleWork => {
                let body = stranger.body(vec![4; 8], now);
                bytes_of(&body.attach(Attachment::new([TxId::ZERO; 2], self.anchor)))
            }
            Attack::OtherNetwork => {
                let [first, rest @ ..] = self.body.body.network.0;
                let [a, b, c] = rest;
                let other = NetworkId([!first, a, b, c]);
                let body = Device::of(stranger.key().clone(), other).body(vec![5; 8], now);
                self.attached(&body, [TxId::ZERO; 2])
            }
            Attack::StrangeTimes => {
                let time = self.dice.pick(&[Time::ZERO, Time::from_millis(u64::MAX)]).copied();
                let body = stranger.body(vec![6; 8], time.unwrap_or_default());
                self.attached(&body, [TxId::ZERO; 2])
            }
            _ => {
                // Stream name and content type count towards the limit.
                let longest = PAYLOAD_BYTES_MAX - 64;
                let body = stranger.body(self.dice.bytes(longest), now);
                self.attached(&body, [TxId::ZERO; 2])
            }
        }
    }

    fn attached(&mut self, body: &SealedBody, parents: [TxId; 2]) -> Bytes {
        let nonce = self.dice.draw();
        attach_to(body, parents, self.anchor, &self.rules, nonce).to_bytes().into()
    }

    fn stranger(&mut self) -> Device {
        let seed = self.dice.bytes(32).try_into().unwrap_or([0; 32]);
        Device::of(self.scheme.key(&seed), self.body.body.network)
    }

    /// A random id that belongs to no transaction.
    fn unknown_id(&mut self) -> TxId {
        let bytes: Result<[u8; 32], _> = self.dice.bytes(32).try_into();
        TxId(bytes.unwrap_or([0; 32]))
    }

    fn unknown_ids(&mut self, count: usize) -> Vec<TxId> {
        (0..count).map(|_| self.unknown_id()).collect()
    }
}
