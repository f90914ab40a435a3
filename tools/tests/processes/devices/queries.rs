//! Queries of private streams at the gateway, with the tokens of an owner and of a Grant holder.

use serde_json::json;

use super::*;

const HOUR_S: u64 = 3_600;

/// Readings of the backlog: enough for several segments of an outline.
const BACKLOG: u64 = 9_000;

/// The private devices with their owners.
const DEVICES: [(&str, &str); 3] = [("lab", ANN), ("yard", ANN), ("shed", ACME)];

struct Site {
    dev: Dev,
    /// HTTP address of the gateway.
    address: String,
    /// Time of hour 0, two days ago, in seconds.
    start: u64,
}

impl Site {
    fn time(&self, hour: u64) -> u64 {
        self.start + hour * HOUR_S
    }

    fn write(&self, device_token: &str, lines: &str) {
        let answer = http(&self.address, "POST", "/write?precision=s", device_token, lines);
        assert_eq!(answer.unwrap(), (204, String::new()));
    }

    /// Sends the hour as value, with a tag and a field that no other hour has.
    fn send(&self, device_token: &str, hour: u64) {
        let line = format!("air,room=r{hour} t={hour},f{hour}=1 {}", self.time(hour));
        self.write(device_token, &line);
    }

    fn token(&self, arguments: &str) -> String {
        self.dev.field(&format!("grant token {arguments}"), "token")
    }

    fn query(&self, token: &str, statement: &str) -> (u16, String) {
        http(&self.address, "POST", "/query?epoch=s", token, &format!("q={statement}")).unwrap()
    }

    /// Returns one column of all series of an answer.
    #[track_caller]
    fn column(&self, token: &str, statement: &str, column: usize) -> Value {
        let (status, answer) = self.query(token, statement);
        assert!(status == 200 && !answer.contains("\"error\""), "{status} {answer}");
        let series = json(&answer)["results"][0]["series"].as_array().cloned().unwrap_or_default();
        let rows = series.iter().flat_map(|series| series["values"].as_array().unwrap());
        rows.map(|row| row[column].clone()).collect()
    }

