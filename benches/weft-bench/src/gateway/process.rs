//! The gateway process under test and its files.
//!
//! Invariant: the gateway uses the same ports after each restart, so devices find it again. The
//! ports are below the ephemeral range of the system: otherwise a device that connects to a closed
//! port could get the same port for its own end and connect to itself.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use weft_cli::{failure::Failure, ports::Ports};
use weft_testing::ChildProcess;

use crate::{
    process::{Folder, reserve_ports, spawn},
    usage::Usage,
};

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
pub(crate) struct Process {
    child: ChildProcess,
    args: Vec<String>,
    log: PathBuf,
    mqtt_port: u16,
    http_port: u16,
    /// Bytes written by earlier processes.
    written_bytes: u64,
}

impl Process {
    /// Starts a gateway and waits until it accepts connections.
    pub(crate) async fn start(files: &Files, node: &str, more: &[String]) -> Result<Self, Failure> {
        let mqtt_port = reserve_ports()?.api;
        let Ports { api: http, p2p: coap } = reserve_ports()?;
        let text = |path: &Path| path.display().to_string();
        let args = ["gateway", "--json", "--log", "warn", "--node", node].map(str::to_owned);
        let mut args = Vec::from(args);
        for (flag, value) in [
            ("--devices", text(&files.devices())),
            ("--key", text(&files.key())),
            ("--data-dir", text(&files.dir().join("queue"))),
            ("--set", format!("mqtt.listen=127.0.0.1:{mqtt_port}")),
            ("--set", format!("http.listen=127.0.0.1:{http}")),
            ("--set", format!("coap.listen=127.0.0.1:{coap}")),
        ] {
            args.extend([flag.to_owned(), value]);
        }
        args.extend(more.iter().flat_map(|set| ["--set".to_owned(), set.clone()]));
        let log = files.log();
        let child = spawn("gateway", &args, &log).await?;
        Ok(Self { child, args, log, mqtt_port, http_port: http, written_bytes: 0 })
    }

    /// Process id of the gateway.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// MQTT port of the gateway.
    pub(crate) const fn mqtt_port(&self) -> u16 {
        self.mqtt_port
    }

    /// HTTP port of the gateway.
    pub(crate) const fn http_port(&self) -> u16 {
        self.http_port
    }

    /// Kills the gateway and starts it again. Returns how long it was unavailable.
    pub(crate) async fn kill_and_start(&mut self) -> Result<Duration, Failure> {
        self.check()?;
        self.written_bytes = self.written_bytes()?;
        let began = Instant::now();
        self.child.end();
        self.child = spawn("gateway", &self.args, &self.log).await?;
        Ok(began.elapsed())
    }

    /// Bytes written to disk by all processes of the gateway.
    pub(crate) fn written_bytes(&self) -> Result<u64, Failure> {
        Ok(self.written_bytes + Usage::of(self.child.id())?.written_bytes)
    }

    /// Fails if the gateway has stopped by itself.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        match self.child.ended() {
            Ok(None) => Ok(()),
            ended => Err(Failure::failed(format!("the gateway stopped by itself: {ended:?}"))
                .next(format!("check {}", self.log.display()))),
        }
    }
}
