//! Private readings in time: a Grant with a start, an erasure from another host, and a retention.

use std::path::Path;

use super::*;

const HOUR_S: u64 = 3_600;

struct Site {
    dev: Dev,
    /// HTTP address of the gateway.
    address: String,
    token: String,
    /// Time of hour 0, two days ago, in seconds.
    start: u64,
}

impl Site {
    fn start_gateway(&self, batch_wait_ms: u32) -> Process {
        let flags = format!(
            "--node {} --set http.listen={} --set queue.batch_wait_ms={batch_wait_ms}",
            self.dev.url, self.address
        );
        Gateway::start(self.dev.dir.path(), &flags).process
    }

    fn time(&self, hour: u64) -> u64 {
        self.start + hour * HOUR_S
    }

    fn send(&self, hour: u64) {
        let pack = format!(r#"[{{"n":"a","vs":"secret-{hour}-end","t":{}}}]"#, self.time(hour));
        assert_eq!(http(&self.address, "POST", "/up/lab/co2", &self.token, &pack).unwrap().0, 201);
    }

    /// Returns the hours of the readings that a command prints, and its notes.
    fn read(&self, line: &str) -> (Vec<u64>, String) {
        let Ended { out, err, .. } = self.dev.run(line);
        let hour = |line: &str| line.split("secret-").nth(1)?.split('-').next()?.parse().ok();
        (out.lines().filter_map(hour).collect(), err)
    }

    fn is_in_files(&self, hour: u64) -> bool {
        is_in_files(&self.dev.path("weft-gateway"), &format!("secret-{hour}-end"))
    }
}

fn is_in_files(dir: &Path, text: &str) -> bool {
    fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path()).any(|path| {
        if path.is_dir() {
            return is_in_files(&path, text);
        }
        // The records of the test lie before the preallocated end of a journal.
        let bytes = fs::read(path).unwrap_or_default();
        bytes.windows(text.len()).take(1 << 20).any(|window| window == text.as_bytes())
    })
}

#[test]
#[ignore = "long"]
fn a_grant_has_a_start_and_the_owner_erases_and_expires_readings() {
    let (dev, address) = (Dev::start(), format!("127.0.0.1:{}", base_port()));
    let new = "device new lab --batch --private --devices devices.toml --json";
    let new = json(&dev.local(&format!("{new} --listen {address}")).ok());
    let token = new["token"].as_str().unwrap().to_owned();
    let start = weft_api::machine_time().as_millis() / 1_000 - 48 * HOUR_S;
    let site = Site { dev, address, token, start };
    // All five readings wait in the queue, and so share a chunk.
    let gateway = site.start_gateway(60_000);
    site.dev.run(&format!("device claim lab --plain {ANN}")).ok();
    (0..5).for_each(|hour| site.send(hour));
    gateway.kill();
    let gateway = site.start_gateway(200);
    let own = format!("grant read lab/co2 {ANN}");
    WAIT.until(|| site.read(&own).0.len() == 5);
    site.send(40);
    WAIT.until(|| site.read(&own).0.len() == 6);
    share_later_readings(&site);
    let gateway = erase(&site, gateway, &own);

    let dev = &site.dev;
    dev.local("device retention lab 5min --yes").fails(2, &["below 1 hour"]);
    dev.local("device retention lab 84m --yes").fails(2, &["minutes or months"]);
    dev.local("device retention lab 1d").fails(2, &["not confirmed"]);
    let shown = dev.local("device retention lab 1d --yes").ok();
    assert!(
        shown.contains("retention  1d") && shown.contains("erased     lab/co2 from"),
        "{shown}"
    );
    WAIT.until(|| site.read(&own).0 == [40, 41]);
    assert!(site.read(&own).1.contains("erased readings of lab/co2 before"));
    assert!(dev.local("device retention lab forever").ok().contains("retention  forever"));
    gateway.kill();
}

