//! Backups of a site, and their restore at another user: alone, and with a partner that is away.

use std::fs;

use super::*;

/// Writes a backup of `site`, and returns the path of the file.
pub(super) fn back_up(site: &TestSite) -> String {
    let file = site.home.path().join("site.backup").display().to_string();
    site.run(&format!("backup site {file} --unencrypted")).ok();
    file
}

/// Restores `file` for a new user, who has the ports of the stopped site `lost`.
pub(super) fn restore(file: &str, lost: &TestSite, note: &str) -> TestSite {
    let site = TestSite { port: lost.port, ..TestSite::stopped() };
    let Ended { err, .. } = site.run(&format!("restore {file}"));
    assert!(err.contains(note), "{err}");
    site
}

fn values(site: &TestSite) -> Vec<String> {
    let text = site.run("read freezer/temp --since 1h").ok();
    last_words(&text).into_iter().map(str::to_owned).collect()
}

#[test]
fn no_backup_has_keys_in_plain_text_unasked() {
    let mut site = TestSite::start("");
    let file = site.home.path().join("site.backup");
    let key = fs::read(site.folder().join("owner.key")).unwrap();
    let is_plain = || fs::read(&file).unwrap().windows(key.len()).any(|window| window == key);
    let is_refused = |site: &TestSite| {
        site.run("backup site site.backup").fails(2, &["weft backup key", "--unencrypted"]);
        assert!(!file.exists());
    };
    is_refused(&site);
    let (status, answer) = site.http("GET", "/site/v1/backup", &site.login(), "").unwrap();
    assert!(status == 400 && answer.contains("unencrypted=true"), "{status} {answer}");
    site.kill();
    is_refused(&site);
    site.run("backup site site.backup --unencrypted").ok();
    assert!(is_plain());

    // A site that cannot start can get its key too, and keeps it.
    site.run("backup key backup.key").ok();
    site.run("backup key other.key").fails(4, &["--replace"]);
    site.run("backup site site.backup").ok();
    assert!(!is_plain());

    // A key also protects the scripts that still have the flag.
    site.up("");
    site.run("backup site site.backup --unencrypted").ok();
    assert!(!is_plain());
}

#[test]
fn a_restore_keeps_readings_and_sensors_and_ends_logins_and_tickets() {
    let mut lost = TestSite::start("");
    let freezer = lost.add_sensor("freezer");
    lost.publish(&freezer, "1");
    let checks = lost.await_output("doctor", "has no backup");
    assert!(checks.contains("the TLS certificate does not expire"), "{checks}");
    let code = |line: &str| lost.value(line)["code"].as_str().unwrap().to_owned();
    let ticket = code("invite carrier");
    let open_code = code("login --new");
    let laptop = TestSite::stopped();
    laptop.run(&format!("login {}", code("login --new"))).ok();
    let file = back_up(&laptop);
    assert!(!lost.run("doctor").ok().contains("backup"));
    lost.run(&format!("restore {file} --replace")).fails(1, &["a site runs"]);

    // The backup of a stopped site has a reading that still waits for its proof.
    lost.publish(&freezer, "2");
    lost.kill();
    assert!(lost.run("doctor").out.contains("does not run"));
    let mut site = restore(&back_up(&lost), &lost, "is cut off");
    site.run(&format!("restore {file}")).fails(2, &["--replace"]);
    site.up("");
    site.publish(&freezer, "3");
    assert!(!site.run("doctor").out.contains("suspended"), "the site has no share");
    site.run("share --confirm").ok();
    site.flush_after_restore();
    assert_eq!(values(&site), ["1", "2", "3"]);
    assert_eq!(site.value("proof freezer/temp --out all.range")["count"], 3);

    assert_eq!(site.http("GET", "/site/v1/status", &lost.login(), "").unwrap().0, 401);
    laptop.run("share").fails(4, &["login has ended"]);
    laptop.run(&format!("login {open_code}")).fails(4, &[]);
    let late = TestSite::stopped();
    late.run(&format!("up --port {} --join {ticket}", late.port)).fails(4, &[]);
}

/// The name and the content of each file below `folder`.
fn files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        match fs::read(&path) {
            Ok(bytes) => found.push((path.strip_prefix(folder).unwrap().to_owned(), bytes)),
            Err(_) => found.extend(files(&path)),
        }
    }
    found.sort();
    found
}

#[test]
#[ignore = "long"]
fn a_restore_lists_the_payments_that_it_undoes() {
    let mut site = TestSite::start("");
    site.add_sensor("freezer");
    assert!(!site.run("doctor").out.contains("second site"), "a bond is the site's own money");
    site.run("key new buyer.key").ok();
    let buyer = site.run("address --key buyer.key").ok().trim().to_owned();
    site.run(&format!("send {buyer} 70000")).ok();
    assert!(site.run("doctor").out.contains("second site"));
    let file = back_up(&site);
    for number in 1..=11 {
        site.run(&format!("send {buyer} {} --reference ={number}", 1000 + number)).ok();
    }
    site.kill();

    let before = files(&site.folder().join("node"));
    let Ended { out, err, .. } = site.run(&format!("restore {file} --replace"));
    let first = format!("1001 from this site to {buyer}, reference \"=1\"");
    for part in ["undoes all payments", "has 11 payments", &first, "and 1 more"] {
        assert!(err.contains(part), "{err}");
    }
    let replaced = out.lines().find_map(|line| line.strip_prefix("moved to  ")).unwrap();
    assert!(files(&Path::new(replaced).join("node")) == before, "the replaced store has changed");
    let table = fs::read_to_string(format!("{replaced}.payments.csv")).unwrap();
    assert_eq!(table.lines().count(), 12, "{table}");
    assert!(table.ends_with(&format!(",{buyer},1011,'=11,transfer\n")), "{table}");

    site.run(&format!("restore {file} --replace")).fails(0, &["no payment that the backup lacks"]);
    fs::write(site.folder().join("node/store/data/version"), "damaged").unwrap();
    site.run(&format!("restore {file} --replace")).fails(0, &["cannot list the later payments"]);
}

