//! `weft peer`: devices fetch proofs from `weft dev`, then authenticate while the node is stopped.

use std::{fs, iter, os::unix::fs::PermissionsExt as _, time::Instant};

use crate::support::{DEADLINE, Dev, Ended, Process, json};

const OWNER: &str = "--key weft-dev/demo1.key";
/// Fails for one command, and prints its arguments, the peer and its input for all others.
const HANDLER: &str =
    "#!/bin/sh\n[ \"$2\" != door/jam ] || exit 3\nread -r data\necho \"$1 $2 $WEFT_PEER $data\"\n";

impl Dev {
    /// Runs `weft peer` as `device`.
    fn peer(&self, device: &str, line: &str) -> Ended {
        self.run(&format!("peer {line} --key {device}.key --credentials {device}.crd"))
    }

    fn claim(&self, device: &str) -> String {
        self.local(&format!("key new {device}.key")).ok();
        self.run(&format!("device claim --device-key {device}.key {OWNER}")).ok();
        self.local(&format!("address --key {device}.key")).ok().trim().to_owned()
    }

    fn grant(&self, line: &str) -> String {
        let granted = json(&self.run(&format!("grant create {line} --json {OWNER}")).ok());
        granted["grant"].as_str().unwrap().to_owned()
    }

    /// Starts the door, and returns its `weft:` address.
    fn listen(&self, options: &str) -> (Process, String) {
        let line = "peer listen --json --listen 127.0.0.1:0 --key door.key --credentials door.crd";
        let line = format!("{line} {options}");
        let door =
            Process::start(self.dir.path(), "door", &Vec::from_iter(line.split_whitespace()));
        let uri = door.json()["uri"].as_str().unwrap().to_owned();
        (door, uri)
    }
}

#[test]
#[ignore = "long"]
fn devices_authenticate_command_read_and_delegate_without_a_node() {
    let mut dev = Dev::start_with(&["--protocol=4"]);
    dev.govern("work_bits 0");
    let node = dev.process.take().unwrap();
    let handler = dev.path("handler");
    fs::write(&handler, HANDLER).unwrap();
    fs::set_permissions(&handler, fs::Permissions::from_mode(0o755)).unwrap();

    let [door, robot, drone, stolen] = ["door", "robot", "drone", "stolen"].map(|d| dev.claim(d));
    let parent = dev.grant(&format!("{door} --command door/* --to {robot} --delegate"));
    let public = dev.grant(&format!("{door} --read temp --since all --to anyone"));
    dev.run(&format!("device off {stolen} --reason stolen {OWNER}")).ok();
    dev.peer("door", "refresh --committee weft-dev/genesis.toml").ok();
    dev.peer("robot", &format!("refresh --grant {public}")).ok();
    assert_eq!(json(&dev.peer("robot", "refresh --json").ok())["grants"], 2);
    dev.peer("drone", "refresh").ok();
    assert!(dev.peer("stolen", "refresh").ok().contains("disabled (stolen)"));

    let (listener, uri) = dev.listen("--exec ./handler");
    find_by_contact(&dev, &door, &uri);
    assert_eq!(listener.json()["event"], "login");
    assert!(node.terminate().success());

    dev.peer("robot", "refresh").fails(3, &[]);
    let reply = dev.peer("robot", &format!("connect {uri} --command door/open --data wide")).ok();
    assert_eq!(reply, format!("command door/open {robot} wide\n"));
    let event = listener.json();
    assert_eq!([&event["peer"], &event["name"], &event["text"]], [&robot, "door/open", "wide"]);
    assert!(dev.peer("robot", &format!("connect {uri} --read temp")).ok().starts_with("read temp"));
    refuse(&dev, &uri, (&door, &drone));
    delegate(&dev, &uri, &parent, &drone);
    let names = listener.kill().into_iter().map(|line| json(&line)["name"].clone());
    assert_eq!(Vec::from_iter(names), ["temp", "door/jam", "door/open"]);

    let (_listener, uri) = dev.listen("");
    assert_eq!(dev.peer("robot", &format!("connect {uri} --command door/open")).ok(), "");
    dev.peer("robot", &format!("connect {uri} --read temp")).fails(4, &["does not serve"]);
    // The door reads its file for each connection, and survives a damaged one.
    fs::write(dev.path("door.crd"), "weft.crd").unwrap();
    dev.peer("robot", &format!("connect {uri}")).ok();
    dev.peer("door", &format!("connect {uri}")).fails(2, &["not a file of credentials"]);
    dev.peer("door", "refresh").fails(2, &["remove the file"]);
}

fn find_by_contact(dev: &Dev, door: &str, uri: &str) {
    let connect = format!("connect weft:{door}");
    dev.peer("robot", &connect).fails(5, &["stores no endpoint"]);
    let posted = json(&dev.run(&format!("post contact --json --data {uri} --key door.key")).ok());
    let body = posted["body"].as_str().unwrap();
    dev.run(&format!("proof {body} --patience 60 --out contact.proof")).ok();
    // The time index follows the commit.
    let start = Instant::now();
    let mut attempts = iter::repeat_with(|| dev.peer("robot", &connect));
    let found = attempts.find(|ended| ended.code != 5 || start.elapsed() > DEADLINE).unwrap();
    assert!(found.ok().contains(&format!("verified   {door}")));
}

