//! Headers of x402 version 2, with the payload of Weft's scheme.
//!
//! Invariant: a payment that names its terms in `accepted` gets status 200 exactly with `success`.
//! Earlier clients name none, and read frames only from an answer with status 200.

use axum::{
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse as _, Response},
};
use data_encoding::{BASE64, HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::{Value, json};
use weft_core::{address::NetworkKind, digest::BodyId, market::objects::Listing, tx::NetworkId};

use super::challenge::LIFETIME_S;

const REQUIRED: HeaderName = HeaderName::from_static("payment-required");
const SIGNATURE: HeaderName = HeaderName::from_static("payment-signature");
const RESPONSE: HeaderName = HeaderName::from_static("payment-response");

/// A deposit from which proven payments are settled in one transaction.
const SCHEME: &str = "batch-settlement";

/// The member `payload` of the header `PAYMENT-SIGNATURE`.
#[derive(Deserialize)]
pub(super) struct Payment {
    /// In the first request of a session: the seller's challenge.
    #[serde(default)]
    pub(super) challenge: Option<Hex<[u8; 32]>>,
    /// In each further request: the secret to which the previous one has committed.
    #[serde(default)]
    pub(super) secret: Option<Hex<[u8; 32]>>,
    /// Commitment to the secret of the next request.
    pub(super) next: Hex<[u8; 32]>,
    /// Frames of the buyer, such as a payment. The hello is too long, and is the body.
    #[serde(default)]
    pub(super) frames: Hex<Vec<u8>>,
    /// Whether the header has the member `accepted`.
    #[serde(skip)]
    pub(super) names_terms: bool,
}

#[derive(Default)]
pub(super) struct Hex<T>(pub(super) T);

#[derive(Deserialize)]
struct Signature {
    #[serde(rename = "x402Version")]
    version: u8,
    accepted: Option<Accepted>,
    payload: Payment,
}

/// The terms that the buyer has selected. The ledger has price and payee of its channel.
#[derive(Deserialize)]
struct Accepted {
    scheme: String,
}

/// The terms of an offer, with a new challenge.
pub(super) struct Requirements(Value);

impl<'de, T: TryFrom<Vec<u8>>> Deserialize<'de> for Hex<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = HEXLOWER_PERMISSIVE.decode(String::deserialize(deserializer)?.as_bytes());
        let value = bytes.ok().and_then(|bytes| T::try_from(bytes).ok());
        value.map(Self).ok_or_else(|| D::Error::custom("expected hexadecimal digits"))
    }
}

impl Payment {
    /// The payment in the headers of a request, or the cause of a 402.
    pub(super) fn read(headers: &HeaderMap) -> Result<Self, String> {
        let header = headers.get(SIGNATURE).ok_or("the header PAYMENT-SIGNATURE is required")?;
        let json =
            BASE64.decode(header.as_bytes()).map_err(|_| "PAYMENT-SIGNATURE is not base64")?;
        match serde_json::from_slice(&json) {
            Ok(Signature { accepted: Some(accepted), .. }) if accepted.scheme != SCHEME => {
                Err(format!("the accepted scheme is not {SCHEME}"))
            }
            Ok(Signature { version: 2, accepted, payload }) => {
                Ok(Self { names_terms: accepted.is_some(), ..payload })
            }
            Ok(Signature { version, .. }) => Err(format!("x402Version is {version}, not 2")),
            Err(error) => Err(format!("PAYMENT-SIGNATURE has no payload of Weft: {error}")),
        }
    }
}

/// The terms of `listing`, for a request that has paid nothing because of `cause`.
pub(super) fn required(
    network: NetworkId,
    kind: NetworkKind,
    listing: &Listing,
    unit: &str,
    challenge: &[u8; 32],
    cause: &str,
) -> Requirements {
    let id = listing.id;
    let offer = &listing.offer;
    Requirements(json!({
        "x402Version": 2,
        "error": cause,
        "resource": {
            "url": format!("/v1/offers/{id}/chunks"),
            "description": offer.title.as_str(),
            "mimeType": "application/octet-stream",
        },
        "accepts": [{
            "scheme": SCHEME,
            "network": format!("weft:{network}"),
            "amount": offer.price.to_string(),
            "asset": "base",
            "payTo": listing.seller.text(kind),
            "maxTimeoutSeconds": LIFETIME_S,
            "extra": {
                "offer": id.to_string(),
                "unit": unit,
                "endpoint": offer.endpoint.to_string(),
                "challenge": HEXLOWER.encode(challenge),
            },
        }],
    }))
}

impl Requirements {
    /// The answer 402. Its body also has the last `frames` of a session, which state the reason.
    pub(super) fn respond(self, frames: &[u8]) -> Response {
        let Self(mut body) = self;
        let json = HeaderValue::from_static("application/json");
        let headers = [(CONTENT_TYPE, json), (REQUIRED, encode(&body))];
        if let Value::Object(members) = &mut body
            && !frames.is_empty()
        {
            members.insert("frames".to_owned(), HEXLOWER.encode(frames).into());
        }
        (StatusCode::PAYMENT_REQUIRED, headers, body.to_string()).into_response()
    }
}

/// The header of an answer in a session. The ledger settles later, so it names no transaction, but
/// the channel and the index of the `stored` payment.
pub(super) fn settlement(
    network: NetworkId,
    stored: Option<(BodyId, u32)>,
) -> (HeaderName, HeaderValue) {
    let network = format!("weft:{network}");
    let result = match stored {
        Some((channel, index)) => json!({
            "success": true, "transaction": "", "network": network,
            "extra": { "commitmentId": format!("{channel}:{index}") },
        }),
        None => json!({
            "success": false, "transaction": "", "network": network, "errorReason": "session_ended",
        }),
    };
    (RESPONSE, encode(&result))
}

fn encode(value: &Value) -> HeaderValue {
    HeaderValue::try_from(BASE64.encode(value.to_string().as_bytes())).expect("base64 is ASCII")
}
