//! Own site: the streams of a query that the reading service of the user's site answers.
//!
//! Invariant: the site supplies all readings of such a stream, also the public ones. The copy of a
//! shared device can lag behind its owner, so it answers only while that owner is away.

use std::{collections::BTreeSet, mem};

use weft_api::{StreamFilter, series::RunningSeries};
use weft_core::time::Time;
use weft_readings::private::CUT_NOTE;
use weft_site_api::{
    SiteClient,
    api::{CopyState, ListedShare, ReadingsRequest},
    rows::{RowsAnswer, RowsHead, RowsRequest, SiteRow, StreamState},
};
use weft_text::format::{date, time_span};

use super::Query;
use crate::{Error, ErrorKind, Notes};

const COPY_NOTE: &str = "note: some readings are not proved: the copy has only a part of their \
                         batch, or your node has lacked its proof";

/// The site of a login.
#[derive(Clone)]
pub(crate) struct OwnSite {
    pub(crate) client: SiteClient,
    /// Whether the word of the site counts as a proof. It does not for a user who has set a
    /// committee, or who reads with another key than that of the login.
    pub(crate) is_trusted: bool,
}

/// The rows that the site gives to a query.
pub(super) struct SiteRows {
    answer: RowsAnswer,
    /// The streams of which the answer has all readings.
    pub(super) streams: BTreeSet<String>,
    devices: BTreeSet<String>,
    /// `PARTNER/` if a copy answers. The query knows the streams by their names at the owner.
    prefix: String,
    has_noted_proofs: bool,
    /// Whether a row so far is from a chunk that a restore has lost.
    has_rescued: bool,
}

impl Query {
    /// The site that answers for its private streams; `None` if they need the protocol for readers.
    pub(crate) fn answering_site(&self) -> Option<&SiteClient> {
        self.trusted_site().filter(|_| self.selector.issuer.is_none())
    }

    /// The site and its name for the owner of the named device, if that owner is away and the site
    /// has a copy. The ledger and the owner's gateway report their own failures.
    pub async fn site_with_copy(&self) -> Option<(&SiteClient, String)> {
        let site = self.trusted_site()?;
        let issuer = self.selector.issuer.as_ref()?;
        let owner = issuer.owner.as_ref()?;
        let device = issuer.prefix.as_deref()?.strip_suffix('/')?;
        let mut shares: Vec<ListedShare> = site.get(&["shares"]).await.ok()?;
        shares.retain(|share| {
            let is_away = share.copy.as_ref().is_some_and(|it| it.state == CopyState::Away);
            is_away && share.device == device
        });
        if shares.is_empty() {
            return None;
        }
        let mut members = site.members().await.ok()?.into_iter();
        let partner = members.find(|it| it.card.as_ref().is_some_and(|it| it.owner == *owner))?;
        shares.iter().any(|share| share.partner == partner.name).then_some((site, partner.name))
    }

    /// The site, if its word is enough for this query.
    pub(super) fn trusted_site(&self) -> Option<&SiteClient> {
        let site = self.site.as_ref()?;
        let is_plain = self.private.share.is_none()
            && !self.private.sealed
            && !self.checks_readings()
            && self.stream.as_str().parse::<StreamFilter>().is_ok();
        if is_plain && (site.is_trusted || self.with_unproved) { Some(&site.client) } else { None }
    }

    fn site_selection(&self, prefix: &str) -> ReadingsRequest {
        let selection = &self.selection;
        let selector = &self.filter.selector;
        let tags = selector.tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let after_at = selection.at.map(|at| at.as_millis().saturating_add(1));
        ReadingsRequest {
            stream: format!("{prefix}{}", self.stream),
            since: selection.since.map(Time::as_millis),
            until: after_at.into_iter().chain(selection.until.map(Time::as_millis)).min(),
            last: selection.last,
            per_series: self.filter.per_series,
            tags: tags.collect(),
            fields: selector.fields.clone(),
        }
    }
}

