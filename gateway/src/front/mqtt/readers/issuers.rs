//! Issuer cache: the default issuer of each stream, as the node reports it.
//!
//! Any account can post to any stream name, and MQTT 3.1.1 cannot tell a reader the issuer. So a
//! topic has the readings of one account only.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_client::host::{ClientError, NodeClient, Reading, TimeQuery};

/// Maximum cached streams. A full cache is emptied.
const STREAMS_MAX: usize = 1 << 16;

/// Age at which an entry is requested again for a reading of another issuer. The default changes
/// when the node prunes the last reading of an issuer.
const ENTRY_AGE_MAX: Duration = Duration::from_secs(60);

/// Delay between requests to an unavailable node.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Default issuers by stream name, with the time of the node's answer.
#[derive(Default)]
pub(super) struct IssuerCache(HashMap<String, (String, Instant)>);

impl IssuerCache {
    /// Whether a final reading is from the default issuer of its stream. Waits for an unavailable
    /// node.
    pub(super) async fn is_default(
        &mut self,
        node: &NodeClient,
        reading: &Reading,
    ) -> Result<bool, ClientError> {
        let stream = &reading.content.stream;
        match self.0.get(stream) {
            Some((issuer, _)) if *issuer == reading.issuer => return Ok(true),
            Some((_, answered)) if answered.elapsed() < ENTRY_AGE_MAX => return Ok(false),
            _ => {}
        }
        let query = TimeQuery { limit: Some(1), ..TimeQuery::default() };
        let page = loop {
            match node.readings_by_time(stream, &query).await {
                Err(error) if error.is_transient() => sleep(RETRY_PAUSE).await,
                answer => break answer?,
            }
        };
        let Some(default) = page.issuer else { return Ok(false) };
        let is_default = default == reading.issuer;
        if !is_default {
            let message = "readers do not receive this issuer: another one used the stream first";
            tracing::warn!(stream, issuer = reading.issuer, default, "{message}");
        }
        if self.0.len() >= STREAMS_MAX {
            self.0.clear();
        }
        self.0.insert(stream.clone(), (default, Instant::now()));
        Ok(is_default)
    }
}
