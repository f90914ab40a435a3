//! Power-loss tests: a gateway on a simulated disk that keeps only synced data (`disk.c`).

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Instant,
};

use tempfile::TempDir;

use crate::support::{DEADLINE, Gateway, Process, ended, http, json, run};

/// Concurrent devices, so that they share syncs.
const SENDERS: usize = 4;

/// Size of a reading. More than a page: data of a failed sync would otherwise reach the disk when
/// the program changes the same page again.
const READING_BYTES: usize = 8_000;

/// A machine with the simulated disk, whose gateway has no node.
struct Machine {
    dir: TempDir,
    token: String,
}

impl Machine {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/processes/power/disk.c");
        let mut compiler = Command::new("cc");
        compiler.args(["-O1", "-shared", "-fPIC", "-o"]).arg(dir.path().join("disk.so"));
        ended(compiler.arg(source).arg("-ldl")).ok();
        for folder in ["queue", "kept"] {
            fs::create_dir(dir.path().join(folder)).unwrap();
        }
        let device = run(dir.path(), &["device", "new", "k", "--json"]).ok();
        let token = json(&device)["token"].as_str().unwrap().to_owned();
        Self { dir, token }
    }

    fn path(&self, name: &str) -> PathBuf {
        fs::canonicalize(self.dir.path()).unwrap().join(name)
    }

    /// Environment that runs a program on the simulated disk.
    fn disk(&self) -> [(&'static str, PathBuf); 3] {
        [("LD_PRELOAD", "disk.so"), ("DISK_FOLDER", "queue"), ("DISK_KEPT", "kept")]
            .map(|(variable, name)| (variable, self.path(name)))
    }

    /// Starts the gateway. Returns the process and its HTTP address.
    fn start(&self) -> (Process, String) {
        let flags = "--json --data-dir queue --node http://127.0.0.1:1";
        let mut command = Gateway::command(self.dir.path(), flags);
        command.envs(self.disk());
        Gateway::spawn(self.dir.path(), command).with_http()
    }

    fn ask(&self, address: &str, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        http(address, method, path, &self.token, body)
    }

    /// Posts until `count` readings are acknowledged. Returns their ids, and whether other readings
    /// were refused.
    fn post(&self, http: &str, count: usize) -> (Vec<String>, bool) {
        let (start, reading) = (Instant::now(), "1".repeat(READING_BYTES));
        let post = || {
            let (mut acknowledged, mut is_refused) = (Vec::new(), false);
            while acknowledged.len() < count / SENDERS {
                assert!(start.elapsed() < DEADLINE, "{} acknowledged", acknowledged.len());
                match self.ask(http, "POST", "/up/k/n", &reading).unwrap() {
                    (201, answer) => {
                        let id = json(&answer)["messages"][0].as_str().unwrap().to_owned();
                        acknowledged.push(id);
                    }
                    (500, _) => is_refused = true,
                    other => panic!("{other:?}"),
                }
            }
            (acknowledged, is_refused)
        };
        thread::scope(|scope| {
            let senders: Vec<_> = (0..SENDERS).map(|_| scope.spawn(post)).collect();
            let sent = senders.into_iter().map(|sender| sender.join().unwrap());
            sent.fold((Vec::new(), false), |(ids, refused), (more, again)| {
                ([ids, more].concat(), refused || again)
            })
        })
    }

    /// Cuts the power: replaces the folder by the data that the disk has kept.
    fn cut_power(&self, process: Process) {
        process.kill();
        let (queue, kept) = (self.path("queue"), self.path("kept"));
        fs::remove_dir_all(&queue).unwrap();
        let mut files = Vec::new();
        restore(&kept, "root", queue, &mut files);
        fs::remove_dir_all(&kept).unwrap();
        fs::create_dir(&kept).unwrap();
        ended(Command::new("sync").args(files).envs(self.disk())).ok();
    }

    /// Number of messages in `ids` that a restarted gateway does not know.
    fn lost(&self, ids: &[String]) -> usize {
        let (process, http) = self.start();
        let is_lost = |id: &&String| {
            let (status, answer) =
                self.ask(&http, "GET", &format!("/receipts/k/{id}"), "").unwrap();
            assert!([200, 404].contains(&status), "{status} {answer}");
            status == 404
        };
        let lost = ids.iter().filter(is_lost).count();
        process.kill();
        lost
    }
}

/// Restores the directory `to` from the data that the disk has kept under `name`. Adds its files to
/// `files`.
fn restore(kept: &Path, name: &str, to: PathBuf, files: &mut Vec<PathBuf>) {
    fs::create_dir(&to).unwrap();
    for line in fs::read_to_string(kept.join(name)).unwrap_or_default().lines() {
        let (kind, rest) = line.split_once(' ').unwrap();
        let (id, name) = rest.split_once(' ').unwrap();
        if kind == "d" {
            restore(kept, id, to.join(name), files);
            continue;
        }
        let (content, file) = (kept.join(id), to.join(name));
        if content.exists() {
            // Journals end with reserved space that is not allocated.
            ended(Command::new("cp").arg("--sparse=always").args([&content, &file])).ok();
        } else {
            // The name was synced, but not the content.
            fs::write(&file, "").unwrap();
        }
        files.push(file);
    }
    files.push(to);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn power_cut_loses_no_acknowledged_reading() {
    let machine = Machine::new();
    let (process, http) = machine.start();
    let (first, is_refused) = machine.post(&http, 200);
    assert!(!is_refused);
    machine.cut_power(process);
    assert_eq!(machine.lost(&first), 0);

    // Checks the simulated disk: without real syncs it loses all readings.
    let (process, http) = machine.start();
    fs::write(machine.path("kept/lies"), "").unwrap();
    let (second, _) = machine.post(&http, 40);
    machine.cut_power(process);
    assert_eq!(machine.lost(&second), second.len());
    assert_eq!(machine.lost(&first), 0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
fn failed_fsync_loses_no_acknowledged_reading_and_the_gateway_recovers() {
    let machine = Machine::new();
    let (process, http) = machine.start();
    let (mut acknowledged, _) = machine.post(&http, 40);
    fs::write(machine.path("kept/fails"), "").unwrap();
    let (more, is_refused) = machine.post(&http, 80);
    assert!(is_refused, "the sync failed");
    acknowledged.extend(more);
    machine.cut_power(process);
    assert_eq!(machine.lost(&acknowledged), 0);
}
