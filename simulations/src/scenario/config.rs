//! Scenario: engine, number of runs, figures and expectations.
//!
//! Invariant: every field has a default, and a written scenario contains all fields, so reading it
//! gives the same scenario. Left out on purpose: the parameters of the engines (`setting` for
//! nodes, [`Model`] for the abstract Tangle).

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};
use weft_research::tangle::Model;

use crate::scenario::setting::{Costs, FaultPlan, Fleet, Load, Net, Nodes, Times};

/// Engine that runs a scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Engine {
    /// The network simulator: real nodes in virtual time.
    #[default]
    Node,
    /// The abstract Tangle.
    Tangle,
}

/// Description of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Head {
    /// Name: letters, digits and dashes.
    pub name: String,
    /// Purpose, in one sentence.
    pub purpose: String,
    /// Engine.
    pub engine: Engine,
    /// Typical run time on two cores, as text.
    pub runtime: String,
}

/// Number of runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Runs {
    /// First seed; the others follow. Default 1.
    pub first_seed: u64,
    /// Number of seeds at each point of the sweep. Default 1, which gives no confidence interval.
    pub seeds: u64,
}

impl Default for Runs {
    fn default() -> Self {
        Self { first_seed: 1, seeds: 1 }
    }
}

/// A scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scenario {
    /// Description.
    pub scenario: Head,
    /// Number of runs.
    pub run: Runs,
    /// Nodes only: durations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Times>,
    /// Nodes only: number and topology.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Nodes>,
    /// Nodes only: links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub net: Option<Net>,
    /// Nodes only: offered load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<Load>,
    /// Nodes only: sensors behind gateways, in place of the issuers of `load`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fleet: Option<Fleet>,
    /// Nodes only: processing costs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub costs: Option<Costs>,
    /// Nodes only: faults.
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultPlan>,
    /// Abstract Tangle only: the model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tangle: Option<Model>,
    /// Swept parameters by path, as `"load.tps" = [50, 100]`; every combination is run.
    pub sweep: BTreeMap<String, Vec<toml::Value>>,
    /// Expectations by name of a value, as `finality_p99_ms = "<2500"`.
    pub expect: BTreeMap<String, String>,
    /// Figures.
    #[serde(rename = "figure", skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<FigureSpec>,
    /// Measurements on real processes, drawn beside simulated values and compared with them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub measured: Vec<Measured>,
}

/// Type of a plot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum View {
    /// Values over a parameter of the sweep.
    #[default]
    Sweep,
    /// Values over time.
    Time,
    /// Distribution of latencies: the share above each value.
    Tail,
    /// One bar per name.
    Bars,
}

/// Description of a plot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FigureSpec {
    /// Id: letters, digits and dashes.
    pub id: String,
    /// Title.
    pub title: String,
    /// Type of the plot.
    pub view: View,
    /// Sweep only: the parameter on the horizontal axis. Combinations of the others get a line
    /// each.
    pub x: String,
    /// Names of the plotted values, series, distributions or bars.
    pub y: Vec<String>,
    /// Names of values given by formulas, drawn as dashed lines.
    pub theory: Vec<String>,
    /// Logarithmic axes: `x`, `y`.
    pub log: Vec<String>,
    /// How to read the plot. `{expect KEY}` after a claim shows the result of that expectation.
    pub meaning: String,
}

/// A measurement on real processes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Measured {
    /// Id of the figure.
    pub figure: String,
    /// Legend label. If the figure has several values, a word of the label selects one, as `p50`.
    pub name: String,
    /// Horizontal coordinate.
    pub x: f64,
    /// Vertical coordinate.
    pub y: f64,
}

impl Scenario {
    /// Fills in default tables of the engine, and processing costs from a file. Relative paths
    /// start at `folder`.
    ///
    /// # Errors
    /// A table of the other engine, or a missing file.
    pub(crate) fn fill(&mut self, folder: &Path) -> Result<(), String> {
        let of_nodes = [
            ("time", self.time.is_some()),
            ("nodes", self.nodes.is_some()),
            ("net", self.net.is_some()),
            ("load", self.load.is_some()),
            ("fleet", self.fleet.is_some()),
            ("costs", self.costs.is_some()),
            ("fault", !self.faults.is_empty()),
        ];
        let of_tangle = [("tangle", self.tangle.is_some())];
        let (foreign, name, other) = match self.scenario.engine {
            Engine::Node => (of_tangle.as_slice(), "node", "tangle"),
            Engine::Tangle => (of_nodes.as_slice(), "tangle", "node"),
        };
        if let Some((table, _)) = foreign.iter().find(|(_, is_set)| *is_set) {
            return Err(format!(
                "`{table}` belongs to the engine \"{other}\", but this scenario has \
                 scenario.engine = \"{name}\"; remove the table, or change the engine"
            ));
        }
        match self.scenario.engine {
            Engine::Node => {
                self.time.get_or_insert_default();
                self.nodes.get_or_insert_default();
                self.net.get_or_insert_default();
                self.load.get_or_insert_default();
                let costs = self.costs.get_or_insert_default().fill(folder)?;
                if let Some(fleet) = &mut self.fleet {
                    fleet.costs = fleet.costs.take().or(costs);
                }
            }
            Engine::Tangle => {
                self.tangle.get_or_insert_default();
            }
        }
        Ok(())
    }

    /// The scenario as TOML, with all defaults.
    ///
    /// # Errors
    /// A value that TOML cannot represent.
    pub fn text(&self) -> Result<String, toml::ser::Error> {
        toml::to_string(self)
    }
}

/// Whether `name` is valid in file names.
pub(crate) fn is_name(name: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-';
    !name.is_empty() && name.len() <= 64 && name.chars().all(fits)
}
