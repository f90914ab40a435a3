//! Held chunks: those that a directory has from other purchases of the same stream and source.

use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use weft_client::host::market::{HttpLedger, find_held};
use weft_core::market::objects::Listing;
use weft_market::{
    drive::Dial,
    purchase::{ChunkMark, ChunkSet, Held, Holdings, Omission, Subscribed},
};

use super::{bought_file::BoughtFile, describe_gap};
use crate::Error;

/// The files of one stream and source, as one purchase sees them.
#[derive(Clone)]
pub(super) struct StreamFiles {
    own: BoughtFile,
    others: Vec<BoughtFile>,
}

impl StreamFiles {
    pub(super) fn around(own: BoughtFile) -> Self {
        Self { others: own.of_other_offers(), own }
    }

    pub(super) fn index_of(&self, file: &BoughtFile) -> Option<usize> {
        self.others.iter().position(|other| other.is_same(file))
    }

    /// Finds the chunks that the purchase of `listing` need not buy. Asks the seller if another
    /// purchase has chunks.
    pub(super) async fn find_held(
        &self,
        subscribed: Option<Subscribed>,
        awaited: ChunkSet,
        listing: &Listing,
        ledger: &HttpLedger,
        dial: &dyn Dial,
    ) -> Result<Held, Error> {
        let files = self.clone();
        let mut holdings = spawn_blocking(move || files.read()).await.map_err(Error::failed)??;
        holdings.subscribed = subscribed;
        holdings.awaited = awaited;
        let read_mark = |offer, sequence| self.read_mark(offer, sequence);
        find_held(holdings, read_mark, listing, ledger, dial).await
    }

    fn read(&self) -> Result<Holdings, Error> {
        let mut holdings = Holdings::default();
        for (offer, file) in self.others.iter().enumerate() {
            file.read(|chunk| {
                holdings.add_other(offer, chunk.sequence, chunk.batch, &chunk.readings);
                Ok(())
            })?;
        }
        self.own.read(|chunk| {
            holdings.add_own(chunk.batch, &chunk.readings);
            Ok(())
        })?;
        Ok(holdings)
    }

    fn read_mark(&self, offer: usize, sequence: u64) -> Result<ChunkMark, Error> {
        let mut mark = None;
        self.others.get(offer).expect("an offer of the holdings").read(|chunk| {
            if chunk.sequence == sequence {
                mark = Some(ChunkMark::of(chunk.batch, &chunk.readings));
            }
            Ok(())
        })?;
        mark.ok_or_else(|| {
            Error::failed(format!("bought chunk {sequence} has left its file meanwhile"))
                .next("repeat the command")
        })
    }
}

/// The text and the field of the note about `omission`.
pub(super) fn describe_omission(omission: &Omission) -> (String, (&'static str, Value)) {
    if omission.is_gap() {
        let (text, gap) = describe_gap(&omission.chunks, &omission.cause.to_string());
        (text, ("gap", gap))
    } else {
        (format!("note: {omission}"), ("code", json!("not_compared")))
    }
}
