//! The alarm rules of a site reach a mail server, also across a kill and a restore.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use super::*;

/// An SMTP server on this machine, which refuses e-mail until it is opened.
#[derive(Default)]
pub(super) struct MailServer {
    pub(super) is_open: bool,
    /// Headers and bodies, without the soft line breaks of quoted-printable.
    pub(super) accepted: String,
}

pub(super) fn serve(mut stream: &TcpStream, server: &Mutex<MailServer>) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    stream.write_all(b"220 ready\r\n")?;
    while let Some(line) = lines.next() {
        if line == "DATA" {
            if !server.lock().unwrap().is_open {
                return stream.write_all(b"451 try later\r\n");
            }
            stream.write_all(b"354 go on\r\n")?;
            let mail = Vec::from_iter(lines.by_ref().take_while(|line| line != ".")).join("\n");
            server.lock().unwrap().accepted += &mail.replace("=\n", "");
        }
        stream.write_all(b"250 ok\r\n")?;
    }
    Ok(())
}

/// Answers each request with an error page that repeats the path.
pub(super) fn refuse(mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut page = String::new();
    reader.read_line(&mut page)?;
    write!(stream, "HTTP/1.1 404 X\r\nContent-Length: {}\r\n\r\n{page}", page.len())?;
    io::copy(&mut reader, &mut io::sink()).map(drop)
}

/// Returns the address of a new server.
pub(super) fn listen(handle: impl Fn(&TcpStream) -> io::Result<()> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    // A killed site ends its connection with an error.
    thread::spawn(move || listener.incoming().flatten().for_each(|stream| drop(handle(&stream))));
    address
}

#[track_caller]
pub(super) fn await_mail(server: &Mutex<MailServer>, part: &str) {
    let start = Instant::now();
    loop {
        let accepted = server.lock().unwrap().accepted.clone();
        if accepted.contains(part) {
            return;
        }
        assert!(start.elapsed() < DEADLINE, "no e-mail has {part}: {accepted}");
        sleep(Duration::from_millis(100));
    }
}

#[test]
#[ignore = "long"]
fn an_alarm_arrives_by_e_mail_across_a_kill_and_a_restore() {
    let server = Arc::new(Mutex::new(MailServer::default()));
    let shared = server.clone();
    let smtp = listen(move |stream| serve(stream, &shared));
    let mail = format!("--email anna@example.org --smtp smtp+plain://{smtp}");
    let mut site = TestSite::start("--name acme --set gateway.queue.proof_interval=1h");
    let freezer = site.add_sensor("freezer");
    let yard = site.add_sensor("yard --public");
    site.publish(&freezer, "-3.5");
    site.publish(&yard, "-1.5");
    site.await_output("read yard/temp", "-1.5");

    let add = format!("alarm add thaw +/temp --above -15 --recover-after 0s {mail}");
    assert_eq!(site.value(&add)["open_count"], 2);
    site.run(&add).fails(4, &["--replace"]);
    site.run("alarm add other fridge/temp --above 8").fails(5, &["no device"]);
    site.run("alarm test thaw").fails(1, &["451", "try later"]);

    // Two reports wait in the outbox, and two readings are only acknowledged.
    let url_file = site.folder().with_file_name("chat.url");
    std::fs::write(&url_file, format!("http://{}/T0P-SEC-RET\r\n", listen(refuse))).unwrap();
    let chat = format!("--slack @{}", url_file.display());
    site.run(&format!("alarm add typo freezer/tmep --is ON {chat}")).ok();
    let list = site.await_output("alarm list", "HTTP 404: POST /");
    assert!(list.contains("no reading matches"), "{list}");
    let shown = [list, site.run("doctor").out, site.process.as_ref().unwrap().errors()].concat();
    assert!(shown.contains("alarms do not arrive") && !shown.contains("T0P"), "{shown}");
    site.publish(&yard, "-21");
    site.publish(&freezer, "-20");
    site.kill();
    server.lock().unwrap().is_open = true;
    let draft = site.folder().join("alarms.json.new-7-0");
    std::fs::write(&draft, "T0P").unwrap();
    site.up("");
    assert!(!draft.exists());
    for part in ["rule thaw", "-3.5 is above", "-1.5 is above", "-20 is no", "-21 is no"] {
        await_mail(&server, part);
    }
    assert_eq!(server.lock().unwrap().accepted.matches("-3.5 is above").count(), 1);

    site.run("alarm remove typo").ok();
    site.run("alarm remove typo").fails(5, &["no alarm rule"]);
    assert!(!std::fs::read_to_string(site.folder().join("alarms.json")).unwrap().contains("T0P"));
    site.run("backup site site.backup --unencrypted").ok();
    site.kill();
    site.run("restore site.backup --replace").ok();
    site.up("");
    site.publish(&freezer, "7.25");
    await_mail(&server, "7.25 is above");
    site.run("alarm test thaw").ok();
    await_mail(&server, "this is a test");
}

