//! CoAP front end (RFC 7252) over UDP: `POST /up/{device}/{stream}?token=TOKEN`.
//!
//! The token is a Uri-Query, because CoAP has no header for one. There is no DTLS, so the default
//! address serves only this machine. The response is 2.04, piggybacked on the acknowledgement, with
//! the message number in eight bytes. Longer payloads are sent in blocks (Block1, RFC 7959).
//!
//! Invariant: 2.04 is sent after the message is stored durably. A retransmission within
//! EXCHANGE_LIFETIME gets the same response and is stored once.
//!
//! A request with `wait_final` gets its receipt in a delayed acknowledgement. A separate response
//! would need retransmissions by the gateway; this way, those of the client cover each loss.
//!
//! [`control`] serves the paths below `/ctl` and `/dn`.
//!
//! Left out on purpose: Observe and OSCORE.

mod blocks;
mod control;
mod datagrams;
mod options;

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use coap_lite::{CoapOption, MessageClass, MessageType, Packet, RequestType, ResponseType};
use parking_lot::Mutex;
use tokio::{
    net::UdpSocket,
    sync::{Semaphore, watch},
};
use weft_registry::DeviceName;
use weft_tls::{Client, wait_until_set};

use self::{
    blocks::{BlockError, BlockRequest, Bodies, Progress},
    options::AnswerFormat,
};
use crate::{
    clock::Clock,
    control::{COMMAND, Control},
    decode::{Declared, FormatError},
    final_wait::{FinalWait, UNKNOWN_MESSAGE},
    hosted::{
        access::{HostRules, coap_route},
        plain::Transport,
    },
    ingest::Ingest,
    receipt::{Receipt, Stage},
    upload::{
        Accepted, CONTROL_BYTES_MAX, ControlError, Delivery, MessageId, Refusal, Upload,
        UploadKind, delivery_key,
    },
};

/// Period in which a message identifier belongs to one message (RFC 7252 section 4.8.2).
const EXCHANGE_LIFETIME: Duration = Duration::from_secs(247);

/// Maximum datagram length, in bytes. UDP has no longer ones, so none is truncated.
const DATAGRAM_BYTES_MAX: usize = 64 * 1024;

/// Retry delay for clients while too many bodies are being received.
const BUSY_PAUSE: Duration = Duration::from_secs(10);

/// Content format of JSON.
const JSON: u32 = 50;

/// The first segment of each path.
pub(crate) const ROOTS: [&str; 5] = ["up", "ctl", "dn", "receipts", "time"];

/// State shared by all requests.
pub(crate) struct Server {
    ingest: Arc<Ingest>,
    control: Arc<Control>,
    receipts: FinalWait,
    clock: Clock,
    rules: HostRules,
    bodies: Mutex<Bodies>,
    /// Key of the last control message of each device, which identifies a retransmission.
    last_sent: Mutex<HashMap<DeviceName, [u8; 32]>>,
    /// The last command that each device took, for a retransmission of its request.
    last_taken: Mutex<HashMap<DeviceName, control::TakenCommand>>,
}

/// Serves `socket` until `stop` is set.
pub(crate) async fn serve(
    socket: UdpSocket,
    server: Server,
    requests_max: usize,
    mut stop: watch::Receiver<bool>,
) {
    let socket = Arc::new(datagrams::Datagrams::new(socket));
    let server = Arc::new(server);
    let slots = Arc::new(Semaphore::new(requests_max));
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let received = tokio::select! {
            () = wait_until_set(&mut stop) => return,
            received = socket.receive(&mut buffer) => received,
        };
        let (length, addresses) = match received {
            Ok(received) => received,
            Err(error) => {
                // Some systems report here that an earlier response reached no socket.
                tracing::debug!(%error, "cannot receive a datagram");
                continue;
            }
        };
        let request = buffer.get(..length).and_then(|bytes| Packet::from_bytes(bytes).ok());
        // A client without a response retransmits its request.
        let Some((request, slot)) = request.zip(slots.clone().try_acquire_owned().ok()) else {
            continue;
        };
        let socket = socket.clone();
        let server = server.clone();
        tokio::spawn(async move {
            if let Some(answer) = answer(&server, request, addresses.client()).await
                && let Ok(bytes) = answer.to_bytes_unlimited()
            {
                let _ = socket.respond(&bytes, addresses).await;
            }
            drop(slot);
        });
    }
}

