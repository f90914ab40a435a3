//! Live readings: joins the private readings of a site, proved or not, with those of the ledger.
//!
//! Invariant: each reading has one source. The site supplies its own private readings, and the
//! ledger all others, so the sealed batches of the site's gateway are left out.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::pending,
};

use tokio::sync::Notify;
use weft_client::host::{SeriesRequest, series::SeriesPage};
use weft_text::{format::date, parse::wildcard_filter};

use super::{
    Internal,
    read::SeriesTable,
    tail::{TailOptions, TailReading},
};
use crate::{
    Error, ErrorKind, FollowOptions, Follower, ReadOptions,
    devices::resolver::full_name,
    query::{MergedQuery, Query, is_sealed},
    site::{
        SiteClient, SiteFeed,
        api::{ReadingsPage, ReadingsRequest, SiteReading, SiteStatus},
    },
};

impl Internal<'_> {
    /// The readings of a query, oldest first. `None` if the query selects no private stream of a
    /// site, so that the ledger has the whole answer.
    pub async fn read_live(
        &self,
        stream: &str,
        options: &ReadOptions,
    ) -> Result<Option<Vec<SiteReading>>, Error> {
        let Some((site, query)) = self.live_query(stream, options).await? else { return Ok(None) };
        let page = search(&site, &request_of(&query)).await?;
        let notes = self.client.notes;
        if let Some(since) = page.stalled_since {
            notes.note(&format!(
                "warning: the ledger stands still since {}, so later readings are not proved, and \
                 public or shared ones are missing; `weft doctor` names the cause",
                date(since)
            ));
        }
        if page.streams.is_empty() {
            return Ok(None);
        }
        for stream in &page.streams {
            for (since, until) in &stream.erased {
                let span = format!("from {} until {}", query.format(*since), query.format(*until));
                notes.note(&format!("note: the owner erased {} {span}", stream.name));
            }
        }
        let mut readings = self.others(&query, &page).await?;
        readings.extend(page.readings);
        readings.sort_by_key(|reading| reading.decoded.time);
        keep_newest(&mut readings, &query);
        Ok(Some(readings))
    }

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
            Some(site) if pattern.parse::<weft_client::host::StreamFilter>().is_ok() => {
                Ok(newest(&site, pattern).await?.readings)
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Lets a site prove its waiting readings, if `pattern` selects one of its private streams.
    pub async fn flush_streams(&self, pattern: &str) {
        // Also after a proved newest reading, because a backlog with older times can wait.
        if self.newest_live(pattern).await.is_ok_and(|newest| !newest.is_empty()) {
            self.flush_site().await;
        }
    }

    /// Tells the reader of final readings that a site has newer ones.
    pub(super) async fn note_unproved(&self, stream: &str) {
        let newest = self.newest_live(stream).await.unwrap_or_default();
        if let Some(reading) = newest.iter().find(|reading| !reading.proved) {
            self.client.notes.note(&format!(
                "note: the newest readings of {} are not proved yet, and are left out; `weft read \
                 --live` has them",
                reading.stream
            ));
        }
    }

    /// As [`Self::tail`], with the private readings of a site at their arrival.
    pub async fn tail_live<E: From<Error>>(
        &self,
        stream: &str,
        mut options: TailOptions,
        visit: impl FnMut(SiteReading) -> Result<(), E>,
    ) -> Result<(), E> {
        let site = self.require_site()?;
        // The feed knows only short names. The ledger leads to the device of any owner.
        let mut feed = None;
        if full_name(self.client.node(), stream).await?.is_none() {
            let status: SiteStatus = site.get(&["status"]).await?;
            options.skips_sealed_of = Some(status.gateway);
            feed = Some(site.feed(stream, self.client.notes).await?);
        }
        let left = Cell::new(options.limit.take().unwrap_or(u64::MAX));
        let visit = RefCell::new(visit);
        let done = Notify::new();
        let pass = |reading: SiteReading| {
            if left.get() > 0 && options.series.matches(&reading.decoded) {
                visit.borrow_mut()(reading)?;
                left.set(left.get() - 1);
            }
            if left.get() == 0 {
                done.notify_one();
            }
            Ok::<_, E>(())
        };
        let of_ledger = |TailReading { reading, decoded, .. }: TailReading| {
            let stream = &reading.content.stream;
            // A tail has readings before their commit.
            let convert = |decoded| SiteReading { decoded, stream: stream.clone(), proved: false };
            decoded.into_iter().map(convert).try_for_each(&pass)
        };
        let of_site = async {
            let Some(feed) = &mut feed else { return pending().await };
            while left.get() > 0 {
                feed.next().await?.into_iter().try_for_each(&pass)?;
            }
            Ok(())
        };
        tokio::select! {
            ended = self.tail(stream, &options, of_ledger) => ended,
            ended = of_site => ended,
            () = done.notified() => Ok(()),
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
        let status: SiteStatus = site.get(&["status"]).await?;
        follower.skips_sealed_of = Some(status.gateway);
        let feed = site.feed_after(query.stream.as_str(), site_after, self.client.notes).await?;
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
        let mut query = self.client.query(stream, options).await?;
        if options.at.is_some() {
            query.selection.last.get_or_insert(1);
        }
        Ok(query.selector.issuer.is_none().then_some((site, query)))
    }

    /// The readings of `query` that `page` cannot have: public ones, and those of partners.
    async fn others(&self, query: &Query, page: &ReadingsPage) -> Result<Vec<SiteReading>, Error> {
        let notes = self.client.notes;
        let own = BTreeMap::from_iter(page.streams.iter().map(|it| (&*it.name, it.has_public)));
        let mut readings = Vec::new();
        let read = async {
            let mut merged = MergedQuery::open(query, notes).await?;
            merged.leave_private(|stream| own.get(stream).copied());
            while let Some(reading) = merged.next_reading(notes).await? {
                if !(is_sealed(&reading.decoded) && own.contains_key(&*reading.stream)) {
                    let weft_client::host::FinalReading { decoded, stream, .. } = reading;
                    readings.push(SiteReading { decoded, stream, proved: true });
                }
            }
            Ok::<_, Error>(())
        };
        match read.await {
            // The ledger learns of a private stream with its first proof.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => notes.note(&format!("warning: other readings are missing: {error}")),
            Ok(()) => {}
        }
        Ok(readings)
    }
}

fn request_of(query: &Query) -> ReadingsRequest {
    let selection = &query.selection;
    let selector = &query.filter.selector;
    let tags = selector.tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
    let after_at = selection.at.map(|at| at.as_millis().saturating_add(1));
    ReadingsRequest {
        stream: query.stream.to_string(),
        since: selection.since.map(|time| time.as_millis()),
        until: after_at.or(selection.until.map(|time| time.as_millis())),
        last: selection.last,
        per_series: query.filter.per_series,
        tags: tags.collect(),
        fields: selector.fields.clone(),
    }
}

async fn search(site: &SiteClient, request: &ReadingsRequest) -> Result<ReadingsPage, Error> {
    site.post(&["readings", "search"], request).await
}

async fn newest(site: &SiteClient, stream: &str) -> Result<ReadingsPage, Error> {
    let stream = stream.to_owned();
    search(site, &ReadingsRequest { stream, last: Some(1), ..ReadingsRequest::default() }).await
}

/// Applies `last` to sorted readings, of which a stream can have some from each source.
fn keep_newest(readings: &mut Vec<SiteReading>, query: &Query) {
    let Some(last) = query.selection.last else { return };
    let mut counts = BTreeMap::<_, u32>::new();
    readings.reverse();
    readings.retain(|reading| {
        let tags = query.filter.per_series.then(|| reading.decoded.series().tags);
        let count = counts.entry((reading.stream.clone(), tags)).or_default();
        *count = count.saturating_add(1);
        *count <= last
    });
    readings.reverse();
}
