//! Blocking HTTP request, for a test without a runtime.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use crate::DEADLINE;

/// Sends an HTTP request with a bearer `token`. Returns status and body, if there is a response.
pub fn http_request(
    address: &str,
    method: &str,
    path: &str,
    token: &str,
    body: &str,
) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).ok()?;
    let length = body.len();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer {token}\r\n\
         Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    stream.write_all(head.as_bytes()).ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    let answer = String::from_utf8_lossy(&answer);
    let status = answer.split(' ').nth(1)?.parse().ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let is_chunked = head.contains("transfer-encoding: chunked");
    Some((status, if is_chunked { join_chunks(body) } else { body.to_owned() }))
}

/// The text of a chunked body, up to its first chunk that is incomplete or not text.
fn join_chunks(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((length, later)) = rest.split_once("\r\n")
        && let Ok(length) = usize::from_str_radix(length, 16)
        && let Some((chunk, later)) = later.split_at_checked(length)
    {
        text += chunk;
        rest = later.strip_prefix("\r\n").unwrap_or_default();
    }
    text
}
