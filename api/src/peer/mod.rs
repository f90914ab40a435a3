//! The handshake of [`weft_device::peer`] over QUIC.
//!
//! A connection has one bidirectional stream, on which each frame follows its length of 4 bytes.
//! The TLS keys are random and identify nobody. The handshake authenticates the connection, because
//! its transcript begins with a TLS exporter value (RFC 8446 section 7.5).
//!
//! Invariant: each wait for the peer has a time limit.

mod link;

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::time::timeout;
use weft_core::{
    address::Address, device::Device, keys::Sign, state_proof::StateProof, time::Span,
};

use self::link::Link;
pub use self::link::{ALPN, IncomingPeer, PeerListener};
use super::machine_time;
use weft_device::peer::{
    Credentials, Identity, Initiator, PeerError, Refusal, Request, Responder, Session, Target,
    Verifier,
};

/// Time limit of a handshake after TLS: two round trips of up to 1 MiB on a slow link.
const HANDSHAKE_TIME: Duration = Duration::from_secs(15);
/// Time limit for one message of a session.
const MESSAGE_TIME: Duration = Duration::from_secs(60);

/// Error of a connection between two devices.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// This machine has no socket or no random numbers.
    #[error("{0}")]
    Local(String),
    /// The peer is unreachable, silent, or has closed the connection.
    #[error("{0}")]
    Transport(String),
    /// The handshake or the session failed.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// This side refused the initiator.
    #[error("refused: {refusal}")]
    Refused {
        /// The account that the initiator claimed.
        address: Address,
        /// The reason.
        refusal: Refusal,
    },
}

/// The own side of all connections of a device.
pub struct LocalPeer {
    address: Address,
    key: Arc<dyn Sign>,
    verifier: Mutex<Verifier>,
    started: Instant,
}

/// An authenticated connection.
pub struct PeerConnection {
    link: Link,
    session: Session,
    /// The zero of the timer of the session.
    started: Instant,
}

impl LocalPeer {
    /// Creates the side of `address`. The timer of `verifier` must be at zero. The clock of this
    /// machine is trusted to be not ahead: it raises the time of the verifier.
    pub fn new(address: Address, key: Arc<dyn Sign>, verifier: Verifier) -> Self {
        Self { address, key, verifier: Mutex::new(verifier), started: Instant::now() }
    }

    /// Connects to `target` at `socket`, and asks for `request`.
    pub async fn connect(
        &self,
        socket: SocketAddr,
        target: Target,
        request: Option<Request>,
        credentials: &Credentials,
    ) -> Result<PeerConnection, ConnectionError> {
        self.connect_with(socket, (target, request), credentials, |_| None).await
    }

    /// As [`Self::connect`], with the choice of Grants of [`Initiator::handle_answer_with`].
    pub async fn connect_with(
        &self,
        socket: SocketAddr,
        (target, request): (Target, Option<Request>),
        credentials: &Credentials,
        choose: impl FnOnce(&Device) -> Option<Vec<StateProof>>,
    ) -> Result<PeerConnection, ConnectionError> {
        let mut link = Link::dial(socket).await?;
        let seed = random_seed()?;
        let binding = link.binding()?;
        let own = self.identity(credentials);
        let handshake = async {
            let (mut initiator, hello) = self
                .verify(|verifier, _| Initiator::new(target, request, verifier, &binding, &seed));
            link.send(&hello).await?;
            let answer = link.receive().await?;
            let finish = self.verify(|verifier, now| {
                initiator.handle_answer_with(&answer, own, verifier, now, choose)
            })?;
            link.send(&finish).await?;
            Ok(initiator.handle_result(&link.receive().await?)?)
        };
        let session = within(HANDSHAKE_TIME, handshake).await;
        self.conclude(link, session).await
    }

