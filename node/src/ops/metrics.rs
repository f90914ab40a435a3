//! Prometheus metrics, recorded at the inputs and outputs of the pipeline.
//!
//! One registry per node, so that several nodes can run in one process. Names are
//! `weft_<quantity>_<unit>`; counters end in `_total`. All label values come from the code: no
//! input from clients or peers becomes a label.
//!
//! Each series of an error counter starts at zero, so that `rate` sees its first event.

mod disk;
mod expanded_keys;
mod gauges;
mod links;
mod open_files;
mod time;

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use weft_api::status::ThroughputView;
use weft_core::commit::Leaf;
use weft_core::digest::TxId;
use weft_core::machine::{Fault, Input, Signing, Source};
use weft_core::message::Message;
use weft_core::time::Time;

use self::gauges::GaugeMetrics;
use crate::ops::throughput::{Throughput, ThroughputSample};
use crate::recent::Recent;

pub(crate) use self::gauges::Gauges;

/// Transactions per generation whose attachment time is remembered: more than are unordered.
const AGES_MAX: usize = 1 << 16;

/// Reasons for which a transaction of any source fails its checks.
const REFUSALS: [&str; 9] =
    ["too_long", "malformed", "network", "scheme", "anchor", "work", "key", "seal", "proof"];

/// Further reasons for local submissions.
const LOCAL_REFUSALS: [&str; 7] = [
    "unknown_parent",
    "unknown_key",
    "behind",
    "anchor_order",
    "enough_attachments",
    "crowded",
    "disk_full",
];

/// The values of [`fault_kind`].
const FAULTS: [&str; 9] = [
    "malformed",
    "oversized",
    "misplaced",
    "refused",
    "bad_checkpoint",
    "unwanted_key",
    "too_many_requests",
    "empty_answer",
    "bad_answer",
];

/// The label `kind`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Kind {
    kind: &'static str,
}

/// Source and reason of a rejection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RefusalLabels {
    source: &'static str,
    reason: &'static str,
}

/// Route and status of an API response.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RequestLabels {
    route: String,
    status: u16,
}

/// The metrics of one node.
pub(crate) struct Metrics {
    registry: Mutex<Registry>,
    inputs: Family<Kind, Counter>,
    refusals: Family<RefusalLabels, Counter>,
    faults: Family<Kind, Counter>,
    attached: Family<Kind, Counter>,
    sent: Family<Kind, Counter>,
    received: Family<Kind, Counter>,
    received_bytes: Counter,
    mempool_rejected: Counter,
    requests: Family<RequestLabels, Counter>,
    group: Histogram,
    handling: Histogram,
    buffered_commit: Histogram,
    durable_commit: Histogram,
    to_commit: Histogram,
    /// Attachment times of the newest transactions.
    attached_at: Recent<TxId, Instant>,
    /// Rates and latencies of the last minute.
    throughput: Throughput,
    gauges: GaugeMetrics,
    signing: Family<Kind, Gauge>,
    ready: Gauge,
    recovery_reports: Gauge,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics(..)")
    }
}

/// Buckets from 10 microseconds to 5 seconds.
fn seconds() -> Histogram {
    Histogram::new(exponential_buckets(0.000_01, 2.0, 20))
}

impl Metrics {
    /// Creates the metrics; `version` is a label of `weft_build`.
    pub(crate) fn new(version: &'static str) -> Self {
        let mut registry = Registry::with_prefix("weft");
        let gauges = GaugeMetrics::register(&mut registry);
        let metrics = Self {
            registry: Mutex::new(registry),
            inputs: Family::default(),
            refusals: Family::default(),
            faults: Family::default(),
            attached: Family::default(),
            sent: Family::default(),
            received: Family::default(),
            received_bytes: Counter::default(),
            mempool_rejected: Counter::default(),
            requests: Family::default(),
            group: Histogram::new(exponential_buckets(1.0, 2.0, 12)),
            handling: seconds(),
            buffered_commit: seconds(),
            durable_commit: seconds(),
            to_commit: Histogram::new(exponential_buckets(0.01, 2.0, 14)),
            attached_at: Recent::new(AGES_MAX),
            throughput: Throughput::new(Instant::now()),
            gauges,
            signing: Family::default(),
            ready: Gauge::default(),
            recovery_reports: Gauge::default(),
        };
        metrics.register(version);
        metrics.create_error_series();
        metrics
    }

