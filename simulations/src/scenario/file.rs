//! File format of a scenario, which has more tables than the released [`Scenario`] has fields.
//!
//! Invariant: `[fleet]` is kept under a reserved key of `Scenario::sweep`. Only this module knows
//! that key; others use [`Scenario::fleet`] and [`Scenario::swept`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use toml::Value;
use weft_research::tangle::Model;

use super::{
    config::{FigureSpec, Head, Measured, Runs, Scenario},
    setting::{Costs, FaultPlan, Fleet, Load, Net, Nodes, Times},
};

const FLEET_KEY: &str = "[fleet]";

/// The tables of a file. [`Scenario`] describes them.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct File {
    scenario: Head,
    run: Runs,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Times>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    net: Option<Net>,
    #[serde(skip_serializing_if = "Option::is_none")]
    load: Option<Load>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet: Option<Fleet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    costs: Option<Costs>,
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    faults: Vec<FaultPlan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tangle: Option<Model>,
    sweep: BTreeMap<String, Vec<Value>>,
    expect: BTreeMap<String, String>,
    #[serde(rename = "figure", skip_serializing_if = "Vec::is_empty")]
    figures: Vec<FigureSpec>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    measured: Vec<Measured>,
}

impl From<File> for Scenario {
    fn from(file: File) -> Self {
        let mut scenario = Self {
            scenario: file.scenario,
            run: file.run,
            time: file.time,
            nodes: file.nodes,
            net: file.net,
            load: file.load,
            costs: file.costs,
            faults: file.faults,
            tangle: file.tangle,
            sweep: file.sweep,
            expect: file.expect,
            figures: file.figures,
            measured: file.measured,
        };
        if let Some(fleet) = &file.fleet {
            scenario.set_fleet(fleet);
        }
        scenario
    }
}

impl From<Scenario> for File {
    fn from(mut scenario: Scenario) -> Self {
        let fleet = scenario.fleet();
        scenario.sweep.remove(FLEET_KEY);
        Self {
            scenario: scenario.scenario,
            run: scenario.run,
            time: scenario.time,
            nodes: scenario.nodes,
            net: scenario.net,
            load: scenario.load,
            fleet,
            costs: scenario.costs,
            faults: scenario.faults,
            tangle: scenario.tangle,
            sweep: scenario.sweep,
            expect: scenario.expect,
            figures: scenario.figures,
            measured: scenario.measured,
        }
    }
}

impl Scenario {
    /// The table `[fleet]`, if the scenario has one.
    pub(crate) fn fleet(&self) -> Option<Fleet> {
        self.sweep.get(FLEET_KEY)?.first()?.clone().try_into().ok()
    }

    pub(crate) fn set_fleet(&mut self, fleet: &Fleet) {
        let table = Value::try_from(fleet).expect("a fleet has only values of TOML");
        self.sweep.insert(FLEET_KEY.to_owned(), vec![table]);
    }

    /// The swept parameters with their values.
    pub(crate) fn swept(&self) -> impl Iterator<Item = (&String, &Vec<Value>)> {
        self.sweep.iter().filter(|(path, _)| *path != FLEET_KEY)
    }

    /// Keeps only the swept parameters that `keeps` accepts.
    pub(crate) fn retain_swept(&mut self, keeps: impl Fn(&str, &[Value]) -> bool) {
        self.sweep.retain(|path, values| path == FLEET_KEY || keeps(path, values));
    }
}
