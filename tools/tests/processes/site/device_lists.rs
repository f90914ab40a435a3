//! `weft device import` adds a whole list or nothing, and a repeat continues it.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt as _};

use super::{access::log_in, *};

fn write_list(user: &TestSite, file: &str, text: &str) {
    fs::write(user.home.path().join(file), text).unwrap();
}

fn numbered(count: usize) -> String {
    String::from_iter((0..count).map(|number| format!("probe-{number}\n")))
}

fn tokens(user: &TestSite, file: &str) -> BTreeMap<String, Sensor> {
    let path = user.home.path().join(file);
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let sensor = |line: &str| {
        let (name, token) = line.split_once(',').unwrap();
        (name.to_owned(), Sensor { name: name.to_owned(), token: token.to_owned() })
    };
    fs::read_to_string(path).unwrap().lines().skip(1).map(sensor).collect()
}

fn listed(site: &TestSite) -> Vec<Value> {
    site.run("device list --json").ok().lines().map(json).collect()
}

#[test]
fn a_list_is_checked_as_a_whole_and_can_be_repeated() {
    let site = TestSite::start("");
    site.add_sensor("hall");
    let reader = site.value("token new grafana --all");
    let operator = log_in(&site, "fitter", "operator");

    write_list(&operator, "a.csv", "name\ngood\nno good\nhall\ngood\n");
    let errors = ["line 3: \"no good\"", "line 4: hall", "line 5: good is also in line 2"];
    operator.run("device import a.csv").fails(2, &errors);
    write_list(&operator, "a.csv", &format!("name\n{}", numbered(15_000)));
    operator.run("device import a.csv").fails(4, &["half of the site's money"]);
    write_list(&operator, "a.csv", "\u{feff}Name;Shown name\r\ncold-1;Küche\r\ncold-2;\r\n");
    operator.run("device import a.csv --public").fails(4, &["owner is needed"]);
    operator.run("device import a.csv --inherit").fails(4, &["only an owner"]);
    operator.run("device import a.csv --tokens a.csv").fails(2, &["no token file"]);
    assert_eq!(operator.value("device import a.csv --dry-run")["new"], 2);
    assert!(listed(&site).len() == 1 && !operator.home.path().join("a-tokens.csv").exists());

    let added = operator.run("device import a.csv");
    assert!(added.err.contains("left out of the reader token grafana"), "{added:?}");
    let first = tokens(&operator, "a-tokens.csv");
    site.publish(&first["cold-1"], "4.125");
    site.await_output("read cold-1/temp", "4.125");
    assert_eq!(listed(&site)[0]["shown_name"], "Küche");
    let entries = site.run("journal cold-2 --json").ok();
    assert_eq!(Vec::from_iter(entries.lines().map(|line| json(line)["by"].take())), ["fitter"]);

    // The owner extends the list, and the earlier tokens stay.
    let file = operator.home.path().join("a-tokens.csv");
    write_list(&site, "b.csv", "name\ncold-1\ncold-3\n");
    let again = site.value(&format!("device import b.csv --inherit --tokens {}", file.display()));
    assert_eq!([&again["added"], &again["present"]], [1, 1]);
    assert!(site.run("journal cold-3").ok().contains("rights extended"));
    let all = tokens(&operator, "a-tokens.csv");
    assert!(all.len() == 3 && all["cold-2"].token == first["cold-2"].token);
    site.flush();
    let series =
        site.http("GET", "/v1/series?stream=cold-1/temp", reader["token"].as_str().unwrap(), "");
    assert!(series.unwrap().1.contains("4.125"));
    // The search of locks finds the one issuer with counts among the devices.
    let locks = site.value("balance")["locked"].to_string();
    assert!(locks.contains("cold-1/temp"), "{locks}");

    site.run("device remove cold-2").ok();
    operator.run("device import a.csv").fails(2, &["line 3: cold-2: a removed device"]);
}

#[test]
#[ignore = "long"]
fn a_repeat_after_a_kill_claims_each_device_once() {
    const COUNT: usize = 40;
    let mut site = TestSite::start("");
    write_list(&site, "a.csv", &format!("name\n{}", numbered(COUNT)));
    let command = Process::start(site.home.path(), "import", &["device", "import", "a.csv"]);
    // The second group is signed when the node has the first one.
    let open = site.folder().join("open-claims.toml");
    let start = Instant::now();
    while !fs::read_to_string(&open).unwrap_or_default().contains("probe-20") {
        assert!(start.elapsed() < DEADLINE);
        sleep(Duration::from_millis(5));
    }
    site.kill();
    drop(command);
    let before = tokens(&site, "a-tokens.csv");
    site.up("");
    assert_eq!(site.value("device import a.csv")["added"], COUNT);
    // The list also has each device that the owner has only on the ledger.
    let devices = listed(&site);
    assert!(devices.len() == COUNT && devices.iter().all(|it| it["state"] == "claimed"));
    before.values().for_each(|sensor| site.publish(sensor, "1"));
}