/// Returns the response to a message, if it needs one.
async fn answer(server: &Server, request: Packet, from: SocketAddr) -> Option<Packet> {
    let kind = request.header.get_type();
    let is_confirmable = kind == MessageType::Confirmable;
    let mut answer = Packet::new();
    answer.header.set_version(1);
    answer.header.message_id = request.header.message_id;
    match request.header.code {
        MessageClass::Request(_) if is_confirmable => {}
        // Requests with an unknown critical option are rejected silently (section 5.4.1).
        MessageClass::Request(_) if kind == MessageType::NonConfirmable => {
            if options::unknown_option(&request).is_some() {
                return None;
            }
        }
        // A ping is answered by a reset (section 4.3).
        MessageClass::Empty if is_confirmable => {
            answer.header.set_type(MessageType::Reset);
            answer.header.code = MessageClass::Empty;
            return Some(answer);
        }
        _ => return None,
    }
    answer.header.set_type(match is_confirmable {
        true => MessageType::Acknowledgement,
        false => MessageType::NonConfirmable,
    });
    answer.set_token(request.get_token().to_vec());
    let reply = handle_request(server, &request, from).await;
    let reply = reply.unwrap_or_else(|error| error.reply());
    answer.header.code = MessageClass::Response(reply.code);
    for (option, value) in reply.options {
        answer.add_option(option, value);
    }
    answer.payload = reply.payload;
    Some(answer)
}

/// Code, options and payload of a response.
struct Reply {
    code: ResponseType,
    options: Vec<(CoapOption, Vec<u8>)>,
    payload: Vec<u8>,
}

impl Reply {
    fn with_json(mut self, payload: Vec<u8>) -> Self {
        self.options.push((CoapOption::ContentFormat, options::value(JSON)));
        Self { payload, ..self }
    }

    /// Creates the response to a GET, which no proxy may keep.
    fn current(json: Vec<u8>) -> Self {
        let options = vec![(CoapOption::MaxAge, options::value(0))];
        Self { code: ResponseType::Content, options, payload: Vec::new() }.with_json(json)
    }
}

/// Error of a request.
enum RequestError {
    /// The request is invalid, independent of its payload.
    Request(ResponseType, String),
    /// The block is refused.
    Block(BlockError),
    /// The message is refused.
    Message(Refusal),
}

impl From<Refusal> for RequestError {
    fn from(refusal: Refusal) -> Self {
        Self::Message(refusal)
    }
}

impl RequestError {
    fn new(code: ResponseType, text: &str) -> Self {
        Self::Request(code, text.to_owned())
    }

    /// Returns the length that the body has exceeded, in bytes.
    const fn size_limit(&self) -> Option<usize> {
        match self {
            Self::Block(BlockError::TooLong(limit))
            | Self::Message(Refusal::Format(FormatError::TooLong { limit, .. })) => Some(*limit),
            Self::Message(Refusal::Control(ControlError::TooLong)) => Some(CONTROL_BYTES_MAX),
            _ => None,
        }
    }

    fn reply(&self) -> Reply {
        let (code, text, wait) = match self {
            Self::Request(code, text) => (*code, text.clone(), None),
            Self::Block(error) => {
                let (code, wait) = match error {
                    BlockError::Size => (ResponseType::BadRequest, None),
                    BlockError::Incomplete => (ResponseType::RequestEntityIncomplete, None),
                    BlockError::TooLong(_) => (ResponseType::RequestEntityTooLarge, None),
                    BlockError::Busy => (ResponseType::ServiceUnavailable, Some(BUSY_PAUSE)),
                };
                (code, error.to_string(), wait)
            }
            Self::Message(refusal) => (code(refusal), refusal.to_string(), refusal.retry_after()),
        };
        let mut options = Vec::new();
        if let Some(wait) = wait {
            // Delay before a retry (RFC 8516, RFC 7252 section 5.9.3.4).
            let seconds = u32::try_from(wait.as_secs().max(1)).unwrap_or(u32::MAX);
            options.push((CoapOption::MaxAge, options::value(seconds)));
        }
        if let Some(longest) = self.size_limit() {
            // Maximum length of a body (RFC 7959 section 2.9.3).
            let longest = u32::try_from(longest).unwrap_or(u32::MAX);
            options.push((CoapOption::Size1, options::value(longest)));
        }
        Reply { code, options, payload: text.into_bytes() }
    }
}

