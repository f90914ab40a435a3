//! Signing agent: the protocol of `weft key serve`, and its client.
//!
//! A connection carries one request and one response. Each side ends its half after writing.
//!
//! ```text
//! request    version 1, then: 0 describe | 1 and a body | 2 and a message
//! response   0 and the result | 1 refused | 2 failed, both with cause, line end and next step
//! result     describe: public key and address of its account; else the bytes of the signature
//! ```
//! The client keeps no connection, so an agent can restart between any two requests.

use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::Shutdown,
    path::{Path, PathBuf},
    time::Duration,
};

use socket2::{Domain, SockAddr, Socket, Type};
use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    keys::PublicKey,
    params::TRANSACTION_BYTES_MAX,
    tx::Body,
};

use super::{Backend, BackendError, Fault, Key};

/// Size limit of a request and of a response, in bytes. A longer one is an error.
pub const MESSAGE_BYTES_MAX: usize = TRANSACTION_BYTES_MAX;

/// Time that the client waits for each step of a request.
const TIMEOUT: Duration = Duration::from_secs(5);

const VERSION: u8 = 1;

/// A request to an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Asks for the public key and its account.
    Describe,
    /// Asks for the signature over the id of a body.
    SignBody(Box<Body>),
    /// Asks for the signature over other bytes.
    SignMessage(Vec<u8>),
}

/// The response of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The result of the request.
    Done(Vec<u8>),
    /// The limits of the agent exclude the request.
    Refused(Reason),
    /// The agent cannot read the request, sign or store its state.
    Failed(Reason),
}

/// Explanation of a response without a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The cause, in one line.
    pub cause: String,
    /// The next step for the user.
    pub next: String,
}

impl Response {
    /// The response to [`Request::Describe`].
    pub fn description(key: &PublicKey, account: &Address) -> Self {
        Self::Done([key.to_bytes(), account.to_bytes()].concat())
    }
}

impl Encode for Request {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        match self {
            Self::Describe => out.push(0),
            Self::SignBody(body) => {
                out.push(1);
                body.encode(out);
            }
            Self::SignMessage(message) => {
                out.push(2);
                out.extend_from_slice(message);
            }
        }
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let unknown = |field, tag: u8| Err(DecodeError::UnknownTag { field, actual: tag.into() });
        match reader.array()? {
            [VERSION, 0] => Ok(Self::Describe),
            [VERSION, 1] => Ok(Self::SignBody(Box::new(Body::decode(reader)?))),
            [VERSION, 2] => Ok(Self::SignMessage(reader.rest().to_vec())),
            [VERSION, tag] => unknown("request", tag),
            [version, _] => unknown("agent version", version),
        }
    }
}

impl Encode for Response {
    fn encode(&self, out: &mut Vec<u8>) {
        let text = |Reason { cause, next }: &Reason| format!("{cause}\n{next}").into_bytes();
        let (tag, content) = match self {
            Self::Done(result) => (0, result.clone()),
            Self::Refused(reason) => (1, text(reason)),
            Self::Failed(reason) => (2, text(reason)),
        };
        out.push(tag);
        out.extend(content);
    }
}

impl Decode for Response {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let content = reader.rest();
        let reason = || {
            let text = String::from_utf8_lossy(content);
            let (cause, next) = text.split_once('\n').unwrap_or((&text, ""));
            Reason { cause: cause.to_owned(), next: next.to_owned() }
        };
        match tag {
            0 => Ok(Self::Done(content.to_vec())),
            1 => Ok(Self::Refused(reason())),
            2 => Ok(Self::Failed(reason())),
            _ => Err(DecodeError::UnknownTag { field: "response", actual: tag.into() }),
        }
    }
}

/// Opens the key of the agent at `socket`.
pub(super) fn open(socket: &Path) -> Result<Key, BackendError> {
    let address = SockAddr::unix(socket).ok().filter(|_| !socket.as_os_str().is_empty());
    let address = address.ok_or_else(|| {
        let cause = format!("{socket:?} is not the path of a socket");
        BackendError::setup(cause, "write agent:SOCKET, with a path of at most 100 bytes")
    })?;
    let client = AgentClient { socket: socket.to_owned(), address };
    let description = client.ask(&Request::Describe)?;
    let mut reader = Reader::new(&description);
    let public = PublicKey::decode(&mut reader).map_err(|error| client.malformed(&error))?;
    let account = Address::from_reader(reader).map_err(|error| client.malformed(&error))?;
    Ok(Key::external(client, public, Some(account)))
}

struct AgentClient {
    socket: PathBuf,
    address: SockAddr,
}

impl Backend for AgentClient {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, BackendError> {
        self.ask(&Request::SignMessage(message.to_vec()))
    }

    fn sign_body(&self, body: &Body) -> Result<Vec<u8>, BackendError> {
        self.ask(&Request::SignBody(Box::new(body.clone())))
    }
}

impl AgentClient {
    fn ask(&self, request: &Request) -> Result<Vec<u8>, BackendError> {
        let bytes = self.exchange(&request.to_bytes()).map_err(|error| self.unreachable(&error))?;
        let (fault, verb, Reason { cause, next }) =
            match Response::from_bytes(&bytes).map_err(|error| self.malformed(&error))? {
                Response::Done(result) => return Ok(result),
                Response::Refused(reason) => (Fault::Refused, "refused", reason),
                Response::Failed(reason) => (Fault::Unavailable, "failed", reason),
            };
        let cause = format!("the agent at {} {verb} to sign: {cause}", self.socket.display());
        Err(BackendError { fault, cause, next })
    }

    fn exchange(&self, request: &[u8]) -> io::Result<Vec<u8>> {
        let mut socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        // Also limits `connect`, which blocks while the backlog of the agent is full.
        socket.set_write_timeout(Some(TIMEOUT))?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.connect(&self.address)?;
        socket.write_all(request)?;
        socket.shutdown(Shutdown::Write)?;
        let mut response = Vec::new();
        match socket.take(MESSAGE_BYTES_MAX as u64).read_to_end(&mut response)? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(response),
        }
    }

    fn unreachable(&self, error: &io::Error) -> BackendError {
        let socket = self.socket.display();
        let cause = format!("cannot reach the agent at {socket}");
        match error.kind() {
            ErrorKind::PermissionDenied => BackendError::setup(
                format!("{cause}: {error}"),
                "run as the user of the agent, or join its group and start it with --group",
            ),
            ErrorKind::WouldBlock | ErrorKind::TimedOut => BackendError::unavailable(
                format!("{cause}: no answer within {} s", TIMEOUT.as_secs()),
                "check the log of the agent, and restart it",
            ),
            _ => BackendError::unavailable(
                format!("{cause}: {error}"),
                format!("start it with `weft key serve --socket {socket}`"),
            ),
        }
    }

    fn malformed(&self, error: &DecodeError) -> BackendError {
        BackendError::setup(
            format!("the program at {} is no agent of Weft: {error}", self.socket.display()),
            "select the socket of `weft key serve`",
        )
    }
}