impl SiteRows {
    /// Asks the site, and passes on what it says about its streams. `None` without such a site.
    pub(super) async fn open(
        query: &Query,
        positions: bool,
        notes: Notes,
    ) -> Result<Option<Self>, Error> {
        let (site, prefix) = match query.answering_site() {
            Some(site) => (site, String::new()),
            None => match Box::pin(query.site_with_copy()).await {
                Some((site, partner)) => (site, format!("{partner}/")),
                None => return Ok(None),
            },
        };
        let proved_only = !query.with_unproved;
        let request =
            RowsRequest { selection: query.site_selection(&prefix), proved_only, positions };
        let mut answer = match RowsAnswer::open(site, &request).await {
            Ok(answer) => answer,
            // The protocol for readers takes a larger `last` than the memory of the site does.
            Err(error)
                if error.kind() == ErrorKind::Usage
                    && proved_only
                    && query.selection.last.is_some() =>
            {
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        let mut head = mem::take(&mut answer.head);
        report_state(&head, proved_only, notes);
        // Without a batch, the ledger has the whole final answer, such as "unknown stream".
        head.streams.retain(|stream| stream.has_batches || !proved_only);
        let names = head.streams.iter().filter_map(|stream| stream.name.strip_prefix(&prefix));
        Ok(Some(Self {
            answer,
            streams: names.map(str::to_owned).collect(),
            has_noted_proofs: !proved_only && prefix.is_empty(),
            has_rescued: false,
            prefix,
            devices: head.devices.into_iter().collect(),
        }))
    }

    /// Whether an unproved row can stay so: a row of a copy does, and a rescued one.
    pub(super) const fn can_stay_unproved(&self) -> bool {
        !self.prefix.is_empty() || self.has_rescued
    }

    /// Whether `stream` is of a private device of the site.
    pub(super) fn has_device_of(&self, stream: &str) -> bool {
        stream.split_once('/').is_some_and(|(device, _)| self.devices.contains(device))
    }

    /// Returns the next row by time.
    pub(super) async fn next(
        &mut self,
        query: &Query,
        notes: Notes,
    ) -> Result<Option<SiteRow>, Error> {
        while let Some(mut row) = self.answer.next().await? {
            if row.stream.starts_with(&self.prefix) {
                row.stream.drain(..self.prefix.len());
            }
            if self.streams.contains(&row.stream) {
                self.has_rescued |= row.cut && !row.proved;
                if (row.cut || !row.proved) && !mem::replace(&mut self.has_noted_proofs, true) {
                    notes.note(if row.cut { CUT_NOTE } else { COPY_NOTE });
                }
                return Ok(Some(row));
            }
        }
        query.report_pruning(self.answer.pruned_before.take(), notes);
        Ok(None)
    }

    /// Adds the rows of the one stream of `query` to `series`.
    pub(super) async fn summarise(
        mut self,
        query: &Query,
        series: &mut RunningSeries,
        notes: Notes,
    ) -> Result<(), Error> {
        // The site reads a name with a wildcard as a pattern.
        self.streams.retain(|name| name == query.stream.as_str());
        self.has_noted_proofs = true;
        while let Some(row) = self.next(query, notes).await? {
            series.add(&row.decoded).map_err(Error::usage)?;
        }
        Ok(())
    }
}

fn report_state(head: &RowsHead, proved_only: bool, notes: Notes) {
    if proved_only {
        if let Some(stream) = head.streams.iter().find(|stream| stream.has_unproved) {
            notes.note(&unproved_note(&stream.name));
        }
    } else if let Some(since) = head.stalled_since {
        notes.note(&format!(
            "warning: the ledger stands still since {}, so later readings are not proved, and \
             public or shared ones are missing; `weft doctor` names the cause",
            date(since)
        ));
    }
    for (partner, since) in &head.away {
        notes.note(&format!(
            "warning: {partner} has been away since {} or earlier, so this is the copy at your \
             site, without later readings and erasures",
            date(*since)
        ));
    }
    for StreamState { name, erased, lost, .. } in &head.streams {
        for (start, end) in erased {
            let span = time_span(&(Time::from_millis(*start)..Time::from_millis(*end)));
            notes.note(&format!("note: the owner has erased readings of {name} {span}"));
        }
        for (first, end) in lost {
            notes.note(&format!(
                "note: gap in {name}: the site has lost the chunks {first} to {} in a restore; \
                 of their readings, it has only those that waited in the restored copy",
                end.saturating_sub(1)
            ));
        }
    }
}

/// Tells the reader of final readings that its site has newer ones.
pub(crate) fn unproved_note(stream: &str) -> String {
    format!(
        "note: the newest readings of {stream} are not proved yet, and are left out; `weft read \
         --live` has them"
    )
}
