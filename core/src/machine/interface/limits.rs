//! Limits and intervals of one machine. Nodes of one network may use different ones.
//!
//! Invariant: every queue of the machine has its limit here.

use crate::{
    epoch::{NetworkConfig, PROTOCOL_RELEASED},
    time::Span,
    units::Amount,
};

/// Limits and intervals of a machine. Each states what happens when it is reached.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Pauses and timeouts of rounds. Default: those of a local network.
    pub rounds: RoundLimits,
    /// Newest protocol version that this node signals and executes. The node stops at an epoch with
    /// a newer one. Default: the newest released version.
    pub protocol_max: u16,
    /// Time without a commit before which a recovery is refused. Default 60 s, far above the
    /// longest leader timeout.
    pub recovery_after: Span,

    /// Retention of final data. Default 30 days.
    pub history: History,
    /// Size of the live DAG, as bytes of transactions. The oldest leave first, and stay in the
    /// store. The live DAG takes about a tenth of this in memory. Default 1 GiB.
    pub live_bytes_max: u64,
    /// Size of the live DAG, as a count: half a minute at 1,000 a second. A restart reads as many.
    /// A set that exceeds the processor's caches costs more for each transaction. Default 32,768.
    pub live_count_max: usize,

    /// Cached payloads of unordered transactions, in bytes. Older ones are read from the store when
    /// they are ordered. Default 64 MiB.
    pub payload_cache_bytes_max: u64,
    /// Unordered transactions. Beyond, those with an anchor that this node does not know yet are
    /// not tracked. Default 262,144.
    pub unordered_max: usize,

    /// Time for which a tip stays eligible after its first child, so that others approve it too and
    /// the DAG keeps its width. Default 200 ms.
    pub tip_linger: Span,
    /// Age at which a tip without a child expires, unless it is one of the two newest. Default 60
    /// s.
    pub tip_age_max: Span,
    /// Number of tips. The oldest leaves. Default 4,096.
    pub tips_max: usize,
    /// Tips in a status, a new random sample each time. Default 64.
    pub tips_shown: usize,

    /// Transactions that wait for a parent, in bytes: from one peer, and in all. The oldest one of
    /// the peer that exceeds the limit leaves. Default 16 MiB and 64 MiB.
    pub waiting_bytes_per_peer: u64,
    /// See [`Self::waiting_bytes_per_peer`].
    pub waiting_bytes_max: u64,
    /// Time for which a transaction may wait for a parent. Default 60 s.
    pub waiting_age_max: Span,

    /// Admitted bytes of transactions per second, and the burst after a pause. The rest is queued,
    /// with fair queueing by issuer. Set less than the slowest part of the node can do. Default
    /// 32 MiB and 4 MiB: about 9,000 transactions a second, so a usual machine queues nothing.
    pub take_bytes_per_s: u64,
    /// See [`Self::take_bytes_per_s`].
    pub take_bytes_burst: u64,
    /// Size of the admission queue, in bytes and as a count. Beyond, the issuer with the longest
    /// queue for its weight loses the end of it. A local submission is refused with a time to
    /// retry. Default 32 MiB, one second of traffic, and 16,384.
    pub queue_bytes_max: u64,
    /// See [`Self::queue_bytes_max`].
    pub queue_count_max: usize,
    /// Weight of a balance in fair queueing.
    pub shares: ShareLimits,

    /// Time for which missing ancestors may arrive by gossip before they are requested, in addition
    /// to one and a half round trips. Default 100 ms.
    pub ask_delay: Span,
    /// The same for transactions of a frontier: more than announcement, graft and round trip take.
    /// Default 500 ms.
    pub ask_frontier_delay: Span,
    /// Pause before a failed request is repeated. It doubles with each attempt. Default 500 ms.
    pub ask_again: Span,
    /// Attempts after which a missing item is forgotten. Default 8.
    pub ask_attempts: u32,
    /// Missing items: named by one peer, and in all. Further ones are ignored until the next
    /// periodic frontier. Default 1,024 and 8,192.
    pub missing_per_peer: usize,
    /// See [`Self::missing_per_peer`].
    pub missing_max: usize,
    /// Own open requests to one peer. Default 4.
    pub requests_per_peer: usize,

    /// Time for which announcements are collected before they are sent. Default 50 ms.
    pub announce_delay: Span,
    /// Time for which an announced transaction may arrive before it is requested, in addition to
    /// one and a half round trips: more than the broadcast tree needs, or the tree changes without
    /// end. A broken tree is repaired, and a redundant link pruned, within eight times this
    /// setting. Default 250 ms.
    pub graft_delay: Span,
    /// Announced transactions: from one peer, and in all. Further ones are ignored. Default 4,096
    /// and 16,384.
    pub announced_per_peer: usize,
    /// See [`Self::announced_per_peer`].
    pub announced_max: usize,
    /// Interval at which one peer after the other gets the frontier, which reveals lost
    /// transactions. Default 5 s.
    pub frontier_every: Span,

    /// Length of an answer with ancestors or ledger objects, at least that of one transaction. The
    /// peer requests the rest. Default 1 MiB.
    pub ancestors_bytes: u64,
    /// Transactions visited for one answer. A longer history is sent in log order, which costs the
    /// peer more bytes and this node less time. Default 16,384.
    pub ancestors_walk_max: u64,
    /// Time without a new transaction after which missing ancestors are requested from another peer
    /// too. Default 2 s.
    pub ancestors_patience: Span,
    /// Bytes that one peer may fetch per second, and the burst after a pause. Beyond, answers are
    /// empty and the peer retries. Default 32 MiB and 64 MiB.
    pub serve_bytes_per_s: u64,
    /// See [`Self::serve_bytes_per_s`].
    pub serve_bytes_burst: u64,

    /// Connections that the machine keeps by dialling. Default 8.
    pub peers_target: usize,
    /// Connections in all. Further peers are refused. Default 64.
    pub peers_max: usize,
    /// Known addresses. The one with most failures leaves. Default 1,024.
    pub addresses_max: usize,
    /// Pause after a failed connection. It doubles with each failure, up to 32 times. Default 2 s.
    pub dial_again: Span,
    /// Duration of a ban. Default 10 minutes.
    pub ban: Span,
    /// Banned peers. The one whose ban ends first leaves. Default 4,096.
    pub bans_max: usize,
    /// Time for which changes of neighbours and addresses are collected before they are sent or
    /// written. Default 1 s.
    pub addresses_delay: Span,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            rounds: RoundLimits::default(),
            protocol_max: PROTOCOL_RELEASED,
            recovery_after: Span::from_secs(60),
            history: History::For(Span::from_secs(30 * 24 * 3_600)),
            live_bytes_max: 1 << 30,
            live_count_max: 32_768,
            payload_cache_bytes_max: 64 << 20,
            unordered_max: 262_144,
            tip_linger: Span::from_millis(200),
            tip_age_max: Span::from_secs(60),
            tips_max: 4_096,
            tips_shown: 64,
            waiting_bytes_per_peer: 16 << 20,
            waiting_bytes_max: 64 << 20,
            waiting_age_max: Span::from_secs(60),
            take_bytes_per_s: 32 << 20,
            take_bytes_burst: 4 << 20,
            queue_bytes_max: 32 << 20,
            queue_count_max: 16_384,
            shares: ShareLimits::default(),
            ask_delay: Span::from_millis(100),
            ask_frontier_delay: Span::from_millis(500),
            ask_again: Span::from_millis(500),
            ask_attempts: 8,
            missing_per_peer: 1_024,
            missing_max: 8_192,
            requests_per_peer: 4,
            announce_delay: Span::from_millis(50),
            graft_delay: Span::from_millis(250),
            announced_per_peer: 4_096,
            announced_max: 16_384,
            frontier_every: Span::from_secs(5),
            ancestors_bytes: 1 << 20,
            ancestors_walk_max: 16_384,
            ancestors_patience: Span::from_secs(2),
            serve_bytes_per_s: 32 << 20,
            serve_bytes_burst: 64 << 20,
            peers_target: 8,
            peers_max: 64,
            addresses_max: 1_024,
            dial_again: Span::from_secs(2),
            ban: Span::from_secs(600),
            bans_max: 4_096,
            addresses_delay: Span::from_secs(1),
        }
    }
}

