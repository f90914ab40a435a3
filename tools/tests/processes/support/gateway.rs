//! A process of `weft gateway` that is ready for devices.

use std::{path::Path, process::Command};

use super::{Process, json, weft};

/// A running gateway, which logs to `gateway.log`.
pub(crate) struct Gateway {
    pub(crate) process: Process,
    /// The line with which it has reported that it is ready.
    pub(crate) ready: String,
}

impl Gateway {
    /// Starts a gateway in `dir`, and waits until it is ready. `flags` has no word with a space.
    pub(crate) fn start(dir: &Path, flags: &str) -> Self {
        Self::spawn(dir, Self::command(dir, flags))
    }

    /// The command of [`Self::start`]. Each listener that `flags` does not name gets a free port.
    pub(crate) fn command(dir: &Path, flags: &str) -> Command {
        let mut command = weft(dir, &["gateway"]);
        command.args(flags.split_whitespace());
        for setting in ["mqtt.listen=", "http.listen=", "coap.listen="] {
            if !flags.contains(setting) {
                command.arg(format!("--set={setting}127.0.0.1:0"));
            }
        }
        command
    }

    /// Starts a prepared [`Self::command`], and waits until it is ready.
    pub(crate) fn spawn(dir: &Path, command: Command) -> Self {
        let process = Process::spawn(dir, "gateway", command);
        let ready = process.line_with("ready");
        Self { process, ready }
    }

    /// Host and port of the listener for `protocol`. The gateway needs the flag `--json`.
    pub(crate) fn address(&self, protocol: &str) -> String {
        json(&self.ready)[protocol].as_str().unwrap().replace("http://", "")
    }

    /// The process and its HTTP address.
    pub(crate) fn with_http(self) -> (Process, String) {
        let address = self.address("http");
        (self.process, address)
    }
}
