//! A site exports all of its readings in one step, and a second site imports them without loss.

use std::fs;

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
