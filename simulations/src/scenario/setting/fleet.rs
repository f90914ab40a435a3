//! The table `[fleet]`: sensors behind gateways, the hardware of a host, and the costs for sizing.

use serde::{Deserialize, Serialize};
use weft_core::time::Span;
use weft_sim_network::world::load::gateway::CHUNK_READINGS_MAX;

use super::{Times, within};
use crate::scenario::{config::Scenario, span::Duration};

/// Sensors that publish to gateways. A fleet replaces the issuers of `[load]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Fleet {
    /// Number of sensors of all gateways together.
    pub(crate) sensors: u64,
    /// Time between two readings of a sensor.
    pub(crate) interval: Duration,
    /// Size of a reading, in bytes.
    pub(crate) bytes: u64,
    /// Number of gateways, at the nodes of `load.home` round robin.
    pub(crate) gateways: u64,
    /// Time for which private readings gather. 0: the readings are public.
    pub(crate) proof_interval: Duration,
    pub(crate) hardware: Hardware,
    /// By default, the table `[fleet]` of the file `costs.source`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) costs: Option<FleetCosts>,
}

impl Default for Fleet {
    /// The fleet of `weft bench fleet`.
    fn default() -> Self {
        Self {
            sensors: 1_000,
            interval: Duration::from_millis(30_000),
            bytes: 61,
            gateways: 1,
            proof_interval: Duration::default(),
            hardware: Hardware::default(),
            costs: None,
        }
    }
}

/// Capacities of the host of each node and gateway. Sizing compares the needs with them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Hardware {
    pub(crate) cores: f64,
    /// CPU time of an operation, relative to the machine of the costs.
    pub(crate) slowdown: f64,
    /// Bandwidth in each direction, in Mbit/s.
    pub(crate) link_mbit: f64,
    pub(crate) disk_gb: f64,
    /// Months of history that the disk must hold.
    pub(crate) months: f64,
}

impl Default for Hardware {
    fn default() -> Self {
        Self { cores: 2.0, slowdown: 1.0, link_mbit: 100.0, disk_gb: 1_000.0, months: 12.0 }
    }
}

/// CPU time of the operations that `[costs]` lacks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FleetCosts {
    /// One checkpoint at a node, with its share of the messages and syncs of a round.
    pub(crate) checkpoint_us: f64,
    /// One second of a node at rest, without its checkpoints.
    pub(crate) rest_us_per_s: f64,
    /// One reading at a node, beyond its transaction.
    pub(crate) reading_us: f64,
    /// One reading at its gateway.
    pub(crate) gateway_reading_us: f64,
    /// One byte of a reading, at a node or a gateway.
    pub(crate) byte_ns: f64,
}

impl Fleet {
    /// The stated readings per second.
    pub(crate) fn rate(&self) -> f64 {
        self.sensors as f64 / self.interval.seconds()
    }

    /// The time for which private readings wait: the proof interval, or less if a chunk is full.
    pub(crate) fn gathering(&self) -> Option<Span> {
        let full_ms = self.interval.span().as_millis().saturating_mul(CHUNK_READINGS_MAX);
        let ms = self.proof_interval.span().as_millis().min(full_ms);
        (ms > 0).then_some(Span::from_millis(ms))
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if let Some(gathering) = self.gathering() {
            within("fleet.proof_interval in s", self.proof_interval.seconds(), 1.0, 3_600.0)?;
            let readings = self.rate() * gathering.as_millis() as f64 / 1e3;
            within("readings of the fleet per proof interval", readings, 0.0, 1e7)?;
        }
        within("fleet.sensors", self.sensors as f64, 1.0, 1e8)?;
        within("fleet.interval in s", self.interval.seconds(), 0.001, 86_400.0)?;
        within("readings per second of the fleet", self.rate(), 0.0, 100_000.0)?;
        within("fleet.bytes", self.bytes as f64, 1.0, 16_000.0)?;
        within("fleet.gateways", self.gateways as f64, 1.0, self.sensors.min(10_000) as f64)?;
        let Hardware { cores, slowdown, link_mbit, disk_gb, months } = self.hardware;
        for (name, value) in [
            ("cores", cores),
            ("slowdown", slowdown),
            ("link_mbit", link_mbit),
            ("disk_gb", disk_gb),
            ("months", months),
        ] {
            within(&format!("fleet.hardware.{name}"), value, 0.001, 1e6)?;
        }
        let Some(costs) = &self.costs else {
            return Err("[fleet] needs the costs of its operations: set costs.source = \
                        \"costs.toml\", or a file that has the table [fleet] like that one"
                .into());
        };
        let FleetCosts { checkpoint_us, rest_us_per_s, reading_us, gateway_reading_us, byte_ns } =
            *costs;
        [checkpoint_us, rest_us_per_s, reading_us, gateway_reading_us, byte_ns]
            .into_iter()
            .try_for_each(|cost| within("a value of fleet.costs", cost, 0.0, 1e6))
    }
}

impl Scenario {
    /// The durations of a run. Private readings leave in bursts, so a run measures whole proof
    /// intervals, after one in which the gateways start.
    pub(crate) fn times(&self) -> Option<Times> {
        let time = self.time.clone()?;
        let Some(gathering) = self.fleet.as_ref().and_then(Fleet::gathering) else {
            return Some(time);
        };
        let ms = |duration: Duration| duration.span().as_millis();
        let cycle = gathering.as_millis();
        let warmup = ms(time.warmup) + cycle;
        let measured = ms(time.duration).saturating_sub(ms(time.warmup)).next_multiple_of(cycle);
        Some(Times {
            duration: Duration::from_millis(warmup + measured),
            warmup: Duration::from_millis(warmup),
            patience: Duration::from_millis(ms(time.patience).saturating_add(cycle)),
        })
    }
}
