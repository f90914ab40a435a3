//! Access service: answers the requests of readers and owners, one request per connection.
//!
//! Invariant: a session holds the chunks of one receipt and a fixed number of frames.

use std::{sync::Arc, time::Duration};

use quinn::{Connection, VarInt};
use tokio::{
    sync::{Semaphore, mpsc},
    time::timeout,
};
use weft_core::{address::Address, codec::Encode as _, keys::Verify, time::Time};

use super::{
    Denial, LedgerView, PrivateStore, Request, Response, SignedRequest,
    session::{SEND_TIMEOUT, Session},
};
use crate::{
    frame::{EXPORTER_LABEL, Exporter},
    ledger_error::LedgerFuture,
    link::Receiver,
};

/// Maximum number of sessions. A seller has one for each of its streams. A further request gets
/// [`Denial::Busy`].
pub const SESSIONS_MAX: usize = 2_048;

/// Timeout for the request of a new connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for a view of the ledger.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// Send window of QUIC, in bytes. Further chunks get no receipt yet.
const SEND_BYTES: u64 = 512 * 1024;

/// Clock and ledger of a gateway.
pub trait AccessHost: Send + Sync {
    /// Current time.
    fn now(&self) -> Time;

    /// Reads the state that decides `request`.
    fn view<'a>(&'a self, request: &'a Request) -> LedgerFuture<'a, LedgerView>;

    /// Decides whether an authentic request may be served. A session asks again with each new view.
    /// Returns the [login](super::TokenGroup::login) behind the request.
    fn admit(&self, _request: &SignedRequest) -> Result<String, Denial> {
        Ok(String::new())
    }

    /// Learns that a token of this group was used.
    fn note_use(&self, _group: &super::TokenGroup) {}

    /// Whether only the host acts for `account`, so that neither its key nor a token counts.
    fn is_hosted(&self, _account: &Address) -> bool {
        false
    }

    /// The rules of a site for query tokens. Without them, only the ledger decides.
    fn token_rules(&self) -> Option<&dyn TokenRules> {
        None
    }
}

/// Keeps query tokens from devices that were added after them.
pub trait TokenRules: Send + Sync {
    /// A value that changes when a new device takes over the claim of `device`, which ends the
    /// tokens of that claim. `None` before the first change.
    fn token_salt(&self, device: Address) -> Option<u64>;

    /// Returns the *edition* for a new token for all devices of an owner, and stores it. Each
    /// addition of a device begins another edition, so a repeated request extends no earlier token.
    fn issue_edition(&self) -> std::io::Result<u64>;

    /// Each edition that has a token.
    fn editions(&self) -> Vec<u64>;

    /// Whether `device` is at least as old as `edition`.
    fn edition_opens(&self, edition: u64, device: Address) -> bool;
}

/// The gateway's side of all sessions.
pub struct AccessService {
    pub(super) store: PrivateStore,
    pub(super) host: Arc<dyn AccessHost>,
    /// Account of the gateway.
    pub(super) account: Address,
    verify: Arc<dyn Verify>,
    sessions: Semaphore,
}

impl AccessService {
    /// Creates the service of the gateway that posts with `account`.
    pub fn new(
        store: PrivateStore,
        host: Arc<dyn AccessHost>,
        account: Address,
        verify: Arc<dyn Verify>,
    ) -> Self {
        Self { store, host, account, verify, sessions: Semaphore::new(SESSIONS_MAX) }
    }

    /// The key of the tokens for `device`, given their stored secret. Edition 0 is that of all
    /// tokens for one device, of those of a separate gateway, and of those of 0.3.0.
    pub(super) fn token_key(&self, secret: [u8; 32], device: Address, edition: u64) -> [u8; 32] {
        let mut key = secret;
        if let Some(salt) = self.host.token_rules().and_then(|rules| rules.token_salt(device)) {
            key = super::token::sign(&key, &salt.to_be_bytes());
        }
        if edition > 0 {
            key = super::token::sign(&key, &[b"edition", &edition.to_be_bytes()[..]].concat());
        }
        key
    }

    /// Serves a connection with the protocol [`ALPN`](crate::frame::ALPN) until its session ends.
    pub async fn serve(&self, quic: &Connection) {
        quic.set_send_window(SEND_BYTES);
        quic.set_max_concurrent_bi_streams(VarInt::from_u32(1));
        tokio::select! {
            _ = self.exchange(quic) => quic.close(VarInt::from_u32(0), b"done"),
            _ = quic.closed() => {}
        }
    }

    /// Answers a request that arrived on the connection with this keying material. Returns at the
    /// end of the session, or when `out` is closed.
    pub async fn respond(
        &self,
        request: &SignedRequest,
        exporter: &Exporter,
        out: mpsc::Sender<Response>,
    ) {
        let session = async {
            let _place = self.sessions.try_acquire().map_err(|_| Denial::Busy)?;
            if !request.is_authentic(&*self.verify, exporter)
                || self.host.is_hosted(&request.request.account)
            {
                return Err(Denial::BadSignature);
            }
            Session::open(self, request, &out).await?.run().await
        };
        let result = tokio::select! {
            result = session => result,
            () = out.closed() => return,
        };
        if let Err(denial) = result {
            // An error means that the client does not read.
            let _ = out.send_timeout(Response::Denied(denial), SEND_TIMEOUT).await;
        }
    }

    pub(super) fn session_count(&self) -> usize {
        SESSIONS_MAX - self.sessions.available_permits()
    }

    /// Reads the state that decides `request`.
    pub(super) async fn view(&self, request: &Request) -> Result<LedgerView, Denial> {
        let view = timeout(VIEW_TIMEOUT, self.host.view(request)).await;
        view.map_err(|_| Denial::Stale)?.map_err(|error| {
            tracing::warn!(%error, "cannot check a reader against the ledger");
            Denial::Stale
        })
    }

    /// Reads the request and writes the responses. `None` if the connection fails.
    async fn exchange(&self, quic: &Connection) -> Option<()> {
        let mut exporter = Exporter::default();
        quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[]).ok()?;
        let opened = timeout(REQUEST_TIMEOUT, async {
            let (stream, receiver) = quic.accept_bi().await.ok()?;
            Some((stream, Receiver::new(receiver).next::<SignedRequest>().await))
        });
        let (mut stream, request) = opened.await.ok()??;
        let (out, mut responses) = mpsc::channel(1);
        let respond = async move {
            match request {
                Ok(Some(request)) => self.respond(&request, &exporter, out).await,
                _ => drop(out.send(Response::Denied(Denial::Malformed)).await),
            }
        };
        let write = async move {
            while let Some(response) = responses.recv().await {
                let written = stream.write_chunk(response.to_bytes().into());
                timeout(SEND_TIMEOUT, written).await.ok()?.ok()?;
            }
            stream.finish().ok()?;
            // A close by this end could discard frames that the client has not read yet.
            timeout(SEND_TIMEOUT, quic.closed()).await.ok().map(drop)
        };
        tokio::join!(respond, write).1
    }
}
