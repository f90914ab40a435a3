//! Tests of the submission, against a server on loopback that offers STARTTLS.

use std::{io, sync::Arc};

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::{ServerConfig, crypto::aws_lc_rs::default_provider, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::*;

/// `AUTH PLAIN` for the user `u` with the password `right`.
const LOGIN: &str = "AUTH PLAIN AHUAcmlnaHQ=";

/// A certificate as `openssl req -x509` makes it: an authority, without a host name.
fn self_signed() -> (String, TlsAcceptor) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&key).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key);
    let base64 = data_encoding::BASE64.encode(certificate.der());
    let pem = format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n");
    (pem, Arc::new(config.unwrap()).into())
}

/// Answers commands up to `STARTTLS` or the end, and notes each line.
async fn converse(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    heard: &mut Vec<String>,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut is_content = false;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        heard.push(line.trim_end().to_owned());
        let reply = match line.trim_end() {
            _ if line.is_empty() => return Ok(()),
            "." => "250 queued",
            _ if is_content => continue,
            "STARTTLS" => return stream.write_all(b"220 go on\r\n").await,
            "DATA" => "354 go on",
            LOGIN => "235 ok",
            other if other.starts_with("AUTH") => "535 wrong",
            other if other.starts_with("EHLO") => "250-mail\r\n250-STARTTLS\r\n250 AUTH PLAIN",
            _ => "250 ok",
        };
        is_content = reply.starts_with("354");
        stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
    }
}

/// Returns the outcome of one submission, and the lines that the server has got.
#[expect(clippy::disallowed_methods, reason = "the server takes one connection")]
async fn send(
    acceptor: &TlsAcceptor,
    scheme: &str,
    password: &str,
    certificate: Option<&str>,
) -> (Result<(), FailedAttempt>, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mailbox = Mailbox {
        to: "anna@example.org".to_owned(),
        from: None,
        server: format!("{scheme}://{}", listener.local_addr().unwrap()),
        user: Some("u".to_owned()),
        password: Some(password.to_owned()),
        certificate: certificate.map(str::to_owned),
    };
    let report =
        Attachment { name: "may.html".into(), media_type: "text/html", bytes: vec![0; 99] };
    let mail = Mail {
        id: "7".to_owned(),
        subject: "thaw\r\nBcc: x@example.org".to_owned(),
        text: "text".to_owned(),
        attachments: vec![report],
    };
    let mut heard = Vec::new();
    let serve = async {
        let (mut stream, _) = listener.accept().await?;
        stream.write_all(b"220 ready\r\n").await?;
        converse(&mut stream, &mut heard).await?;
        converse(&mut acceptor.accept(stream).await?, &mut heard).await
    };
    let mailer = Mailer::new(&mailbox).unwrap();
    // A client that refuses the server ends the connection with an error.
    let (result, _): (_, io::Result<()>) = tokio::join!(mailer.send(&mail), serve);
    (result, heard)
}

#[tokio::test]
async fn a_self_signed_server_gets_the_mail_once_its_certificate_is_given() {
    let (certificate, acceptor) = self_signed();
    let (result, heard) = send(&acceptor, "smtp", "right", Some(&certificate)).await;
    result.unwrap();
    let name = heard[0].strip_prefix("EHLO ").unwrap();
    assert!(name == ADDRESS_LITERAL || name.contains('.'), "{name}");
    assert!(heard.iter().any(|line| line.contains("may.html")), "{heard:?}");
    assert!(heard.iter().all(|line| !line.starts_with("Bcc")), "{heard:?}");
}

#[tokio::test]
async fn each_mistake_names_its_repair_and_only_a_trusted_server_sees_the_login() {
    let (certificate, acceptor) = self_signed();
    let (other, _) = self_signed();
    for (scheme, given, repair, logins) in [
        ("smtp", None, "--smtp-certificate", 0),
        ("smtp", Some(other.as_str()), "--smtp-certificate", 0),
        ("smtps", Some(&certificate), "write smtp://", 0),
        ("smtp", Some(&certificate), "check user and password", 1),
    ] {
        let (result, heard) = send(&acceptor, scheme, "wrong", given).await;
        let failed = result.unwrap_err();
        assert!(failed.cause.contains(repair), "{failed:?}");
        assert_eq!(heard.iter().filter(|line| line.starts_with("AUTH")).count(), logins);
        assert_eq!(failed.pause == REPAIR_PAUSE, logins > 0);
    }
}
