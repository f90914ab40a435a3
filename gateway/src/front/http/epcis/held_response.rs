//! Held responses: a large response keeps its place in the budget until the client has read it.

use axum::{
    body::{Body, Bytes, to_bytes},
    response::Response,
};

use crate::epcis::Permit;

struct HeldBody {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for HeldBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Ties `permit` to the memory of a complete response.
pub(super) async fn hold_until_read(response: Response, permit: Permit) -> Response {
    let (head, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.expect("the body is in memory");
    Response::from_parts(head, Body::from(Bytes::from_owner(HeldBody { bytes, _permit: permit })))
}
