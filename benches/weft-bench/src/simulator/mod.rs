//! Runs of the program `weft-simulations`, and their samples.

pub(crate) mod costs;

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    io,
    path::PathBuf,
    process::{Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};

use serde::Deserialize;
use weft_cli::{failure::Failure, program};
use weft_testing::ChildProcess;

use crate::usage::memory_bytes;

pub(crate) const SIMULATOR: &str = "weft-simulations";

/// Polling interval for the memory of the simulator.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Exit codes of the simulator.
const EXPECTATION_MISSED: i32 = 1;
const INVALID_SCENARIO: i32 = 2;

/// Result of one seed.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Sample {
    pub(crate) outcome: String,
    pub(crate) values: BTreeMap<String, f64>,
    /// Time and value, by name.
    pub(crate) series: BTreeMap<String, Vec<[f64; 2]>>,
}

impl Sample {
    /// Whether all accepted transactions became final.
    pub(crate) fn has_passed(&self) -> bool {
        self.outcome == "pass"
    }

    pub(crate) fn value(&self, name: &str) -> Option<f64> {
        self.values.get(name).copied()
    }
}

#[derive(Deserialize)]
struct SampleFile {
    samples: Vec<Sample>,
}

/// A scenario with its settings.
pub(crate) struct Simulation {
    /// Text of the scenario file.
    pub(crate) scenario: &'static str,
    /// `PATH=VALUE`; a later setting replaces an earlier one.
    pub(crate) settings: Vec<String>,
    /// Folder for the scenario, the log and the report.
    pub(crate) dir: PathBuf,
}

impl Simulation {
    /// Fails if the simulator refuses a setting. Runs no seed.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.execute(&["--dump-config".as_ref()], u64::MAX).map(drop)
    }

    /// Blocks until all seeds have run. Returns `None` if the simulator needed more than
    /// `memory_max` bytes, and was ended.
    pub(crate) fn run(&self, memory_max: u64) -> Result<Option<Vec<Sample>>, Failure> {
        let out = self.dir.join("out");
        if self.execute(&["--out".as_ref(), out.as_ref()], memory_max)?.is_none() {
            return Ok(None);
        }
        let bytes = fs::read(out.join("samples.json")).ok();
        let file = bytes.and_then(|bytes| serde_json::from_slice::<SampleFile>(&bytes).ok());
        file.map(|file| Some(file.samples)).ok_or_else(|| self.failure("wrote no samples"))
    }

    pub(crate) fn failure(&self, cause: &str) -> Failure {
        Failure::failed(format!("{SIMULATOR} {cause}"))
            .next(format!("check {}", self.dir.display()))
    }

    /// A run without progress is a result, so a missed expectation is no failure here.
    fn execute(&self, args: &[&OsStr], memory_max: u64) -> Result<Option<ExitStatus>, Failure> {
        let status = self.wait_for_end(args, memory_max);
        let status = status.map_err(|error| self.failure(&format!("cannot run: {error}")))?;
        let Some(status) = status else { return Ok(None) };
        let printed = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        match status.code() {
            Some(0 | EXPECTATION_MISSED) => Ok(Some(status)),
            Some(INVALID_SCENARIO) => {
                let printed = printed();
                let cause = printed.trim().trim_start_matches("error: ");
                Err(Failure::usage(format!("{SIMULATOR} refuses the scenario: {cause}"))
                    .next(format!("correct the setting, or use the {SIMULATOR} of this release")))
            }
            _ => Err(self.failure(&format!("ended with {status}: {}", printed().trim()))),
        }
    }

    fn wait_for_end(&self, args: &[&OsStr], memory_max: u64) -> io::Result<Option<ExitStatus>> {
        fs::create_dir_all(&self.dir)?;
        let scenario = self.dir.join("scenario.toml");
        fs::write(&scenario, self.scenario)?;
        let log = self.dir.join("log");
        // Both outputs append to the emptied log, so that neither overwrites the other.
        File::create(&log)?;
        let output = File::options().append(true).open(&log)?;
        let mut command = Command::new(program::find(SIMULATOR));
        command.arg("run").arg(scenario).args(args);
        command.args(self.settings.iter().map(|setting| format!("--set={setting}")));
        let mut child = ChildProcess::spawn(command.stdin(Stdio::null()).stdout(output), &log)?;
        loop {
            if let Some(status) = child.ended()? {
                return Ok(Some(status));
            }
            if memory_bytes(child.id()).is_ok_and(|bytes| bytes > memory_max) {
                child.end();
                return Ok(None);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}