    fn hours(&self, token: &str) -> Value {
        self.column(token, r#"SELECT t FROM "lab/air""#, 1)
    }

    /// Checks that values, aggregates, tags and fields of `lab/air` are those of `hours`.
    #[track_caller]
    fn expect(&self, token: &str, hours: &[u64]) {
        let names = |prefix| Vec::from_iter(hours.iter().map(|hour| format!("{prefix}{hour}")));
        let rooms = self.column(token, r#"SHOW TAG VALUES FROM "lab/air" WITH KEY = room"#, 1);
        assert_eq!(rooms, json!(names("r")));
        let fields = self.column(token, r#"SHOW FIELD KEYS FROM "lab/air""#, 0);
        assert_eq!(fields, json!([names("f"), vec!["t".to_owned()]].concat()));
        assert_eq!(self.hours(token), json!(hours));
        let sum = self.column(token, r#"SELECT sum(t) FROM "lab/air""#, 1);
        assert_eq!(sum, json!([hours.iter().sum::<u64>()]));
        let page = json(&self.series(token, "stream=lab/a*&fields=t").1);
        let means = page["series"].as_array().unwrap().iter().map(|it| &it["intervals"][0]["mean"]);
        assert!(means.map(Value::as_f64).eq(hours.iter().map(|it| Some(*it as f64))), "{page}");
    }

    fn series(&self, token: &str, parameters: &str) -> (u16, String) {
        http(&self.address, "GET", &format!("/v1/series?{parameters}"), token, "").unwrap()
    }
}

#[test]
#[ignore = "long"]
fn a_query_token_opens_only_what_the_ledger_allows_and_leaves_receipts() {
    let (dev, address) = (Dev::start(), format!("127.0.0.1:{}", base_port()));
    let start = weft_api::machine_time().as_millis() / 1_000 - 48 * HOUR_S;
    let [lab, yard, shed] = DEVICES.map(|(name, _)| {
        let new = format!("device new {name} --batch --private --devices devices.toml");
        let new = json(&dev.local(&format!("{new} --listen {address} --json")).ok());
        new["token"].as_str().unwrap().to_owned()
    });
    let flags =
        format!("--node {} --set http.listen={address} --set queue.batch_wait_ms=100", dev.url);
    let gateway = Gateway::start(dev.dir.path(), &flags).process;
    for (name, owner) in DEVICES {
        dev.run(&format!("device claim {name} --plain {owner}")).ok();
    }
    let site = Site { dev, address, start };
    [3, 0, 2, 1].into_iter().for_each(|hour| site.send(&lab, hour));
    site.write(&lab, &format!("old,hidden=tag hidden_t=1 {start}"));
    site.write(&lab, "door,hidden=tag hidden_t=1");
    [&yard, &shed].into_iter().for_each(|device| site.write(device, "air,hidden=tag hidden_t=1"));
    for (device, owner) in DEVICES {
        WAIT.until(|| site.dev.run(&format!("grant token --private {device}/* {owner}")).code == 0);
    }
    let owner = site.token(&format!("--private lab/* {ANN}"));
    WAIT.until(|| {
        site.column(&owner, "SELECT count(*) FROM /lab/", 0).as_array().unwrap().len() == 3
    });
    WAIT.until(|| site.hours(&owner) == json!([0, 1, 2, 3]));
    site.expect(&owner, &[0, 1, 2, 3]);
    assert_eq!(site.query(&lab, "SHOW MEASUREMENTS").0, 401);
    isolate(&site);
    share(&site, &lab, &owner);
    read_backlog(&site, &yard);

    let replaced = site.token(&format!("--private lab/* --replace {ANN}"));
    assert_eq!(site.query(&owner, "SHOW MEASUREMENTS").0, 401);
    assert_eq!(site.hours(&replaced), json!([0, 1, 3, 4]));
    site.dev.local("key new next.key").ok();
    site.dev.run(&format!("rotate --to next.key {ANN}")).ok();
    assert_eq!(site.query(&replaced, "SHOW MEASUREMENTS").0, 401);
    gateway.kill();
}

fn isolate(site: &Site) {
    site.dev.run(&format!("grant token --private lab/* {BOB}")).fails(4, &["does not own"]);
    let streams = |arguments| site.column(&site.token(arguments), "SHOW MEASUREMENTS", 0);
    let one_device = format!("--private * --device lab {ANN}");
    let all_devices = format!("{one_device} --all-devices");
    assert_eq!(streams(&one_device), json!(["lab/air", "lab/door", "lab/old"]));
    assert_eq!(streams(&all_devices), json!(["lab/air", "lab/door", "lab/old", "yard/air"]));
    let all = site.token(&all_devices);
    WAIT.until(|| site.column(&all, r#"SELECT hidden_t FROM "yard/air""#, 1) == json!([1]));
    assert_eq!(site.column(&all, r#"SELECT * FROM "shed/air""#, 0), json!([]));

    let one_stream = site.token(&format!("--private lab/air {ANN}"));
    let statements = r#"SHOW MEASUREMENTS; SHOW SERIES; SHOW TAG KEYS; SHOW FIELD KEYS;
        SHOW TAG VALUES WITH KEY =~ /./; SELECT * FROM /./; SELECT * FROM "lab/door", "yard/air""#;
    let answer = site.query(&one_stream, statements).1 + &site.series(&one_stream, "stream=*").1;
    assert!(answer.contains("lab/air") && !answer.contains("error"), "{answer}");
    assert!(!["hidden", "door", "yard", "shed"].iter().any(|it| answer.contains(it)), "{answer}");
    assert_eq!(site.series(&one_stream, "stream=lab/door").0, 403);
    assert_eq!(site.series(&one_stream, "stream=lab/air&tag=room").0, 400);
}

fn share(site: &Site, lab: &str, owner: &str) {
    let (dev, bob) = (&site.dev, site.dev.address(BOB));
    let create = format!("grant create lab --read lab/* --to {bob} --since {}", site.time(2));
    let grant = dev.field(&format!("{create} {ANN}"), "grant");
    let reader = site.token(&format!("{grant} --private * --all-devices {BOB}"));
    assert_eq!(site.column(&reader, "SHOW MEASUREMENTS", 0), json!(["lab/air", "lab/door"]));
    site.expect(&reader, &[2, 3]);
    site.send(lab, 4);
    WAIT.until(|| site.hours(&reader) == json!([2, 3, 4]));

    let (since, until) = (site.time(2), site.time(3));
    let erase = format!("device erase lab/air --since {since} --until {until} --yes");
    dev.local(&format!("{erase} --devices devices.toml")).ok();
    site.expect(&reader, &[3, 4]);
    site.expect(owner, &[0, 1, 3, 4]);
    assert!(site.query(owner, r#"SELECT t FROM "lab/air""#).1.contains("the owner erased"));
    assert!(site.column(owner, "SHOW WARNINGS", 0).to_string().contains("the owner erased"));
    let erased = json!([{ "stream": "lab/air", "since": since * 1_000, "until": until * 1_000 }]);
    assert_eq!(json(&site.series(&reader, "stream=lab/air").1)["erased"], erased);

    // All queries of the reader, also those with new chunks, share one receipt.
    let mut receipts = dev.lines(&format!("grant receipts lab {ANN}"));
    assert!(receipts.iter().any(|it| it["grant"].is_null() && it["stream"] == "lab/door"));
    receipts.retain(|receipt| receipt["reader"] == bob);
    let [receipt] = &receipts[..] else { panic!("{receipts:?}") };
    assert!(receipt["grant"] == grant && receipt["stream"] == "lab/air", "{receipt}");
    assert_eq!(receipt["until"], receipt["time"].as_u64().unwrap() + 8 * HOUR_S * 1_000);

    dev.run(&format!("grant revoke {grant} {ANN}")).ok();
    let (status, answer) = site.query(&reader, "SHOW MEASUREMENTS");
    assert!(status == 403 && answer.contains("revoked"), "{status} {answer}");
    assert_eq!(site.series(&reader, "stream=lab/air").0, 403);
}

/// A backlog arrives newest first, and each range still has exactly its readings.
fn read_backlog(site: &Site, yard: &str) {
    let line = |second| format!("load w={second} {}\n", site.start + second);
    // In pieces, so that an unoptimised gateway on a busy machine answers each within the deadline.
    for piece in Vec::from_iter((0..BACKLOG).rev().map(line)).chunks(1_000) {
        site.write(yard, &piece.concat());
    }
    let token = site.token(&format!("--private yard/load {ANN}"));
    let select = |function: &str, since: u64, until: u64| {
        let [since, until] = [since, until].map(|second| site.start + second);
        let range = format!("time >= {since}s AND time < {until}s");
        site.column(&token, &format!(r#"SELECT {function}(w) FROM "yard/load" WHERE {range}"#), 1)
    };
    WAIT.until(|| select("count", 0, 1) == json!([1]));
    for (since, until) in [(0, BACKLOG), (700, 5_300), (BACKLOG - 1, BACKLOG)] {
        assert_eq!(select("sum", since, until), json!([(since..until).sum::<u64>()]));
        assert_eq!(select("last", since, until), json!([until - 1]));
    }
}
