//! Live readings: summaries and followers with the private readings that a site has not proved yet.
//!
//! Invariant: each reading has one feed. The site supplies its own private readings, and the ledger
//! all others, so the sealed batches of the site's gateway are left out.

use weft_api::{SeriesRequest, series::SeriesPage};
use weft_site_api::{
    SiteClient, SiteFeed,
    api::{ReadingsPage, ReadingsRequest, SiteReading},
};
use weft_text::parse::wildcard_filter;

use super::{Internal, read::SeriesTable};
use crate::{
    Error, FollowOptions, Follower, ReadOptions,
    query::{Query, own_site::unproved_note},
};

impl Internal<'_> {
    /// The summaries of the site's own private streams, with the readings that are not proved yet.
    /// `None` unless the name begins with a device that has such streams.
    pub async fn series_live(
        &self,
        stream: &str,
        every: Option<&str>,
        options: &ReadOptions,
    ) -> Result<Option<SeriesTable>, Error> {
        let Some((site, query)) = self.live_query(stream, options).await? else { return Ok(None) };
        query.series_query(every)?;
        let device = stream.split('/').next().unwrap_or_default();
        let request: Option<SeriesRequest> = query.series_request(every);
        let Some(mut request) = request.filter(|_| wildcard_filter(device).is_none()) else {
            return Ok(None);
        };
        if newest(&site, stream).await?.streams.is_empty() {
            return Ok(None);
        }
        let mut all = SeriesPage::default();
        loop {
            let page = query.selector.series(stream, &request).await?;
            all.series.extend(page.series);
            all.truncated.extend(page.truncated);
            all.erased.extend(page.erased);
            request.after = page.next;
            if request.after.is_none() {
                query.report_gaps(&all, self.client.notes);
                let is_pattern = wildcard_filter(stream).is_some();
                return Ok(Some(SeriesTable { page: all, is_pattern }));
            }
        }
    }

    /// The newest reading of each private stream of the site that matches; none without a site.
    pub async fn newest_live(&self, pattern: &str) -> Result<Vec<SiteReading>, Error> {
        match self.site() {
            Some(site) if pattern.parse::<weft_api::StreamFilter>().is_ok() => {
                Ok(newest(&site, pattern).await?.readings)
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Lets a site post its waiting readings. The following read reports a site that is away.
    pub async fn flush_streams(&self, pattern: &str) {
        // Whatever the newest reading is, because a batch or a backlog with older times can wait.
        if self.newest_live(pattern).await.is_ok() {
            self.flush_site().await;
        }
    }

    /// Tells the reader of final readings that a site has newer ones, unless its answer does.
    pub(super) async fn note_unproved(&self, stream: &str, query: &Query) {
        if query.answering_site().is_some() {
            return;
        }
        let newest = self.newest_live(stream).await.unwrap_or_default();
        if let Some(reading) = newest.iter().find(|reading| !reading.proved) {
            self.client.notes.note(&unproved_note(&reading.stream));
        }
    }

    /// Follows the ledger, and beside it the private readings of a site, after the position
    /// `site_after` or from now on. Without a feed, the follower has all readings.
    pub async fn follow_live(
        &self,
        stream: &str,
        options: &FollowOptions,
        site_after: Option<String>,
    ) -> Result<(Follower, Option<SiteFeed>), Error> {
        let mut follower = self.client.follow(stream, options).await?;
        let selection = ReadOptions {
            issuer: options.issuer.clone(),
            share: options.share.clone(),
            ..ReadOptions::default()
        };
        let Some((site, query)) = self.live_query(stream, &selection).await? else {
            return Ok((follower, None));
        };
        follower.skips_sealed_of = Some(site.status().await?.gateway);
        let feed = site.feed_after(query.stream.as_str(), site_after, self.client.notes).await?;
        follower.seen = feed.seen.clone();
        Ok((follower, Some(feed)))
    }

    /// `None` without a site, and for a query that selects its sensor by other means than the name.
    async fn live_query(
        &self,
        stream: &str,
        options: &ReadOptions,
    ) -> Result<Option<(SiteClient, Query)>, Error> {
        let is_plain = options.issuer.is_none() && options.share.is_none() && !options.sealed;
        let Some(site) = self.site().filter(|_| is_plain) else { return Ok(None) };
        let query = self.client.query(stream, options).await?;
        Ok(query.selector.issuer.is_none().then_some((site, query)))
    }
}

async fn newest(site: &SiteClient, stream: &str) -> Result<ReadingsPage, Error> {
    let stream = stream.to_owned();
    let request = ReadingsRequest { stream, last: Some(1), ..ReadingsRequest::default() };
    site.post(&["readings", "search"], &request).await
}