/// Retention of final data. It determines the method of state sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// Everything. State sync fetches and executes each missing commit.
    All,
    /// At least this long, by the ledger's time. State sync may start from a snapshot.
    For(Span),
}

impl History {
    /// No age limit. A new node starts from a snapshot. A returning node replays the commits that
    /// it missed while peers have them, because a snapshot would discard its history.
    pub const UNLIMITED: Self = Self::For(Span::from_millis(u64::MAX));
}

/// Weight of a balance in fair queueing: `min(balance, unit * max) / unit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareLimits {
    /// Balance for a weight of one. All issuers with less share one part. 1,000: the cost of an
    /// account on a dev network, so that more identities give no more weight.
    pub unit: Amount,
    /// Highest weight. 64: the quantum of the heaviest issuer is 8 KiB, which delays others little.
    pub weight_max: u64,
}

impl ShareLimits {
    /// The weight of a balance; 0 for one that is too small.
    pub(crate) fn weight(&self, balance: Amount) -> u64 {
        (balance.0 / self.unit.0.max(1)).min(self.weight_max)
    }
}

impl Default for ShareLimits {
    fn default() -> Self {
        Self { unit: Amount(1_000), weight_max: 64 }
    }
}

/// Pauses and timeouts of rounds. Nodes of one network should use the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundLimits {
    /// Pause in a round while transactions wait to be ordered, before protocol 3. 50 ms: in a LAN
    /// of up to 20 validators transactions are final after 150 ms.
    pub min: Span,
    /// Pause in a round without transactions. 1 s: anchors stay recent at low cost.
    pub idle: Span,
    /// First timeout for a leader. 200 ms: far above a round trip in a LAN.
    pub leader_timeout: Span,
}

impl RoundLimits {
    /// The limits in an epoch with `config`. From protocol 3 on, the config sets the pause.
    #[must_use]
    pub fn under(self, config: &NetworkConfig) -> Self {
        if !config.rules().round_time {
            return self;
        }
        Self { min: config.round_time().span(), ..self }
    }
}

impl Default for RoundLimits {
    fn default() -> Self {
        Self {
            min: Span::from_millis(50),
            idle: Span::from_secs(1),
            leader_timeout: Span::from_millis(200),
        }
    }
}
