//! Trips with a second sensor in their stream, whose gateway loses its node at each stage.

use std::{
    fs, io,
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use proptest::{prelude::*, strategy::ValueTree as _, test_runner::TestRunner};
use serde_json::Value;
use weft_api::machine_time;
use weft_testing::WAIT;

use super::Shipment;
use crate::support::{Gateway, Nodes, Process, http, json};

const TERMS: &str = "cold-chain --min 0 --max 4 --pay 5000 --arrival-by 3d";
const BUYER: &str = "--key net/demo1.key";
const SELLER: &str = "--key net/demo2.key";

/// Proposal, acceptance and loading.
const STAGES: usize = 3;

/// A TCP link to the node. Without its list of connections, the link is cut.
#[derive(Clone)]
struct Link(Arc<Mutex<Option<Vec<TcpStream>>>>);

impl Link {
    fn open(node: &str) -> (Self, String) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let link = Self(Arc::new(Mutex::new(Some(Vec::new()))));
        let (shared, node) = (link.clone(), node.trim_start_matches("http://").to_owned());
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let Some(open) = &mut *shared.0.lock().unwrap() else { continue };
                let Ok(far) = TcpStream::connect(&node) else { return };
                for (from, to) in [(&near, &far), (&far, &near)] {
                    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    to.set_nodelay(true).unwrap();
                    thread::spawn(move || io::copy(&mut from, &mut to));
                }
                open.extend([near, far]);
            }
        });
        (link, url)
    }

    fn cut(&self) {
        for socket in self.0.lock().unwrap().take().unwrap() {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    fn mend(&self) {
        *self.0.lock().unwrap() = Some(Vec::new());
    }
}

/// A gateway behind a link, with the claimed device `van` of the seller.
struct Site {
    shipment: Shipment,
    url: String,
    token: String,
    gateway: Option<(Process, String)>,
}

/// One agreement on the sensor `fridge` in a stream of its own.
struct Trip {
    stream: String,
    sensor: String,
    tag: &'static str,
    id: String,
    stage: usize,
    /// The lines of the agreed sensor since the loading, for `weft agree try`.
    log: String,
    values: Vec<String>,
}

impl Trip {
    fn new(stream: &str, sensor: &str) -> Self {
        let (stream, sensor, id, log) =
            (stream.into(), sensor.into(), String::new(), String::new());
        Self { stream, sensor, tag: "", id, stage: 0, log, values: Vec::new() }
    }
}

impl Site {
    fn restart(&mut self) {
        self.gateway.take().map(|(process, _)| process.kill());
        let dir = self.shipment.nodes.dir();
        let mut command = Gateway::command(dir, "--json");
        command.env("WEFT_NODE", &self.url);
        self.gateway = Some(Gateway::spawn(dir, command).with_http());
    }

    fn post(&self, trip: &Trip, sensor: &str, value: &str) {
        let (path, address) = (format!("/up/{}", trip.stream), &self.gateway.as_ref().unwrap().1);
        let payload = format!(r#"{{"sensor_id":"{sensor}","temp":{value},"lat":52.5}}"#);
        WAIT.until(|| http(address, "POST", &path, &self.token, &payload).unwrap().0 == 201);
    }

    fn field(&self, line: &str, field: &str) -> Value {
        self.shipment.lines(&format!("{line} --json")).remove(0)[field].take()
    }

    /// Sends a value of the agreed sensor, and one of the office that would end each trip.
    fn measure(&self, trip: &mut Trip, value: &str) {
        self.post(trip, &trip.sensor, value);
        self.post(trip, "office", "21.7");
        if trip.stage == STAGES {
            trip.log += &format!("{},{value}\n", machine_time().as_millis());
            trip.values.push(value.to_owned());
        }
    }

    /// Takes the next stage. A value before the loading would end the trip too.
    fn advance(&self, trip: &mut Trip) {
        let Trip { stream, tag, id, .. } = &*trip;
        let seller = self.shipment.address("net/demo2.key");
        let run = |line: String| self.shipment.run(&line).ok();
        match trip.stage {
            0 => {
                let source = format!("--sensor {stream} --field temp {tag} --start-at-loading");
                let line = format!("agree new {TERMS} --to {seller} {source} {BUYER}");
                trip.id = self.field(&line, "agreement").as_str().unwrap().to_owned();
            }
            1 => drop(run(format!("agree accept {id} --yes {SELLER}"))),
            _ => {
                self.await_ledger_time();
                run(format!("agree say {id} loaded {SELLER}"));
            }
        }
        trip.stage += 1;
        self.measure(trip, if trip.stage == STAGES { "3.1" } else { "17.5" });
    }

    fn get(&self, path: &str) -> Value {
        let node = self.shipment.nodes.url(0).replace("http://", "");
        json(&http(&node, "GET", path, "", "").unwrap().1)
    }

    /// A statement has the time of its commit, which can be behind the clock of the gateway.
    fn await_ledger_time(&self) {
        let now = Some(machine_time().as_millis());
        WAIT.until(|| self.get("/v1/network")["last_commit"]["time"].as_u64() > now);
    }

    fn texts(&self, stream: &str) -> Vec<String> {
        let lines = self.shipment.run(&format!("read {stream} --last 99 --json")).out;
        lines.lines().map(|line| json(line)["text"].as_str().unwrap().to_owned()).collect()
    }

    /// The values of the source that are public.
    fn published(&self, trip: &Trip) -> Vec<String> {
        let source = &self.field(&format!("agree show {}", trip.id), "sources")[0];
        let stream = source["stream"].as_str().unwrap().bytes().map(|it| format!("%{it:02X}"));
        let path = format!("/v1/readings?last=99&stream={}", String::from_iter(stream));
        let page = self.get(&path);
        let readings = page["readings"].as_array().unwrap().iter();
        readings.map(|one| one["text"].as_str().unwrap().to_owned()).collect()
    }

    fn tried_result(&self, trip: &Trip) -> Value {
        fs::write(self.shipment.nodes.dir().join("log.csv"), format!("time,temp\n{}", trip.log))
            .unwrap();
        let mut command =
            self.shipment.command(&format!("agree try {TERMS} --readings log.csv --json"));
        let lines = crate::support::ended(command.args(["--say", "buyer arrived"])).ok();
        json(lines.lines().last().unwrap())["result"]["text"].take()
    }
}

#[test]
#[ignore = "long"]
fn a_trip_ends_as_its_trial_whatever_stage_an_outage_covers() {
    let shipment = Shipment { nodes: Nodes::start_all(1), id: String::new() };
    shipment.run("key new weft-gateway.key").ok();
    let device = shipment.lines(&format!("device new van --claim {SELLER} --json")).remove(0);
    let (link, url) = Link::open(&shipment.nodes.url(0));
    let token = device["token"].as_str().unwrap().to_owned();
    let mut site = Site { shipment, url, token, gateway: None };
    site.restart();
    // The long name needs a selector.
    let sensors = ["fridge".to_owned(), "fridge-".repeat(8)];
    let trip = |index: usize| Trip::new(&format!("van/air-{index}"), &sensors[index % 2]);
    let mut trips = Vec::from_iter((0..=STAGES).map(trip));
    for (stage, trip) in trips.iter_mut().enumerate() {
        site.post(trip, &trip.sensor, "2.5");
        WAIT.until(|| !site.texts(&trip.stream).is_empty());
        (0..stage).for_each(|_| site.advance(trip));
    }

    // One of each pair of trips gets warm, at its last reading.
    let tenths = prop::collection::vec(prop::collection::vec(0..=40_u8, 0..4), trips.len());
    let (tenths, warm) =
        (tenths, 0..2_usize).new_tree(&mut TestRunner::default()).unwrap().current();
    link.cut();
    for (index, (trip, tenths)) in trips.iter_mut().zip(tenths).enumerate() {
        (trip.stage..STAGES).for_each(|_| site.advance(trip));
        for value in tenths.into_iter().chain((index / 2 == warm).then_some(142)) {
            site.measure(trip, &(f64::from(value) / 10.0).to_string());
        }
    }
    site.restart();
    link.mend();
    for trip in &trips {
        WAIT.until(|| site.published(trip).len() >= trip.values.len());
    }

    // The gateway misses the arrival, and must not publish the later values.
    link.cut();
    for trip in &trips {
        site.shipment.run(&format!("agree say {} arrived {SELLER}", trip.id));
        site.post(trip, &trip.sensor, "44.4");
    }
    link.mend();
    for trip in &trips {
        WAIT.until(|| site.texts(&trip.stream).last().is_some_and(|last| last.contains("44.4")));
        site.post(trip, "office", "55.5");
        WAIT.until(|| site.texts(&trip.stream).last().is_some_and(|last| last.contains("55.5")));
        site.shipment.run(&format!("agree say {} confirm {BUYER}", trip.id));
        assert_eq!(site.published(trip), trip.values, "{}", trip.stream);
        let result = site.field(&format!("agree show {}", trip.id), "result")["text"].take();
        assert_eq!(result, site.tried_result(trip), "{}", trip.stream);
    }
    follow_each_other(&site, &link);
}

/// One trip ends and the next one takes its stream, while the gateway reports to the first.
fn follow_each_other(site: &Site, link: &Link) {
    let [mut first, mut second] = [0, 1].map(|_| Trip::new("van/next", "fridge"));
    site.post(&first, "fridge", "2.5");
    WAIT.until(|| !site.texts(&first.stream).is_empty());
    first.tag = "--tag sensor_id=fridge";
    second.tag = first.tag;
    (0..STAGES).for_each(|_| site.advance(&mut first));
    WAIT.until(|| site.published(&first) == ["3.1"]);
    link.cut();
    site.shipment.run(&format!("agree say {} arrived {BUYER}", first.id)).ok();
    (0..STAGES).for_each(|_| site.advance(&mut second));
    site.measure(&mut second, "14.2");
    link.mend();
    WAIT.until(|| site.field(&format!("agree show {}", second.id), "result")["text"] == "violated");
    assert_eq!(site.published(&second), ["3.1", "3.1", "14.2"]);
}
