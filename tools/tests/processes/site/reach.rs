//! Reach: the wiring of certificates and tried settings.

use std::{fs, net::UdpSocket};

use data_encoding::BASE64;
use rcgen::generate_simple_self_signed;
use weft_testing::WAIT;

use super::TestSite;
use crate::support::{ended, weft};

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der))
}

#[test]
fn the_certificate_lasts_and_a_refused_setting_changes_nothing() {
    let mut site = TestSite::start("");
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

#[test]
#[ignore = "long"]
fn the_doctor_warns_while_another_program_has_the_port_for_readers() {
    let mut site = TestSite::start("--name acme");
    site.publish(&site.add_sensor("freezer"), "-18");
    site.kill();
    let other = UdpSocket::bind(("0.0.0.0", site.port + 4)).unwrap();
    site.up("");
    site.await_output("doctor", "ports.readers");
    drop(other);
    WAIT.until(|| !site.run("doctor").out.contains("ports.readers"));
}
