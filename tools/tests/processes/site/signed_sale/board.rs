//! An emulated sensor: the C example of the tiny client, on a board whose power fails.

use std::process::Command;

use super::*;
use crate::support::ended;

/// Exit code of board.c after a power cut.
const POWER_CUT: i32 = 9;

/// The board sends after this many readings, so that messages cross midnight.
const READINGS_PER_MESSAGE: u64 = 7;

pub(super) struct Board {
    folder: TempDir,
    /// The arguments with which the example delivers its journal.
    send: String,
    /// The time and the value of each reading that the journal has confirmed.
    pub(super) recorded: Vec<(u64, String)>,
    pub(super) power_cuts: u64,
}

impl Board {
    pub(super) fn new(site: &TestSite, Sensor { name, token }: &Sensor) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let library = root.join("target/tiny/release/libweft_client.a");
        assert!(library.exists(), "run `cargo xtask c-library`");
        let folder = tempfile::tempdir().unwrap();
        let mut compiler = Command::new("cc");
        compiler.current_dir(root).args(["-Iclient/c/include", "client/c/examples/journal.c"]);
        compiler.arg("tools/tests/processes/site/signed_sale/board.c").arg(library);
        compiler.arg("-Wl,--gc-sections,--wrap=pwrite,--wrap=read,--wrap=gettimeofday");
        ended(compiler.args(["-lpthread", "-o"]).arg(folder.path().join("journal"))).ok();
        let tips = json(&site.http("GET", "/v1/tips", "", "").unwrap().1);
        let network = tips["network"].as_str().unwrap();
        let send = format!("send 127.0.0.1 {} {name} {token} {network} seed", site.port);
        Self { folder, send, recorded: Vec::new(), power_cuts: 0 }
    }

    /// The address of the key, which the board has made and the site has never seen.
    pub(super) fn address(&self, site: &TestSite) -> String {
        let seed = self.folder.path().join("seed");
        site.run(&format!("address --key {}", seed.display())).ok().trim().to_owned()
    }

    /// Records `count` readings, evenly over `times_s`, and delivers them.
    pub(super) fn measure(&mut self, count: u64, times_s: Range<u64>) {
        let interval_s = (times_s.end - times_s.start) / count;
        for number in 0..count {
            let mut time_s = times_s.start + number * interval_s;
            let mut cut_at = if number % 5 == 2 { 1 + number % 2 } else { 0 };
            // After a restart the board measures again, a second later.
            while !self.run(&format!("record {STREAM} {}", value_at(time_s)), time_s, cut_at) {
                time_s += 1;
                cut_at = 0;
            }
            self.recorded.push((time_s * 1_000, value_at(time_s)));
            if (number + 1) % READINGS_PER_MESSAGE == 0 || number + 1 == count {
                let send = self.send.clone();
                if !self.run(&send, time_s, 1 + number % 6) {
                    assert!(self.run(&send, time_s, 0));
                }
            }
        }
    }

    /// Records one reading for each time that the clock shows, and delivers them together.
    pub(super) fn deliver(&mut self, times_s: &[u64]) {
        for time_s in times_s {
            assert!(self.run(&format!("record {STREAM} {}", value_at(*time_s)), *time_s, 0));
        }
        assert!(self.run(&self.send.clone(), times_s[0], 0));
    }

    /// Returns whether the power has lasted.
    fn run(&mut self, arguments: &str, time_s: u64, cut_at: u64) -> bool {
        let mut command = Command::new(self.folder.path().join("journal"));
        command.current_dir(self.folder.path()).arg("flash").args(arguments.split_whitespace());
        command.env("CLOCK_S", time_s.to_string()).env("CUT_AT", cut_at.to_string());
        let result = ended(&mut command);
        if result.code == POWER_CUT {
            self.power_cuts += 1;
            return false;
        }
        result.ok();
        true
    }
}

/// A value that no other file has by chance, and that tells its own time.
pub(super) fn value_at(time_s: u64) -> String {
    format!("{VALUE_START}{time_s}")
}
