//! A site exports all of its readings in one step, and a second site imports them without loss.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
};

use super::*;

const POINTS: &str = r#"air,room=cold\ room t=-18.50,cycles=3i,on=t,id="007" 1704067200000000001
air,room=hall t=21,note="say \"hi\"" 1704067200000000002
air,room=hall t="unavailable",big=18446744073709551615u 1704067260000000000"#;

const MESSAGES: [(&str, &str); 6] = [
    ("temp", "21.50"),
    ("temp", "=1+1;@a"),
    ("door", r#"{"room":"ä,b","open":true,"code":"12","none":null,"list":[1,{"a":"b=c"}]}"#),
    ("pack", r#"[{"n":"t","u":"Cel","v":1.50,"t":1704067200.123456789}]"#),
    ("raw", "\u{1}\u{2}a"),
    ("note", "two\nlines"),
];

/// The readings of a device as sent, without its name.
fn content_of(site: &TestSite, device: &str) -> String {
    site.run(&format!("export {device}/# --as-sent")).ok().replace(&format!(",{device}/"), ",")
}

#[test]
fn each_format_of_the_command_and_of_the_route_imports_without_loss() {
    let first = TestSite::start("--name acme");
    for name in ["shop", "van"] {
        let Sensor { token, .. } = first.add_sensor(name);
        assert_eq!(first.http("POST", "/write", &token, POINTS).unwrap().0, 204);
        for (stream, body) in MESSAGES {
            let path = format!("/up/{name}/{stream}");
            assert_eq!(first.http("POST", &path, &token, body).unwrap().0, 201);
        }
    }
    let sent = content_of(&first, "shop");
    assert_eq!(sent.matches("\n20").count(), POINTS.lines().count() + MESSAGES.len(), "{sent}");

    let second = TestSite::start("--name shelter");
    let file = |name: &str| second.home.path().join(name).display().to_string();
    first.run(&format!("export # --out {}", file("command.lp"))).ok();
    first.run(&format!("export # --out {}", file("command.jsonl"))).ok();
    first.run(&format!("export # --as-sent --out {}", file("command.csv"))).ok();
    for format in ["lp", "jsonl", "csv"] {
        let path = format!("/site/v1/readings/export?format={format}");
        let (status, text) = first.http("GET", &path, &first.login(), "").unwrap();
        assert_eq!(status, 200, "{text}");
        fs::write(file(&format!("route.{format}")), text).unwrap();
    }

    second.add_sensor("shop");
    second.add_sensor("van");
    let whole = fs::read_to_string(file("command.lp")).unwrap();
    fs::write(file("cut.lp"), whole.strip_suffix("# end of weft export\n").unwrap()).unwrap();
    second.run("import cut.lp").fails(2, &["incomplete"]);
    second.run("import command.lp").ok();
    assert_eq!(content_of(&second, "shop"), sent);
    assert_eq!(content_of(&second, "van"), content_of(&first, "van"));

    for name in ["command.jsonl", "command.csv", "route.lp", "route.jsonl", "route.csv"] {
        let device = second.add_sensor(&name.replace('.', "-")).name;
        second.run(&format!("import {name} --from shop --to {device}")).ok();
        assert_eq!(content_of(&second, &device), sent, "{name}");
    }
}

#[test]
#[ignore = "long"]
fn an_export_ends_with_its_login() {
    let site = TestSite::start("--name acme");
    site.add_sensor("shop");
    // Far more than the buffers of a connection hold.
    let note = "x".repeat(15_000);
    let line = |number| format!("air note=\"{note}\" {}\n", 1_700_000_000 + number);
    fs::write(site.home.path().join("old.lp"), String::from_iter((0..2_000).map(line))).unwrap();
    site.run("import old.lp --to shop --yes").ok();
    let issued = site.value("login --browser laptop --role owner");
    let (_, secret) = issued["links"][0].as_str().unwrap().rsplit_once(['#', '=']).unwrap();
    let request = format!(r#"{{"secret":"{secret}"}}"#);
    let login = json(&site.http("POST", "/site/v1/logins", "", &request).unwrap().1);
    let token = login["token"].as_str().unwrap();

    let mut stream = TcpStream::connect(("127.0.0.1", site.port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    let head = format!("Host: 127.0.0.1\r\nAuthorization: Bearer {token}\r\nConnection: close");
    write!(stream, "GET /site/v1/readings/export?format=lp HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    let mut answer = vec![0; 100_000];
    stream.read_exact(&mut answer).unwrap();
    assert!(answer.starts_with(b"HTTP/1.1 200"));
    site.run("login --end laptop").ok();
    // The site can also reset the connection.
    drop(stream.read_to_end(&mut answer));
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.len() < 20_000_000, "{} bytes", answer.len());
    assert!(!answer.contains("# end of weft export") && !answer.ends_with("0\r\n\r\n"));
}
