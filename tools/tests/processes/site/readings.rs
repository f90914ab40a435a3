//! The owner of a site reads private readings at once, proves them, and logs in from elsewhere.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use super::*;

/// Sends a CONNECT of MQTT 3.1.1 without a password, and waits until the site closes the link.
fn fail_mqtt_login(site: &TestSite, user: &str) {
    let length = u8::try_from(user.len()).unwrap();
    let mut packet = vec![0x10, 15 + length];
    packet.extend(b"\x00\x04MQTT\x04\x82\x00\x3c\x00\x01c");
    packet.extend([0, length]);
    packet.extend(user.bytes());
    let mut link = TcpStream::connect(("127.0.0.1", site.port + 2)).unwrap();
    link.set_read_timeout(Some(DEADLINE)).unwrap();
    link.write_all(&packet).unwrap();
    let mut answer = Vec::new();
    link.read_to_end(&mut answer).unwrap();
    assert_eq!(answer, [0x20, 2, 0, 4]);
}

#[test]
fn a_private_reading_is_live_at_once_then_proved_in_a_shared_bundle_and_counted() {
    let mut site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    let fridge = site.add_sensor("fridge");
    site.publish(&freezer, "-18.5");
    site.publish(&freezer, "-18.25");
    site.publish(&fridge, "4");

    fail_mqtt_login(&site, &freezer.token);
    let log = || site.process.as_ref().unwrap().errors();
    let start = Instant::now();
    while !log().contains("the token is in the user name") {
        assert!(start.elapsed() < DEADLINE, "{}", log());
        sleep(Duration::from_millis(50));
    }
    assert!(!log().contains(&freezer.token));

    let live = site.run("read freezer/temp --since 1h").ok();
    assert_eq!(live.matches("(not proved yet)").count(), 2, "{live}");
    let streams = site.run("streams").ok();
    assert!(streams.contains("-18.25") && !streams.contains("weft-gateway"), "{streams}");
    assert_eq!(site.value("read freezer/temp --live")["proved"], false);
    site.run("read freezer/temp --json").fails(5, &["not proved yet", "--live"]);

    // The proof sends what waits, and the count has begun before the first batch.
    assert_eq!(site.value("proof freezer/temp --out freezer.range")["count"], 2);
    let genesis = site.folder().join("genesis.toml");
    site.run("verify freezer.range").ok();
    site.run(&format!("verify freezer.range --committee {}", genesis.display())).ok();
    assert_eq!(last_words(&site.run("read freezer/temp --since 1h").ok()), ["-18.5", "-18.25"]);
    let commit = |stream: &str| site.value(&format!("read {stream}"))["commit"].clone();
    let sequence = |stream: &str| site.value(&format!("read {stream}"))["sequence"].clone();
    assert_eq!(commit("freezer/temp"), commit("fridge/temp"));
    assert_eq!(sequence("freezer/temp"), sequence("fridge/temp"));

    // An export and a list of series also send what waits.
    site.publish(&site.add_sensor("cellar"), "11.5");
    assert_eq!(site.run("export cellar/temp --columns temp").ok(), "temp\n11.5\n");
    site.publish(&freezer, "-17.75");
    assert!(site.run("streams --series").ok().contains("-17.75"));

    let table = |query: &str| {
        let path = format!("/v1/readings.csv?stream=cellar/{query}");
        site.http("GET", &path, &site.login(), "").unwrap()
    };
    assert_eq!(table("temp").1, site.run("export cellar/temp").ok());
    assert_eq!(table("*&since=1h&columns=stream,temp").1, "stream,temp\ncellar/temp,11.5\n");
    assert_eq!(table("temp&last=1&columns=temp").1, "temp\n11.5\n");
    assert_eq!(table("temp&order=desc&every=60000&columns=temp").1, "temp\n11.5\n");
    assert_eq!(table("temp&order=newest").0, 400);

    // Another user needs one login, and gets no account of its own.
    let laptop = TestSite::stopped();
    // An empty name can come from a variable that is not set.
    for flag in ["--new laptop", "--browser cleaner", "--new="] {
        site.run(&format!("login {flag}")).fails(2, &["--role viewer", "--role owner"]);
    }
    let code = site.run("login --new laptop --role owner").ok();
    laptop.run(&format!("login {code}")).ok();
    TestSite::stopped().run(&format!("login {code}")).fails(4, &["was used"]);
    assert_eq!(laptop.run("address").ok(), site.run("address").ok());
    assert_eq!(laptop.value("read fridge/temp")["text"], "4");
    laptop.run("count start fridge/door").ok();
    laptop.run("device off fridge").ok();
    site.run("login --end laptop").ok();
    laptop.run("read fridge/temp").fails(4, &["login has ended"]);

    let at_node = format!("device new other --node http://127.0.0.1:{}", site.port);
    site.run(&at_node).fails(2, &["is not selected", "--devices"]);
    site.kill();
    site.run(&at_node).fails(2, &["is not selected"]);
    check_stopped(&site);
    for command in ["share", "status"] {
        laptop.run(command).fails(3, &["`weft login` again", "is in use: see `weft context list`"]);
    }
    for home in [&site.home, &laptop.home] {
        assert!(!home.path().join(".config/weft/key").exists());
        assert!(!home.path().join("devices.toml").exists());
    }

    // A moved site needs its folder once.
    weft_durable::rename(&site.folder(), &site.home.path().join("moved")).unwrap();
    site.up("--dir moved");
    site.kill();
    site.up("");
    assert!(site.run("device list").ok().contains("freezer"));
    let file = backup::back_up(&site);
    site.run(&format!("restore {file} --replace")).fails(2, &["moved", "--to"]);
    assert!(!site.folder().exists());
    check_copies(site, &file);
}

fn check_stopped(site: &TestSite) {
    site.run("device new other").fails(3, &["does not run", "weft up"]);
    site.run("post a/b --data 1").fails(3, &["does not run"]);
    for action in [
        "list",
        "endpoint",
        "off fridge",
        "token fridge",
        "set fridge --public",
        "rename fridge cooler",
        "retention fridge",
        "replace fridge",
        "claim fridge --plain",
    ] {
        site.run(&format!("device {action}")).fails(3, &["does not run"]);
    }
}

/// `site` runs in the folder `moved`, and `backup` is its backup.
fn check_copies(mut site: TestSite, backup: &str) {
    let restored = site.run(&format!("restore {backup} --to copy"));
    assert!(restored.err.contains("moved has a copy of this site"), "{restored:?}");
    site.run("up --dir copy").fails(1, &["a copy of this site runs in", "moved"]);

    site.kill();
    for folder in ["moved", "copy"] {
        let folder = site.home.path().join(folder);
        weft_durable::rename(&folder, &folder.with_extension("gone")).unwrap();
    }
    for line in ["up", "up --name acme"] {
        site.run(line).fails(2, &["if you have moved", "/moved", "/copy", "for a new site, add"]);
    }
    assert!(!site.folder().exists());
    site.up(&format!("--dir {}", site.folder().display()));
}
