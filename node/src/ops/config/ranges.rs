//! Ranges of the numeric settings of a node.

use weft_core::epoch::PROTOCOL_NEWEST;

use super::{Config, ConfigError};

impl Config {
    /// Returns an error for settings that a node cannot run with.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.tls.check()?;
        let disk_max = self.node.disk_max.map_or(u64::MAX, |size| size.0);
        within("node.disk_max", disk_max, 500_000_000, u64::MAX, DISK_RULE)?;
        let api = &self.api;
        let counts = [
            ("p2p.peers_max", self.p2p.peers_max),
            ("api.connections_max", api.connections_max),
            ("api.connections_per_client", api.connections_per_client),
            ("api.subscriber_buffer", api.subscriber_buffer),
            ("api.submissions_max", api.submissions_max),
            ("api.clients_max", api.clients_max),
            ("api.work_queue", api.work_queue),
            ("machine.queue", self.machine.queue),
            ("machine.group_max", self.machine.group_max),
            ("ingest.batch_max", self.ingest.batch_max),
            ("ingest.seen_max", self.ingest.seen_max),
            ("ingest.keys_max", self.ingest.keys_max),
        ];
        for (key, count) in counts {
            within(key, count as u64, 1, 1 << 24, "it must be between 1 and 2^24")?;
        }
        let held = &self.ingest;
        let tried = self.p2p.peers_target as u64;
        let target = self.p2p.peers_max as u64;
        let wait = api.submit_timeout_ms;
        within("p2p.peers_target", tried, 0, target, "it must not be above p2p.peers_max")?;
        let send = self.p2p.send_bytes as u64;
        let receive = self.p2p.receive_bytes.into();
        within("p2p.send_bytes", send, 1 << 16, 1 << 32, QUEUE_RULE)?;
        within("p2p.receive_bytes", receive, 1 << 16, 1 << 32, QUEUE_RULE)?;
        within("api.submit_timeout_ms", wait, 1, api.request_timeout_ms, SUBMIT_RULE)?;
        within("api.request_timeout_ms", api.request_timeout_ms, 1, 3_600_000, TIMEOUT_RULE)?;
        within("api.work_burst", api.work_burst, 1 << 16, 1 << 48, BURST_RULE)?;
        within("api.work_per_second", api.work_per_second, 1, 1 << 48, "it must be 1 to 2^48")?;
        within("store.cache_bytes", self.store.cache_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        within("machine.live_bytes", self.machine.live_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        within("machine.waiting_bytes", self.machine.waiting_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        let taken = self.machine.take_bytes_per_s;
        within("machine.take_bytes_per_s", taken, 1 << 16, 1 << 40, TAKE_RULE)?;
        let protocol = self.machine.protocol_max.into();
        let newest = PROTOCOL_NEWEST.into();
        within("machine.protocol_max", protocol, 1, newest, PROTOCOL_RULE)?;
        let expanded = self.ingest.expanded_key_bytes;
        within("ingest.expanded_key_bytes", expanded, 0, 1 << 40, "it must be at most 1 TiB")?;
        within("ingest.held_bytes", held.held_bytes, 1 << 16, 1 << 40, HELD_RULE)?;
        let per_peer = held.held_bytes_per_peer;
        within("ingest.held_bytes_per_peer", per_peer, 1 << 16, held.held_bytes, HELD_RULE)
    }
}

const DISK_RULE: &str = "it must be at least 500 MB; write a size with its unit, such as 20GB";
const SUBMIT_RULE: &str = "it must be at least 1 and not above api.request_timeout_ms";
const TIMEOUT_RULE: &str = "it must be between 1 and 3,600,000 (an hour)";
const BURST_RULE: &str = "it must be between 2^16 and 2^48: one body must fit into it";
const CACHE_RULE: &str = "it must be between 1 MiB and 1 TiB";
const PROTOCOL_RULE: &str = "it must be 1 to 8, the protocol versions of this program";
const _: () = assert!(PROTOCOL_NEWEST == 8, "PROTOCOL_RULE lists the versions");
const TAKE_RULE: &str = "it must be between 64 KiB and 1 TiB";
const QUEUE_RULE: &str = "it must be between 64 KiB and 4 GiB";
const HELD_RULE: &str = "a transaction must fit, and one peer cannot have more than all";

const fn within(
    key: &'static str,
    actual: u64,
    least: u64,
    most: u64,
    rule: &'static str,
) -> Result<(), ConfigError> {
    if least <= actual && actual <= most {
        return Ok(());
    }
    Err(ConfigError::Rule { key, actual, rule })
}