#[test]
#[ignore = "long"]
fn a_rule_gets_a_word_that_is_described_after_it() {
    let mut site = TestSite::start("--name acme");
    site.publish(&site.add_sensor("door"), "0");
    site.publish(&site.add_sensor("gate"), "shut");
    for rule in ["door door/temp", "both +/temp"] {
        assert_eq!(site.value(&format!("alarm add {rule} --is ajar"))["open_count"], 0);
    }
    site.run("value set door/temp --words 0=ajar,1=shut").ok();
    let list = site.run("alarm list --json").ok();
    let rule = |name: &str| list.lines().map(json).find(|it| it["rule"]["name"] == name).unwrap();
    assert_eq!(rule("door")["open_count"], 1, "{list}");
    assert!(rule("both")["problems"][0].as_str().unwrap().contains("shown word"), "{list}");

    // The rule follows a correction of the words, also after an edit and a restart.
    site.run("alarm edit door --recover-after 1s").ok();
    site.kill();
    site.up("");
    site.run("value set door/temp --words 0=shut,1=ajar").ok();
    let list = site.run("alarm list --json").ok();
    let door = list.lines().map(json).find(|it| it["rule"]["name"] == "door").unwrap();
    assert_eq!(door["rule"]["when"]["is"], json(r#"["1"]"#), "{list}");

    // A word that has become ambiguous blocks no edit.
    let hatch = site.add_sensor("hatch");
    site.publish(&hatch, "0");
    site.run("value set hatch/temp --words 0=ajar").ok();
    site.run("alarm add hatch hatch/+ --is ajar").ok();
    assert!(site.http("POST", "/up/hatch/lid", &hatch.token, "0").unwrap().0 < 300);
    site.run("value set hatch/lid --words 1=ajar").ok();
    let edited = site.value("alarm edit hatch --recover-after 1s");
    assert_eq!(edited["rule"]["when"]["is"], json(r#"["0"]"#));

    // Words that precede the first reading count at once, however both name their streams.
    let new = site.add_sensor("new");
    assert!(site.http("POST", "/up/new/g/1", &new.token, r#"{"contact":0}"#).unwrap().0 < 300);
    for (described, rule) in [
        ("new/a", "new/a"),
        ("new/b/+ --field contact", "new/b/door --field contact"),
        ("new/c/door --field contact", "new/c/+"),
        ("new/d/+ --field contact", "new/d/#"),
        ("new/e --tag room=1", "new/e"),
        ("new/g/2 --field contact", "new/g/+ --field contact"),
        ("new/+/lid --field contact", "new/h/#"),
        ("new/i*/+ --field contact", "new/+/flap"),
    ] {
        site.run(&format!("value set {described} --words 7=wide")).ok();
        let added = site.value(&format!("alarm add early {rule} --is wide"));
        assert_eq!(added["rule"]["when"]["is"], json(r#"["7"]"#), "{rule}");
        site.run("alarm remove early").ok();
    }
    let other = site.value("alarm add other new/f --is wide");
    assert_eq!(other["rule"]["when"]["is"], json(r#"["wide"]"#));
}
