//! Gauges: quantities that are read when the metrics are requested.
//!
//! Each quantity has a metric of its own. For dashboards of older versions it is also a series of
//! `weft_level_count` or `weft_size_bytes`, selected by the label `kind`.

use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use weft_api::expiry::ExpiryKind;
use weft_mldsa::CacheStats;
use weft_net::LinkUsage;

use super::{
    Kind, disk::DiskGauges, expanded_keys::ExpandedKeyMetrics, links::LinkGauges,
    open_files::OpenFileMetrics, time::TimeGauges,
};
use crate::{clock::ClockState, ops::retention::DiskUsage};

/// Current values of all gauges.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gauges {
    pub(crate) peers: usize,
    pub(crate) links: Vec<LinkUsage>,
    pub(crate) known_addresses: usize,
    pub(crate) tips: usize,
    pub(crate) position: u64,
    pub(crate) live_count: usize,
    pub(crate) live_bytes: u64,
    pub(crate) waiting_count: usize,
    pub(crate) waiting_bytes: u64,
    pub(crate) mempool_count: usize,
    pub(crate) mempool_bytes: u64,
    /// Transactions that the mempool rejected since the start.
    pub(crate) mempool_rejected: u64,
    pub(crate) held_count: usize,
    pub(crate) held_bytes: u64,
    pub(crate) missing: usize,
    pub(crate) seen_entries: usize,
    pub(crate) keys_cached: usize,
    pub(crate) expanded_keys: CacheStats,
    pub(crate) submissions: usize,
    pub(crate) machine_queue: usize,
    pub(crate) subscribers: usize,
    pub(crate) disk_bytes: u64,
    pub(crate) journals: u64,
    pub(crate) committed: u64,
    pub(crate) certified: u64,
    /// The last commit of the time index and of the series index; 0 after a failure.
    pub(crate) indexed: [u64; 2],
    pub(crate) epoch: u32,
    pub(crate) pending_epoch: u32,
    pub(crate) protocol: u16,
    pub(crate) pending_protocol: u16,
    pub(crate) newest_protocol: u16,
    pub(crate) round: u64,
    pub(crate) unordered: usize,
    pub(crate) open_bodies: usize,
    pub(crate) missing_keys: u64,
    pub(crate) lowest: u64,
    /// The commit that state sync will reach; 0 if the node is synced.
    pub(crate) sync_target: u64,
    pub(crate) signing: &'static str,
    pub(crate) disk: DiskUsage,
    pub(crate) ready: bool,
    pub(crate) recovery_reports: usize,
    pub(crate) clocks: ClockState,
    /// Seconds until the earliest expiry of each kind.
    pub(crate) expiries: Vec<(ExpiryKind, i64)>,
}

