//! Handshake: exchange and check of Hello on the control stream, which the dialler opens.
//!
//! The dialler sends first. The listener answers only after it has registered the connection. A
//! dialler that receives Hello therefore knows that the connection is registered at the other end.
//!
//! Invariant: no other message is sent on a connection whose ends differ in version, genesis or
//! parameters.

use std::{net::SocketAddr, time::Duration};

use quinn::{Connection, ConnectionError, SendStream, TransportErrorCode};
use rustls::AlertDescription;
use weft_core::{
    codec::{Decode as _, DecodeError},
    digest::{GenesisId, NodeId},
    machine::Fault,
    message::{Hello, Message},
    params::PROTOCOL_VERSION,
};

use crate::{
    close::{CloseCode, CloseFrame},
    frame::encode_frame,
    stream::{FrameReader, StreamError},
};

/// Error while opening a connection.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The address cannot be dialled from here.
    #[error("cannot dial {address}: {source}")]
    Address {
        /// The address.
        address: SocketAddr,
        /// The error of the QUIC endpoint.
        source: quinn::ConnectError,
    },
    /// The time limit was exceeded.
    #[error("no answer within {limit:?}; is the node up, and is its UDP port open?")]
    Late {
        /// The time limit.
        limit: Duration,
    },
    /// The connection broke, or one end refused the other's key.
    #[error("connection failed: {0}")]
    Lost(#[from] ConnectionError),
    /// Another node answers at this address.
    #[error("expected node {expected}, but {actual} answers there; check the peer's id")]
    WrongNode {
        /// The dialled node.
        expected: NodeId,
        /// The node that answered.
        actual: NodeId,
    },
    /// The address leads back to this node.
    #[error("this is the node's own address")]
    OwnAddress,
    /// The peer speaks another protocol version.
    #[error(
        "expected protocol version {PROTOCOL_VERSION}, the peer speaks {actual}; \
         update the older node"
    )]
    WrongVersion {
        /// The peer's version.
        actual: u64,
    },
    /// The other end does not speak the peer protocol, so TLS found no common ALPN.
    #[error("the other end does not speak weft/2; if it is a node before 0.4.0, upgrade it")]
    Outdated,
    /// The peer belongs to another network.
    #[error(
        "expected genesis {expected}, the peer has {actual}; \
         one of the two has another network's genesis file"
    )]
    WrongGenesis {
        /// This node's genesis.
        expected: GenesisId,
        /// The peer's genesis.
        actual: GenesisId,
    },
    /// The peer has the same genesis but other parameters.
    #[error(
        "the peer has the same genesis but other parameters (expected {}, actual {}); \
         one of the two runs another build",
        Short(expected),
        Short(actual)
    )]
    WrongParameters {
        /// This node's parameter hash.
        expected: [u8; 32],
        /// The peer's parameter hash.
        actual: [u8; 32],
    },
    /// The first message is not a valid Hello.
    #[error("invalid first message from the peer: {0}; is it a Weft node?")]
    NoHello(#[from] Fault),
    /// Another connection between the same two nodes stays.
    #[error("duplicate connection closed; nothing to do")]
    Duplicate,
    /// The node has reached its maximum number of peers.
    #[error("this node already has {limit} peers, its limit")]
    Full {
        /// The limit.
        limit: usize,
    },
    /// The peer closed the connection on purpose.
    #[error("refused by the peer: {0}")]
    Refused(CloseFrame),
    /// TLS setup at this end failed.
    #[error("this node cannot set up TLS: {0}")]
    Tls(#[from] rustls::Error),
}

struct Short<'a>(&'a [u8; 32]);

impl std::fmt::Display for Short<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.iter().take(4).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl HandshakeError {
    /// Maps the loss of a connection that this end did not close.
    pub(crate) fn of_loss(error: ConnectionError) -> Self {
        match CloseFrame::of_peer(&error) {
            Some(frame) if frame.code == CloseCode::Duplicate => Self::Duplicate,
            Some(frame) => Self::Refused(frame),
            None => Self::Lost(error),
        }
    }

    /// Names the cause if either end has ended the TLS handshake of a peer for its ALPN.
    pub(crate) fn name_outdated_peer(self) -> Self {
        let code = match &self {
            Self::Lost(ConnectionError::ConnectionClosed(close)) => close.error_code,
            Self::Lost(ConnectionError::TransportError(error)) => error.code,
            _ => return self,
        };
        let no_alpn = TransportErrorCode::crypto(AlertDescription::NoApplicationProtocol.into());
        if code == no_alpn { Self::Outdated } else { self }
    }

    /// The close frame for the peer.
    pub(crate) fn close_frame(&self) -> CloseFrame {
        let code = match self {
            Self::WrongVersion { .. } => CloseCode::WrongVersion,
            Self::WrongGenesis { .. } => CloseCode::WrongNetwork,
            Self::WrongParameters { .. } => CloseCode::WrongParameters,
            Self::Duplicate => CloseCode::Duplicate,
            Self::Full { .. } => CloseCode::Full,
            _ => CloseCode::NoHello,
        };
        CloseFrame::new(code, self.to_string())
    }
}

/// The control stream after the peer's Hello.
#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) sender: SendStream,
    pub(crate) reader: FrameReader,
    pub(crate) theirs: Hello,
}

