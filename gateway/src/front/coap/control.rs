//! Control messages over CoAP. Each request has the query `token=TOKEN`.
//!
//! | Request | Effect |
//! |---|---|
//! | `POST /ctl/{device}/{target}` | sends an answer or a frame, with Block1 |
//! | `GET /dn/{device}/{kind}` | returns the oldest message with an ETag and Block2; 4.04 if none |
//! | `DELETE /dn/{device}/{kind}` | removes the oldest message, if If-Match is absent or its ETag |
//! | `DELETE /dn/{device}/command` | takes and returns the oldest command; 4.04 if none |
//!
//! Invariant: a retransmitted POST, GET, or DELETE with If-Match has no second effect.

use std::net::SocketAddr;

use coap_lite::{CoapOption, MessageClass, Packet, RequestType, ResponseType};

use tokio::time::Instant;
use weft_registry::DeviceName;

use super::{Reply, RequestError, Server, blocks::Block, exchange_key, options, reply_to_block};
use crate::{
    control::{ControlKind, ControlMessage},
    decode::Declared,
    upload::{CONTROL_BYTES_MAX, ControlError, Refusal},
};

/// Block2 option of a request without one: the first block of 1,024 bytes.
const FIRST_BLOCK: u32 = 6;

/// A command that was the response to a request.
pub(super) struct TakenCommand {
    request: [u8; 32],
    payload: String,
    deadline: Instant,
}

/// Handles a request to `ctl/{device}/{target}`.
pub(super) fn send(
    server: &Server,
    request: &Packet,
    from: SocketAddr,
    device: DeviceName,
    target: &str,
) -> Result<Reply, RequestError> {
    if request.header.code != MessageClass::Request(RequestType::Post) {
        return Err(RequestError::new(ResponseType::MethodNotAllowed, "send with POST"));
    }
    let path = format!("ctl/{target}");
    let payload =
        server.assemble(request, from, &device, &path, Declared::Nothing, CONTROL_BYTES_MAX)?;
    let Some(payload) = payload else {
        return Ok(reply_to_block(ResponseType::Continue, request));
    };
    let key = exchange_key(request, from, &payload);
    let mut sent = server.last_sent.lock();
    if sent.get(&device) != Some(&key) {
        server.control.send(&device, target, payload.into())?;
        sent.insert(device, key);
    }
    Ok(reply_to_block(ResponseType::Changed, request))
}

/// Handles a request to `dn/{device}/{kind}`.
pub(super) fn receive(
    server: &Server,
    request: &Packet,
    device: DeviceName,
    kind: &str,
) -> Result<Reply, RequestError> {
    let kind = ControlKind::parse(kind).map_err(Refusal::from)?;
    match request.header.code {
        MessageClass::Request(RequestType::Get) => match server.control.peek(&device, kind) {
            Some(message) => block_of(&message, request),
            None => Err(RequestError::new(ResponseType::NotFound, "no message waits")),
        },
        MessageClass::Request(RequestType::Delete) => {
            let tag = request.get_first_option(CoapOption::IfMatch).filter(|tag| !tag.is_empty());
            let is_named = |message: &ControlMessage| tag.is_none_or(|tag| *tag == etag(message));
            match server.control.take(&device, kind, is_named) {
                None if tag.is_some() => {
                    let text = "the message was removed or has expired";
                    Err(RequestError::new(ResponseType::PreconditionFailed, text))
                }
                _ => Ok(Reply { code: ResponseType::Deleted, options: vec![], payload: vec![] }),
            }
        }
        _ => Err(RequestError::new(ResponseType::MethodNotAllowed, "use GET, then DELETE")),
    }
}

/// Handles a request to `dn/{device}/command`. The response to a retransmission has the same
/// message id, so the device takes the command once.
pub(super) fn take_command(
    server: &Server,
    request: &Packet,
    from: SocketAddr,
    device: DeviceName,
) -> Result<Reply, RequestError> {
    if request.header.code != MessageClass::Request(RequestType::Delete) {
        return Err(RequestError::new(
            ResponseType::MethodNotAllowed,
            "take a command with DELETE",
        ));
    }
    let key = exchange_key(request, from, &[]);
    let mut taken = server.last_taken.lock();
    if taken.get(&device).is_none_or(|last| last.request != key)
        && let Some(delivery) = server.control.commands.listen(device.clone(), |_| true).take()
    {
        let payload = delivery.message().payload.clone();
        let deadline = delivery.deadline();
        taken.insert(device.clone(), TakenCommand { request: key, payload, deadline });
        delivery.mark_sent();
    }
    let last =
        taken.get(&device).filter(|last| last.request == key && Instant::now() < last.deadline);
    let last = last.ok_or_else(|| RequestError::new(ResponseType::NotFound, "no command waits"))?;
    Ok(Reply { code: ResponseType::Deleted, options: vec![], payload: last.payload.clone().into() })
}

pub(super) const fn code(error: &ControlError) -> ResponseType {
    match error {
        ControlError::Topic | ControlError::NoDevice(_) | ControlError::NoRequest => {
            ResponseType::NotFound
        }
        ControlError::TooLong => ResponseType::RequestEntityTooLarge,
        ControlError::NoAddress(_) => ResponseType::Forbidden,
        ControlError::Full => ResponseType::TooManyRequests,
        ControlError::NoAnswer => ResponseType::GatewayTimeout,
    }
}

/// Returns the requested block of a message (RFC 7959 section 2.4).
fn block_of(message: &ControlMessage, request: &Packet) -> Result<Reply, RequestError> {
    let asked = options::number(request, CoapOption::Block2).unwrap_or(FIRST_BLOCK);
    let Some((block, bytes)) = Block::read(asked).and_then(|block| block.of(&message.payload))
    else {
        let text = "invalid Block2 option: reserved size, or beyond the end of the message";
        return Err(RequestError::new(ResponseType::BadRequest, text));
    };
    let options =
        vec![(CoapOption::ETag, etag(message)), (CoapOption::Block2, options::value(block))];
    Ok(Reply { code: ResponseType::Content, options, payload: bytes.to_vec() })
}

fn etag(message: &ControlMessage) -> Vec<u8> {
    message.number.to_be_bytes().to_vec()
}
