//! Search in the client: selects series from the readings of a node that does not select them.

use std::pin::Pin;

use weft_client::host::{SeriesFilter, TimePage, content::Decoded};
use weft_core::time::Time;

use super::{
    PAGE_READINGS, Query, is_sealed,
    newest::{NewestRows, group_of},
    retry,
};
use crate::{Error, Notes};

/// Number of newest readings in which a client searches for the series of a stream.
const SEARCHED_MAX: u32 = 10_000;

type PageFuture<'a> = Pin<Box<dyn Future<Output = Result<TimePage, Error>> + Send + 'a>>;

impl Query {
    /// Whether the filter passes a reading. A sealed batch passes, so that the user learns of it.
    pub fn selects(&self, decoded: &Decoded) -> bool {
        is_sealed(decoded) || self.filter.selector.matches(decoded)
    }

    /// Whether `page`, to which the node has applied `last` but not the filter, can lack readings.
    pub(super) fn needs_search(&self, page: &TimePage) -> bool {
        let has_tags = || page.readings.iter().any(|it| !it.decoded.series().tags.is_empty());
        self.selection.last.is_some() && (!self.filter.selector.is_all() || has_tags())
    }

    /// Reads the range without the filter, and returns the newest selected readings as one page.
    ///
    /// The future has a stated type, because the search fetches pages, which can start a search.
    pub(super) fn search(&mut self, notes: Notes) -> PageFuture<'_> {
        Box::pin(self.search_range(notes))
    }

    async fn search_range(&mut self, notes: Notes) -> Result<TimePage, Error> {
        let last = self.selection.last;
        let window = last.filter(|_| self.filter.per_series).map(|last| last.max(SEARCHED_MAX));
        let mut whole = Self { filter: SeriesFilter::default(), ..self.clone() };
        // A node reads `at` without `last` as one reading.
        if let Some(at) = whole.selection.at.take() {
            let end = Time::from_millis(at.as_millis().saturating_add(1));
            whole.selection.until = Some(whole.selection.until.map_or(end, |it| it.min(end)));
        }
        whole.selection.last = window;
        whole.selection.limit = Some(PAGE_READINGS);
        let mut newest = NewestRows::new(last);
        let mut sealed = None;
        let mut page = loop {
            let mut page = whole.checked_page(notes).await?;
            for reading in page.readings.drain(..) {
                if let Some(group) = group_of(&self.filter, &reading.decoded) {
                    newest.offer(group, reading.decoded.time, reading);
                } else if is_sealed(&reading.decoded) {
                    sealed = Some(reading);
                }
            }
            if whole.is_complete {
                break page;
            }
        };
        if let Some(window) = window.filter(|window| whole.received >= *window as usize) {
            notes.note(&format!(
                "note: searched only the newest {window} readings of {} for series, because the \
                 node has no index of series yet",
                self.stream
            ));
        }
        page.readings.extend(sealed.filter(|_| newest.count() == 0));
        page.readings.extend(newest.into_rows());
        page.more = false;
        self.is_complete = true;
        Ok(page)
    }

    /// Adds the newest sealed batch to an empty result, which would read as "no such series".
    pub(super) async fn reveal_sealed(
        &self,
        page: &mut TimePage,
        notes: Notes,
    ) -> Result<(), Error> {
        if self.summary.is_some() && !self.is_listed_as_sealed() {
            return Ok(());
        }
        let mut selection = self.selection.clone();
        selection.last = Some(1);
        let newest = retry(true, notes, || self.selector.page(self.stream.as_str(), &selection));
        page.readings.extend(newest.await?.readings.pop().filter(|it| is_sealed(&it.decoded)));
        Ok(())
    }
}
