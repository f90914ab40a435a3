//! The gateway process under test and its files.

use std::path::{Path, PathBuf};

use weft_cli::{failure::Failure, ports::Ports};

use crate::process::{Folder, Service, reserve_ports, weft};

/// Files of the gateway.
pub(crate) struct Files(Folder);

impl Files {
    /// Uses `dir`, or creates a temporary folder.
    pub(crate) fn make(dir: Option<&Path>, stamp: u64) -> Result<Self, Failure> {
        Folder::create(dir, &format!("weft-bench-gateway-{stamp}")).map(Self)
    }

    pub(crate) fn dir(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn devices(&self) -> PathBuf {
        self.dir().join("devices.toml")
    }

    pub(crate) fn key(&self) -> PathBuf {
        self.dir().join("gateway.key")
    }

    /// Log file of the gateway.
    pub(crate) fn log(&self) -> PathBuf {
        self.dir().join("gateway.log")
    }

    pub(crate) fn remove_if_temporary(&self) {
        self.0.remove_if_temporary();
    }
}

/// A running gateway. Killed when dropped.
pub(crate) struct Gateway {
    pub(crate) process: Service,
    pub(crate) mqtt_port: u16,
    pub(crate) http_port: u16,
}

impl Gateway {
    /// Starts a gateway with further `settings`, and waits until it accepts connections.
    pub(crate) async fn start(
        files: &Files,
        node: &str,
        settings: &[String],
    ) -> Result<Self, Failure> {
        let mqtt_port = reserve_ports()?.api;
        let Ports { api: http_port, p2p: coap_port } = reserve_ports()?;
        let mut command = weft();
        command.args(["gateway", "--json", "--log", "warn", "--node", node]);
        command.arg("--devices").arg(files.devices()).arg("--key").arg(files.key());
        command.arg("--data-dir").arg(files.dir().join("queue"));
        for (protocol, port) in [("mqtt", mqtt_port), ("http", http_port), ("coap", coap_port)] {
            command.arg(format!("--set={protocol}.listen=127.0.0.1:{port}"));
        }
        for setting in settings {
            command.arg("--set").arg(setting);
        }
        let process = Service::start("the gateway", command, &files.log()).await?;
        Ok(Self { process, mqtt_port, http_port })
    }
}