/// Name, help text, former `kind` and value of a gauge.
type Definition = (&'static str, &'static str, &'static str, fn(&Gauges) -> u64);

const COUNTS: &[Definition] = &[
    ("peers", "Connected peers", "peers", |g| g.peers as u64),
    ("known_addresses", "Known addresses of other nodes", "known_addresses", |g| {
        g.known_addresses as u64
    }),
    ("dag_tips", "Tips of the DAG", "tips", |g| g.tips as u64),
    ("log_position", "Transactions ever attached to the log of this node", "position", |g| {
        g.position
    }),
    ("dag_transactions", "Transactions of the DAG in memory", "live_transactions", |g| {
        g.live_count as u64
    }),
    (
        "orphan_transactions",
        "Transactions that wait for a missing parent",
        "waiting_transactions",
        |g| g.waiting_count as u64,
    ),
    ("mempool_transactions", "Transactions in the admission queue", "in_line_transactions", |g| {
        g.mempool_count as u64
    }),
    (
        "held_transactions",
        "Transactions that wait for their signing key",
        "held_transactions",
        |g| g.held_count as u64,
    ),
    ("missing_items", "Missing transactions and keys that are requested", "wanted", |g| {
        g.missing as u64
    }),
    ("seen_filter_entries", "Entries of the filter of seen transactions", "seen_entries", |g| {
        g.seen_entries as u64
    }),
    ("key_cache_entries", "Public keys in the cache", "keys_cached", |g| g.keys_cached as u64),
    (
        "submission_queue_length",
        "Local submissions that wait for their checks",
        "submissions_queued",
        |g| g.submissions as u64,
    ),
    ("machine_queue_length", "Checked inputs that wait for the machine", "machine_queue", |g| {
        g.machine_queue as u64
    }),
    ("event_subscribers", "Open event streams", "subscribers", |g| g.subscribers as u64),
    ("store_journals", "Store journals that wait for compaction", "store_journals", |g| g.journals),
    ("commit_index", "Index of the last commit", "committed_index", |g| g.committed),
    (
        "certified_commit_index",
        "Index of the last commit with a quorum certificate",
        "certified_index",
        |g| g.certified,
    ),
    ("time_index_commit_index", "Last commit in the time index", "time_index", |g| g.indexed[0]),
    ("series_index_commit_index", "Last commit in the series index", "series_index", |g| {
        g.indexed[1]
    }),
    ("epoch", "Number of the epoch in force", "epoch", |g| g.epoch.into()),
    ("pending_epoch", "Number of the pending config; 0 without one", "pending_epoch", |g| {
        g.pending_epoch.into()
    }),
    ("protocol", "Protocol version in force", "protocol", |g| g.protocol.into()),
    (
        "pending_protocol",
        "Protocol of the pending config; 0 without one",
        "pending_protocol",
        |g| g.pending_protocol.into(),
    ),
    ("newest_protocol", "Newest protocol that this node supports", "newest_protocol", |g| {
        g.newest_protocol.into()
    }),
    ("consensus_round", "Highest round with a quorum of checkpoints", "round", |g| g.round),
    (
        "unordered_transactions",
        "Attached transactions without a commit",
        "unordered_transactions",
        |g| g.unordered as u64,
    ),
    ("open_bodies", "Acknowledged bodies without a settled outcome", "open_bodies", |g| {
        g.open_bodies as u64
    }),
    ("missing_keys", "Public keys of accounts that the node lacks", "missing_keys", |g| {
        g.missing_keys
    }),
    ("lowest_commit_index", "Index of the oldest commit that is kept", "lowest_commit", |g| {
        g.lowest
    }),
    (
        "sync_target_commit_index",
        "Commit that state sync will reach; 0 if the node is synced",
        "sync_target_commit",
        |g| g.sync_target,
    ),
];

const SIZES: &[Definition] = &[
    ("dag_bytes", "Size of the DAG in memory", "live_transactions", |g| g.live_bytes),
    (
        "orphan_bytes",
        "Size of the transactions that wait for a missing parent",
        "waiting_transactions",
        |g| g.waiting_bytes,
    ),
    (
        "mempool_bytes",
        "Size of the transactions in the admission queue",
        "in_line_transactions",
        |g| g.mempool_bytes,
    ),
    (
        "held_bytes",
        "Size of the transactions that wait for their signing key",
        "held_transactions",
        |g| g.held_bytes,
    ),
    ("store_bytes", "Size of the store on disk", "store", |g| g.disk_bytes),
];

/// One table of definitions with its metrics.
struct Group {
    definitions: &'static [Definition],
    gauges: Vec<Gauge>,
    by_kind: Family<Kind, Gauge>,
}

impl Group {
    fn register(
        registry: &mut Registry,
        definitions: &'static [Definition],
        name: &'static str,
        help: &'static str,
    ) -> Self {
        let by_kind = Family::default();
        registry.register(name, help, by_kind.clone());
        let gauges = definitions.iter().map(|(name, help, ..)| {
            let gauge = Gauge::default();
            registry.register(*name, *help, gauge.clone());
            gauge
        });
        Self { definitions, gauges: gauges.collect(), by_kind }
    }

    fn set(&self, values: &Gauges) {
        for ((_, _, kind, value), gauge) in self.definitions.iter().zip(&self.gauges) {
            let value = i64::try_from(value(values)).unwrap_or(i64::MAX);
            gauge.set(value);
            self.by_kind.get_or_create(&Kind { kind }).set(value);
        }
    }
}

/// The registered gauges of one node.
pub(super) struct GaugeMetrics {
    counts: Group,
    sizes: Group,
    disk: DiskGauges,
    links: LinkGauges,
    open_files: OpenFileMetrics,
    expanded_keys: ExpandedKeyMetrics,
    time: TimeGauges,
}

impl GaugeMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let counts_help = "Quantities by kind; each has a metric of its own";
        let sizes_help = "Sizes by kind; each has a metric of its own";
        Self {
            counts: Group::register(registry, COUNTS, "level_count", counts_help),
            sizes: Group::register(registry, SIZES, "size_bytes", sizes_help),
            disk: DiskGauges::register(registry),
            links: LinkGauges::register(registry),
            open_files: OpenFileMetrics::register(registry),
            expanded_keys: ExpandedKeyMetrics::register(registry),
            time: TimeGauges::register(registry),
        }
    }

    pub(super) fn set(&self, values: &Gauges) {
        self.counts.set(values);
        self.sizes.set(values);
        self.disk.set(&values.disk);
        self.links.set(&values.links);
        self.open_files.update();
        self.expanded_keys.set(&values.expanded_keys);
        self.time.set(values);
    }
}