const fn code(refusal: &Refusal) -> ResponseType {
    match refusal {
        Refusal::Login | Refusal::Insecure => ResponseType::Unauthorized,
        Refusal::NotAllowed { .. } => ResponseType::Forbidden,
        Refusal::Format(FormatError::TooLong { .. }) => ResponseType::RequestEntityTooLarge,
        Refusal::Format(_) => ResponseType::BadRequest,
        Refusal::Signed(_) => ResponseType::Conflict,
        Refusal::Quota { .. } => ResponseType::TooManyRequests,
        Refusal::Full { .. } | Refusal::DiskFull | Refusal::Unclaimed(_) => {
            ResponseType::ServiceUnavailable
        }
        Refusal::Storage => ResponseType::InternalServerError,
        Refusal::Control(error) => control::code(error),
    }
}

async fn handle_request(
    server: &Server,
    request: &Packet,
    from: SocketAddr,
) -> Result<Reply, RequestError> {
    let refuse = |code, text: &str| Err(RequestError::new(code, text));
    if let Some(number) = options::unknown_option(request) {
        let text = format!("option {number} is not supported; remove it");
        return Err(RequestError::Request(ResponseType::BadOption, text));
    }
    let Some((root, name, stream)) = options::target(request) else {
        return refuse(ResponseType::NotFound, "POST to /up/DEVICE/STREAM?token=TOKEN");
    };
    if !server.rules.is_open(&coap_route(&root)) {
        return refuse(ResponseType::Forbidden, "the site has closed this path");
    }
    // Authenticates before storing blocks, so that strangers cannot use memory.
    let token = options::token(request).into_bytes();
    let transport = Transport::Plain(Client::of(from.ip()).address());
    let authenticate = || server.ingest.authenticate(&name, &token, transport);
    match root.as_str() {
        "ctl" => return control::send(server, request, from, authenticate()?, &stream),
        "dn" if stream == COMMAND => {
            return control::take_command(server, request, from, authenticate()?);
        }
        "dn" => return control::receive(server, request, authenticate()?, &stream),
        "time" | "receipts" if request.header.code != MessageClass::Request(RequestType::Get) => {
            return refuse(ResponseType::MethodNotAllowed, "request this path with GET");
        }
        "time" => {
            authenticate()?;
            require_json(request)?;
            let unknown = |cause| RequestError::new(ResponseType::ServiceUnavailable, cause);
            return server.clock.time_answer().map(Reply::current).map_err(unknown);
        }
        "receipts" => return server.fetch_receipt(request, &authenticate()?, &stream).await,
        _ => {}
    }
    if request.header.code != MessageClass::Request(RequestType::Post) {
        return refuse(ResponseType::MethodNotAllowed, "readings are sent with POST");
    }
    let Some(format) = options::accept(request) else {
        let text = "supported response formats: 0 (text), 42 (bytes) and 50 (JSON)";
        return refuse(ResponseType::NotAcceptable, text);
    };
    let device = authenticate()?;
    let wait = checked_wait(request)?;
    let declared = options::declared(request);
    let limit = server.ingest.size_limit(&device).payload;
    let payload = server.assemble(request, from, &device, stream.as_str(), declared, limit);
    if let Err(RequestError::Block(BlockError::TooLong(_))) = payload {
        let refusal = FormatError::TooLong { actual: limit + 1, limit }.into();
        server.ingest.refused_reading(&device, &token, &stream, &refusal);
    }
    let Some(payload) = payload? else {
        return Ok(reply_to_block(ResponseType::Continue, request));
    };
    let delivery = Delivery::Within(exchange_key(request, from, &payload), EXCHANGE_LIFETIME);
    let kind = match request.header.get_type() {
        MessageType::Confirmable => UploadKind::Answered,
        _ => UploadKind::Unanswered,
    };
    let token = &token;
    let topic = &stream;
    let payload = &payload;
    let upload = Upload {
        device: device.clone(),
        token,
        topic,
        policy: "",
        payload,
        declared,
        delivery,
        kind,
    };
    let mut reply = reply_to_block(ResponseType::Changed, request);
    let accepted = match (server.ingest.store(upload).await, wait) {
        (Ok(Some(accepted)), Some(wait)) => {
            return Ok(reply.with_json(server.receipts.after_post(device, accepted, wait).await));
        }
        // As over HTTP, this refusal is a receipt, from which a journal takes its next sequence.
        (Err(Refusal::Signed(rejection)), Some(_)) => {
            let mut receipt = serde_json::json!({ "reason": rejection.to_string() });
            rejection.add_to(&mut receipt);
            reply.code = ResponseType::Conflict;
            return Ok(reply.with_json(receipt.to_string().into_bytes()));
        }
        (stored, _) => stored?,
    };
    let chosen = server.ingest.devices.input(&device).and_then(|input| input.reply.clone());
    let chosen = chosen.filter(|_| accepted.is_none_or(|it| it.remarks.doubt.is_none()));
    let (Some(accepted), None) = (accepted, &chosen) else {
        return Ok(Reply { payload: chosen.unwrap_or_default().into_bytes(), ..reply });
    };
    reply.payload = show(device, accepted, format);
    if let Some(format) = options::number(request, CoapOption::Accept) {
        reply.options.push((CoapOption::ContentFormat, options::value(format)));
    }
    Ok(reply)
}

