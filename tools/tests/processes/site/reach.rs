//! Reach: the wiring of certificates, tried settings and both IP versions.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream, UdpSocket},
};

use data_encoding::BASE64;
use rcgen::generate_simple_self_signed;

use super::TestSite;
use crate::support::{DEADLINE, ended, weft};

/// Loopback in each IP version that this machine has.
fn loopbacks() -> Vec<&'static str> {
    ["127.0.0.1", "::1"].into_iter().filter(|ip| TcpListener::bind((*ip, 0)).is_ok()).collect()
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der))
}

#[test]
fn each_port_serves_both_versions_and_the_certificate_lasts() {
    let mut site = TestSite::stopped();
    let ready = site.up("");
    let port = |name: &str| u16::try_from(ready["ports"][name].as_u64().unwrap()).unwrap();
    for ip in loopbacks() {
        for name in ["https", "mqtt", "mqtts"] {
            assert!(TcpStream::connect((ip, port(name))).is_ok(), "{name} at {ip}");
        }
        assert!(UdpSocket::bind((ip, port("peers"))).is_err(), "peers at {ip}");
        let coap = UdpSocket::bind((ip, 0)).unwrap();
        coap.connect((ip, port("coap"))).unwrap();
        coap.set_read_timeout(Some(DEADLINE)).unwrap();
        coap.send(&[0x40, 0, 0, 7]).unwrap();
        let mut reset = [0; 4];
        coap.recv(&mut reset).unwrap();
        assert_eq!(reset, [0x70, 0, 0, 7], "a ping at {ip}");

        // This login counts only for a client of this machine.
        let mut feed = TcpStream::connect((ip, port("http"))).unwrap();
        let login = site.login();
        let head = format!("Host: localhost\r\nAuthorization: Bearer {login}\r\n\r\n");
        write!(feed, "GET /site/v1/readings/feed?stream=a/b HTTP/1.1\r\n{head}").unwrap();
        let mut answer = [0; 1_024];
        let length = feed.read(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer[..length]);
        assert!(answer.contains(" 200 ") && answer.contains("x-accel-buffering: no"), "{answer}");
    }

    let files = ["tls/certificate.pem", "site.toml"].map(|file| site.folder().join(file));
    let read = || files.each_ref().map(|file| fs::read_to_string(file).unwrap());
    let before = read();
    site.value("invite carrier");
    site.value("login --new");
    site.kill();
    let missing = "--set gateway.tls.certificate_file=a.pem --set gateway.tls.key_file=b.pem";
    site.run(&format!("up {missing}")).fails(2, &["a.pem", "nothing was changed"]);
    site.run("up --host 0.0.0.0").fails(2, &["invalid host"]);
    site.up("");
    assert_eq!(read(), before);
}

#[test]
fn a_login_trusts_no_authority_of_the_system() {
    let site = TestSite::start("");
    let user = tempfile::tempdir().unwrap();
    let public = generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let trusted = user.path().join("public.pem");
    fs::write(&trusted, pem("CERTIFICATE", public.cert.der())).unwrap();
    let run = |args: &[&str]| ended(weft(user.path(), args).env("SSL_CERT_FILE", &trusted));
    let new_code = || site.run("login --new").ok();
    run(&["login", new_code().trim()]).ok();
    run(&["device", "list"]).ok();

    // The holder of the address now shows a certificate that the system trusts.
    let unused = new_code();
    let tls = site.folder().join("tls");
    fs::write(tls.join("key.pem"), pem("PRIVATE KEY", &public.signing_key.serialize_der()))
        .unwrap();
    fs::copy(&trusted, tls.join("certificate.pem")).unwrap();
    for args in [&["device", "list"][..], &["login", unused.trim()]] {
        let refused = run(args);
        assert!(refused.code != 0 && refused.err.contains("untrusted"), "{}", refused.err);
    }
}
