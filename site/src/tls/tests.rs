//! Tests of issuing, of the selection by name with real handshakes, and of the trial of settings.

use std::{fs, net::SocketAddr, sync::Arc};

use axum::{Router, routing::get};
use proptest::{collection::vec, prelude::*};
use rcgen::CertificateParams;
use tempfile::TempDir;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::watch,
};
use weft_api::{GatewayClient, SiteRequest};
use weft_tls::{Client, ConnectionHandler, ConnectionLimits, ConnectionSlots};

use super::{
    issue::{
        AUTHORITY_KEY, EARLIER_NAMES_MAX, FIRST_AUTHORITY_NAME, authority_params, certify,
        create_key, names_in, to_pem,
    },
    *,
};
use crate::{folder::write_secret, sockets::everywhere, trial::try_changes};

struct TestFolder {
    folder: Folder,
    _dir: TempDir,
}

/// Answers each request with whether its client counts as local.
struct Echo;

impl ConnectionHandler for Echo {
    async fn handle_connection<Io>(&self, io: Io, client: Client, stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let router =
            Router::new().fallback(get(async move || client.is_this_machine().to_string()));
        weft_tls::serve_http(router, io, client, stop).await;
    }
}

fn names(hosts: &[&str]) -> Vec<Name> {
    hosts.iter().map(|host| Name::parse(host).unwrap()).collect()
}

impl TestFolder {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { folder: Folder::at(dir.path()).unwrap(), _dir: dir }
    }

    fn with(main: &[&str]) -> Self {
        let made = Self::new();
        made.certify(main, &[]);
        made
    }

    fn certify(&self, main: &[&str], spare: &[&str]) {
        certify(&self.folder, &Wanted { main: names(main), spare: names(spare) }).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.tls(file)).unwrap_or_default()
    }

    fn files(&self) -> CertificateFiles {
        CertificateFiles { certificate: self.folder.tls(CERTIFICATE), key: self.folder.tls(KEY) }
    }

    fn sign(&self, name: &str, params: &CertificateParams) -> CertificateFiles {
        let certificate = self.folder.tls(&format!("{name}.pem"));
        let key = self.folder.tls(&format!("{name}.key"));
        let made = params.self_signed(&create_key(&key).unwrap()).unwrap();
        write_secret(&certificate, &to_pem("CERTIFICATE", made.der())).unwrap();
        CertificateFiles { certificate, key }
    }

    /// Serves the certificates of this folder, until the sender is dropped.
    fn serve(&self, settings: &SiteSettings) -> (u16, watch::Sender<bool>) {
        let listener = TcpListener::from_std(weft_tls::bind_tcp(everywhere(0)).unwrap()).unwrap();
        let port = listener.local_addr().as_ref().map(SocketAddr::port).unwrap();
        let tls = open(&self.folder, settings).unwrap().device_acceptor(&[b"http/1.1"]);
        let limits = ConnectionLimits::new(ConnectionSlots::new(8), 8, Duration::ZERO);
        let (stop, stopping) = watch::channel(false);
        tokio::spawn(weft_tls::listen(listener, Some(tls), Arc::new(Echo), limits, stopping));
        (port, stop)
    }

    /// Whether a client that trusts this authority accepts the server at `host`.
    async fn is_accepted(&self, host: &str, port: u16) -> bool {
        is_accepted(&self.read(AUTHORITY), &format!("https://{host}:{port}")).await
    }
}

async fn is_accepted(pem: &str, url: &str) -> bool {
    let client = GatewayClient::new(url, Authorities::from_pem(pem.as_bytes()).unwrap()).unwrap();
    let request = SiteRequest { method: "GET", path: &[], query: &[], body: None, timeout: None };
    let Ok(answer) = client.site_request(request).await else { return false };
    assert_eq!(answer.bytes().await.unwrap(), "true", "{url} counts as this machine");
    true
}

fn plain_settings() -> SiteSettings {
    SiteSettings::new("farm".to_owned(), None)
}

fn with_supplied(settings: &SiteSettings, files: &CertificateFiles) -> SiteSettings {
    let mut settings = settings.clone();
    settings.change("gateway.tls.certificate_file", files.certificate.to_str().unwrap()).unwrap();
    settings.change("gateway.tls.key_file", files.key.to_str().unwrap()).unwrap();
    settings
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn a_certificate_changes_only_for_a_missing_name(steps in vec(vec(0..18_u8, 1..4), 1..12)) {
        let site = TestFolder::new();
        let path = site.folder.tls(CERTIFICATE);
        for step in steps {
            let hosts = Vec::from_iter(step.iter().map(|number| match number % 3 {
                0 => format!("host-{number}.example"),
                1 => format!("192.0.2.{number}"),
                _ => format!("2001:db8::{number}"),
            }));
            let hosts = Vec::from_iter(hosts.iter().map(String::as_str));
            let before = site.read(CERTIFICATE);
            let had = names_in(&path).unwrap_or_default();
            site.certify(&hosts, &[]);

            let wanted = names(&hosts);
            let had_all = wanted.iter().all(|name| had.contains(name));
            prop_assert_eq!(site.read(CERTIFICATE) == before, had_all);
            let served = ServedCertificate::open(&path, &site.folder.tls(KEY)).unwrap();
            prop_assert!(hosts.iter().all(|host| served.covers(host)));
            let has = names_in(&path).unwrap();
            let mut earlier = had.iter().filter(|it| !wanted.contains(it)).take(EARLIER_NAMES_MAX);
            prop_assert!(earlier.all(|name| has.contains(name)));
            prop_assert!(had_all || has.len() <= wanted.len() + EARLIER_NAMES_MAX);
        }
    }
}