impl Server {
    pub(crate) fn new(
        receipts: FinalWait,
        control: Arc<Control>,
        clock: Clock,
        rules: HostRules,
    ) -> Self {
        Self {
            ingest: receipts.ingest.clone(),
            control,
            receipts,
            clock,
            rules,
            bodies: Mutex::default(),
            last_sent: Mutex::default(),
            last_taken: Mutex::default(),
        }
    }

    async fn fetch_receipt(
        &self,
        request: &Packet,
        device: &DeviceName,
        number: &str,
    ) -> Result<Reply, RequestError> {
        require_json(request)?;
        let wait = checked_wait(request)?.unwrap_or_default();
        let unknown = || RequestError::new(ResponseType::NotFound, UNKNOWN_MESSAGE);
        let id = MessageId::parse(number).ok_or_else(unknown)?;
        self.receipts.fetch(device, id, wait).await?.map(Reply::current).ok_or_else(unknown)
    }

    /// Returns the body of a request, of at most `limit` bytes; `None` while blocks are missing.
    fn assemble(
        &self,
        request: &Packet,
        from: SocketAddr,
        device: &DeviceName,
        stream: &str,
        declared: Declared,
        limit: usize,
    ) -> Result<Option<Vec<u8>>, RequestError> {
        let block = options::block(request).map_err(|()| {
            RequestError::new(ResponseType::BadRequest, "invalid Block1 option: reserved value")
        })?;
        let Some(block) = block else { return Ok(Some(request.payload.clone())) };
        let from = from.to_string();
        let tags = options::request_tags(request);
        let parts = [device.as_str().as_bytes(), stream.as_bytes(), from.as_bytes(), &tags];
        let part = BlockRequest {
            device,
            body: delivery_key(&parts),
            message_id: request.header.message_id,
            declared,
            block,
            total: options::number(request, CoapOption::Size1),
            limit,
            payload: &request.payload,
        };
        match self.bodies.lock().add(&part, Instant::now()).map_err(RequestError::Block)? {
            Progress::Complete(payload) => Ok(Some(payload)),
            Progress::Continue => Ok(None),
        }
    }
}

fn checked_wait(request: &Packet) -> Result<Option<Duration>, RequestError> {
    match options::wait(request) {
        Ok(None) => Ok(None),
        Ok(wait) => require_json(request).map(|()| wait),
        Err(error) => Err(RequestError::Request(ResponseType::BadRequest, error.to_string())),
    }
}

fn require_json(request: &Packet) -> Result<(), RequestError> {
    if options::number(request, CoapOption::Accept).is_none_or(|format| format == JSON) {
        return Ok(());
    }
    Err(RequestError::new(ResponseType::NotAcceptable, "this response is JSON; accept format 50"))
}

/// Creates a response that repeats the Block1 option of its request (RFC 7959 section 2.3).
fn reply_to_block(code: ResponseType, request: &Packet) -> Reply {
    let block = options::number(request, CoapOption::Block1);
    let options = block.map(|block| (CoapOption::Block1, options::value(block)));
    let options = options.into_iter().collect();
    Reply { code, options, payload: Vec::new() }
}

/// Returns the key that a request shares only with its retransmissions.
fn exchange_key(request: &Packet, from: SocketAddr, payload: &[u8]) -> [u8; 32] {
    let message_id = request.header.message_id.to_be_bytes();
    let from = from.to_string();
    let parts = [b"coap", from.as_bytes(), &message_id, request.get_token(), payload];
    delivery_key(&parts)
}

fn show(device: DeviceName, accepted: Accepted, format: AnswerFormat) -> Vec<u8> {
    match format {
        AnswerFormat::Bytes => accepted.id.0.to_be_bytes().to_vec(),
        AnswerFormat::Text => accepted.id.to_string().into_bytes(),
        AnswerFormat::Json => {
            let stage = Stage::Accepted(accepted.remarks);
            Receipt { device, messages: vec![accepted.id], stage }.to_json()
        }
    }
}
