//! Devices are managed from another folder, and from a machine that shares no file.

use std::{
    collections::HashSet,
    io::{Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread,
};

use super::*;
use crate::support::{ended, weft};

#[test]
#[ignore = "long"]
fn another_machine_manages_devices_with_the_url_and_the_operator_token() {
    let dev = Dev::start();
    let url = dev.gateway["http"].as_str().unwrap();
    let address = url.trim_start_matches("http://");
    let upload = |name: &str, made: &Value| {
        let token = made["token"].as_str().unwrap();
        http(address, "POST", &format!("/up/{name}/t"), token, "21").unwrap().0
    };
    let laptop = tempfile::tempdir().unwrap();
    let there = |line: &str| run(laptop.path(), &Vec::from_iter(line.split(' ')));
    let value = |line: &str| json(there(&format!("{line} --json")).ok().lines().next().unwrap());
    let token = fs::read_to_string(dev.path("weft-dev/operator.token")).unwrap();
    let token = format!("--operator-token {}", token.trim());
    let owner = there("key new owner.key --json").ok();
    let owner = json(&owner)["address"].as_str().unwrap().to_owned();
    dev.run(&format!("send {owner} 1000000 {ANN}")).ok();

    there(&format!("device new a --devices {url}")).fails(2, &["WEFT_OPERATOR_TOKEN"]);
    there(&format!("device new a --devices {url} --operator-token no")).fails(4, &["refused"]);
    there("context save plant --devices http://gateway.invalid").fails(2, &["http+insecure://"]);
    let lossy = lose_first_answer(address);
    let made = value(&format!("device new a --devices http+insecure://{lossy} {token}"));
    assert_eq!(upload("a", &made), 201);

    let node = &dev.url;
    there(&format!("context save plant --node {node} --key owner.key --devices {url} {token}"))
        .ok();
    there(&format!("device list --devices http://{lossy}")).fails(2, &["no operator token"]);
    there("device new a").fails(2, &["already exists", "weft device token a"]);
    let renewed = value("device token a");
    assert_eq!([upload("a", &made), upload("a", &renewed)], [401, 201]);
    assert_eq!(value("device set a --reply done")["settings"]["reply"], "done");
    there("device off a").ok();
    assert_eq!(upload("a", &renewed), 401);
    assert_eq!(
        value("device claim a --plain")["signer"],
        dev.address("--key weft-dev/gateway.key")
    );
    assert_eq!(upload("a", &value("device replace a")), 200);
    let listed = value("device list");
    assert!(listed["state"] == "claimed" && listed["enabled"] == true, "{listed}");
    let port = base_port();
    let company = value(&format!("device new packer --company --listen 0.0.0.0:{port}"));
    assert!(company["gateway"].as_str().unwrap().ends_with(&format!("@127.0.0.1:{port}")));
    let shared = value(&format!("trace share packer shop --to {}", dev.address(BOB)));
    let settings = fs::read_to_string(dev.path("weft-dev/trace.toml")).unwrap();
    assert!(settings.contains(shared["stream"].as_str().unwrap()));
    there("trace unfollow packer shop").fails(2, &["machine of the gateway"]);
    let files = fs::read_dir(laptop.path()).unwrap().map(|entry| entry.unwrap().file_name());
    let files = Vec::from_iter(files.map(|name| name.into_string().unwrap()));
    assert!(files.iter().all(|name| name == ".config" || name.starts_with("owner.")), "{files:?}");

    fs::create_dir(dev.path("other")).unwrap();
    let mut command = weft(dev.dir.path(), &["device", "new", "b", "--json"]);
    assert_eq!(upload("b", &json(&ended(command.current_dir(dev.path("other"))).ok())), 201);
    assert_eq!(fs::read_dir(dev.path("other")).unwrap().count(), 0);
}

#[test]
fn no_registry_is_created_beside_two_gateways_and_a_killed_one_does_not_count() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second] = ["a", "b"].map(|name| {
        let files = format!("--devices {name}/d.toml --data-dir {name}/queue --key {name}/key");
        let flags = format!("--node 127.0.0.1:{} {files}", base_port());
        fs::create_dir(dir.path().join(name)).unwrap();
        Gateway::start(dir.path(), &flags).process
    });
    let add = |name| run(dir.path(), &["device", "new", name]);
    add("x").fails(2, &["a/d.toml", "b/d.toml", "--devices"]);
    first.kill();
    assert!(add("x").ok().contains("b/d.toml"));
    second.kill();
    assert!(!dir.path().join("devices.toml").exists());
    assert!(add("y").ok().contains("devices.toml"));
}

/// Starts a proxy that loses the first answer of `target` to each HTTP method.
fn lose_first_answer(target: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let target = target.to_owned();
    thread::spawn(move || {
        let methods = Arc::new(Mutex::new(HashSet::new()));
        for client in listener.incoming() {
            let mut client = client.unwrap();
            let mut server = TcpStream::connect(&target).unwrap();
            let [mut from, mut to] = [&client, &server].map(|one| one.try_clone().unwrap());
            let is_lost = Arc::new(AtomicBool::new(false));
            let loses = is_lost.clone();
            let methods = methods.clone();
            thread::spawn(move || {
                let mut buffer = [0; 4_096];
                while let Ok(length @ 1..) = from.read(&mut buffer) {
                    let text = String::from_utf8_lossy(&buffer[..length]);
                    if let Some((method, _)) = text.split_once(" /admin") {
                        loses.store(methods.lock().unwrap().insert(method.to_owned()), SeqCst);
                    }
                    to.write_all(&buffer[..length])?;
                }
                to.shutdown(Shutdown::Both)
            });
            thread::spawn(move || {
                let mut buffer = [0; 4_096];
                while let Ok(length @ 1..) = server.read(&mut buffer)
                    && !is_lost.load(SeqCst)
                {
                    client.write_all(&buffer[..length])?;
                }
                client.shutdown(Shutdown::Both)
            });
        }
    });
    address
}
