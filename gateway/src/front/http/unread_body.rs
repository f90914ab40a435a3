//! Unread request bodies: discards the rest of a refused upload, while the refusal is sent.
//!
//! Many clients read no response before they have sent the whole body. A closed connection would
//! give such a client a broken pipe in place of the cause.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, BodyDataStream, HttpBody as _},
    extract::Request,
    http::header::EXPECT,
    middleware::Next,
    response::Response,
};
use futures_util::{
    StreamExt as _,
    stream::{Fuse, poll_fn},
};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::BODY_TIME;

/// Size up to which a body fits into the buffers of its connection, in bytes.
const BUFFERED_BYTES: u64 = 8 << 10;

/// Discarded bytes, and pause of the client, after which the connection is closed.
const DISCARDED_BYTES_MAX: usize = 256 << 20;
const PAUSE_MAX: Duration = Duration::from_secs(2);

pub(super) async fn discard_after_refusal(request: Request, next: Next) -> Response {
    let is_small = request.body().size_hint().upper().is_some_and(|size| size <= BUFFERED_BYTES);
    // A client with `Expect` waits for a response before it sends the body.
    if is_small || request.headers().contains_key(EXPECT) {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    let chunks = Arc::new(Mutex::new(body.into_data_stream().fuse()));
    let response = next.run(Request::from_parts(parts, shared_body(chunks.clone()))).await;
    if !response.status().is_success() {
        tokio::spawn(timeout(BODY_TIME, discard(shared_body(chunks))));
    }
    response
}

fn shared_body(chunks: Arc<Mutex<Fuse<BodyDataStream>>>) -> Body {
    Body::from_stream(poll_fn(move |context| chunks.lock().poll_next_unpin(context)))
}

async fn discard(body: Body) {
    let mut chunks = body.into_data_stream();
    let mut bytes = 0;
    while bytes < DISCARDED_BYTES_MAX
        && let Ok(Some(Ok(chunk))) = timeout(PAUSE_MAX, chunks.next()).await
    {
        bytes += chunk.len();
    }
}
