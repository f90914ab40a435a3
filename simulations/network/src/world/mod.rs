//! Simulated world: virtual time, one event queue, and all parties with their connections.
//!
//! Invariant: all randomness comes from one seed, so a seed determines a run to the byte. A digest
//! over all deliveries identifies a run.

pub mod byzantine_peer;
pub mod byzantine_validator;
pub mod clients;
pub mod clock;
pub mod costs;
pub mod device;
pub mod disk;
mod epochs;
pub mod events;
pub mod faults;
mod fleet;
mod ingest;
pub mod ingest_queues;
mod life;
pub mod links;
pub mod load;
mod market_load;
pub mod measure;
pub mod meter;
mod missing_keys;
mod network;
mod node;
pub mod operators;
pub(crate) mod outgoing;
mod posters;
pub mod reading;
pub mod settings;
mod shared;
pub mod signer;
pub mod start_check;
mod steps;
pub mod toy;
pub mod traffic;
pub mod transition;
pub mod transport;
mod twins;
pub mod usage;
mod wire;
mod writer;

pub(crate) use self::posters::Poster;
pub use self::{links::Links, node::Node, posters::Posting, settings::Settings};

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use weft_core::admit::Rules;
use weft_core::digest::{NodeId, TxId};
use weft_core::genesis::Genesis;
use weft_core::machine::{Batch, History, Ticket, ToNet};
use weft_core::message::PeerAddress;
use weft_core::time::{Span, Time};
use weft_core::units::CommitIndex;

use self::clients::{Client, Finals};
use self::faults::Fault;
use self::links::LinkModel;
use self::load::Stream;
use self::market_load::MarketLoad;
use self::measure::{Issuer, Submission};
use self::meter::{Meter, SimulationSpeed};
use self::network::{ConnId, Frame, Network};
use self::settings::{START, genesis};
use self::shared::SharedValues;
use self::traffic::Traffic;
use self::transport::Transport;
use crate::checkers::Violation;
use crate::kernel::random::{Dice, Seed};
use crate::kernel::trace::Trace;
use crate::kernel::wheel::Wheel;
use byzantine_peer::ByzantinePeer;
use node::address_of;

/// A scheduled event.
#[derive(Clone, Debug)]
pub(crate) enum WorldEvent {
    /// A frame arrives.
    Arrives(Frame),
    /// The transport of a connection sends waiting or lost data to `to`.
    Transmit { conn: ConnId, to: usize },
    /// A party runs a step.
    Step { party: usize },
    /// A dial ends. `asked`: the machine requested it.
    Dialled { by: usize, to: PeerAddress, asked: bool },
    /// A configured peer is dialled again.
    Redial { by: usize, to: usize },
    /// An end of a connection notices that it is broken.
    Noticed { conn: ConnId, end: usize },
    /// A connection reaches the idle timeout, if it is still blocked.
    Idle { conn: ConnId },
    /// A request may have timed out.
    Silence { conn: ConnId, asker: usize, ticket: Ticket },
    /// A poster submits a body.
    Post { poster: usize },
    /// A fault begins or ends.
    Fault(Fault),
    /// The operators run a step.
    Operate,
    /// A delayed message leaves a party.
    Says { party: usize, message: Box<ToNet> },
    /// A client runs a step.
    Client { client: usize },
    /// An open-loop issuer submits a body.
    Issue { stream: usize },
    /// The proof of work of a submission is done.
    Submission { issuer: Issuer, at: usize, id: TxId, bytes: Bytes },
    /// A batch of checks is finished.
    Checked { party: usize, life: u64 },
    /// A write of a node ends.
    Written { party: usize },
}

