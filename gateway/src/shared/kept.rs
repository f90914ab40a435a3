//! Kept messages of a copy: the sequences that the signatures in its chunks name.
//!
//! Only a stream that a sensor has also posted to the ledger needs them, so they are found on
//! demand. Each chunk is opened once, and adds at most 16 bytes of memory for each signature.

use std::collections::BTreeMap;

use weft_core::{address::Address, time::Time};
use weft_series::KeptSequences;

use super::SharedCopies;
use crate::{
    live::LiveError,
    private::{QueryError, series::Scanner},
};

/// The signed messages of one stream.
#[derive(Default)]
pub(super) struct KeptMessages {
    /// The first chunk that is not examined.
    next: u64,
    by_issuer: BTreeMap<Address, KeptSequences>,
}

impl SharedCopies {
    /// The messages of `issuer` that the copy of `stream` has.
    pub(crate) async fn kept_sequences(
        &self,
        stream: &str,
        issuer: Address,
    ) -> Result<KeptSequences, LiveError> {
        if !self.is_sensor(stream, issuer) || self.existing_store().await?.is_none() {
            return Ok(KeptSequences::default());
        }
        // A long history needs several turns, so that other reads get theirs.
        loop {
            let name = stream.to_owned();
            let turn =
                self.scan(move |copies, scanner| match copies.find_kept(scanner, &name, issuer) {
                    Ok(kept) => Ok(Some(kept)),
                    Err(QueryError::Timeout) => Ok(None),
                    Err(error) => Err(error.into()),
                });
            if let Some(kept) = turn.await? {
                return Ok(kept);
            }
        }
    }

    /// As [`Self::kept_sequences`], but blocks. After a timeout, the next call continues.
    pub(super) fn find_kept(
        &self,
        scanner: &Scanner,
        name: &str,
        issuer: Address,
    ) -> Result<KeptSequences, QueryError> {
        if !self.is_sensor(name, issuer) {
            return Ok(KeptSequences::default());
        }
        let Some(stream) = self.resolve(name) else { return Ok(KeptSequences::default()) };
        let key = (stream.device.generation, stream.name.clone());
        loop {
            let next = self.0.kept.lock().get(&key).map_or(0, |known| known.next);
            let page = scanner.store.read_remaining(&stream, Time::ZERO, next..u64::MAX);
            let page = scanner.wait(page)?;
            let mut all = self.0.kept.lock();
            let known = all.entry(key.clone()).or_default();
            if page.next == next {
                return Ok(known.by_issuer.get(&issuer).cloned().unwrap_or_default());
            }
            for copy in page.chunks.iter().flat_map(|it| it.signatures.copies().into_values()) {
                known.by_issuer.entry(copy.issuer).or_default().insert(copy.sequence);
            }
            known.next = known.next.max(page.next);
        }
    }

    /// Whether `issuer` can have signed messages of a shared stream. Its gateway signs none.
    fn is_sensor(&self, stream: &str, issuer: Address) -> bool {
        self.device_of(stream).is_some_and(|device| device.signer != issuer)
    }
}
