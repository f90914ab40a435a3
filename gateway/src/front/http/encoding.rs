//! Content codings of request bodies (RFC 9110 section 8.4): gzip and deflate.
//!
//! Invariant: unpacking stops one byte after the limit, however well the body is compressed.

use std::io::{self, Read};

use axum::{
    body::Body,
    http::{
        HeaderMap, StatusCode,
        header::{ACCEPT_ENCODING, CONTENT_ENCODING},
    },
    response::{IntoResponse as _, Response},
};
use encoding_rs::Encoding;
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use tokio::task::spawn_blocking;

use super::{problem, problem_text, read_body};
use crate::{
    device::Mishap,
    upload::{Defect, Refusal},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coding {
    Identity,
    Gzip,
    Deflate,
}

/// Reads a body that has at most `limit` bytes, both as sent and unpacked.
pub(super) async fn read_unpacked(
    headers: &HeaderMap,
    body: Body,
    limit: usize,
    too_long: impl FnOnce(usize) -> Response,
) -> Result<Vec<u8>, Response> {
    let sent = read_body(headers, body, limit, too_long).await?;
    let names = headers.get_all(CONTENT_ENCODING).into_iter();
    let names = Vec::from_iter(names.map(|it| String::from_utf8_lossy(it.as_bytes()))).join(",");
    let Some(coding) = Coding::parse(&names) else {
        let detail = format!("unsupported Content-Encoding {names:?}; use gzip, deflate or none");
        let problem = problem_text(StatusCode::UNSUPPORTED_MEDIA_TYPE, "format", &detail, None);
        return Err(([(ACCEPT_ENCODING, "gzip, deflate")], problem).into_response());
    };
    if coding == Coding::Identity || sent.is_empty() {
        return Ok(sent);
    }
    let unpacked = spawn_blocking(move || coding.unpack(&sent, limit)).await;
    let (status, detail) = match unpacked.map_err(|_| problem(&Refusal::Storage))? {
        Ok(bytes) if bytes.len() <= limit => return Ok(bytes),
        Ok(_) => (
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("payload too long: more than {limit} bytes when unpacked; split it"),
        ),
        Err(error) => (
            StatusCode::BAD_REQUEST,
            format!("cannot unpack the body as {names}: {error}; check its Content-Encoding"),
        ),
    };
    Err(problem_text(status, "format", &detail, None))
}

/// Returns what the owner must learn of readings that [`read_unpacked`] has refused with `answer`.
pub(super) fn mishap_of(answer: &Response, limit: usize) -> Option<Mishap> {
    let defect = match answer.status() {
        StatusCode::PAYLOAD_TOO_LARGE => Defect::TooLong(limit),
        StatusCode::BAD_REQUEST | StatusCode::UNSUPPORTED_MEDIA_TYPE => {
            Defect::Invalid("it cannot be unpacked; check its Content-Encoding")
        }
        _ => return None,
    };
    Some(Mishap::Refused(defect))
}

impl Coding {
    /// `None` for an unknown coding, and for several.
    fn parse(header: &str) -> Option<Self> {
        header.split(',').try_fold(Self::Identity, |found, name| {
            match (name.trim().to_ascii_lowercase().as_str(), found) {
                ("" | "identity" | "none", _) => Some(found),
                ("gzip" | "x-gzip", Self::Identity) => Some(Self::Gzip),
                ("deflate", Self::Identity) => Some(Self::Deflate),
                // Some libraries write the charset into this header.
                (other, _) => Encoding::for_label(other.as_bytes()).map(|_| found),
            }
        })
    }

    fn unpack(self, sent: &[u8], limit: usize) -> io::Result<Vec<u8>> {
        let read = |decoder: &mut dyn Read| {
            let mut bytes = Vec::new();
            decoder.take(limit as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
        };
        match self {
            Self::Identity => Ok(sent.to_vec()),
            Self::Gzip => read(&mut MultiGzDecoder::new(sent)),
            // .NET and PHP omit the zlib frame that the standard demands.
            Self::Deflate => read(&mut ZlibDecoder::new(sent))
                .or_else(|error| read(&mut DeflateDecoder::new(sent)).map_err(|_| error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use flate2::{
        Compression,
        bufread::{DeflateEncoder, GzEncoder, ZlibEncoder},
    };
    use proptest::prelude::*;

    use super::*;

    fn packed(mut encoder: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        encoder.read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn headers_of_common_libraries_are_read() {
        for (headers, coding) in [
            (&["", "identity", "none", "UTF-8", "ISO-8859-1"][..], Some(Coding::Identity)),
            (&["gzip", "GZIP", "x-gzip", "identity, gzip"], Some(Coding::Gzip)),
            (&["br", "zstd", "snappy", "gzip, gzip"], None),
        ] {
            for header in headers {
                assert_eq!(Coding::parse(header), coding, "{header}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn a_body_is_unpacked_whole_or_refused(text in "[0-9a-f ]{20,400}", level in 0..10_u32) {
            let (body, level) = (text.as_bytes(), Compression::new(level));
            let members = body.chunks(150).flat_map(|part| packed(GzEncoder::new(part, level)));
            for (coding, sent) in [
                (Coding::Gzip, members.collect()),
                (Coding::Deflate, packed(ZlibEncoder::new(body, level))),
                (Coding::Deflate, packed(DeflateEncoder::new(body, level))),
            ] {
                prop_assert_eq!(coding.unpack(&sent, body.len()).unwrap(), body);
                prop_assert_eq!(coding.unpack(&sent, 10).unwrap().len(), 11);
                prop_assert!(coding.unpack(&sent[..sent.len() - 6], body.len()).is_err());
            }
        }
    }
}
