//! Held chunks: those that a directory has bought from other offers of the same stream and source.

use std::ops::Range;

use weft_client::host::market::{HttpLedger, KeptChunks, find_held};
use weft_core::market::objects::Listing;
use weft_market::{
    drive::Dial,
    purchase::{ChunkMark, ChunkSet},
};

use super::bought_file::{BoughtChunk, BoughtFile};
use crate::Error;

/// The chunks that the purchase of `listing` with the file `own` need not buy.
pub(super) async fn held_chunks(
    own: &BoughtFile,
    listing: &Listing,
    ledger: &HttpLedger,
    dial: &dyn Dial,
) -> Result<Vec<Range<u64>>, Error> {
    let mut kept = Vec::new();
    for file in own.of_other_offers() {
        let mut chunks = ChunkSet::default();
        let mut newest: Option<BoughtChunk> = None;
        file.read(|chunk| {
            chunks.insert(chunk.sequence..chunk.sequence.saturating_add(1));
            if newest.as_ref().is_none_or(|newest| newest.sequence <= chunk.sequence) {
                newest = Some(chunk);
            }
            Ok(())
        })?;
        if let Some(chunk) = newest {
            kept.push(KeptChunks { chunks, newest: ChunkMark::of(chunk.batch, &chunk.readings) });
        }
    }
    Ok(find_held(&kept, listing, ledger, dial).await?)
}
