//! A network of `weft dev` with one node, and the commands that use it.

use std::path::PathBuf;

use serde_json::Value;
use tempfile::TempDir;

use super::{Ended, Process, base_port, json, run};

/// A running `weft dev` in a folder of its own.
pub(crate) struct Dev {
    /// A test takes the process to stop it. Before `dir`, so that the process ends first.
    pub(crate) process: Option<Process>,
    pub(crate) dir: TempDir,
    pub(crate) url: String,
    /// Addresses and token of the gateway.
    pub(crate) gateway: Value,
}

impl Dev {
    /// Starts one node, and lowers the proof of work, which a claim needs like a registration.
    pub(crate) fn start() -> Self {
        let dev = Self::start_with(&[]);
        dev.govern("work_bits 0");
        dev
    }

    /// Starts one node with further `flags`, and keeps the usual proof of work.
    pub(crate) fn start_with(flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let port = base_port().to_string();
        let args = ["dev", "--json", "--quiet", "--nodes=1", "--api-port", &port];
        let process = Process::start(dir.path(), "dev", &[&args[..], flags].concat());
        let ready = json(&process.line_with("\"ready\""));
        let url = ready["nodes"][0]["api"].as_str().unwrap().into();
        Self { process: Some(process), dir, url, gateway: ready["gateway"].clone() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a command that needs no node. `line` has no word with a space.
    pub(crate) fn local(&self, line: &str) -> Ended {
        run(self.dir.path(), &Vec::from_iter(line.split(' ')))
    }

    /// Runs a command against the node.
    pub(crate) fn run(&self, line: &str) -> Ended {
        self.local(&format!("{line} --node {}", self.url))
    }

    /// Runs a command that must succeed, and returns its lines of JSON.
    #[track_caller]
    pub(crate) fn lines(&self, line: &str) -> Vec<Value> {
        self.run(&format!("{line} --json")).ok().lines().map(json).collect()
    }

    #[track_caller]
    pub(crate) fn field(&self, line: &str, field: &str) -> String {
        self.lines(line)[0][field].as_str().unwrap().to_owned()
    }

    pub(crate) fn govern(&self, setting: &str) {
        self.run(&format!("network set {setting} --yes --key weft-dev/node0/node.key")).ok();
    }

    pub(crate) fn address(&self, key: &str) -> String {
        self.local(&format!("address {key}")).ok().trim().to_owned()
    }

    pub(crate) fn balance(&self, key: &str) -> u64 {
        self.field(&format!("balance {key}"), "balance").parse().unwrap()
    }
}