#[tokio::test]
async fn a_passing_address_gets_a_certificate_of_its_own() {
    let site = TestFolder::with(&["localhost"]);
    let main = site.read(CERTIFICATE);
    let (port, _stop) = site.serve(&plain_settings());
    assert!(!site.is_accepted("127.0.0.1", port).await);
    site.certify(&["localhost"], &["127.0.0.1"]);
    assert!(site.is_accepted("127.0.0.1", port).await);
    assert!(site.is_accepted("localhost", port).await);
    assert_eq!(site.read(CERTIFICATE), main);
}

#[tokio::test]
async fn the_authority_of_the_last_release_stays_and_a_missing_one_is_replaced() {
    let site = TestFolder::new();
    let key = create_key(&site.folder.tls(AUTHORITY_KEY)).unwrap();
    let released = authority_params(FIRST_AUTHORITY_NAME).self_signed(&key).unwrap();
    let released = to_pem("CERTIFICATE", released.der());
    write_secret(&site.folder.tls(AUTHORITY), &released).unwrap();
    site.certify(&["localhost"], &[]);
    let (port, _stop) = site.serve(&plain_settings());
    let url = format!("https://localhost:{port}");
    assert!(is_accepted(&released, &url).await);

    for file in [AUTHORITY, AUTHORITY_KEY] {
        let before = site.read(AUTHORITY);
        fs::remove_file(site.folder.tls(file)).unwrap();
        site.certify(&["localhost"], &[]);
        assert!(site.is_accepted("localhost", port).await, "{file}");
        assert!(!is_accepted(&before, &url).await, "{file}");
    }
    let before = site.read(AUTHORITY);
    fs::remove_file(site.folder.tls(KEY)).unwrap();
    site.certify(&["localhost"], &[]);
    assert!(is_accepted(&before, &url).await && try_supplied(&site.files()).is_ok());
}

#[tokio::test]
async fn a_supplied_certificate_serves_only_its_names_and_no_pinned_client() {
    let site = TestFolder::with(&["localhost", "127.0.0.1"]);
    let public = TestFolder::new();
    let settings = with_supplied(&plain_settings(), &public.files());
    let (port, _stop) = site.serve(&settings);
    assert!(site.is_accepted("localhost", port).await, "its files are missing");
    assert!(warning(&site.folder, &settings).is_some());

    public.certify(&["localhost"], &[]);
    assert!(public.is_accepted("localhost", port).await);
    assert!(site.is_accepted("127.0.0.1", port).await);
    assert_eq!(warning(&site.folder, &settings), None);

    // A renewal adds the address, for which a client sends no name.
    public.certify(&["localhost", "127.0.0.1"], &[]);
    for host in ["localhost", "127.0.0.1"] {
        assert!(public.is_accepted(host, port).await && !site.is_accepted(host, port).await);
        let url = format!("https://{host}:{port}");
        assert!(is_accepted(&Authorities::pinned_pem(&site.read(AUTHORITY), &url), &url).await);
        let for_another = Authorities::pinned_pem(&public.read(AUTHORITY), "https://a.example");
        assert!(is_accepted(&for_another, &url).await, "a pin concerns one server");
    }
}

#[test]
fn a_changed_certificate_is_tried_and_a_stored_one_is_not() {
    let site = TestFolder::new();
    let before = plain_settings();
    let good = TestFolder::with(&["farm.example.org"]);
    let mut expired = CertificateParams::new(["farm.example.org".to_owned()]).unwrap();
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let mut early = CertificateParams::new(["farm.example.org".to_owned()]).unwrap();
    early.not_before = rcgen::date_time_ymd(2200, 1, 1);
    let other = TestFolder::with(&["farm.example.org"]);
    let cases = [
        (site.files(), "cannot use"),
        (CertificateFiles { key: other.files().key, ..good.files() }, "cannot use"),
        (good.sign("expired", &expired), "has expired"),
        (good.sign("early", &early), "not valid yet"),
        (good.sign("nameless", &CertificateParams::default()), "names no host"),
    ];
    for (files, cause) in cases {
        let settings = with_supplied(&before, &files);
        let error = try_changes(&site.folder, &settings, Some(&before)).unwrap_err();
        assert!(error.cause().contains(cause), "{error}");
        assert!(try_changes(&site.folder, &settings, Some(&settings)).is_ok(), "{cause}");
    }

    let mut supplied = with_supplied(&before, &good.files());
    assert_eq!(try_changes(&site.folder, &supplied, Some(&before)).unwrap().len(), 1);
    supplied.host = Some("farm.example.org".to_owned());
    assert!(try_changes(&site.folder, &supplied, Some(&before)).unwrap().is_empty());
    for (key, value, is_accepted) in [
        ("gateway.tls.certificate_file", "", true),
        ("gateway.tls.key_file", "", false),
        ("gateway.gateway.ca_file", "missing.pem", false),
        ("node.tls.certificate_file", "missing.pem", false),
        ("node.market.key_file", "missing.key", false),
    ] {
        let mut changed = supplied.clone();
        changed.change(key, value).unwrap();
        let result = try_changes(&site.folder, &changed, Some(&supplied));
        assert_eq!(result.is_ok(), is_accepted, "{key}");
    }
}