/// The simulated world.
#[derive(Debug)]
pub struct World {
    pub(crate) now: Time,
    pub(crate) settings: Settings,
    /// Whether new nodes rest while the network is idle, as those of sites do.
    rests: bool,
    pub(crate) seed: Seed,
    pub(crate) genesis: Genesis,
    pub(crate) rules: Rules,
    queue: Wheel<WorldEvent>,
    trace: Trace,
    pub(crate) parties: Vec<Party>,
    pub(crate) by_id: BTreeMap<NodeId, Vec<usize>>,
    pub(crate) network: Network,
    shared: SharedValues,
    /// Configured connections: `[by, to]`.
    pub(crate) fixed: BTreeSet<[usize; 2]>,
    pub(crate) posters: Vec<Poster>,
    pub(crate) clients: Vec<Client>,
    pub(crate) market_load: MarketLoad,
    fleet: fleet::Fleet,
    pub(crate) streams: Vec<Stream>,
    pub(crate) operators: operators::Operators,
    /// Final outcomes, as reported first by any node.
    pub(crate) finals: Finals,
    /// Copies of stores.
    pub(crate) copies: BTreeMap<usize, Vec<Batch>>,
    /// Submissions and their results.
    pub(crate) submissions: BTreeMap<TxId, Submission>,
    /// Received traffic, by party.
    pub(crate) traffic: Vec<Traffic>,
    /// Sent traffic, by party.
    pub(crate) sent: Vec<Traffic>,
    pub(crate) tickets: u64,
    pub(crate) steps: Dice,
    pub(crate) fault_dice: Dice,
    pub(crate) timers: Dice,
    pub(crate) works: Dice,
    meter: Meter,
}

impl World {
    /// A world without parties.
    pub fn new(settings: Settings) -> Self {
        Self::with_transport(settings, &Transport::default())
    }

    /// A world without parties, whose connections use `transport`.
    pub fn with_transport(settings: Settings, transport: &Transport) -> Self {
        let seed = Seed::new(settings.seed);
        let genesis = genesis(&settings, seed);
        Self {
            now: START,
            seed,
            rules: Rules::new(&genesis),
            genesis,
            queue: Wheel::new(0),
            trace: Trace::new(),
            parties: Vec::new(),
            by_id: BTreeMap::new(),
            network: Network::new(LinkModel::new(settings.links.clone(), transport, seed)),
            shared: SharedValues::default(),
            fixed: BTreeSet::new(),
            posters: Vec::new(),
            clients: Vec::new(),
            market_load: MarketLoad::default(),
            fleet: fleet::Fleet::new(seed.dice("fleet", 0)),
            streams: Vec::new(),
            operators: operators::Operators::default(),
            finals: Finals::default(),
            copies: BTreeMap::new(),
            submissions: BTreeMap::new(),
            traffic: Vec::new(),
            sent: Vec::new(),
            tickets: 0,
            steps: seed.dice("steps", 0),
            fault_dice: seed.dice("trouble", 0),
            timers: seed.dice("timers", 0),
            works: seed.dice("work", 0),
            meter: Meter::default(),
            settings,
            rests: false,
        }
    }

    /// The current time.
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Parameters of the world.
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Genesis of the network.
    pub const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Validity rules of transactions in epoch 0.
    pub const fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Digest over all deliveries so far, and their number.
    pub fn trace(&self) -> ([u8; 32], u64) {
        (self.trace.digest(), self.trace.deliveries())
    }

    /// Received traffic of a party.
    pub fn traffic(&self, number: usize) -> &Traffic {
        self.traffic.get(number).expect("numbers come from this world")
    }

    /// Sent traffic of a party.
    pub fn sent(&self, number: usize) -> &Traffic {
        self.sent.get(number).expect("numbers come from this world")
    }

    /// Speed of this simulation so far. Differs between runs.
    pub fn speed(&self) -> SimulationSpeed {
        let inside = self.parties.iter().map(|party| match party {
            Party::Node(node) => node.meter.inside,
            Party::Byzantine(_) => std::time::Duration::ZERO,
        });
        SimulationSpeed::new(&self.meter, inside.sum(), self.now.since(START).as_millis())
    }

    /// Bytes received by a node per 100 bytes of new transactions.
    pub fn bytes_per_new(&self, number: usize) -> u64 {
        self.traffic(number).total().bytes * 100 / self.node(number).fetched().max(1)
    }

    /// Runs the world for `span`.
    pub fn run(&mut self, span: Span) -> Result<(), Violation> {
        self.run_until(self.now + span, |_| false)
    }

    /// Runs the world until `done`, which is evaluated after each step of a node, or until `end`.
    pub fn run_until(
        &mut self,
        end: Time,
        mut done: impl FnMut(&Self) -> bool,
    ) -> Result<(), Violation> {
        let began = Instant::now();
        let result = self.run_events(end, &mut done);
        self.meter.wall += began.elapsed();
        result
    }

