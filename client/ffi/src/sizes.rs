//! Constants of the header, as literals that cbindgen can read. Invariant: they match the protocol,
//! or this file does not compile.

use weft_client::tiny::{RECORD_BYTES, REGISTRATION_STREAM, REPORT_BYTES, sealed_bytes};
use weft_core::{
    keys::Scheme,
    tx::{Attachment, ContentType},
};

use crate::signer::SCHEME;

/// Content type of text. The content types of readings are the content formats of CoAP.
pub const WEFT_TEXT: u16 = 0;
/// Content type of arbitrary bytes.
pub const WEFT_RAW: u16 = 42;
/// Content type of JSON.
pub const WEFT_JSON: u16 = 50;
/// Content type of CBOR.
pub const WEFT_CBOR: u16 = 60;
/// Content type of SenML in JSON.
pub const WEFT_SENML_JSON: u16 = 110;
/// Content type of SenML in CBOR.
pub const WEFT_SENML_CBOR: u16 = 112;

/// Length of a sealed reading without stream name and content. See `WEFT_SEALED_BYTES`.
pub const WEFT_SEALED_BASE_BYTES: usize = 2523;
/// Length of a registration.
pub const WEFT_REGISTRATION_BYTES: usize = 3841;
/// Bytes that a report has more than a plain reading.
pub const WEFT_REPORT_BYTES: usize = 36;
/// Length of an attachment, which precedes the sealed body in a transaction.
pub const WEFT_ATTACHMENT_BYTES: usize = 104;
/// Length of a record in flash.
pub const WEFT_RECORD_BYTES: usize = 16;
/// Length of a seed of ML-DSA-44 (FIPS 204).
pub const WEFT_SEED_BYTES: usize = 32;
/// Length of a public key of ML-DSA-44.
pub const WEFT_PUBLIC_KEY_BYTES: usize = 1312;
/// Length of a signature of ML-DSA-44.
pub const WEFT_SIGNATURE_BYTES: usize = 2420;
/// Size of the memory for a derived key.
pub const WEFT_KEY_BYTES: usize = 4520;
/// Room for the text of an address, with its zero byte.
pub const WEFT_ADDRESS_TEXT_BYTES: usize = 65;

/// Length of the stream name's length field and of the content type, which precede the reading.
const FRAME_BYTES: usize = 3;

const _: () = assert!(
    WEFT_TEXT == ContentType::TEXT.0
        && WEFT_RAW == ContentType::RAW.0
        && WEFT_JSON == ContentType::JSON.0
        && WEFT_CBOR == ContentType::CBOR.0
        && WEFT_SENML_JSON == ContentType::SENML_JSON.0
        && WEFT_SENML_CBOR == ContentType::SENML_CBOR.0
);
const _: () = assert!(
    WEFT_SEALED_BASE_BYTES == sealed_bytes(SCHEME, FRAME_BYTES, false)
        && WEFT_REGISTRATION_BYTES
            == sealed_bytes(SCHEME, FRAME_BYTES + REGISTRATION_STREAM.len(), true)
        && WEFT_REPORT_BYTES == REPORT_BYTES
        && WEFT_ATTACHMENT_BYTES == Attachment::BYTES
        && WEFT_RECORD_BYTES == RECORD_BYTES
        && WEFT_SEED_BYTES == Scheme::SEED_BYTES
        && WEFT_PUBLIC_KEY_BYTES == SCHEME.public_key_bytes()
        && WEFT_SIGNATURE_BYTES == SCHEME.signature_bytes()
);
