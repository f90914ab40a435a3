//! HTTP server: one listener for HTTP, and one for HTTPS if there is a certificate.
//!
//! Uses hyper directly, because `axum::serve` has neither connection limits nor timeouts.

use std::{net::SocketAddr, sync::Arc};

use axum::{Router, response::IntoResponse as _};
use futures_util::future::join_all;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::watch,
};
use tokio_rustls::TlsAcceptor;
use weft_tls::{
    Client, ConnectionHandler, ConnectionLimits, ServedCertificate, listen, only_probes, serve_http,
};

use super::problem::Problem;
use crate::{
    node::StartError,
    ops::config::{Config, unusable},
    stop::StopSignal,
};

/// An open TCP port.
struct Listener {
    tcp: TcpListener,
    /// Accepts TLS connections, for HTTPS.
    tls: Option<TlsAcceptor>,
}

/// The open listeners of the API.
pub(crate) struct Listeners {
    /// The address for HTTP.
    pub(crate) plain: SocketAddr,
    /// The address for HTTPS, if there is a certificate.
    pub(crate) secure: Option<SocketAddr>,
    pub(crate) certificate: Option<ServedCertificate>,
    all: Vec<Listener>,
}

impl Listeners {
    /// Opens the addresses of the configuration.
    pub(crate) async fn open(config: &Config) -> Result<Self, StartError> {
        let (listener, plain) = bind(config.api.listen, None).await?;
        let mut listeners = Self { plain, secure: None, certificate: None, all: vec![listener] };
        if config.tls.is_on() {
            let certificate = &config.tls.certificate_file;
            let key = &config.tls.key_file;
            let served = ServedCertificate::open(certificate, key)
                .map_err(|error| unusable("tls.certificate_file", error.to_string()))?;
            let tls = listeners.certificate.insert(served).acceptor(&[b"http/1.1"]);
            let (listener, secure) = bind(config.api.tls_listen, Some(tls)).await?;
            listeners.secure = Some(secure);
            listeners.all.push(listener);
        }
        Ok(listeners)
    }

    /// Serves `router` until the shutdown signal, then completes the requests in flight.
    pub(crate) async fn serve(
        self,
        router: Arc<Router>,
        limits: ConnectionLimits,
        stop: StopSignal,
    ) {
        let handler = Arc::new(HttpHandler(router));
        let serve =
            |Listener { tcp, tls }| listen(tcp, tls, handler.clone(), limits.clone(), stop.flag());
        join_all(self.all.into_iter().map(serve)).await;
    }
}

async fn bind(
    address: SocketAddr,
    tls: Option<TlsAcceptor>,
) -> Result<(Listener, SocketAddr), StartError> {
    let failed = |cause| StartError::Api { address, cause };
    let tcp = TcpListener::bind(address).await.map_err(failed)?;
    let actual = tcp.local_addr().map_err(failed)?;
    Ok((Listener { tcp, tls }, actual))
}

/// Serves the requests of each connection.
struct HttpHandler(Arc<Router>);

impl ConnectionHandler for HttpHandler {
    async fn handle_connection<Io>(&self, io: Io, client: Client, stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        serve_http(Router::clone(&self.0), io, client, stop).await;
    }

    fn for_probes(&self) -> Option<Self> {
        let refuse = |cause: &str| Problem::no_files(cause).into_response();
        Some(Self(only_probes(Router::clone(&self.0), refuse).into()))
    }
}
