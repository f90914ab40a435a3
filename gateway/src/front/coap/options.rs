//! Options of CoAP requests: path, query, formats and blocks.

use std::time::Duration;

use coap_lite::{CoapOption, MessageClass, Packet, RequestType};

use super::blocks::Block;
use crate::{
    decode::Declared,
    final_wait::{InvalidWait, requested_wait},
};

/// Distinguishes concurrent bodies of one client (RFC 9175 section 3.2).
const REQUEST_TAG: CoapOption = CoapOption::Unknown(292);

/// Supported critical options, which have odd numbers. A request with another one is refused (RFC
/// 7252 section 5.4.1).
const UNDERSTOOD: [CoapOption; 8] = [
    CoapOption::UriHost,
    CoapOption::UriPort,
    CoapOption::UriPath,
    CoapOption::UriQuery,
    CoapOption::Accept,
    CoapOption::ContentFormat,
    CoapOption::Block1,
    CoapOption::Block2,
];

/// Format of the response to an accepted message, selected by the Accept option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerFormat {
    /// Message number in eight bytes.
    Bytes,
    /// Message number as text, as in receipts.
    Text,
    /// Receipt.
    Json,
}

/// Returns the first critical option that is not supported. Only DELETE supports If-Match.
pub(super) fn unknown_option(request: &Packet) -> Option<u16> {
    let mut critical =
        request.options().map(|(number, _)| *number).filter(|number| number % 2 == 1);
    let is_delete = request.header.code == MessageClass::Request(RequestType::Delete);
    critical.find(|number| match CoapOption::from(*number) {
        CoapOption::IfMatch => !is_delete,
        option => !UNDERSTOOD.contains(&option),
    })
}

/// Returns the three parts of the path `{root}/{device}/{rest..}`. Only `time` has no rest.
pub(super) fn target(request: &Packet) -> Option<(String, String, String)> {
    let path = texts(request, CoapOption::UriPath)?;
    let [root, device, rest @ ..] = path.as_slice() else { return None };
    // Only the time has no further segment.
    let is_known = super::ROOTS.contains(&root.as_str()) && rest.is_empty() == (root == "time");
    is_known.then(|| (root.clone(), device.clone(), rest.join("/")))
}

/// Returns the token of the query `token=TOKEN`; empty if there is none.
pub(super) fn token(request: &Packet) -> String {
    let queries = texts(request, CoapOption::UriQuery).unwrap_or_default();
    let token = queries.iter().find_map(|query| query.strip_prefix("token="));
    token.unwrap_or_default().to_owned()
}

/// Returns the wait of the query `wait_final=SECONDS`.
pub(super) fn wait(request: &Packet) -> Result<Option<Duration>, InvalidWait> {
    let queries = texts(request, CoapOption::UriQuery).unwrap_or_default();
    requested_wait(queries.iter().map(String::as_str))
}

fn texts(request: &Packet, option: CoapOption) -> Option<Vec<String>> {
    let parts = request.get_option(option)?;
    parts.iter().map(|part| String::from_utf8(part.clone()).ok()).collect()
}

/// Returns the declared type of the payload.
pub(super) fn declared(request: &Packet) -> Declared {
    let format = number(request, CoapOption::ContentFormat).and_then(|it| u16::try_from(it).ok());
    format.map_or(Declared::Nothing, Declared::content_format)
}

/// Returns the requested response format; `None` if it is not supported.
pub(super) fn accept(request: &Packet) -> Option<AnswerFormat> {
    match number(request, CoapOption::Accept) {
        None | Some(42) => Some(AnswerFormat::Bytes),
        Some(0) => Some(AnswerFormat::Text),
        Some(50) => Some(AnswerFormat::Json),
        Some(_) => None,
    }
}

/// Returns the Block1 option, if present; `Err` for an invalid value.
pub(super) fn block(request: &Packet) -> Result<Option<Block>, ()> {
    let value = number(request, CoapOption::Block1);
    value.map(|value| Block::read(value).ok_or(())).transpose()
}

/// Returns the options that distinguish bodies of one client with the same path.
pub(super) fn request_tags(request: &Packet) -> Vec<u8> {
    request.get_option(REQUEST_TAG).into_iter().flatten().flatten().copied().collect()
}

/// Returns an unsigned integer (RFC 7252 section 3.2); `u32::MAX` if it is longer.
pub(super) fn number(request: &Packet, option: CoapOption) -> Option<u32> {
    let bytes = request.get_first_option(option)?;
    let number = bytes
        .iter()
        .try_fold(0_u32, |number, byte| number.checked_mul(256)?.checked_add(u32::from(*byte)));
    Some(number.unwrap_or(u32::MAX))
}

/// Encodes an unsigned integer without leading zeros.
pub(super) fn value(number: u32) -> Vec<u8> {
    number.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect()
}
