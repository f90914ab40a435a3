//! Held chunks: those that a directory has from other purchases of the same stream and source.

use std::path::PathBuf;

use tokio::task::spawn_blocking;
use weft_core::{market::objects::Listing, time::Time};
use weft_market::purchase::{ChunkMark, ChunkSet, Held, Holdings, Subscribed};
use weft_sealed::dial::Dial;
use weft_text::Error;

use super::{bought_file::BoughtFile, driver::find_held};

/// The files of one stream and source, as one purchase sees them.
#[derive(Clone)]
pub(super) struct StreamFiles {
    own: BoughtFile,
    others: Vec<BoughtFile>,
}

impl StreamFiles {
    pub(super) fn around(own: BoughtFile, folders: &[PathBuf]) -> Self {
        Self { others: own.of_other_purchases(folders), own }
    }

    pub(super) fn index_of(&self, file: &BoughtFile) -> Option<usize> {
        self.others.iter().position(|other| other.is_same(file))
    }

    /// Finds the chunks that the purchase of `listing` need not buy. Asks the seller if another
    /// purchase has chunks. A subscription has its start and its progress.
    pub(super) async fn find_held(
        &self,
        subscription: Option<(Time, Subscribed)>,
        awaited: ChunkSet,
        listing: &Listing,
        dial: &dyn Dial,
    ) -> Result<Held, Error> {
        let files = self.clone();
        let (since, subscribed) = subscription.unzip();
        let empty = since.map_or_else(Holdings::default, Holdings::of_subscription);
        let read = spawn_blocking(move || files.read_into(empty));
        let mut holdings = read.await.map_err(Error::failed)??;
        holdings.subscribed = subscribed;
        holdings.awaited = awaited;
        let read_mark = |offer, sequence| self.read_mark(offer, sequence);
        find_held(holdings, read_mark, listing, dial).await
    }

    fn read_into(&self, mut holdings: Holdings) -> Result<Holdings, Error> {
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
