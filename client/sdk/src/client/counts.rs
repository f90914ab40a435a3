//! Counted streams of a client: starts, ends and lists counts, and downloads range proofs.

use weft_api::StreamCount;
use weft_site_api::api::CountRequest;

use super::Client;
use crate::{
    CountOptions, Error, ReadOptions,
    counts::{CountManager, download},
    devices::registry::RegistryAccess,
    site::OWNER_KEY,
};

impl Client {
    /// Lets the ledger count the readings of `streams`, so that [`Self::range_proof`] can prove a
    /// span complete. Returns the running counts, which cover each reading that is posted later.
    ///
    /// The key's account locks a bond for each stream that is not counted yet. For a stream of
    /// another account, it must own that Device, or have the consent of
    /// [`CountOptions::issuer_key`].
    pub async fn count_streams(
        &self,
        streams: &[&str],
        options: &CountOptions,
    ) -> Result<Vec<StreamCount>, Error> {
        let is_owner = self.key() == Some(OWNER_KEY.as_ref());
        if let Some(site) = self.internal().site().filter(|_| is_owner)
            && let CountOptions { issuer: None, issuer_key: None } = options
        {
            // Only the site has the key of its gateway, which must consent.
            let streams = streams.iter().map(|stream| (*stream).to_owned()).collect();
            return site.post(&["counts"], &CountRequest { streams }).await;
        }
        let _turn = self.posts.lock().await;
        self.count_manager(options).await?.start(streams).await
    }

    /// Ends the counts of `streams`, as their payer or the owner of the device, and returns them.
    /// Their spans stay provable for 366 days, after which the bonds return.
    pub async fn end_counts(
        &self,
        streams: &[&str],
        options: &CountOptions,
    ) -> Result<Vec<StreamCount>, Error> {
        let _turn = self.posts.lock().await;
        self.count_manager(options).await?.end(streams).await
    }

    /// Lists the running and the ended counts of one stream. Without a stream, lists those of
    /// [`CountOptions::issuer`], or else of the key's account and the gateway of this machine.
    pub async fn counts(
        &self,
        stream: Option<&str>,
        options: &CountOptions,
    ) -> Result<Vec<StreamCount>, Error> {
        self.count_manager(options).await?.list(stream).await
    }

    /// Returns a file with all readings that one issuer committed to a counted stream in a span,
    /// which [`verify_range`](crate::verify_range) checks without a node.
    ///
    /// The name is resolved as in [`Self::read`]. Here `since` and `until` are ledger times, and a
    /// missing bound is the widest one that the node can prove. The file has the plaintext of a
    /// private stream that the key may read, unless `sealed` is set.
    pub async fn range_proof(&self, stream: &str, options: &ReadOptions) -> Result<Vec<u8>, Error> {
        if !options.series.is_all() {
            return Err(Error::usage("a range proof has all series of a stream")
                .next("omit the tags and fields"));
        }
        Ok(self.internal().range_proof(stream, options, None, download::PATIENCE).await?.bytes)
    }

    async fn count_manager<'a>(
        &'a self,
        options: &'a CountOptions,
    ) -> Result<CountManager<'a>, Error> {
        let registry = RegistryAccess::open(&self.settings, self.notes)?;
        CountManager::connect(&self.node, registry, self.key(), options).await
    }
}
