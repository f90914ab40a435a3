//! Two companies: a ticket, a share, what no disk gives away, and a standstill.

use super::*;

/// The value of a device that is never shared.
const SECRET: &str = "73311337.25";

#[test]
fn one_ticket_adds_a_partner_who_reads_only_the_shared_sensor() {
    let acme = TestSite::start("--name acme");
    let freezer = acme.add_sensor("freezer");
    let vault = acme.add_sensor("vault");
    acme.publish(&freezer, "-1");
    acme.publish(&vault, SECRET);
    let ticket = acme.value("invite carrier")["code"].as_str().unwrap().to_owned();
    let mut carrier = TestSite::start(&format!("--join {ticket}"));
    let third = TestSite::stopped();
    third.run(&format!("up --port {} --join {ticket}", third.port)).fails(4, &["was used"]);
    assert_eq!(carrier.value("balance")["balance"], "100000000");
    assert_eq!(carrier.value("invite")["name"], "acme");

    acme.run("share freezer --with nobody").fails(5, &["weft invite nobody"]);
    acme.run("share freezer --with carrier").ok();
    acme.publish(&freezer, "-18.5");
    acme.flush();
    let shared = carrier.await_output("read acme/freezer/temp --since 1h", "-18.5");
    assert_eq!(last_words(&shared), ["-18.5"]);
    assert!(!carrier.run("read acme/vault/temp").out.contains(SECRET));
    assert_eq!(carrier.value("share")["received"], true);

    let grant = carrier.value("share")["grants"][0].as_str().unwrap().to_owned();
    let partner = carrier.value(&format!("grant token {grant} --private *"));
    let partner = partner["token"].as_str().unwrap();
    let (_, shown) = acme.http("GET", "/v1/series?stream=*", partner, "").unwrap();
    assert!(shown.contains("-18.5") && !shown.contains(SECRET), "{shown}");
    assert!(has_text(&acme.folder(), SECRET));
    assert!(!has_text(carrier.home.path(), SECRET));
    check_equal_names(&acme, &freezer, &carrier);
    check_published_sensor(&acme, &freezer, &carrier);
    // The site checks each share that a partner follows every 2 s, which would add to the count.
    carrier.kill();
    check_requests_of_a_share(&acme);
    check_separate_grants(&acme);
}

/// A share neither widens nor ends a Grant with other rights, and takes no term from it.
fn check_separate_grants(acme: &TestSite) {
    acme.run("grant create vault --to carrier --read vault/door --since all").ok();
    acme.run("grant create vault --to carrier --command open").ok();
    assert!(acme.run("share vault").ok().contains("all readings of vault/door"));
    for end in ["--until 5d", ""] {
        let share = acme.value(&format!("share vault --with carrier {end}"));
        assert!(share["since"] != 0 && share["until"].is_u64(), "{share}");
        assert!(share["commands"].is_null(), "{share}");
    }
    assert_eq!(acme.value("share vault")["grants"].as_array().unwrap().len(), 3);
    assert_eq!(acme.value("token new panel --read vault/#")["read"][0], "vault/*");
}

/// The gateway issues the private readings, also while a sensor is the published signer.
fn check_published_sensor(acme: &TestSite, freezer: &Sensor, carrier: &TestSite) {
    acme.run("key new board.key").ok();
    let board = acme.run("address --key board.key").ok();
    acme.run(&format!("device name freezer --signed-by {board}")).ok();
    acme.run(&format!("send {board} 50000")).ok();
    // Straight to the node, because a site refuses a post below the name of a private device.
    let node = format!("--node http://127.0.0.1:{}", acme.port);
    acme.run(&format!("post freezer/temp --data 7.25 --public --key board.key {node}")).ok();
    acme.publish(freezer, "-16.5");
    acme.flush();
    for value in ["7.25", "-16.5"] {
        let shown = carrier.await_output("read acme/freezer/temp --since 1h", value);
        assert!(shown.contains("-18.5"), "{shown}");
    }
    acme.run("device name freezer").ok();
    // The sensor is an earlier signer now, and its reading does not vanish in silence.
    let read = || carrier.run("read acme/freezer/temp --since 1h");
    WAIT.every_ms(200).until(|| read().err.contains("an earlier signer"));
    let omitted = format!("read freezer/temp --since 1h --issuer {board}");
    assert!(carrier.run(&omitted).ok().contains("7.25"));
}

