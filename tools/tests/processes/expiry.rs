//! `weft doctor` warns of certificates and tokens that expire, at a node and at a gateway.

use std::{fs, path::Path, time::Duration};

use data_encoding::BASE64;

use crate::support::{Gateway, Nodes, run};

const TLS: [&str; 2] = ["--set=tls.certificate_file=chain.pem", "--set=tls.key_file=tls.pem"];

/// Writes a certificate that expires `days` from yesterday.
fn write_certificate(dir: &Path, days: u32) {
    let (key, day) = (rcgen::KeyPair::generate().unwrap(), Duration::from_secs(86_400));
    let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    let now = rcgen::date_time_ymd(1970, 1, 1) + std::time::UNIX_EPOCH.elapsed().unwrap();
    params.not_after = now - day + days * day;
    let write = |file: &str, label: &str, der: &[u8]| {
        let text =
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der));
        fs::write(dir.join(file), text).unwrap();
    };
    write("chain.pem", "CERTIFICATE", params.self_signed(&key).unwrap().der());
    write("tls.pem", "PRIVATE KEY", &key.serialize_der());
}

#[test]
fn doctor_warns_of_the_certificate_and_the_tokens_of_a_node() {
    let mut nodes = Nodes::init(1);
    write_certificate(nodes.dir(), 6);
    let token = ["token", "new", "guest", "--all", "--until", "3d", "--config", "net/node0.toml"];
    run(nodes.dir(), &token).ok();
    let more = ["--set=api.tls_listen=127.0.0.1:0", "--set=api.readers=tokens"];
    nodes.start_with(0, &[TLS, more].concat());
    let out = run(nodes.dir(), &["doctor", "--node", &nodes.url(0)]).out;
    for line in ["the TLS certificate expires in 5 days", "a reader token expires in 3 days"] {
        assert!(out.contains(&format!("WARN   expiry     {line}")), "{out}");
    }
}

#[test]
fn doctor_follows_the_certificate_of_a_gateway() {
    let dir = tempfile::tempdir().unwrap();
    write_certificate(dir.path(), 0);
    let nodes = Nodes::init(1);
    let listeners = "--set=mqtt.tls_listen=127.0.0.1:0 --set=http.tls_listen=127.0.0.1:0";
    let flags = format!("--json --node {} {} {listeners}", nodes.url(0), TLS.join(" "));
    run(dir.path(), &["device", "new", "k"]).ok();
    let gateway = Gateway::start(dir.path(), &flags);
    let url = format!("http://{}", gateway.address("http"));
    let doctor = || run(dir.path(), &["doctor", "--gateway", &url]);
    let expired = doctor();
    assert!(expired.code == 1 && expired.out.contains("expired 24 hours ago"), "{expired:?}");
    write_certificate(dir.path(), 11);
    assert!(doctor().ok().contains("WARN   expiry     the TLS certificate expires in 10 days"));
    write_certificate(dir.path(), 91);
    assert!(doctor().ok().contains("ok     expiry     the TLS certificate expires in 90 days"));
}
