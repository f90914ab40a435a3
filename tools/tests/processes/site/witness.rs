//! A founder rewrites the ledger: its partner reports that, refuses its proofs, and rejoins.

use std::sync::{Arc, Mutex};

use rumqttc::{Client, Connection, Event, MqttOptions, Packet, QoS};

use super::{
    alarms::{MailServer, await_mail, listen, serve},
    backup::{back_up, restore},
    *,
};

const QUICK: &str = "--set gateway.queue.proof_interval=1s";

/// The payment that only the abandoned history has.
const INVOICE: &str = "send acme 300 --once invoice";

#[test]
#[ignore = "long"]
fn a_partner_reports_a_second_history_and_rejoins_with_its_devices_and_readings() {
    let mut lost = TestSite::start(&format!("--name acme {QUICK}"));
    let mut carrier = lost.add_partner("carrier", QUICK);
    let (mail, receiver) = watch_alarms(&carrier, &carrier.add_sensor("depot"));
    carrier.run("share depot --with acme").ok();
    carrier.run("market sell depot/temp --price 2 --site").ok();
    lost.kill();
    let backup = back_up(&lost);
    lost.up("");
    let truck = work_on_the_first_history(&lost, &carrier);
    let (yard, reader) = follow_a_public_sensor(&carrier, &receiver);
    carrier.kill();
    lost.kill();
    let verify =
        format!("verify first.html --committee {}/genesis.toml", carrier.folder().display());
    assert_eq!(carrier.value(&verify)["witness"]["reason"], "unreachable");

    let mut acme = restore(&backup, &lost, "the ledger of carrier");
    acme.up("--accept-rollback");
    acme.flush_after_restore();
    let paid = acme.value("send carrier 500")["id"].as_str().unwrap().to_owned();
    let forged = acme.home.path().join("second.proof").display().to_string();
    acme.run(&format!("proof {paid} --out {forged}")).ok();
    carrier.up("--rejoin");
    assert!(carrier.process.as_ref().unwrap().errors().contains("nothing to rejoin"));
    carrier.await_output("status", "stopped at a second history");
    await_mail(&mail, "second history");
    carrier.kill();
    carrier.up("");
    check_stopped(&carrier, &forged);
    carrier.publish(&truck, "2");
    carrier.publish(&yard, "95.5");

    // The kill meets the rejoin before its end.
    carrier.kill();
    carrier.spawn("--rejoin");
    while carrier.folder().join("abandoned").read_dir().is_err() {
        sleep(Duration::from_millis(1));
    }
    carrier.kill();
    carrier.up("--rejoin");
    carrier.await_output("status", "and rejoined");
    await_mail(&mail, "follows the history of its network again");
    await_mail(&mail, "95.5");
    await_message(&mut resume_session(&carrier, &reader).1, "95.5");
    check_money(&carrier, &forged);
    check_devices(&acme, &carrier, &truck);
}

/// Returns the mail server, and the flags that select it as a receiver.
fn watch_alarms(site: &TestSite, sensor: &Sensor) -> (Arc<Mutex<MailServer>>, String) {
    let server = Arc::new(Mutex::new(MailServer { is_open: true, ..MailServer::default() }));
    let shared = server.clone();
    let smtp = listen(move |stream| serve(stream, &shared));
    site.publish(sensor, "0");
    let receiver = format!("--email owner@example.org --smtp smtp+plain://{smtp}");
    site.run(&format!("alarm add heat depot/temp --above 90 {receiver}")).ok();
    (server, receiver)
}

/// Moves an alarm rule and a stored MQTT session to the end of the first history, whose commits the
/// second one replaces. Returns the sensor and the reader token.
fn follow_a_public_sensor(site: &TestSite, receiver: &str) -> (Sensor, String) {
    let yard = site.add_sensor("yard --public");
    site.run(&format!("alarm add sun yard/temp --above 90 {receiver}")).ok();
    let token = site.value("token new dashboard --all")["token"].as_str().unwrap().to_owned();
    let (client, mut connection) = resume_session(site, &token);
    client.subscribe("weft/yard/temp", QoS::AtLeastOnce).unwrap();
    site.publish(&yard, "17.5");
    await_message(&mut connection, "17.5");
    (yard, token)
}

fn resume_session(site: &TestSite, token: &str) -> (Client, Connection) {
    let mut options = MqttOptions::new("dashboard", "127.0.0.1", site.port + 2);
    options.set_credentials("dashboard", token).set_clean_session(false);
    Client::new(options, 8)
}

fn await_message(connection: &mut Connection, payload: &str) {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let rest = deadline.saturating_duration_since(Instant::now());
        let event = connection.recv_timeout(rest).unwrap().unwrap();
        if matches!(event, Event::Incoming(Packet::Publish(it)) if it.payload == payload) {
            return;
        }
    }
}

/// Returns a device that only this history has.
fn work_on_the_first_history(acme: &TestSite, carrier: &TestSite) -> Sensor {
    // The other history can still order a transaction whose anchor both histories have.
    acme.run("send carrier 1").ok();
    let truck = carrier.add_sensor("truck");
    acme.run("send carrier 7000").ok();
    carrier.run(INVOICE).ok();
    carrier.run("share truck --with acme").ok();
    carrier.run("share depot --end").ok();
    carrier.publish(&truck, "1");
    carrier.flush();
    carrier.run("market sell truck/temp --price 3 --site").ok();
    carrier.run("proof truck/temp --out first.html").ok();
    assert!(carrier.run("verify first.html").ok().contains("executed the same commit"));
    truck
}