    fn register(&self, version: &'static str) {
        let mut registry = self.registry.lock();
        let build = Family::<Kind, Gauge>::default();
        build.get_or_create(&Kind { kind: version }).set(1);
        let r = &mut *registry;
        let m = self;
        r.register("build", "Version of the node, as a label", build);
        r.register("inputs", "Inputs handled by the machine", m.inputs.clone());
        r.register("refusals", "Rejected transactions, by reason", m.refusals.clone());
        r.register("faults", "Protocol violations of peers", m.faults.clone());
        r.register("attached_transactions", "Attached transactions, by source", m.attached.clone());
        r.register("sent_messages", "Messages sent to peers", m.sent.clone());
        r.register("received_messages", "Messages received from peers", m.received.clone());
        let bytes = m.received_bytes.clone();
        r.register("received_transaction_bytes", "Transactions received from peers", bytes);
        let help = "Transactions rejected because the admission queue was full";
        r.register("mempool_rejected", help, m.mempool_rejected.clone());
        let help = "Former name of weft_mempool_rejected_total";
        r.register("turned_away_transactions", help, m.mempool_rejected.clone());
        r.register("http_requests", "Requests answered by the API", m.requests.clone());
        r.register("group_inputs", "Inputs handled per commit to the store", m.group.clone());
        r.register("group_handling_seconds", "Time to handle one group", m.handling.clone());
        let buffered = m.buffered_commit.clone();
        r.register("commit_buffered_seconds", "Store commits without a sync", buffered);
        let durable = m.durable_commit.clone();
        r.register("commit_durable_seconds", "Store commits with a sync", durable);
        let help = "Commit latency: from the attachment at this node to the commit";
        r.register("attach_to_commit_seconds", help, m.to_commit.clone());
        let help = "1 for the signing state: follower, asking, active, observer or alarmed";
        r.register("signing", help, m.signing.clone());
        r.register("ready", "Whether all checks of /readyz pass", m.ready.clone());
        let help = "Peers that report a committee recovery which this node lacks";
        r.register("recovery_reports", help, m.recovery_reports.clone());
    }

    /// Counts an input of the machine.
    pub(crate) fn input(&self, input: &Input) {
        self.inputs.get_or_create(&Kind { kind: input_kind(input) }).inc();
    }

    /// Counts a rejected transaction.
    pub(crate) fn refusal(&self, source: &'static str, reason: &'static str) {
        self.refusals.get_or_create(&RefusalLabels { source, reason }).inc();
    }

    /// Counts a protocol violation of a peer.
    pub(crate) fn fault(&self, fault: &Fault) {
        self.faults.get_or_create(&Kind { kind: fault_kind(fault) }).inc();
    }

    /// Records an attached transaction.
    pub(crate) fn attached(&self, source: &Source, id: TxId) {
        self.attached.get_or_create(&Kind { kind: source_kind(source) }).inc();
        let now = Instant::now();
        self.attached_at.insert(id, now);
        self.throughput.attached(now);
    }

    /// Records a commit and the latency of its transactions.
    pub(crate) fn committed(&self, leaves: &[Leaf]) {
        let now = Instant::now();
        let attached_at = leaves.iter().filter_map(|leaf| self.attached_at.find(&leaf.tx));
        let took = attached_at.map(|at| now.saturating_duration_since(at));
        let took = took.inspect(|took| self.to_commit.observe(took.as_secs_f64()));
        self.throughput.ordered(now, leaves.len() as u64, took);
    }

    /// Throughput and commit latency of the last minute.
    pub(crate) fn throughput(&self) -> ThroughputView {
        self.throughput.view(Instant::now())
    }

    /// Throughput and commit latency of the hour before `now`.
    pub(crate) fn throughput_history(&self, now: Time) -> Vec<ThroughputSample> {
        self.throughput.history(Instant::now(), now)
    }

    /// Counts a message to a peer.
    pub(crate) fn sent(&self, message: &Message) {
        self.sent.get_or_create(&Kind { kind: message.name() }).inc();
    }

    /// Counts a message of a peer.
    pub(crate) fn received(&self, message: &Message) {
        self.received.get_or_create(&Kind { kind: message.name() }).inc();
        if let Message::Transaction(bytes) = message {
            self.received_bytes.inc_by(bytes.len() as u64);
        }
    }

    /// Counts an API response. `route` is the pattern of the route, never the path.
    pub(crate) fn request(&self, route: &str, status: u16) {
        self.requests.get_or_create(&RequestLabels { route: route.into(), status }).inc();
    }

    /// Records a handled group of inputs.
    pub(crate) fn group(&self, inputs: usize, handling: Duration) {
        self.group.observe(f64::from(u32::try_from(inputs).unwrap_or(u32::MAX)));
        self.handling.observe(handling.as_secs_f64());
    }

    /// Records a commit to the store.
    pub(crate) fn commit(&self, durable: bool, took: Duration) {
        let histogram = if durable { &self.durable_commit } else { &self.buffered_commit };
        histogram.observe(took.as_secs_f64());
    }