fn share_later_readings(site: &Site) {
    let (dev, since) = (&site.dev, site.time(3));
    let [bob, acme] = [BOB, ACME].map(|key| dev.address(key));
    let create = format!("grant create lab --read lab/* --to {bob} --delegate {ANN}");
    let grant = dev.field(&format!("{create} --since {since}"), "grant");
    assert_eq!(dev.lines(&format!("grant list {BOB}"))[0]["since"], since * 1_000);
    assert!(dev.run(&format!("grant list {BOB}")).ok().contains("read lab/* since 20"));
    let (hours, notes) = site.read(&format!("read lab/co2 --since 7d {BOB}"));
    assert!(hours == [3, 4, 40] && notes.contains("not proved"), "{hours:?} {notes}");

    let derive = format!("grant create lab --read lab/co2 --to {acme} --parent {grant} {BOB}");
    dev.run(&derive).fails(2, &["start of its parent", "--since all"]);
    let derived = dev.field(&format!("{derive} --since all"), "grant");
    assert_eq!(site.read(&format!("grant read lab/co2 --grant {derived} {ACME}")).0, [3, 4, 40]);

    // The start of a repeat is later, and yet its id finds the first Grant.
    let once = || dev.field(&format!("{create} --once later"), "grant");
    let later = once();
    assert_eq!(once(), later);
    let listed = dev.lines(&format!("grant list {BOB}"));
    let start = listed.iter().find(|one| one["id"] == later).unwrap()["since"].as_u64().unwrap();
    assert!(start > site.time(47) * 1_000, "{start}");

    assert!(dev.run(&format!("{create} --since all")).err.contains("opens all history"));
    assert_eq!(site.read(&format!("read lab/co2 --since 7d {BOB}")).0, [0, 1, 2, 3, 4, 40]);
}

fn erase(site: &Site, gateway: Process, own: &str) -> Process {
    let (dev, [since, until]) = (&site.dev, [1, 3].map(|hour| site.time(hour)));
    let token = fs::read_to_string(dev.path("operator.token")).unwrap();
    let remote = format!("--devices http://{} --operator-token {}", site.address, token.trim());
    let erase = format!("device erase lab/co2 --since {since} {remote} --until");
    dev.local(&format!("{erase} {until}")).fails(2, &["not confirmed"]);
    dev.local(&format!("{erase} {since} --yes")).fails(2, &["empty"]);
    dev.local(&format!("{erase} {} --yes", site.time(50))).fails(2, &["future"]);
    dev.local(&format!("{erase} 6m --yes")).fails(2, &["minutes or months"]);
    for pattern in ["lab/", "lab/*", "lab/#", "lab/+", "lab/+/co2", "lab/*/co2"] {
        dev.local(&format!("device erase {pattern} --until now --yes")).fails(2, &["wildcard"]);
    }
    let mixed = r#"{"keep_ms":3600000,"reset_claim":true}"#;
    let refused = http(&site.address, "PATCH", "/admin/devices/lab", token.trim(), mixed);
    assert_eq!(refused.unwrap().0, 400);
    assert!(site.read(own).0.len() == 6 && site.is_in_files(1));
    dev.local(&format!("{erase} {until} --yes")).ok();
    for line in ["read lab/co2 --since 7d", "export lab/co2 --since 7d", "grant read lab/co2"] {
        let (hours, notes) = site.read(&format!("{line} {ANN}"));
        assert_eq!(hours, [0, 3, 4, 40], "{line}");
        assert!(notes.contains("erased readings of lab/co2 from"), "{line}: {notes}");
    }
    assert!(!site.read(&format!("read lab/co2 --since 1d {ANN}")).1.contains("erased"));
    gateway.kill();
    let gateway = site.start_gateway(200);
    WAIT.until(|| !site.is_in_files(1));
    // The span stays erased for a late reading.
    site.send(2);
    site.send(41);
    WAIT.until(|| site.read(own).0 == [0, 3, 4, 40, 41]);
    gateway
}
