//! Rules share a named receiver, which keeps its waiting reports through a correction and a kill.

use std::sync::{Arc, Mutex};

use super::{
    alarms::{MailServer, await_mail, listen, refuse, serve},
    *,
};

#[test]
#[ignore = "long"]
fn a_corrected_receiver_gets_the_waiting_alarms_of_all_its_rules() {
    let server = Arc::new(Mutex::new(MailServer { is_open: true, ..MailServer::default() }));
    let shared = server.clone();
    let smtp = listen(move |stream| serve(stream, &shared));
    let mut site = TestSite::start("--name acme");
    let freezer = site.add_sensor("freezer");
    site.run("time-zone Asia/Tokyo").ok();
    site.run("value set freezer/temp --sensor Cold-room --name Temperature --unit degC").ok();

    let thaw = "alarm add thaw freezer/temp --above -15 --to night";
    site.run(thaw).fails(5, &["no receiver", "weft receiver add"]);
    site.run("receiver add night").fails(2, &["exactly one"]);
    let gone = format!("receiver add night --discord http://{}/T0P-SEC-RET", listen(refuse));
    site.run(&gone).ok();
    site.run(&gone).fails(4, &["--replace"]);
    site.run("receiver test night").fails(1, &["HTTP 404"]);
    site.run(thaw).ok();
    site.run("alarm add warm freezer/temp --above -10 --to night").ok();
    site.run("receiver remove night").fails(4, &["the alarm rule thaw"]);

    site.publish(&freezer, "-3.5");
    let mut shown = site.await_output("receiver list", "nothing more is sent");
    for command in ["alarm list", "credentials", "doctor"] {
        shown += &site.run(command).out;
    }
    shown += &site.process.as_ref().unwrap().errors();
    shown += &std::fs::read_to_string(site.folder().join("alarms.json")).unwrap();
    assert!(shown.contains("weft receiver test night") && !shown.contains("T0P"), "{shown}");

    site.kill();
    site.up("");
    let mail = format!("--email anna@example.org --smtp smtp+plain://{smtp}");
    site.run(&format!("receiver add night --replace {mail}")).ok();
    let line = "ALARM Cold-room: Temperature -3.5 degC is above";
    for part in [&format!("{line} -15 degC"), &format!("{line} -10 degC"), "JST", "/console#/"] {
        await_mail(&server, part);
    }
    assert_eq!(server.lock().unwrap().accepted.matches("Message-ID").count(), 1);

    for command in ["alarm remove thaw", "alarm remove warm", "receiver remove night"] {
        site.run(command).ok();
    }
    site.run("receiver test night").fails(5, &["no receiver"]);
}

#[test]
#[ignore = "long"]
fn a_rule_without_options_reports_the_sensors_that_it_cannot_see() {
    let server = Arc::new(Mutex::new(MailServer { is_open: true, ..MailServer::default() }));
    let shared = server.clone();
    let smtp = listen(move |stream| serve(stream, &shared));
    let site = TestSite::start("--name acme");
    let dead = site.add_sensor("dead --time-field ts");
    let relay = site.add_sensor("relay");
    site.add_sensor("typo");
    site.add_sensor("absent");
    assert_eq!(site.http("POST", "/up/typo/temp", "wrong", "1").unwrap().0, 401);
    assert!(site.http("POST", "/up/relay/state", &relay.token, "ON").unwrap().0 < 300);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    for minute in 0..5 {
        let reading = format!(r#"{{"ts":{},"t":-18}}"#, now - 19 * 3_600 + minute * 60);
        assert!(site.http("POST", "/up/dead/temp", &dead.token, &reading).unwrap().0 < 300);
    }
    site.run("alarm add thaw +/temp --field t --above -15").ok();
    site.run("alarm add quiet +/temp --silence 1s --to none").ok();
    site.run(&format!("receiver add me --email anna@example.org --smtp smtp+plain://{smtp}")).ok();
    for part in ["has been silent since", "absent has not sent its first", "typo is refused"] {
        await_mail(&server, part);
    }
    let mails = server.lock().unwrap().accepted.clone();
    assert!(!mails.contains("relay") && !mails.contains("rule quiet"), "{mails}");
    assert!(site.run("doctor").out.contains("typo is refused"));
}