    /// Id of a party.
    pub fn id(&self, number: usize) -> NodeId {
        self.party(number).id()
    }

    /// A node.
    ///
    /// # Panics
    /// `number` is not a node.
    pub fn node(&self, number: usize) -> &Node {
        match self.party(number) {
            Party::Node(node) => node,
            Party::Byzantine(_) => panic!("{number} is not a node"),
        }
    }

    /// Numbers of all honest nodes.
    pub fn honest_numbers(&self) -> Vec<usize> {
        let is_honest = |party: &Party| matches!(party, Party::Node(n) if n.behaviour().is_none());
        (0..self.parties.len()).filter(|number| is_honest(self.party(*number))).collect()
    }

    /// All honest nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> + Clone {
        self.parties.iter().filter_map(|party| match party {
            Party::Node(node) if node.behaviour().is_none() => Some(&**node),
            _ => None,
        })
    }

    /// Honest nodes that run.
    pub fn live(&self) -> impl Iterator<Item = &Node> + Clone {
        self.nodes().filter(|node| node.is_live())
    }

    /// Adds an honest node and starts it.
    pub fn add_node(&mut self) -> usize {
        let number = self.parties.len();
        let mut node =
            Node::new(number as u64, &self.genesis, &self.settings, &self.shared, self.rests);
        node.start(self.now);
        self.add(Party::Node(Box::new(node)))
    }

    /// Adds an honest node that keeps the complete history, and starts it.
    pub fn add_archive(&mut self) -> usize {
        let mut settings = self.settings.clone();
        settings.limits.history = History::All;
        let number = self.parties.len() as u64;
        let mut node = Node::new(number, &self.genesis, &settings, &self.shared, self.rests);
        node.start(self.now);
        self.add(Party::Node(Box::new(node)))
    }

    /// Sets whether the nodes that are added from now on can rest.
    pub const fn set_rests(&mut self, rests: bool) {
        self.rests = rests;
    }

    /// Wakes a running node, as a client of a site does that needs the present ledger time.
    pub fn wake(&mut self, node: usize) {
        if let Some(live) = self.node_mut(node).and_then(|node| node.live.as_mut()) {
            live.machine.wake();
        }
        self.plan(node);
    }

    /// Lets a running node prune the history below `commit`, as if its disk were short of space.
    pub fn prune_below(&mut self, node: usize, commit: CommitIndex) {
        if let Some(live) = self.node_mut(node).and_then(|node| node.live.as_mut()) {
            live.machine.prune_below(commit);
        }
    }

    /// Adds a Byzantine peer.
    pub fn add_byzantine_peer(
        &mut self,
        byzantine: impl FnOnce(u64, &mut Self) -> ByzantinePeer,
    ) -> usize {
        let number = self.parties.len() as u64;
        let byzantine = byzantine(number, self);
        self.add(Party::Byzantine(Box::new(byzantine)))
    }

    /// Adds `number` honest nodes in a full mesh.
    pub fn mesh(&mut self, number: usize) -> Vec<usize> {
        let nodes: Vec<usize> = (0..number).map(|_| self.add_node()).collect();
        for (index, by) in nodes.iter().enumerate() {
            for to in nodes.iter().skip(index + 1) {
                self.connect(*by, *to);
            }
        }
        nodes
    }

    /// Adds `number` honest nodes in a line.
    pub fn line(&mut self, number: usize) -> Vec<usize> {
        let nodes: Vec<usize> = (0..number).map(|_| self.add_node()).collect();
        for (by, to) in nodes.iter().zip(nodes.iter().skip(1)) {
            self.connect(*by, *to);
        }
        nodes
    }

    /// Configures `to` as a permanent peer of `by`, which dials it until connected.
    pub fn connect(&mut self, by: usize, to: usize) {
        self.fixed.insert([by, to]);
        self.put(self.now, WorldEvent::Redial { by, to });
    }

    /// Removes `to` from the configured peers of `by`. An open connection stays.
    pub fn disconnect(&mut self, by: usize, to: usize) {
        self.fixed.remove(&[by, to]);
    }

    fn run_events(
        &mut self,
        end: Time,
        done: &mut impl FnMut(&Self) -> bool,
    ) -> Result<(), Violation> {
        while let Some((at, event)) = self.queue.next(end.as_millis()) {
            self.now = Time::from_millis(at);
            self.meter.events += 1;
            if self.handle(event).map_err(|broken| self.located(&broken))? && done(self) {
                return Ok(());
            }
        }
        self.now = end;
        Ok(())
    }

    /// Schedules an event at `at`, or at once if that time has passed.
    pub(crate) fn put(&mut self, at: Time, event: WorldEvent) {
        self.queue.put(at.as_millis(), event);
    }

    /// The violation with the seed and the time.
    pub(crate) fn located(&self, broken: &Violation) -> Violation {
        let seed = self.seed.number();
        let ms = self.now.since(START).as_millis();
        Violation::new(broken.rule, format!("seed {seed}, at {ms} ms: {}", broken.what))
    }

    /// Numbers of the parties with this id; twins share one id.
    pub(crate) fn numbers_of(&self, id: &NodeId) -> &[usize] {
        self.by_id.get(id).map_or(&[], Vec::as_slice)
    }

    /// Number of the party that listens at this address with this id.
    pub(crate) fn number_of(&self, to: &PeerAddress) -> Option<usize> {
        let listens = |number: &usize| to.address == address_of(*number as u64);
        self.numbers_of(&to.id).iter().copied().find(listens)
    }

    pub(crate) fn party(&self, number: usize) -> &Party {
        self.parties.get(number).expect("numbers come from this world")
    }

    pub(crate) fn party_mut(&mut self, number: usize) -> &mut Party {
        self.parties.get_mut(number).expect("numbers come from this world")
    }

    pub(crate) fn node_mut(&mut self, number: usize) -> Option<&mut Node> {
        match self.party_mut(number) {
            Party::Node(node) => Some(node),
            Party::Byzantine(_) => None,
        }
    }

    pub(crate) fn add(&mut self, party: Party) -> usize {
        let number = self.parties.len();
        self.by_id.entry(party.id()).or_default().push(number);
        self.parties.push(party);
        self.traffic.push(Traffic::default());
        self.sent.push(Traffic::default());
        self.plan(number);
        number
    }

    /// Handles an event. Returns whether a node ran a step or ended a write.
    fn handle(&mut self, event: WorldEvent) -> Result<bool, Violation> {
        match event {
            WorldEvent::Arrives(frame) => {
                if self.network.is_whole(frame.conn) {
                    self.trace.add(self.now, frame.to, &frame.message.digest);
                    self.arrives(frame);
                }
            }
            WorldEvent::Transmit { conn, to } => self.transmit(conn, to),
            WorldEvent::Step { party } => return self.step(party),
            WorldEvent::Dialled { by, to, asked } => self.dialled(by, to, asked),
            WorldEvent::Redial { by, to } => self.redial(by, to),
            WorldEvent::Noticed { conn, end } => self.noticed(conn, end),
            WorldEvent::Idle { conn } => self.idle(conn),
            WorldEvent::Silence { conn, asker, ticket } => self.silence(conn, asker, ticket),
            WorldEvent::Post { poster } => self.post(poster),
            WorldEvent::Fault(fault) => self.fault(&fault),
            WorldEvent::Operate => self.operate(),
            WorldEvent::Says { party, message } => self.say(party, *message),
            WorldEvent::Client { client } => self.client(client),
            WorldEvent::Issue { stream } => self.issue(stream),
            WorldEvent::Submission { issuer, at, id, bytes } => {
                self.deliver_submission(issuer, at, id, bytes)
            }
            WorldEvent::Checked { party, life } => self.checked(party, life),
            WorldEvent::Written { party } => return self.written(party),
        }
        Ok(false)
    }
}

/// A party with a network address.
#[derive(Debug)]
pub(crate) enum Party {
    Node(Box<Node>),
    Byzantine(Box<ByzantinePeer>),
}

impl Party {
    pub(crate) const fn id(&self) -> NodeId {
        match self {
            Self::Node(node) => node.id(),
            Self::Byzantine(byzantine) => byzantine.id(),
        }
    }
}
