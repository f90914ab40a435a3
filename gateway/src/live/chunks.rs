//! Final chunks for their owner's history tables and connectors, which continue by chunk number.
//!
//! Unlike a session, these reads do not end the proof interval of a stream.

use weft_core::device::AccountRef;
use weft_sealed::access::{PrivateStream, Response};

use super::{LiveError, LiveReadings};

impl LiveReadings {
    /// Returns each private stream with the number of its next chunk, sorted by name.
    pub async fn chunk_counts(&self) -> Result<Vec<(PrivateStream, u64)>, LiveError> {
        let names = self.streams("").await?;
        let Some(store) = self.store().await? else { return Ok(Vec::new()) };
        let mut counts = Vec::new();
        for stream in names.iter().filter_map(|name| self.claimed(name)) {
            let count = store.length(&stream).await.map_err(unavailable)?;
            counts.push((stream, count));
        }
        Ok(counts)
    }

    /// Returns the frames that a session would send for some final chunks from `next` on. Returns
    /// none once the name belongs to another `device`, whose chunks count from 0 again.
    pub async fn chunk_frames(
        &self,
        name: &str,
        device: AccountRef,
        next: u64,
    ) -> Result<Vec<Response>, LiveError> {
        match (self.claimed(name), self.store().await?) {
            (Some(stream), Some(store)) if stream.device == device => {
                store.owner_frames(&stream, next).await.map_err(unavailable)
            }
            _ => Ok(Vec::new()),
        }
    }
}

fn unavailable(error: impl ToString) -> LiveError {
    LiveError::Unavailable(error.to_string())
}
