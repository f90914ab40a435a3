//! Sites: `weft up` with its owner, its sensors and its partners, each site with a home of its own.

mod access;
mod alarms;
mod amounts;
mod answers;
mod backup;
mod device_lists;
mod export;
#[cfg(target_os = "linux")]
mod full_disk;
mod journal;
mod kills;
mod owner;
mod partners;
mod publishing;
mod reach;
mod readings;
mod receivers;
mod renewal;
mod reports;
mod rest;
mod rights;
mod sales;
mod schedules;
mod shared;
mod shop;
mod signed_sale;
mod witness;

use std::{
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;
use tempfile::TempDir;
use weft_testing::WAIT;

use crate::support::{DEADLINE, Ended, Process, base_port, http, json, run, weft};

/// A site in the default folder of a user who has nothing else.
pub(crate) struct TestSite {
    /// `None` while the site is stopped. Before `home`, so that the process ends first.
    pub(crate) process: Option<Process>,
    pub(crate) home: TempDir,
    /// The HTTP port. The next seven ports are those of the site too.
    pub(crate) port: u16,
}

/// A device with its token.
pub(crate) struct Sensor {
    pub(crate) name: String,
    pub(crate) token: String,
}

impl TestSite {
    /// A user without a site.
    pub(crate) fn stopped() -> Self {
        Self { process: None, home: tempfile::tempdir().unwrap(), port: base_port() }
    }

    /// Creates a site with further `flags` of `weft up`, and waits until it is ready.
    pub(crate) fn start(flags: &str) -> Self {
        let mut site = Self::stopped();
        site.up(flags);
        site
    }

    /// Starts the process, and does not wait.
    pub(crate) fn spawn(&mut self, flags: &str) {
        self.process = Some(Process::spawn(self.home.path(), "site", self.up_command(flags)));
    }

    fn up_command(&self, flags: &str) -> Command {
        let port = self.port;
        let line = format!(
            "up --json --host 127.0.0.1 --port {port} --set ports.mqtt={} --set ports.mqtts={} \
             --set ports.coap={} {flags}",
            port + 2,
            port + 5,
            port + 6
        );
        weft(self.home.path(), &Vec::from_iter(line.split_whitespace()))
    }

    /// Starts the site, and returns its line `ready`.
    pub(crate) fn up(&mut self, flags: &str) -> Value {
        self.spawn(flags);
        let ready = self.process.as_ref().unwrap().json();
        assert_eq!(ready["event"], "ready");
        ready
    }

    pub(crate) fn kill(&mut self) {
        self.process.take().unwrap().kill();
    }

    /// Invites `name`, and starts its site with further `flags`.
    pub(crate) fn add_partner(&self, name: &str, flags: &str) -> Self {
        let ticket = self.value(&format!("invite {name}"));
        Self::start(&format!("--join {} {flags}", ticket["code"].as_str().unwrap()))
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.home.path().join(".local/share/weft/site")
    }

    /// Runs a command of the owner. `line` has no word with a space.
    pub(crate) fn run(&self, line: &str) -> Ended {
        run(self.home.path(), &Vec::from_iter(line.split_whitespace()))
    }

    /// The first value that a command prints with `--json`.
    pub(crate) fn value(&self, line: &str) -> Value {
        json(self.run(&format!("{line} --json")).ok().lines().next().unwrap())
    }

    /// Repeats a command until its output has `part`, and returns that output.
    #[track_caller]
    pub(crate) fn await_output(&self, line: &str, part: &str) -> String {
        let shown = WAIT.every_ms(200).retry(|| {
            let ended = self.run(line);
            if ended.out.contains(part) { Ok(ended.out) } else { Err(ended) }
        });
        match shown {
            Ok(out) => out,
            Err(Ended { out, err, .. }) => panic!("`{line}` never shows {part}: {out}{err}"),
        }
    }

    /// Adds a device; `line` is its name with further flags.
    pub(crate) fn add_sensor(&self, line: &str) -> Sensor {
        let made = self.value(&format!("device new {line}"));
        let text = |name: &str| made[name].as_str().unwrap().to_owned();
        Sensor { name: text("device"), token: text("token") }
    }

    /// Sends a request to the HTTP port; `None` without an answer.
    pub(crate) fn http(
        &self,
        method: &str,
        path: &str,
        token: &str,
        body: &str,
    ) -> Option<(u16, String)> {
        http(&format!("127.0.0.1:{}", self.port), method, path, token, body)
    }

    /// Sends a reading of the stream `temp`.
    #[track_caller]
    pub(crate) fn publish(&self, Sensor { name, token }: &Sensor, value: &str) {
        assert_eq!(self.http("POST", &format!("/up/{name}/temp"), token, value).unwrap().0, 201);
    }

    /// The login of this machine.
    pub(crate) fn login(&self) -> String {
        std::fs::read_to_string(self.folder().join("local.token")).unwrap().trim().to_owned()
    }

    /// Ends the proof interval, and waits until its readings are final.
    #[track_caller]
    pub(crate) fn flush(&self) {
        let (status, body) = self.http("POST", "/site/v1/flush", &self.login(), "").unwrap();
        assert_eq!(status, 200, "{body}");
    }
}

/// The last word of each line: the values that `weft read` prints without a mark.
fn last_words(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.split_whitespace().last()).collect()
}

/// Whether any file below `folder` contains `text`.
fn has_text(folder: &Path, text: &str) -> bool {
    std::fs::read_dir(folder).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return has_text(&path, text);
        }
        // A journal is a long sparse file, and this search is quick in a build for tests too.
        String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).contains(text)
    })
}