#[test]
#[ignore = "long"]
fn a_backup_has_no_erased_reading_whether_the_site_runs_or_not() {
    let mut site = TestSite::start("");
    let sensor = site.add_sensor("freezer");
    site.run("alarm add warm freezer/temp --above 0").ok();
    // The gateway purges by itself after the first erasure, and then only after an hour.
    for (number, is_running) in [(1, true), (2, true), (3, false)] {
        let person = format!("Person{number}");
        site.publish(&sensor, &format!("temp,person={person} value=7"));
        site.await_output("alarm list", &person);
        site.flush();
        let home = site.home.path().to_owned();
        let has_person = |file: &str| {
            let bytes = fs::read(home.join(file)).unwrap();
            bytes.windows(person.len()).any(|window| window == person.as_bytes())
        };
        site.run("backup site before.backup --unencrypted").ok();
        assert!(has_person("before.backup"));
        site.run("device erase freezer --since 1h --yes").ok();
        if !is_running {
            site.kill();
        }
        site.run("backup site after.backup --unencrypted").ok();
        assert!(!has_person("after.backup"), "{person}");
    }
}

#[test]
#[ignore = "long"]
fn a_restored_validator_says_that_it_waits_for_its_partner() {
    let mut lost = TestSite::start("--name acme");
    lost.add_partner("carrier", "").kill();
    let file = back_up(&lost);
    lost.kill();

    let mut site = restore(&file, &lost, "the ledger of carrier");
    site.up("");
    assert!(site.run("doctor").out.contains("signs nothing until"));
    site.run("share --confirm").fails(4, &["waiting up to", "not caught up"]);
}

/// The site has a replaced key, as after the restore of a backup from before the rotation.
#[test]
#[ignore = "long"]
fn a_claim_continues_with_the_current_key() {
    let mut site = TestSite::start("");
    site.add_sensor("freezer");
    let folder = site.folder();
    site.run("key new next.key").ok();
    site.run(&format!("rotate --key {}/owner.key --to next.key", folder.display())).ok();
    site.await_output("doctor", "key is not in force");
    site.run("device new cellar").fails(4, &["owner.key"]);

    site.kill();
    for ending in ["key", "key.account"] {
        let next = site.home.path().join(format!("next.{ending}"));
        fs::copy(next, folder.join(format!("owner.{ending}"))).unwrap();
    }
    site.up("");
    site.flush_after_restore();
    site.add_sensor("cellar");
    assert!(!site.run("doctor").out.contains("key is not in force"));
}

impl TestSite {
    /// As [`Self::flush`], for a site whose ledger first stands still.
    pub(super) fn flush_after_restore(&self) {
        let start = Instant::now();
        while self.http("POST", "/site/v1/flush", &self.login(), "").is_none_or(|it| it.0 != 200) {
            assert!(start.elapsed() < 3 * DEADLINE, "{}", self.run("doctor").out);
            sleep(Duration::from_millis(200));
        }
    }
}

#[test]
#[ignore = "long"]
fn a_restore_over_another_site_does_not_take_its_backup_key() {
    let mut lost = TestSite::start("");
    let file = back_up(&lost);
    lost.kill();
    let mut trial = TestSite::start("");
    trial.run("backup key trial.key").ok();
    trial.kill();
    trial.run(&format!("restore {file} --replace")).ok();

    TestSite::stopped().run(&format!("restore {}", back_up(&trial))).ok();
}

#[test]
#[ignore = "long"]
fn the_ids_of_a_customer_pay_once_after_a_restore_has_undone_their_payments() {
    let mut lost = TestSite::start("");
    let customer = TestSite::stopped();
    let node = format!("--node http://127.0.0.1:{}", lost.port);
    let owner = lost.run("address").ok();
    let own = customer.value(&format!("address {node}"))["address"].take();
    let own = own.as_str().unwrap();
    lost.run(&format!("send {own} 100000")).ok();
    let file = back_up(&lost);
    let pay = |id: &str| customer.run(&format!("send {} 20000 --once {id} {node}", owner.trim()));
    for id in ["first", "second"] {
        pay(id).ok();
    }
    lost.kill();

    let mut site = restore(&file, &lost, "the restore undoes all payments");
    site.up("");
    // The first payment has also registered the account.
    for (id, balance) in [("second", "80000"), ("first", "60000"), ("second", "60000")] {
        pay(id).ok();
        assert_eq!(site.value(&format!("balance {own}"))["balance"], balance, "{id}");
    }
}
