//! Plan of a run: options of the world, load, and faults with their times.
//!
//! **Invariant: a plan determines its run.** So a plan is a file that can be replayed; plans of
//! failed runs are kept. `shrink` minimizes a plan by removing parts. Each purpose has a random
//! stream of its own, so the remaining parts do not change.

use serde::{Deserialize, Serialize};
use weft_core::{machine::History, time::Span};

use super::sale::Sale;
use crate::world::{Links, Posting, Settings, World, faults::Fault, transport::Transport};

/// Type of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CampaignKind {
    /// No committee: every transaction must reach all nodes, and then traffic must end.
    Spread,
    /// With a committee: every body must become final on all nodes.
    Finality,
    /// With proposals and recoveries: every node must also reach the last epoch.
    Epochs,
    /// With agreements: each must also end, and its steps must give its state on all nodes.
    Agreements,
}

/// Plan of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Seed of all random streams.
    pub seed: u64,
    /// Campaign.
    #[serde(alias = "story")]
    pub campaign: CampaignKind,
    /// Initial number of nodes.
    pub nodes: usize,
    /// Configured peers: `[by, to]`.
    #[serde(alias = "names")]
    pub static_peers: Vec<[usize; 2]>,
    /// Mean time between two bodies, for each client.
    pub clients: Vec<Span>,
    /// Duration of the load.
    pub load: Span,
    /// Time after the load within which everything must be final, or known to all nodes.
    pub patience: Span,
    /// Options of the world.
    pub options: Options,
    /// Sale during the run, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sale: Option<Sale>,
    /// Posters of sensor readings.
    pub sensors: Vec<Sensor>,
    /// Faults, in order of time.
    #[serde(alias = "trouble")]
    pub faults: Vec<PlannedFault>,
}

/// A poster of sensor readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sensor {
    /// Its home node.
    pub at: usize,
    /// Its load.
    pub posting: Posting,
}

/// A fault with its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFault {
    /// Time since the start of the load.
    pub after: Span,
    /// The fault.
    pub fault: Fault,
}

/// Options of the world. Defaults are those of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Number of validators; the first nodes are validators.
    pub validators: u64,
    /// Commits between two snapshots.
    pub snapshot_every: u32,
    /// Link parameters.
    pub links: Links,
    /// Maximum time that inputs wait for a busy machine.
    pub busy: Span,
    /// Maximum number of inputs per outbox.
    pub group_max: usize,
    /// Target number of peers.
    pub peers_target: usize,
    /// Minimum and idle duration of a round, and the leader timeout.
    #[serde(alias = "pace")]
    pub round_times: [Span; 3],
    /// Maximum number of transactions in the live DAG.
    pub live_count_max: usize,
    /// Maximum size of the payload cache for unordered transactions, in bytes.
    #[serde(alias = "at_hand_bytes_max")]
    pub payload_cache_bytes_max: u64,
    /// Maximum number of transactions visited for an answer with ancestors.
    #[serde(alias = "cone_walk_max")]
    pub ancestor_walk_max: u64,
    /// Maximum size of such an answer, in bytes.
    #[serde(alias = "cone_bytes")]
    pub ancestor_answer_bytes: u64,
    /// Maximum number of tips.
    pub tips_max: usize,
    /// Maximum bytes of transactions with missing parents: per peer, and in total.
    pub waiting_bytes: [u64; 2],
    /// Number of entries of the duplicate filter.
    pub seen_max: usize,
}

impl Default for Options {
    fn default() -> Self {
        let settings = Settings::new(0);
        let limits = settings.limits;
        Self {
            validators: settings.validators,
            snapshot_every: settings.snapshot_every,
            links: settings.links,
            busy: settings.busy,
            group_max: settings.queues.group_max,
            peers_target: limits.peers_target,
            round_times: [limits.rounds.min, limits.rounds.idle, limits.rounds.leader_timeout],
            live_count_max: limits.live_count_max,
            payload_cache_bytes_max: limits.payload_cache_bytes_max,
            ancestor_walk_max: limits.ancestors_walk_max,
            ancestor_answer_bytes: limits.ancestors_bytes,
            tips_max: limits.tips_max,
            waiting_bytes: [limits.waiting_bytes_per_peer, limits.waiting_bytes_max],
            seen_max: settings.seen_max,
        }
    }
}

impl Options {
    fn settings(&self, seed: u64) -> Settings {
        let mut settings = Settings::new(seed);
        settings.validators = self.validators;
        settings.copies = true;
        settings.snapshot_every = self.snapshot_every;
        settings.links = self.links.clone();
        settings.busy = self.busy;
        settings.queues.group_max = self.group_max;
        settings.seen_max = self.seen_max;
        let limits = &mut settings.limits;
        limits.peers_target = self.peers_target;
        [limits.rounds.min, limits.rounds.idle, limits.rounds.leader_timeout] = self.round_times;
        limits.live_count_max = self.live_count_max;
        limits.payload_cache_bytes_max = self.payload_cache_bytes_max;
        limits.ancestors_walk_max = self.ancestor_walk_max;
        limits.ancestors_bytes = self.ancestor_answer_bytes;
        limits.tips_max = self.tips_max;
        [limits.waiting_bytes_per_peer, limits.waiting_bytes_max] = self.waiting_bytes;
        settings
    }
}

