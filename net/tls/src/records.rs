//! Small TLS records, for modems that cannot receive more than 2 kB at once.
//!
//! Small records split a long certificate chain. Mbed TLS, which many devices have, joins a split
//! handshake message only in its newest versions, so it gets whole messages and small data records.

use std::{io, sync::Arc};

use rustls::{
    CipherSuite, SignatureScheme,
    server::{Acceptor, ClientHello},
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor, server::TlsStream};

/// Longest content of a record, in bytes. With header, nonce and tag, it stays below 2,048.
pub(crate) const FRAGMENT_BYTES: usize = 2_000;

/// Makes the handshake of a server.
pub(crate) async fn accept<Io>(acceptor: &TlsAcceptor, io: Io) -> io::Result<TlsStream<Io>>
where
    Io: AsyncRead + AsyncWrite + Unpin,
{
    let mut config = acceptor.config().clone();
    let Some(limit) = config.max_fragment_size else { return acceptor.accept(io).await };
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
    if !may_be_mbed_tls(&handshake.client_hello()) {
        return handshake.into_stream(config).await;
    }
    Arc::make_mut(&mut config).max_fragment_size = None;
    let mut stream = handshake.into_stream(config).await?;
    // A record has at most the bytes of one write, and this limit shortens each write.
    stream.get_mut().1.set_buffer_limit(Some(limit));
    Ok(stream)
}

/// Mbed TLS ends its suites with this signal, as OpenSSL and rustls do, but has no Ed25519.
fn may_be_mbed_tls(hello: &ClientHello<'_>) -> bool {
    hello.cipher_suites().contains(&CipherSuite::TLS_EMPTY_RENEGOTIATION_INFO_SCSV)
        && !hello.signature_schemes().contains(&SignatureScheme::ED25519)
}

#[cfg(test)]
mod tests {
    use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs::default_provider};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, duplex, split};
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::{ServedCertificate, tests::made_for};

    /// Returns the longest records of handshake and data that a client without `lacking` gets.
    async fn longest_records(lacking: SignatureScheme) -> [usize; 2] {
        let made = made_for((0..200).map(|index| format!("host-{index}.example")).collect());
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("both.pem");
        std::fs::write(&file, made.chain + &made.key).unwrap();
        let acceptor = ServedCertificate::open(&file, &file).unwrap().device_acceptor(&[]);

        let mut provider = default_provider();
        let schemes = &mut provider.signature_verification_algorithms.mapping;
        *schemes = Vec::from_iter(schemes.iter().copied().filter(|it| it.0 != lacking)).leak();
        let mut roots = RootCertStore::empty();
        roots.add(made.der).unwrap();
        let config = ClientConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();

        let (client, near) = duplex(1 << 16);
        let (server, far) = duplex(1 << 16);
        let (mut from_client, mut to_client) = split(near);
        let (mut from_server, mut to_server) = split(far);
        tokio::spawn(async move { copy(&mut from_client, &mut to_server).await });
        tokio::spawn(async move {
            let mut stream = accept(&acceptor, server).await?;
            stream.write_all(&[7; 9_000]).await?;
            stream.shutdown().await
        });
        let received = tokio::spawn(async move {
            let name = "host-0.example".try_into().unwrap();
            let mut stream = TlsConnector::from(Arc::new(config)).connect(name, client).await?;
            stream.read_to_end(&mut Vec::new()).await
        });
        let mut longest = [0; 2];
        let mut head = [0; 5];
        while from_server.read_exact(&mut head).await.is_ok() {
            let mut content = vec![0; u16::from_be_bytes([head[3], head[4]]).into()];
            from_server.read_exact(&mut content).await.unwrap();
            to_client.write_all(&[&head[..], &content].concat()).await.unwrap();
            let kind = usize::from(head[0] == u8::from(rustls::ContentType::ApplicationData));
            longest[kind] = longest[kind].max(head.len() + content.len());
        }
        assert_eq!(received.await.unwrap().unwrap(), 9_000);
        longest
    }

    #[tokio::test]
    async fn records_fit_2_kb_except_for_the_handshake_of_mbed_tls() {
        let fits = |bytes| bytes <= 2_048;
        assert_eq!(longest_records(SignatureScheme::ED448).await.map(fits), [true, true]);
        assert_eq!(longest_records(SignatureScheme::ED25519).await.map(fits), [false, true]);
    }
}