/// The dialler's half: send Hello, then receive the peer's.
pub(crate) async fn dial(connection: &Connection, ours: &Hello) -> Result<Control, HandshakeError> {
    let (mut sender, receiver) = connection.open_bi().await.map_err(HandshakeError::of_loss)?;
    send_hello(&mut sender, connection, ours).await?;
    let mut reader = FrameReader::new(receiver);
    let theirs = receive_hello(&mut reader, connection, ours).await?;
    Ok(Control { sender, reader, theirs })
}

/// The listener's first half: receive Hello. [`send_hello`] is the second.
pub(crate) async fn accept(
    connection: &Connection,
    ours: &Hello,
) -> Result<Control, HandshakeError> {
    let (sender, receiver) = connection.accept_bi().await.map_err(HandshakeError::of_loss)?;
    let mut reader = FrameReader::new(receiver);
    let theirs = receive_hello(&mut reader, connection, ours).await?;
    Ok(Control { sender, reader, theirs })
}

/// Sends Hello.
pub(crate) async fn send_hello(
    sender: &mut SendStream,
    connection: &Connection,
    ours: &Hello,
) -> Result<(), HandshakeError> {
    let frame = encode_frame(&Message::Hello(ours.clone())).expect("hello fits a frame");
    match sender.write_chunk(frame).await {
        Ok(()) => Ok(()),
        Err(quinn::WriteError::ConnectionLost(error)) => Err(HandshakeError::of_loss(error)),
        Err(_) => Err(wait_for_close(connection).await),
    }
}

/// Waits for the reason why the peer ended the control stream. A peer that refuses ends the stream
/// first and closes the connection with the reason a moment later; the two may arrive in separate
/// packets.
async fn wait_for_close(connection: &Connection) -> HandshakeError {
    HandshakeError::of_loss(connection.closed().await)
}

async fn receive_hello(
    reader: &mut FrameReader,
    connection: &Connection,
    ours: &Hello,
) -> Result<Hello, HandshakeError> {
    let frame = match reader.frame().await {
        Ok(Some(frame)) => frame,
        Ok(None) | Err(StreamError::Ended | StreamError::EventsClosed) => {
            return Err(wait_for_close(connection).await);
        }
        Err(StreamError::Lost(error)) => return Err(HandshakeError::of_loss(error)),
        Err(StreamError::Fault(fault)) => return Err(fault.into()),
    };
    let theirs = match Message::from_bytes(&frame) {
        Ok(Message::Hello(theirs)) => theirs,
        Ok(other) => return Err(Fault::Misplaced { name: other.name() }.into()),
        Err(DecodeError::UnknownTag { field: "protocol version", actual }) => {
            return Err(HandshakeError::WrongVersion { actual });
        }
        Err(error) => return Err(Fault::from(error).into()),
    };
    check_compatible(ours, &theirs)?;
    Ok(theirs)
}

/// Checks that both ends belong to the same network.
fn check_compatible(ours: &Hello, theirs: &Hello) -> Result<(), HandshakeError> {
    if ours.genesis != theirs.genesis {
        let expected = ours.genesis;
        let actual = theirs.genesis;
        return Err(HandshakeError::WrongGenesis { expected, actual });
    }
    if ours.parameters != theirs.parameters {
        let expected = ours.parameters;
        let actual = theirs.parameters;
        return Err(HandshakeError::WrongParameters { expected, actual });
    }
    Ok(())
}

/// Listen address of a peer: as announced in Hello, with an unspecified IP address replaced by the
/// remote address.
pub(crate) fn listen_address(hello: &Hello, remote: SocketAddr) -> Option<SocketAddr> {
    let announced = hello.listening.filter(|address| address.port() != 0)?;
    let ip = if announced.ip().is_unspecified() { remote.ip() } else { announced.ip() };
    Some(SocketAddr::new(ip.to_canonical(), announced.port()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn hello(listening: Option<&str>) -> Hello {
        Hello {
            genesis: GenesisId([1; 32]),
            parameters: [2; 32],
            listening: listening.map(|text| text.parse().unwrap()),
        }
    }

    #[test]
    fn rejects_another_genesis_and_other_parameters() {
        let ours = hello(None);
        let elsewhere = hello(Some("1.2.3.4:5"));
        assert!(check_compatible(&ours, &elsewhere).is_ok());

        let genesis = Hello { genesis: GenesisId([9; 32]), ..hello(None) };
        let error = check_compatible(&ours, &genesis).unwrap_err();
        assert_matches!(error, HandshakeError::WrongGenesis { .. });
        assert_eq!(error.close_frame().code, CloseCode::WrongNetwork);

        let parameters = Hello { parameters: [9; 32], ..hello(None) };
        let error = check_compatible(&ours, &parameters).unwrap_err();
        assert_matches!(error, HandshakeError::WrongParameters { .. });
        assert!(error.to_string().contains("expected 02020202, actual 09090909"));
    }

    #[test]
    fn an_unspecified_listen_address_becomes_the_remote_one() {
        let remote = "[::ffff:9.8.7.6]:50000".parse().unwrap();
        let at = |text| listen_address(&hello(text), remote).map(|address| address.to_string());
        assert_eq!(at(Some("0.0.0.0:4810")).as_deref(), Some("9.8.7.6:4810"));
        assert_eq!(at(Some("1.2.3.4:4810")).as_deref(), Some("1.2.3.4:4810"));
        assert_eq!(at(Some("1.2.3.4:0")), None);
        assert_eq!(at(None), None);
    }
}