fn check_stopped(carrier: &TestSite, forged: &str) {
    let doctor = carrier.run("doctor");
    assert!(doctor.code == 1 && doctor.out.contains("weft up --rejoin"), "{doctor:?}");
    assert_eq!(carrier.http("GET", "/readyz", "", "").unwrap().0, 503);
    let (_, evidence) = carrier.http("GET", "/v1/second-history", &carrier.login(), "").unwrap();
    assert!(json(&evidence)["own"][0].is_string() && json(&evidence)["other"][0].is_string());
    for change in ["send acme 1", "device new van", "share depot --with acme"] {
        carrier.run(change).fails(4, &["second history"]);
    }
    carrier.run(&format!("verify {forged}")).fails(6, &["second history"]);
    assert_eq!(carrier.value("verify first.html")["witness"]["result"], "same");
}

fn check_money(carrier: &TestSite, second_proof: &str) {
    let rejoined = carrier.value("status")["site"]["rejoined"].take();
    let lost = rejoined["lost"].as_array().unwrap().iter().filter(|it| it["amount"] != 1);
    let lost = Vec::from_iter(lost.map(|it| format!("{} {}", it["kind"], it["amount"])));
    assert_eq!(lost, [r#""sent" 300"#, r#""received" 7000"#]);
    let folder = Path::new(rejoined["folder"].as_str().unwrap());
    assert!(folder.join("evidence.json").exists() && folder.join("store").is_dir());

    assert!(carrier.value(INVOICE)["repeat"].is_null(), "the lost payment counts as paid");
    assert_eq!(carrier.value(INVOICE)["repeat"], true);
    assert_eq!(carrier.value(&format!("verify {second_proof}"))["witness"]["result"], "same");
    assert!(carrier.run("doctor").ok().contains("saw a second history"));
}

fn check_devices(acme: &TestSite, carrier: &TestSite, truck: &Sensor) {
    carrier.publish(truck, "3");
    carrier.flush();
    assert_eq!(last_words(&carrier.run("read truck/temp --since 1h").ok()), ["1", "2", "3"]);
    assert_eq!(carrier.value("proof truck/temp --out all.range")["count"], 3);
    assert_eq!(carrier.value("verify all.range")["witness"]["result"], "same");
    carrier.run("verify first.html").fails(6, &["second history"]);
    let public = carrier.run("read yard/temp --since 1h").ok();
    assert!(public.contains("17.5") && public.contains("95.5"), "{public}");
    let shared = acme.await_output("read carrier/truck/temp --since 1h", " 3");
    assert_eq!(last_words(&shared), ["1", "2", "3"]);
    assert!(!carrier.run("share").ok().contains("depot"), "an ended share is back");
    acme.await_output("market list", "truck/temp");
    assert_eq!(acme.run("market list --json").ok().lines().count(), 2);
    carrier.add_sensor("van");
    acme.run("doctor").ok();
}

#[test]
#[ignore = "long"]
fn a_rejoin_that_undoes_a_renewal_returns_to_the_earlier_keys() {
    let mut lost = TestSite::start(&format!("--name acme {QUICK}"));
    let mut carrier = lost.add_partner("carrier", QUICK);
    let truck = carrier.add_sensor("truck");
    let van = carrier.add_sensor("van");
    carrier.run("share van --with acme").ok();
    // The site refuses the rule until it has begun the copy.
    lost.await_output("alarm add warm carrier/van/temp --above 1 --json", "warm");
    lost.kill();
    let backup = back_up(&lost);
    lost.up("");
    lost.run("send carrier 1").ok();
    let owner_key = carrier.folder().join("owner.key");
    let first_key = std::fs::read(&owner_key).unwrap();
    carrier.run("renew first.backup --yes --unencrypted").ok();
    carrier.publish(&van, "2");
    carrier.publish(&van, "0");
    carrier.flush();
    carrier.kill();
    lost.kill();

    let mut acme = restore(&backup, &lost, "the ledger of carrier");
    acme.up("--accept-rollback");
    acme.flush_after_restore();
    acme.run("send carrier 500").ok();
    carrier.up("");
    carrier.await_output("status", "stopped at a second history");
    carrier.kill();
    carrier.spawn("--rejoin");
    carrier.await_output("status", "and rejoined");
    assert!(std::fs::read(&owner_key).unwrap() == first_key, "the undone key is still installed");
    let rejoined = carrier.value("status")["site"]["rejoined"].to_string();
    assert!(rejoined.contains("run `weft renew BACKUP`"), "{rejoined}");
    // The undone key has signed the only batch of this stream.
    assert_eq!(carrier.run("read van/temp --sealed --json").ok().lines().count(), 1);
    // The partner finds that batch under its new id. Only as news can the first reading alarm.
    acme.await_output("incident list", "warm");
    let selection = r#"{"selection":{"stream":"carrier/van/temp"}}"#;
    let (_, rows) = acme.http("POST", "/site/v1/readings/rows", &acme.login(), selection).unwrap();
    assert_eq!(rows.matches(r#""proved":true"#).count(), 2, "{rows}");

    carrier.run("renew second.backup --yes --unencrypted").ok();
    assert!(std::fs::read(&owner_key).unwrap() != first_key, "the second renewal has no effect");
    carrier.run("send acme 300").ok();
    carrier.publish(&truck, "1");
    carrier.flush();
    assert_eq!(carrier.value("proof truck/temp --out all.range")["count"], 1);
}
