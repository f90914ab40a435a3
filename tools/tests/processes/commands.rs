//! Commands under faults: the gateway is killed, devices drop their links, and senders repeat.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read as _, Write as _},
    net::TcpStream,
    path::Path,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    thread,
    time::Duration,
};

use serde_json::Value;
use weft_testing::WAIT;

use crate::support::{Dev, Ended, Gateway, base_port, http, json, run};

const DEVICES: usize = 5;
const SENDERS: usize = 10;
const COMMANDS: usize = 1_000;
const KILLS: usize = 4;
const PAUSE: Duration = Duration::from_millis(20);

fn weft(dir: &Path, line: &str) -> Ended {
    run(dir, &Vec::from_iter(line.split(' ')))
}

fn text(text: &str) -> Vec<u8> {
    [&[0, u8::try_from(text.len()).unwrap()], text.as_bytes()].concat()
}

/// Takes commands with QoS 1 in a persistent session, and drops the link at each 23rd value.
fn serve_once(port: u16, (name, token): (&str, &str), arrived: &mut Vec<usize>) -> io::Result<()> {
    let mut link = TcpStream::connect(("127.0.0.1", port))?;
    link.set_nodelay(true)?;
    let connect = [text("MQTT"), vec![4, 0xc0, 0, 0], text("c"), text(name), text(token)].concat();
    link.write_all(&[&[0x10, u8::try_from(connect.len()).unwrap()], &connect[..]].concat())?;
    link.write_all(&[0x82, 8, 0, 1, 0, 3, b's', b'e', b't', 1])?;
    loop {
        let mut head = [0; 2];
        link.read_exact(&mut head)?;
        let mut body = vec![0; head[1].into()];
        link.read_exact(&mut body)?;
        if head[0] >> 4 == 3 {
            // A resumed session has QoS 0 until it subscribes again.
            let (id, value) = body[5..].split_at((head[0] & 2).into());
            let value: usize = str::from_utf8(value).unwrap().parse().unwrap();
            arrived.push(value);
            if value.is_multiple_of(23) {
                return Ok(());
            }
            if !id.is_empty() {
                link.write_all(&[&[0x40, 2], id].concat())?;
            }
        }
    }
}

