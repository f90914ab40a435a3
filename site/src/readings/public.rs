//! Public source: the readings of a device on the ledger, page by page.
//!
//! Invariant: any account can post under the name of a device, so a reading counts only if the
//! gateway, the device, or a signer that the owner has published for it has signed it.

use weft_client::host::{
    ClientError, FinalReading, NameScope, Resolution, SeriesFilter, TimePage, TimeQuery, codes,
    series::Selector,
};
use weft_core::time::Time;
use weft_gateway::live::LiveQuery;
use weft_registry::DeviceRecord;
use weft_sdk::{
    Error, Notes,
    query::{PAGE_READINGS, is_sealed, retry},
    site::rows::SiteRow,
};

use crate::{signers, site::Site};

/// A device that is public, or that has been.
#[derive(Clone, Default)]
pub(super) struct PublicSource {
    /// `None` for a device without a claim.
    address: Option<String>,
}

/// A query of one stream at the node, which continues from page to page.
pub(super) struct PublicPages {
    source: PublicSource,
    stream: String,
    query: TimeQuery,
    selector: Selector,
    /// The selection that the node applies.
    filter: SeriesFilter,
    pub(super) has_more: bool,
    /// No row of a further page is older, in ms.
    pub(super) earliest: u64,
    /// Whether the pages so far had sealed batches, which are left out.
    pub(super) has_sealed: bool,
    /// Ledger time before which the node has deleted the readings.
    pub(super) pruned_before: Option<u64>,
}

impl PublicSource {
    pub(super) fn of(device: &DeviceRecord) -> Option<Self> {
        if device.private && !device.was_public {
            return None;
        }
        Some(Self { address: device.claim.as_ref().map(|claim| claim.address.clone()) })
    }

    /// Makes a name mean the site's own device, if several companies use that name.
    pub(super) fn scope(&self, site: &Site) -> NameScope {
        let callers = self.address.iter().chain([&site.gateway, &site.owner]);
        NameScope::of_callers(callers.cloned().collect::<Vec<_>>())
    }

    /// Whether `reading`, which the node has selected by `resolution`, is one of this device.
    pub(super) async fn has_signed(
        &self,
        site: &Site,
        reading: &FinalReading,
        resolution: Option<&Resolution>,
    ) -> Result<bool, Error> {
        // Only the node knows the earlier signers of a published name.
        let is_published = resolution.is_some_and(|it| it.owner.as_ref() == Some(&site.owner));
        if is_published || self.address.as_ref() == Some(&reading.issuer) {
            return Ok(true);
        }
        signers::admits(site, &reading.stream, &reading.issuer).await
    }

    pub(super) fn pages(&self, stream: &str, selection: &LiveQuery) -> PublicPages {
        let query = TimeQuery {
            since: selection.since.map(Time::from_millis),
            until: selection.until.map(Time::from_millis),
            last: selection.last,
            limit: Some(PAGE_READINGS),
            ..TimeQuery::default()
        };
        let per_series = selection.per_series && selection.last.is_some();
        PublicPages {
            source: self.clone(),
            stream: stream.to_owned(),
            query,
            selector: selection.selector.clone(),
            filter: SeriesFilter::new(selection.selector.clone(), per_series),
            has_more: !selection.times().is_empty(),
            earliest: selection.times().start,
            has_sealed: false,
            pruned_before: None,
        }
    }
}

impl PublicPages {
    /// The rows of the next page, the oldest first. With `last`, there can be earlier ones too.
    pub(super) async fn next(&mut self, site: &Site) -> Result<Vec<SiteRow>, Error> {
        let page = match self.request(site).await {
            // The index of times has the same readings, and is built first.
            Err(error) if error.has_code(codes::INDEXING) => {
                if !self.filter.is_all() {
                    self.filter = SeriesFilter::default();
                    self.query.last = None;
                }
                Box::pin(retry(false, Notes::NONE, || self.request(site))).await?
            }
            page => page?,
        };
        let mut rows = Vec::new();
        for reading in page.readings {
            self.earliest = reading.decoded.time;
            if is_sealed(&reading.decoded) {
                self.has_sealed = true;
            } else if self.selector.matches(&reading.decoded)
                && self.source.has_signed(site, &reading, page.resolution.as_ref()).await?
            {
                rows.push(reading.into());
            }
        }
        self.has_more = page.more;
        self.pruned_before = page.pruned_before;
        self.query.after = Some(page.next);
        Ok(rows)
    }

    async fn request(&self, site: &Site) -> Result<TimePage, ClientError> {
        let Self { source, stream, query, filter, .. } = self;
        site.node_client().readings_of_series(&source.scope(site), stream, query, filter).await
    }
}