    /// Encodes all metrics as OpenMetrics text.
    pub(crate) fn encode(&self, gauges: &Gauges) -> String {
        // Locked first, so that no answer gets the gauges of another caller.
        let registry = self.registry.lock();
        self.gauges.set(gauges);
        // The machine counts these rejections itself.
        let known = self.mempool_rejected.get();
        self.mempool_rejected.inc_by(gauges.mempool_rejected.saturating_sub(known));
        self.signing.clear();
        self.signing.get_or_create(&Kind { kind: gauges.signing }).set(1);
        self.ready.set(gauges.ready.into());
        self.recovery_reports.set(i64::try_from(gauges.recovery_reports).unwrap_or(i64::MAX));
        let mut out = String::new();
        text::encode(&mut out, &registry).expect("a string takes any text");
        out
    }

    fn create_error_series(&self) {
        for kind in FAULTS {
            self.faults.get_or_create(&Kind { kind }).inc_by(0);
        }
        let checked = ["local", "gossip", "answer"].map(|source| (source, REFUSALS.as_slice()));
        for (source, reasons) in checked.into_iter().chain([("local", LOCAL_REFUSALS.as_slice())]) {
            for reason in reasons {
                self.refusals.get_or_create(&RefusalLabels { source, reason }).inc_by(0);
            }
        }
    }
}

/// Label of the source of a transaction.
pub(crate) const fn source_kind(source: &Source) -> &'static str {
    match source {
        Source::Local => "local",
        Source::Gossip(_) => "gossip",
        Source::Answer(_) => "answer",
    }
}

/// Label of the signing state.
pub(crate) const fn signing_kind(signing: Signing) -> &'static str {
    match signing {
        Signing::Follower => "follower",
        Signing::Asking { .. } => "asking",
        Signing::Active => "active",
        Signing::Observer => "observer",
        Signing::Alarmed => "alarmed",
    }
}

const fn input_kind(input: &Input) -> &'static str {
    match input {
        Input::Admitted { .. } => "admitted",
        Input::Repeated { .. } => "repeated",
        Input::Checkpoint { .. } => "checkpoint",
        Input::KeyMissing { .. } => "key_missing",
        Input::BodyMissing { .. } => "body_missing",
        Input::Misbehaved { .. } => "misbehaved",
        Input::Message { .. } => "message",
        Input::Part { .. } => "part",
        Input::Request { .. } => "request",
        Input::Answered { .. } => "answered",
        Input::PeerUp { .. } => "peer_up",
        Input::PeerDown { .. } => "peer_down",
        Input::DialFailed { .. } => "dial_failed",
        Input::UnknownEpoch { .. } => "unknown_epoch",
        Input::Recover(_) => "recover",
        Input::Tick => "tick",
    }
}

const fn fault_kind(fault: &Fault) -> &'static str {
    match fault {
        Fault::Malformed(_) => "malformed",
        Fault::Oversized { .. } => "oversized",
        Fault::Misplaced { .. } => "misplaced",
        Fault::Refused(_) => "refused",
        Fault::BadCheckpoint(_) => "bad_checkpoint",
        Fault::UnwantedKey => "unwanted_key",
        Fault::TooManyRequests { .. } => "too_many_requests",
        Fault::EmptyAnswer => "empty_answer",
        Fault::BadAnswer => "bad_answer",
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::ops::metrics::Gauges;

    const DASHBOARD: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/grafana/weft.json"));

    /// The identifiers that follow `start` in `text`.
    fn words<'a>(text: &'a str, start: &str) -> BTreeSet<&'a str> {
        let ends = |c: char| !(c.is_ascii_alphanumeric() || c == '_');
        text.split(start).skip(1).filter_map(|rest| rest.split(ends).next()).collect()
    }

    /// The metrics of a node that has counted one event of each family.
    fn encoded() -> String {
        let metrics = Metrics::new("0");
        let Metrics { inputs, faults, attached, sent, received, .. } = &metrics;
        for family in [inputs, faults, attached, sent, received] {
            family.get_or_create(&Kind { kind: "any" }).inc();
        }
        metrics.refusal("local", "any");
        metrics.request("/", 200);
        metrics.encode(&Gauges { signing: "active", ..Gauges::default() })
    }

    #[test]
    fn the_dashboard_uses_only_metrics_that_exist() {
        let encoded = encoded();
        let families = words(&encoded, "# TYPE weft_");
        let shown = words(DASHBOARD, "weft_");
        assert!(shown.len() > 15, "the file was read: {shown:?}");
        for name in shown {
            let ends = ["", "_total", "_bucket", "_sum", "_count"];
            let mut families = families.iter();
            let is_measured = families
                .any(|family| ends.iter().any(|end| name.strip_suffix(end) == Some(*family)));
            assert!(is_measured, "no node measures weft_{name}");
        }
    }

    #[test]
    fn error_counters_are_zero_before_the_first_event() {
        let text = Metrics::new("0").encode(&Gauges::default());
        assert!(text.contains("weft_faults_total{kind=\"bad_answer\"} 0\n"));
        assert!(text.contains("weft_refusals_total{source=\"gossip\",reason=\"seal\"} 0\n"));
    }
}
