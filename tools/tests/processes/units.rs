//! Tests of the systemd units: their commands start with the environment that they set.

use std::{fs, os::unix::net::UnixDatagram, path::Path, process::Command};

use crate::support::{Process, base_port, run, weft};

/// `ExecStart` of a unit with its environment. All folders are below `dir`.
fn command_of(dir: &Path, name: &str, flags: &[&str]) -> Command {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(name);
    let unit = fs::read_to_string(file).unwrap();
    let place = |text: &str| {
        let state = dir.join("state").display().to_string();
        text.replace("%S", &state).replace("/etc/weft", &dir.join("etc").display().to_string())
    };
    let place = |text: &str| place(&text.replace("/var/lib", "%S"));
    let values = |key: &str| -> Vec<String> {
        let lines = unit.lines().filter_map(|line| line.strip_prefix(key));
        lines.flat_map(|line| line.split(' ').map(place)).collect()
    };
    let command = values("ExecStart=");
    let args: Vec<&str> = command[1..].iter().map(String::as_str).collect();
    let mut started = weft(dir, &[&args, flags].concat());
    for setting in values("Environment=") {
        let (key, value) = setting.split_once('=').unwrap();
        started.env(key, value);
    }
    started
}

/// Returns the socket on which `command` reports its start.
fn listen_as_systemd(command: &mut Command, path: &Path) -> UnixDatagram {
    let socket = UnixDatagram::bind(path).unwrap();
    socket.set_nonblocking(true).unwrap();
    command.env("NOTIFY_SOCKET", path);
    socket
}

fn has_reported(socket: &UnixDatagram) -> bool {
    let mut message = [0; 64];
    socket.recv(&mut message).is_ok_and(|length| message[..length] == *b"READY=1\n")
}

fn becomes_ready(dir: &Path, name: &str, flags: &[&str], first_word: &str) {
    let mut command = command_of(dir, name, flags);
    let socket = listen_as_systemd(&mut command, &dir.join(format!("{name}.socket")));
    let line = Process::spawn(dir, name, command).line();
    assert!(line.starts_with(first_word), "{name}: {line:?}");
    assert_eq!(has_reported(&socket), cfg!(target_os = "linux"), "{name}");
}

#[test]
fn systemd_units_start_ready_services() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let base = base_port().to_string();
    run(dir.path(), &["init", "--nodes", "1", "--out", "net", "--base-port", &base]).ok();
    fs::create_dir_all(path("state/weft")).unwrap();
    fs::create_dir_all(path("state/weft-gateway")).unwrap();
    fs::create_dir(path("etc")).unwrap();
    weft_durable::rename(&path("net/node0.toml"), &path("etc/node.toml")).unwrap();
    weft_durable::rename(&path("net/genesis.toml"), &path("etc/genesis.toml")).unwrap();
    weft_durable::rename(&path("net/node0/node.key"), &path("state/weft/node.key")).unwrap();
    becomes_ready(dir.path(), "weft-node.service", &[], "ready");

    let listen = "listen = \"127.0.0.1:0\"\n";
    let text = format!("[mqtt]\n{listen}[http]\n{listen}[coap]\n{listen}");
    fs::write(path("etc/gateway.toml"), text).unwrap();
    let devices = path("state/weft-gateway/devices.toml").display().to_string();
    run(dir.path(), &["device", "--devices", &devices, "new", "meter"]).ok();
    becomes_ready(dir.path(), "weft-gateway.service", &[], "ready");

    let port = base_port();
    let ports = [("http", 0), ("peers", 1), ("mqtt", 2), ("https", 3), ("readers", 4)];
    let ports = ports.into_iter().chain([("mqtts", 5), ("coap", 6)]);
    let flags = Vec::from_iter(ports.map(|(name, at)| format!("--set=ports.{name}={}", port + at)));
    let flags = Vec::from_iter(flags.iter().map(String::as_str));
    becomes_ready(dir.path(), "weft-site.service", &flags, "site");
    assert!(path("state/weft-site/site.toml").exists());

    // The unit's user has the folder of the site as its home.
    fs::remove_dir_all(path("state/weft-site")).unwrap();
    let mut command = command_of(dir.path(), "weft-site.service", &flags);
    command.env("HOME", path("state/weft-site"));
    let socket = listen_as_systemd(&mut command, &path("refused.socket"));
    let refused = Process::spawn(dir.path(), "missing-site", command);
    assert_eq!(refused.wait().code(), Some(2));
    assert!(!has_reported(&socket));
    assert!(!path("state/weft-site").exists());
}
