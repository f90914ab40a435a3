//! Connection to one Kafka broker: TLS, frames and versions, with one request at a time.

use std::{io, ops::RangeInclusive, sync::Arc, time::Duration};

use bytes::Bytes;
use kafka_protocol::{
    messages::{
        ApiVersionsRequest, RequestHeader, ResponseHeader, api_versions_response::ApiVersion,
    },
    protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request},
};
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use crate::{
    failure::{Exit, Failure},
    forward::endpoint::{Endpoint, SendError, in_time},
    remote::tls_config,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum size of a response, in bytes. A TLS alert or an HTTP response seems larger.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

pub(super) struct BrokerConnection {
    stream: Box<dyn Stream>,
    versions: Vec<ApiVersion>,
    correlation_id: i32,
}

trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

impl BrokerConnection {
    pub(super) async fn open(
        endpoint: &Endpoint<'_>,
        host: &str,
        port: u16,
    ) -> Result<Self, SendError> {
        in_time(CONNECT_TIMEOUT, async {
            let stream = connect(endpoint, host.trim_matches(['[', ']']), port).await?;
            let mut connection = Self { stream, versions: Vec::new(), correlation_id: 0 };
            connection.versions =
                connection.call(&ApiVersionsRequest::default(), 0).await?.api_keys;
            Ok(connection)
        })
        .await
    }

    /// Sends a request in the highest of `versions` that the broker has.
    pub(super) async fn request<R: Request>(
        &mut self,
        request: &R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, SendError> {
        let offered = self.versions.iter().find(|offered| offered.api_key == R::KEY);
        let offered = offered.map(|offered| offered.min_version..=offered.max_version);
        let version = offered.and_then(|offered| versions.rev().find(|it| offered.contains(it)));
        let version = version.ok_or_else(|| {
            let cause = format!("the broker has no supported version of request {}", R::KEY);
            Failure::new(Exit::Refused, cause).next("use a broker of Kafka 1.0 or later")
        })?;
        in_time(REQUEST_TIMEOUT, self.call(request, version)).await
    }

    async fn call<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, SendError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some("weft".into()));
        let mut frame = Vec::new();
        header.encode(&mut frame, R::header_version(version)).map_err(Failure::failed)?;
        request.encode(&mut frame, version).map_err(Failure::failed)?;
        let mut frame = self.exchange(&frame).await.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                SendError::transient("the broker closed the connection; it may need TLS or a login")
            }
            _ => SendError::transient(error),
        })?;
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version));
        if header.map_err(SendError::transient)?.correlation_id != self.correlation_id {
            return Err(SendError::transient("the response belongs to another request"));
        }
        R::Response::decode(&mut frame, version).map_err(SendError::transient)
    }

    async fn exchange(&mut self, request: &[u8]) -> io::Result<Bytes> {
        let length = u32::try_from(request.len()).map_err(io::Error::other)?;
        self.stream.write_all(&[&length.to_be_bytes(), request].concat()).await?;
        self.stream.flush().await?;
        let length = self.stream.read_u32().await? as usize;
        if length > RESPONSE_BYTES_MAX {
            return Err(io::Error::other("invalid response; a port with TLS needs kafka+tls://"));
        }
        let mut response = vec![0; length];
        self.stream.read_exact(&mut response).await?;
        Ok(response.into())
    }
}

async fn connect(
    endpoint: &Endpoint<'_>,
    host: &str,
    port: u16,
) -> Result<Box<dyn Stream>, SendError> {
    let failed = |error| SendError::Transient(format!("{host}:{port}: {error}"));
    let stream = TcpStream::connect((host, port)).await.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    if !endpoint.address.is_tls {
        return Ok(Box::new(stream));
    }
    let name = ServerName::try_from(host.to_owned()).map_err(SendError::transient)?;
    let connector = TlsConnector::from(Arc::new(tls_config(endpoint.remote)?));
    Ok(Box::new(connector.connect(name, stream).await.map_err(failed)?))
}