/// The count includes the proof of a waiting reading. The polls of the site can add to it, so the
/// lowest of several counts decides.
fn check_requests_of_a_share(site: &TestSite) {
    const REQUESTS_MAX: u64 = 12;
    let requests = || {
        let (_, metrics) = site.http("GET", "/metrics", &site.login(), "").unwrap();
        let counts = metrics.lines().filter(|line| {
            line.starts_with("weft_http_requests_total{") && !line.contains("/metrics")
        });
        counts.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum::<u64>()
    };
    let mut counts = Vec::new();
    for number in 0..12 {
        let sensor = site.add_sensor(&format!("door-{number}"));
        // The first reading starts the count of its stream.
        site.publish(&sensor, "1");
        site.flush();
        site.publish(&sensor, "2");
        let before = requests();
        site.run(&format!("share {} --with carrier", sensor.name)).ok();
        let count = requests() - before;
        if (1..=REQUESTS_MAX).contains(&count) {
            return;
        }
        counts.push(count);
    }
    panic!("requests of a share: {counts:?}");
}

/// The carrier gets a freezer too, beside the shared one of Acme.
fn check_equal_names(acme: &TestSite, freezer: &Sensor, carrier: &TestSite) {
    carrier.publish(&carrier.add_sensor("freezer"), "5");
    carrier.flush();
    assert!(carrier.run("streams acme/freezer/*").ok().contains("shared by acme"));
    let own = carrier.run("address").ok();
    assert!(!carrier.run(&format!("streams {}/freezer/*", own.trim())).ok().contains("shared"));

    let card = carrier.value("invite")["card"].take();
    let name = format!("{}/freezer/temp", card["owner"].as_str().unwrap());
    let tail = Process::start(carrier.home.path(), "tail", &["tail", &name, "--live"]);
    // The command does not say when it has begun to follow.
    std::thread::scope(|scope| {
        let shown = scope.spawn(move || tail.line_with("-17.5"));
        while !shown.is_finished() {
            acme.publish(freezer, "-17.5");
            acme.flush();
        }
    });

    let adopt = format!("device name freezer --signed-by {}", card["gateway"].as_str().unwrap());
    carrier.run(&adopt).fails(0, &["the gateway of acme"]);
}

#[test]
#[ignore = "long"]
fn a_joined_site_reads_its_own_sensor_while_the_only_validator_is_away() {
    let mut acme = TestSite::start("--name acme");
    let mut carrier = acme.add_partner("carrier", "--set gateway.queue.proof_interval=1s");
    let truck = carrier.add_sensor("truck");
    carrier.publish(&truck, "1");
    carrier.flush();
    acme.kill();

    let tail = Process::start(carrier.home.path(), "tail", &["tail", "truck/#", "--live"]);
    carrier.publish(&truck, "2");
    let start = Instant::now();
    while !carrier.run("read truck/temp").err.contains("stands still") {
        assert!(start.elapsed() < DEADLINE);
        sleep(Duration::from_secs(1));
    }
    carrier.publish(&truck, "3");
    assert_eq!(json(&tail.line_with(r#""text":"3""#))["proved"], false);
    // Also after a start without the network.
    carrier.kill();
    carrier.up("");
    carrier.publish(&truck, "4");
    assert_eq!(tail.json()["text"], "4");
    let out = carrier.run("read truck/temp --since 1h").ok();
    assert_eq!([out.lines().count(), out.matches("(not proved yet)").count()], [4, 3], "{out}");

    acme.up("--name apex");
    assert!(acme.process.as_ref().unwrap().errors().contains("this site was named acme"));
    let start = Instant::now();
    while last_words(&carrier.run("read truck/temp --since 1h").ok()) != ["1", "2", "3", "4"] {
        assert!(start.elapsed() < DEADLINE);
        sleep(Duration::from_millis(200));
    }
    assert_eq!(carrier.value("proof truck/temp --out truck.range")["count"], 4);
}