impl Plan {
    /// Checks that all referenced nodes exist.
    ///
    /// # Errors
    /// A description of the first mistake.
    pub fn check(&self) -> Result<(), String> {
        let referenced = self.static_peers.iter().flatten().copied();
        let referenced = referenced.chain(self.sensors.iter().map(|sensor| sensor.at));
        let referenced = referenced.chain(self.sale.iter().flat_map(Sale::homes));
        // Joining nodes get the next free numbers.
        let joins =
            |planned: &&PlannedFault| matches!(planned.fault, Fault::Join(_) | Fault::Twin(..));
        let most = self.nodes + self.faults.iter().filter(joins).count();
        let hit = self.faults.iter().flat_map(|planned| planned.fault.names());
        if let Some(nobody) = referenced.clone().find(|node| *node >= self.nodes) {
            return Err(format!("node {nobody} does not exist: there are {} nodes", self.nodes));
        }
        if let Some(nobody) = hit.clone().find(|node| *node >= most) {
            return Err(format!("node {nobody} has a fault, but does not exist"));
        }
        if self.options.validators > self.nodes as u64 {
            let validators = self.options.validators;
            return Err(format!("{validators} validators, but {} nodes", self.nodes));
        }
        if self.campaign == CampaignKind::Agreements && !self.clients.is_empty() {
            return Err("the campaign agreements has its own accounts; remove the clients".into());
        }
        self.check_sale()
    }

    fn check_sale(&self) -> Result<(), String> {
        let Some(sale) = &self.sale else { return Ok(()) };
        if self.campaign == CampaignKind::Spread {
            return Err("a sale needs a committee, which this campaign does not have".into());
        }
        if self.campaign != CampaignKind::Finality {
            return Err("a sale needs fixed parameters; use the campaign finality".into());
        }
        let byzantine = sale.homes().into_iter().find(|home| self.is_byzantine(*home));
        byzantine.map_or(Ok(()), |node| {
            Err(format!("a party of the sale has the Byzantine home node {node}"))
        })
    }

    /// Whether a node is Byzantine or loses its disk at some time.
    pub(super) fn is_byzantine(&self, node: usize) -> bool {
        self.faults.iter().any(|planned| match planned.fault {
            Fault::Corrupt(one, _) | Fault::Twin(one, _) | Fault::Rollback(one) => one == node,
            _ => false,
        })
    }

    /// The world before any load and fault.
    pub(super) fn world(&self) -> World {
        let mut settings = self.options.settings(self.seed);
        settings.clients =
            (self.clients.len() + self.sale.iter().flat_map(Sale::homes).count()) as u64;
        match self.campaign {
            CampaignKind::Spread | CampaignKind::Finality => {}
            CampaignKind::Epochs => super::epochs::adjust(&mut settings.limits),
            CampaignKind::Agreements => super::agreements::adjust(&mut settings),
        }
        if self.is_of_sites() {
            settings.limits.history = History::UNLIMITED;
        }
        // On perfect links a window only adds delays, which a plan draws by itself.
        let Links { bytes_per_ms, uplink_bytes_per_ms, loss_ppm, .. } = settings.links;
        let window = bytes_per_ms.or(uplink_bytes_per_ms).is_some() || loss_ppm > 0;
        let mut world =
            World::with_transport(settings, &Transport { window, ..Transport::default() });
        world.set_rests(self.is_of_sites());
        for _ in 0..self.nodes {
            world.add_node();
        }
        for [by, to] in &self.static_peers {
            world.connect(*by, *to);
        }
        world
    }

    /// Starts the load and schedules the faults.
    pub(super) fn begin(&self, world: &mut World) {
        for every in &self.clients {
            world.add_client(*every, self.load);
        }
        world.enable_stream_load();
        for Sensor { at, posting } in &self.sensors {
            world.add_poster(*at, *posting, self.load);
        }
        for PlannedFault { after, fault } in &self.faults {
            world.plan_fault(*after, fault.clone());
        }
    }
}

/// Configured peers of a full mesh.
pub(super) fn mesh(nodes: usize) -> Vec<[usize; 2]> {
    (0..nodes).flat_map(|by| (by + 1..nodes).map(move |to| [by, to])).collect()
}

/// Configured peers of a line.
pub(super) fn line(nodes: usize) -> Vec<[usize; 2]> {
    (1..nodes).map(|to| [to - 1, to]).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use super::*;

    #[test]
    fn random_plans_are_valid() {
        for campaign in [
            CampaignKind::Spread,
            CampaignKind::Finality,
            CampaignKind::Epochs,
            CampaignKind::Agreements,
        ] {
            (0..50).for_each(|seed| Plan::draw(campaign, seed).check().unwrap());
        }
    }

    #[test]
    fn sale_requires_a_committee_and_honest_home_nodes() {
        let sells = |plan: &Plan| plan.sale.is_some();
        let plan = (0..).map(|seed| Plan::draw(CampaignKind::Finality, seed)).find(sells).unwrap();
        let error = |plan: Plan| plan.check().unwrap_err();
        let spread = error(Plan { campaign: CampaignKind::Spread, ..plan.clone() });
        assert!(spread.contains("needs a committee"), "{spread}");
        let [seller, buyer] = plan.sale.unwrap().homes();
        for home in [seller, buyer] {
            let mut plan = plan.clone();
            let fault = Fault::Rollback(home);
            plan.faults.push(PlannedFault { after: Span::default(), fault });
            assert!(error(plan).contains(&format!("node {home}")));
        }
    }
}
