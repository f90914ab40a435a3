//! The API over TLS: trusted authorities, error messages and certificate renewal.

use std::{fs, path::Path};

use data_encoding::BASE64;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd,
};
use weft_api::{Authorities, ClientError, NodeClient};
use weft_node::{Config, Node};

use crate::support::World;

const ANY: &str = "127.0.0.1:0";

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der))
}

/// A certificate authority for nodes.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new([]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    /// Writes the certificate of the authority.
    fn write(&self, file: &Path) {
        fs::write(file, pem("CERTIFICATE", self.0.der())).unwrap();
    }

    /// Issues a certificate for `name` to the node of `config`.
    fn certify(&self, config: &Config, name: &str, change: impl FnOnce(&mut CertificateParams)) {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let made: Certificate = params.signed_by(&key, &self.0).unwrap();
        let key = pem("PRIVATE KEY", &key.serialize_der());
        fs::write(&config.tls.key_file, key).unwrap();
        fs::write(&config.tls.certificate_file, pem("CERTIFICATE", made.der())).unwrap();
    }
}

fn config(world: &World) -> Config {
    let mut config = world.config("a", &[]);
    config.api.tls_listen = ANY.parse().unwrap();
    config.tls.certificate_file = world.data_dir("chain.pem");
    config.tls.key_file = world.data_dir("key.pem");
    config
}

fn url(node: &Node, host: &str) -> String {
    format!("https://{host}:{}", node.api_tls_addr().unwrap().port())
}

/// The response of the node at `url` to a client that trusts the authorities in `ca`.
async fn ask(url: &str, ca: &Path) -> Result<String, ClientError> {
    let client = NodeClient::with_authorities(url, Authorities::load(ca).unwrap())?;
    Ok(client.status().await?.node.to_string())
}

/// The error chain of a failed request.
fn told(error: &ClientError) -> String {
    assert!(matches!(error, ClientError::Unreachable { .. }) && error.is_passing(), "{error}");
    format!("{error}: {}", error.next_step().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_certificate_is_served_without_a_restart() {
    let world = World::of_one(&[]);
    let (config, authority, ca) = (config(&world), Authority::new(), world.data_dir("ca.pem"));
    authority.write(&ca);
    authority.certify(&config, "localhost", |_| ());
    let node = world.start_with("a", config.clone()).await;
    let id = node.id().to_string();
    assert_eq!(ask(&url(&node, "localhost"), &ca).await.unwrap(), id);
    let other = told(&ask(&url(&node, "127.0.0.1"), &ca).await.unwrap_err());
    assert!(other.contains("another host name") && other.contains("localhost"), "{other}");

    authority.certify(&config, "127.0.0.1", |_| ());
    assert_eq!(ask(&url(&node, "127.0.0.1"), &ca).await.unwrap(), id);
    // A client with TLS 1.2, like many devices.
    let der = reqwest::Certificate::from_pem(&fs::read(&ca).unwrap()).unwrap();
    let old = reqwest::Client::builder().no_proxy().tls_certs_only([der]);
    let old = old.tls_version_max(reqwest::tls::Version::TLS_1_2).build().unwrap();
    let answer = old.get(format!("{}/healthz", url(&node, "127.0.0.1"))).send().await.unwrap();
    assert_eq!(answer.status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_certificate_is_explained() {
    let world = World::of_one(&[]);
    let (config, authority, ca) = (config(&world), Authority::new(), world.data_dir("ca.pem"));
    let (own, stranger) = (world.data_dir("own.pem"), Authority::new());
    authority.write(&ca);
    stranger.write(&own);
    authority.certify(&config, "localhost", |_| ());
    let node = world.start_with("a", config.clone()).await;
    let at = url(&node, "localhost");

    let untrusted = told(&ask(&at, &own).await.unwrap_err());
    assert!(untrusted.contains("--ca FILE"), "{untrusted}");
    authority.certify(&config, "localhost", |made| made.not_after = date_time_ymd(2001, 1, 1));
    let expired = told(&ask(&at, &ca).await.unwrap_err());
    assert!(expired.contains("renew") && expired.contains("clock"), "{expired}");
    authority.certify(&config, "localhost", |made| {
        made.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    });
    let of_authority = told(&ask(&at, &ca).await.unwrap_err());
    assert!(of_authority.contains("CA:FALSE"), "{of_authority}");
    let plain = format!("https://localhost:{}", node.api_addr().port());
    let plain = told(&ask(&plain, &ca).await.unwrap_err());
    assert!(plain.contains("does not speak TLS") && plain.contains("http://"), "{plain}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_without_its_key_prevents_the_start() {
    let world = World::of_one(&[]);
    let mut config = config(&world);
    Authority::new().certify(&config, "localhost", |_| ());
    config.tls.key_file = "".into();
    let error = config.check().unwrap_err().to_string();
    assert!(error.contains("tls.key_file"), "{error}");
}