fn refuse(dev: &Dev, uri: &str, (door, drone): (&str, &str)) {
    let connect = |device, options: &str| dev.peer(device, &format!("connect {uri} {options}"));
    connect("robot", "--command reset").fails(4, &["no grant or token covers"]);
    connect("robot", "--command door/../reset").fails(4, &["does not serve"]);
    connect("robot", "--command door/jam").fails(4, &["failed at the peer", "exit status: 3"]);
    connect("robot", "--max-age 1ms").fails(6, &["too old"]);
    connect("drone", "--command door/open").fails(4, &["no grant or token covers"]);
    connect("stolen", "--json").fails(4, &["the device is disabled"]);
    let other = format!("connect {}", uri.replace(door, drone));
    dev.peer("robot", &other).fails(3, &["another address"]);
    dev.peer("robot", "connect weft:door@127.0.0.1").fails(2, &["no label or address"]);
    let mixed = format!("peer connect {uri} --key drone.key --credentials robot.crd");
    dev.local(&mixed).fails(2, &["belongs to another device"]);
}

fn delegate(dev: &Dev, uri: &str, parent: &str, drone: &str) {
    let delegate = |options: &str| {
        dev.peer("robot", &format!("delegate {parent} --to {drone} --out drone.token {options}"))
    };
    delegate("--command door/open").fails(3, &["--generation"]);
    delegate("--command * --generation 1").fails(2, &["more than its grant"]);
    delegate("--command door/open --generation 1 --for 32d").fails(2, &["31 days"]);
    delegate("--command door/open --generation 1").ok();
    let send = |name: &str| {
        dev.peer("drone", &format!("connect {uri} --command {name} --delegation drone.token"))
    };
    assert_eq!(send("door/open").ok(), format!("command door/open {drone} \n"));
    send("door/lock").fails(4, &["no grant or token covers"]);
}

#[test]
#[ignore = "long"]
fn an_owner_a_guest_and_a_tenant_command_a_door_once() {
    let mut dev = Dev::start();
    let node = dev.process.take().unwrap();
    let door = dev.claim("door");
    dev.peer("door", "refresh").ok();
    let (listener, uri) = dev.listen("--tenant open");
    let send = |uri: &str, line: &str, key: &str| {
        dev.run(&format!("command send {uri} {line} --key {key}"))
    };
    let [guest, tenant, owner] = [0, 2, 1].map(|number| format!("weft-dev/demo{number}.key"));
    let address = |key: &str| dev.local(&format!("address --key {key}")).ok().trim().to_owned();

    assert!(send(&uri, "pin 7 --id a", &owner).ok().starts_with("acknowledged (id a)"));
    send(&uri, "pin 8 --id a", &owner).fails(4, &["another command"]);
    send(&uri, "open", &guest).fails(4, &["no grant or token covers"]);
    // The Grants of a stranger must not displace that of the owner.
    for _ in 0..4 {
        let to = address(&guest);
        dev.run(&format!("grant create --all --command * --to {to} --key {tenant}")).ok();
    }
    dev.grant(&format!("--all --command open --to {}", address(&guest)));
    send(&uri, "open --id a", &guest).ok();

    let terms = format!("--rent 8 --from 2s --until 7d --lock {door} --to {}", address(&tenant));
    let arbiter = address(&guest);
    let lease =
        dev.run(&format!("agree new rental-deposit {terms} --arbiter {arbiter} --json {OWNER}"));
    assert!(lease.err.contains("warning: no gateway shows a command"), "{lease:?}");
    let id = json(&lease.ok())["agreement"].as_str().unwrap().to_owned();
    dev.run(&format!("agree accept {id} --yes --key {tenant}")).ok();
    let start = Instant::now();
    while send(&uri, "open", &tenant).code != 0 {
        assert!(start.elapsed() < DEADLINE);
    }
    send(&uri, "pin 1", &tenant).fails(4, &["--tenant"]);

    dev.local("key new next.key").ok();
    dev.run(&format!("post first --data 1 --key {guest}")).ok();
    dev.run(&format!("rotate --key {guest} --to next.key")).ok();
    fs::remove_file(dev.path(&format!("{guest}.credentials"))).unwrap();
    send(&uri, "open", &guest).fails(4, &["not the active key"]);
    let names = listener.kill().into_iter().map(|line| json(&line)["name"].clone());
    assert_eq!(Vec::from_iter(names), ["pin", "open", "open"]);

    assert!(node.terminate().success());
    let (listener, uri) = dev.listen("");
    assert!(send(&uri, "pin 7 --id a", &owner).ok().contains("nothing was sent now"));
    send(&uri, "pin 1", &tenant).ok();
    assert_eq!(listener.kill().len(), 1);

    let (listener, uri) = dev.listen("--exec true");
    send(&uri, "pin 1", &tenant).fails(4, &["--tenant"]);
    send(&uri, "pin 1", &owner).ok();
    assert_eq!(listener.kill().len(), 1);
}