    /// Authenticates `incoming`, and checks its request. Declines an allowed request or login
    /// unless `serves` returns true for it.
    pub async fn accept(
        &self,
        incoming: IncomingPeer,
        credentials: &Credentials,
        serves: impl FnOnce(Option<&Request>) -> bool,
    ) -> Result<PeerConnection, ConnectionError> {
        let mut link = within(HANDSHAKE_TIME, incoming.open()).await?;
        let seed = random_seed()?;
        let binding = link.binding()?;
        let own = self.identity(credentials);
        let handshake = async {
            let hello = link.receive().await?;
            let (mut responder, answer) =
                self.verify(|verifier, _| Responder::new(&hello, own, verifier, &binding, &seed))?;
            link.send(&answer).await?;
            let applicant =
                responder.handle_finish(&link.receive().await?, uptime(self.started))?;
            let address = applicant.address();
            let refused = match self.verify(|verifier, now| applicant.verify(own, verifier, now)) {
                Ok(admitted) if serves(admitted.request()) => {
                    let (session, result) = admitted.accept();
                    return link.send(&result).await.map(|()| session);
                }
                Ok(admitted) => admitted.refuse(Refusal::Declined),
                Err(refused) => refused,
            };
            link.send(&refused.frame).await?;
            Err(ConnectionError::Refused { address, refusal: refused.refusal })
        };
        let session = within(HANDSHAKE_TIME, handshake).await;
        self.conclude(link, session).await
    }

    async fn conclude(
        &self,
        link: Link,
        session: Result<Session, ConnectionError>,
    ) -> Result<PeerConnection, ConnectionError> {
        match &session {
            Ok(_) => {}
            // No key exists yet, so only the transport can report these causes.
            Err(ConnectionError::Peer(
                cause @ (PeerError::OtherAddress | PeerError::OtherNetwork { .. }),
            )) => link.abort(&cause.to_string()),
            Err(ConnectionError::Refused { .. } | ConnectionError::Peer(PeerError::Refused(_))) => {
                link.close().await;
            }
            Err(_) => link.abort("handshake failed"),
        }
        Ok(PeerConnection { session: session?, link, started: self.started })
    }

    fn identity<'a>(&'a self, credentials: &'a Credentials) -> Identity<'a> {
        Identity { address: self.address, key: &*self.key, credentials }
    }

    /// Calls `step` with the verifier and the reading of its timer.
    fn verify<T>(&self, step: impl FnOnce(&mut Verifier, Span) -> T) -> T {
        let mut verifier = self.verifier.lock();
        let uptime = uptime(self.started);
        verifier.raise_time(machine_time(), uptime);
        step(&mut verifier, uptime)
    }
}

impl PeerConnection {
    /// The peer, its request and the validity.
    pub const fn session(&self) -> &Session {
        &self.session
    }

    /// Sends a message of at most [`Session::MESSAGE_BYTES_MAX`] bytes.
    pub async fn send(&mut self, message: &[u8]) -> Result<(), ConnectionError> {
        let frame = self.session.seal(message, uptime(self.started))?;
        within(MESSAGE_TIME, self.link.send(&frame)).await
    }

    /// Waits up to 60 s for the next message. The connection is unusable after an error.
    pub async fn receive(&mut self) -> Result<Vec<u8>, ConnectionError> {
        let frame = within(MESSAGE_TIME, self.link.receive()).await?;
        Ok(self.session.open(&frame, uptime(self.started))?)
    }

    /// Ends the connection. An initiator closes at once, so its last message needs a reply. A
    /// responder waits until the initiator has closed.
    pub async fn close(self) {
        self.link.close().await;
    }
}

fn uptime(started: Instant) -> Span {
    Span::from_millis(started.elapsed().as_millis().try_into().unwrap_or(u64::MAX))
}

fn random_seed() -> Result<[u8; 32], ConnectionError> {
    let mut seed = [0; 32];
    let failed = |error| ConnectionError::Local(format!("no random numbers: {error}"));
    getrandom::fill(&mut seed).map_err(failed)?;
    Ok(seed)
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, ConnectionError>>,
) -> Result<T, ConnectionError> {
    let late = |_| ConnectionError::Transport(format!("no answer within {} s", limit.as_secs()));
    timeout(limit, step).await.map_err(late)?
}