/// Sends the command `value` until it has a result, and each fifth one again after that.
fn send(address: &str, token: &str, value: usize) -> String {
    let path = format!("/commands/d{}/set", value % DEVICES);
    let body = format!(r#"{{"value":{value},"id":"{value}","expires":"3s"}}"#);
    let post = || {
        let answer = http(address, "POST", &path, token, &body).filter(|it| it.0 != 429);
        answer.and_then(|it| serde_json::from_str::<Value>(&it.1).ok()).ok_or("no report")
    };
    let attempt = || {
        let report = WAIT.every_ms(20).retry(post).unwrap();
        report["result"].as_str().unwrap_or_else(|| panic!("{report}")).to_owned()
    };
    let first = attempt();
    if value.is_multiple_of(5) {
        // A kill can lose the stored result.
        let again = attempt();
        assert!(again == first || again == "open", "{first}, then {again}");
    }
    first
}

/// Claims the devices, and returns their tokens.
fn set_up(dir: &Path, node: &str) -> Vec<String> {
    let owner = format!("--json --devices devices.toml --key weft-dev/demo0.key --node {node}");
    let add = |number| {
        let added = json(&weft(dir, &format!("device new d{number} --claim {owner}")).ok());
        let define = format!("command define d{number} set --topic set --range 0..{COMMANDS}");
        weft(dir, &format!("{define} --devices devices.toml")).ok();
        added["token"].as_str().unwrap().to_owned()
    };
    (0..DEVICES).map(add).collect()
}

#[test]
#[ignore = "slow"]
fn slow_no_command_arrives_twice_and_each_one_that_arrived_has_a_proved_receipt() {
    let (dev, port) = (Dev::start(), base_port());
    let (dir, node) = (dev.dir.path(), &dev.url);
    let address = format!("127.0.0.1:{}", port + 1);
    let flags = format!(
        "--json --node {node} --devices devices.toml --set mqtt.listen=127.0.0.1:{port} \
         --set http.listen={address}"
    );
    let start = || Gateway::start(dir, &flags).process;
    let (mut gateway, tokens) = (Some(start()), set_up(dir, node));
    let at = format!("--json --devices devices.toml --node {node}");
    let guest = weft(dir, "address --key weft-dev/demo1.key").ok();
    let grant = format!("grant create --all --command set --to {} {at}", guest.trim());
    let grant = json(&weft(dir, &format!("{grant} --key weft-dev/demo0.key")).ok());
    let token = format!("command token {} {at}", grant["grant"].as_str().unwrap());
    let token = json(&weft(dir, &format!("{token} --key weft-dev/demo1.key")).ok());

    let (results, arrived) =
        storm((port, &address), &tokens, token["token"].as_str().unwrap(), |is_last| {
            gateway.take().unwrap().kill();
            gateway = (!is_last).then(start);
        });
    let distinct = BTreeSet::from_iter(arrived.iter().copied());
    assert_eq!(distinct.len(), arrived.len(), "a command arrived twice");
    assert!(distinct.len() > COMMANDS / 2, "{results:?}");
    for (value, result) in &results {
        let may_arrive = ["sent", "acknowledged", "open"].contains(&result.as_str());
        assert!(
            may_arrive || (result == "expired" && !distinct.contains(value)),
            "{value}: {result}"
        );
        assert!(result != "acknowledged" || distinct.contains(value), "{value}");
    }
    let _gateway = start();
    assert!(distinct.is_subset(&proved(dir, &at)));
}

/// Returns the result of each command, and the values that arrived. `kill` restarts the gateway.
fn storm(
    (port, address): (u16, &str),
    devices: &[String],
    token: &str,
    mut kill: impl FnMut(bool),
) -> (BTreeMap<usize, String>, Vec<usize>) {
    let (next, is_over) = (&AtomicUsize::new(0), &AtomicBool::new(false));
    thread::scope(|scope| {
        let device = |(number, token): (usize, &String)| {
            let (name, token) = (format!("d{number}"), token.clone());
            scope.spawn(move || {
                let mut arrived = Vec::new();
                while !is_over.load(Relaxed) {
                    let _ = serve_once(port, (&name, &token), &mut arrived);
                    thread::sleep(PAUSE);
                }
                arrived
            })
        };
        let devices = Vec::from_iter(devices.iter().enumerate().map(device));
        let sender = || {
            let values = std::iter::repeat_with(|| next.fetch_add(1, Relaxed));
            let values = values.take_while(|value| *value < COMMANDS);
            Vec::from_iter(values.map(|value| (value, send(address, token, value))))
        };
        let senders = Vec::from_iter((0..SENDERS).map(|_| scope.spawn(sender)));
        for number in 1..=KILLS {
            while next.load(Relaxed) < number * COMMANDS / (KILLS + 1) && !senders[0].is_finished()
            {
                thread::sleep(PAUSE);
            }
            kill(false);
        }
        let results = Vec::from_iter(senders.into_iter().map(|sender| sender.join()));
        is_over.store(true, Relaxed);
        kill(true);
        let arrived = devices.into_iter().flat_map(|device| device.join().unwrap());
        (results.into_iter().flat_map(Result::unwrap).collect(), arrived.collect())
    })
}

/// Returns the values in the logs, once all of them are proved.
fn proved(dir: &Path, at: &str) -> BTreeSet<usize> {
    let mut values = BTreeSet::new();
    for number in 0..DEVICES {
        let line = format!("command log d{number} {at} --key weft-dev/demo0.key");
        let rows = WAIT.every_ms(200).retry(|| {
            let log = weft(dir, &line).ok();
            let mut rows = Vec::from_iter(log.lines().map(json));
            if rows.pop().unwrap()["unproved"] == 0 { Ok(rows) } else { Err(log) }
        });
        for row in rows.unwrap() {
            values.insert(row["value"].as_str().unwrap().parse::<usize>().unwrap());
        }
    }
    let other = format!("command log d0 {at} --key weft-dev/demo0.key --gateway-account d1");
    weft(dir, &other).fails(6, &["hides its log"]);
    values
}
