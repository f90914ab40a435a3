//! Shapes of the calibration, and their translation for real validators and for the simulator.
//!
//! Invariant: both sides take each parameter from the same shape. Both have an open loop of
//! unfunded issuers with Poisson arrivals, and do not repeat a refused reading.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::wide_area::{Conditions, Issuing, Load, Plan};

/// Longest wait for commits after the load, on both sides.
const DRAIN_SECONDS: u32 = 120;

/// Parameters that most shapes share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Setup {
    validators: u16,
    issuers: u16,
    warmup_seconds: u32,
    seconds: u32,
}

/// Use of a shape in the work on the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    /// The model may be fitted to the shape.
    Fit,
    /// The shape only checks the model.
    Check,
}

impl Role {
    pub(super) const ALL: [Self; 2] = [Self::Fit, Self::Check];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Fit => "fit",
            Self::Check => "check",
        }
    }
}

/// Links and load of one comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Shape {
    pub(super) name: String,
    pub(super) role: Role,
    delay_ms: u64,
    pub(super) rate: u32,
    bytes: usize,
    #[serde(default)]
    links: Conditions,
    /// The setup of a shape whose load fills its links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) overload: Option<Setup>,
}

/// Contents of `shapes.toml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    pub(super) setup: Setup,
    pub(super) shapes: Vec<Shape>,
}

impl Table {
    /// # Panics
    /// Never: a test reads the same text.
    pub(super) fn shipped() -> Self {
        toml::from_str(include_str!("shapes.toml")).expect("a valid table of shapes")
    }
}

impl Shape {
    /// The run on real validators.
    pub(super) fn plan(&self, setup: Setup) -> Plan {
        let setup = self.overload.unwrap_or(setup);
        let load = Load {
            rate: self.rate,
            bytes: self.bytes,
            issuers: setup.issuers,
            issuing: Issuing::PoissonOnce,
            warmup_seconds: setup.warmup_seconds,
            seconds: setup.seconds,
            drain_seconds: DRAIN_SECONDS,
        };
        let delays = [Duration::from_millis(self.delay_ms); 2];
        Plan { nodes: setup.validators, delays, conditions: self.links, load, seed: 1 }
    }

    /// The same run as settings of a scenario.
    pub(super) fn settings(&self, setup: Setup) -> Vec<String> {
        let setup = self.overload.unwrap_or(setup);
        let mut settings = self.network_settings(setup);
        settings.extend([
            format!("time.duration={}s", setup.warmup_seconds + setup.seconds),
            format!("load.tps={}", self.rate),
            "load.waits=false".to_owned(),
        ]);
        settings
    }

    /// For an overloaded shape: the same network under the load of `weft-simulations throughput`.
    pub(super) fn throughput_settings(&self) -> Option<Vec<String>> {
        let mut settings = self.network_settings(self.overload?);
        settings
            .extend(["load.saturate=true", "time.duration=90s", "run.seeds=1"].map(String::from));
        Some(settings)
    }

    fn network_settings(&self, setup: Setup) -> Vec<String> {
        let Conditions { loss, loss_burst, jitter_ms, link_mbit, uplink_mbit, queue_ms: _ } =
            self.links;
        let bytes_per_ms = |mbit: f64| (mbit * 125.0).round();
        let always = [
            format!("nodes.validators={}", setup.validators),
            format!("time.warmup={}s", setup.warmup_seconds),
            format!("time.patience={DRAIN_SECONDS}s"),
            format!("load.posters={}", setup.issuers),
            format!("load.bytes={}", self.bytes),
            format!("net.delay_ms=[{0},{0}]", self.delay_ms),
            format!("net.jitter_ms={jitter_ms}"),
            format!("net.loss={loss}"),
        ];
        let optional = [
            loss_burst.map(|mean| format!("net.loss_burst={mean}")),
            link_mbit.map(|mbit| format!("net.link_bytes_per_ms={}", bytes_per_ms(mbit))),
            uplink_mbit.map(|mbit| format!("net.uplink_bytes_per_ms={}", bytes_per_ms(mbit))),
            self.links.effective_queue_ms().map(|ms| format!("net.queue_ms={ms}")),
        ];
        always.into_iter().chain(optional.into_iter().flatten()).collect()
    }

    pub(super) fn describe(&self) -> String {
        let mut parts = vec![format!("{}/s of {} B, {} ms", self.rate, self.bytes, self.delay_ms)];
        parts.extend(self.links.describe());
        parts.extend(self.overload.map(|setup| format!("{} validators", setup.validators)));
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_table_has_valid_shapes_with_different_names_and_half_only_check() {
        let shapes = Table::shipped().shapes;
        for shape in &shapes {
            shape.links.check().unwrap();
        }
        assert_eq!(BTreeSet::from_iter(shapes.iter().map(|shape| &shape.name)).len(), shapes.len());
        assert!(
            2 * shapes.iter().filter(|shape| shape.role == Role::Check).count() >= shapes.len()
        );
    }

    #[test]
    fn the_simulator_gets_the_links_in_its_own_units() {
        let Table { setup, shapes } = Table::shipped();
        for (name, expected) in [
            ("overload", ["net.link_bytes_per_ms=250", "net.queue_ms=50", "time.duration=30s"]),
            ("uplink", ["net.uplink_bytes_per_ms=1250", "net.jitter_ms=0", "load.bytes=8000"]),
            ("bursts", ["net.loss=0.03", "net.loss_burst=4", "net.delay_ms=[75,75]"]),
        ] {
            let settings = shapes.iter().find(|shape| shape.name == name).unwrap().settings(setup);
            assert!(expected.iter().all(|it| settings.contains(&(*it).into())), "{settings:?}");
        }
    }
}
