//! Queries by time: the selected issuer, paging and notes.

pub(crate) mod issuers;
mod merge;
mod mixed;
pub(crate) mod newest;
mod options;
pub(crate) mod own_site;
mod partners;
pub(crate) mod proof;
pub mod public_part;
mod search;
mod selector;
mod shared;
pub mod sorter;
mod summaries;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use weft_client::host::{
    ClientError, NodeClient, SeriesFilter, StreamSummary, TimePage, TimeQuery, codes,
    content::{Decoded, foreign, signed::Mark},
    machine_time,
    series::Intervals,
    time_text::{self, TimeZone},
};
use weft_core::{
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_text::{labels::labelled, parse::time_zone};

use crate::{
    Error, ErrorKind, Notes,
    argument::{AT, Argument, ISSUER, KEY, SHARE, SINCE, UNTIL, parse_optional},
    counts::QueryProver,
    files::committee_file,
    market::DIRECTORY_DEFAULT,
    private::{page::PrivateAccess, sorted::SortedReadings},
    signatures::{parse_demand, require},
};

pub use self::{
    merge::{MergedQuery, STREAMS_MAX},
    options::{ALL_ISSUERS, ReadOptions},
    selector::Selector,
    shared::NewestTimes,
};

/// Maximum number of readings in a page of a node.
pub const PAGE_READINGS: u16 = 1_000;

/// Time for which a query that has begun waits for a node, such as a node that restarts.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// Pause before a retry, if the node states none.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A query and its progress.
#[derive(Clone)]
pub struct Query {
    pub(crate) selector: Selector,
    /// The name or pattern, without an owner.
    pub stream: StreamName,
    pub zone: TimeZone,
    pub selection: TimeQuery,
    pub filter: SeriesFilter,
    pub private: PrivateAccess,
    pub(crate) site: Option<own_site::OwnSite>,
    partners: Arc<partners::Partners>,
    /// Whether a [`MergedQuery`] has the readings that the user's site has not proved yet.
    pub with_unproved: bool,
    /// Whether the name is a pattern, even if a stream has exactly this name.
    is_forced_pattern: bool,
    /// The entry in the list of a pattern. An ambiguous name then causes only a note.
    summary: Option<Arc<StreamSummary>>,
    /// The readings of a private or bought stream, from the first page on.
    opened: Option<Arc<Mutex<SortedReadings>>>,
    received: usize,
    is_complete: bool,
    /// Checks each page, if the user has asked for proofs.
    prover: Option<Box<QueryProver>>,
}

impl Query {
    /// Checks the options. `key` is that of the user.
    pub async fn new(
        node: NodeClient,
        name: &str,
        args: &ReadOptions,
        key: Option<PathBuf>,
    ) -> Result<Self, Error> {
        let zone = parse_optional("zone", args.zone.as_deref(), Intervals::parse_zone)?;
        let zone = zone.map_or_else(|| time_zone(args.local), Ok)?;
        let now = machine_time();
        let parse = |argument: Argument, text: Option<&str>| {
            let time = text.map(|text| time_text::parse_past(text, now, &zone)).transpose();
            time.map_err(|error| Error::usage(error).during(argument))
        };
        let selector = Selector::new(&node, name, args.issuer.as_deref(), key.as_deref()).await?;
        let stream = StreamName::parse(&selector.name).map_err(Error::usage)?;
        let selection = TimeQuery {
            at: parse(AT, args.at.as_deref())?,
            since: parse(SINCE, args.since.as_deref())?,
            until: parse(UNTIL, args.until.as_deref())?,
            last: args.last,
            issuer: selector.issuer.as_ref().map(|issuer| issuer.address.clone()),
            limit: Some(PAGE_READINGS),
            ..TimeQuery::default()
        };
        if let (Some(since), Some(until)) = (selection.since, selection.until)
            && until <= since
        {
            let [since, until] = [since, until].map(|time| time_text::format(time, &zone));
            let cause = format!("the range from {since} until {until} is empty");
            return Err(Error::usage(cause)
                .next(format!("set {UNTIL} after {SINCE}; {UNTIL} is exclusive")));
        }
        let private = PrivateAccess {
            share: args.share.clone(),
            sealed: args.sealed,
            demand: parse_demand(args.sensor_signature.as_deref())?,
            market: args.market_directory.clone().unwrap_or_else(|| DIRECTORY_DEFAULT.into()),
            owner: selector.issuer.as_ref().and_then(|issuer| issuer.owner.clone()),
            ..PrivateAccess::of_key(key)
        };
        Ok(Self {
            selector,
            stream,
            zone,
            selection,
            filter: SeriesFilter::new(args.series.clone(), args.per_series),
            private,
            site: None,
            partners: Arc::default(),
            with_unproved: false,
            is_forced_pattern: args.pattern,
            summary: None,
            opened: None,
            received: 0,
            is_complete: false,
            prover: None,
        })
    }

    /// Checks each page against proofs of the committee in `file`. The last page gives a note with
    /// the statement that is proved.
    pub async fn with_proofs(mut self, file: Option<&Path>) -> Result<Self, Error> {
        let Some(file) = file else { return Ok(self) };
        self.selector.node = self.selector.node.with_committee_file(Some(file.to_owned()));
        let trust = committee_file::select_or_genesis(&self.selector.node, None).await?;
        self.private.requires_proofs = true;
        Ok(Self { prover: Some(Box::new(QueryProver::new(trust))), ..self })
    }

    /// Fetches the next page. The first call returns a page, or fails for an unknown stream.
    pub async fn next_page(&mut self, notes: Notes) -> Result<Option<TimePage>, Error> {
        if self.is_complete {
            return Ok(None);
        }
        let mut page = self.checked_page(notes).await?;
        page.readings.retain(|reading| self.selects(&reading.decoded));
        // Opened readings have met the demand already. Those of the node have no signature.
        if let Some(reading) = page.readings.iter().find(|reading| reading.sensor.is_none()) {
            require(self.private.demand, &reading.stream, Mark::Unsigned)?;
        }
        Ok(Some(page))
    }

    /// Whether the user checks each reading, so that no table or figure of others can answer.
    const fn checks_readings(&self) -> bool {
        self.prover.is_some() || self.private.demand.is_some()
    }

    /// The next page, with its proofs checked. The page can have readings of other series.
    async fn checked_page(&mut self, notes: Notes) -> Result<TimePage, Error> {
        if self.prover.is_some() && self.selection.last.is_some() && !self.filter.is_all() {
            return self.search(notes).await;
        }
        let Some(mut prover) = self.prover.take() else {
            return Ok(self.fetch_page(&self.filter.clone(), notes).await?.0);
        };
        let page = Box::pin(self.proven_page(&mut prover, notes)).await;
        self.prover = Some(prover);
        page
    }

    /// The one account whose readings the name selects now.
    pub(crate) async fn only_issuer(&self, notes: Notes) -> Result<String, Error> {
        let Self { selector, stream, .. } = self;
        if let Some(account) = selector.account() {
            return Ok(account);
        }
        let page = retry(false, notes, || selector.look_up(stream.as_str())).await?;
        let named = selector.issuer.as_ref().filter(|_| selector.needs_resolution());
        if named.is_none() {
            self.check_issuers(&page, notes)?;
        }
        let signers = page.resolution.iter().flat_map(|resolution| &resolution.signers);
        let has_posted = |issuer: &&String| page.issuers.iter().any(|one| one.issuer == **issuer);
        let others = signers.map(|it| &it.issuer).filter(|it| Some(*it) != page.issuer.as_ref());
        for other in others.filter(has_posted) {
            notes.note(&format!(
                "note: earlier readings of {stream} have another signer, {other}; select it with \
                 {ISSUER:#}"
            ));
        }
        page.issuer.or(named.map(|issuer| issuer.address.clone())).ok_or_else(|| {
            Error::usage(format!("a range proof of {stream} has the readings of one account"))
                .next(format!("select it with {ISSUER:#}"))
        })
    }

    async fn proven_page(
        &mut self,
        prover: &mut QueryProver,
        notes: Notes,
    ) -> Result<TimePage, Error> {
        prover.begin(self, notes).await?;
        // A proof of completeness needs the readings of all series.
        let (page, is_private) = self.fetch_page(&SeriesFilter::default(), notes).await?;
        prover.check(self, &page, is_private).await?;
        if self.is_complete {
            prover.finish(self, is_private, notes)?;
        }
        Ok(page)
    }

    /// Returns the page, and whether it has the readings of a private stream.
    async fn fetch_page(
        &mut self,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<(TimePage, bool), Error> {
        if self.opened.is_none()
            && let Some(mut opened) = Box::pin(self.opened_readings(filter, notes)).await?
        {
            opened.compact()?;
            self.opened = Some(Arc::new(Mutex::new(opened)));
        }
        if let Some(opened) = &self.opened {
            let limit = self.selection.limit.unwrap_or(PAGE_READINGS).into();
            let page = opened.lock().unwrap_or_else(PoisonError::into_inner).next_page(limit)?;
            self.is_complete = !page.more;
            return Ok((page, true));
        }
        let has_begun = self.selection.after.is_some();
        let (mut page, is_filtered) = retry(has_begun, notes, || self.request_page(filter)).await?;
        if !has_begun {
            if !is_filtered && self.needs_search(&page) {
                return Ok((self.search(notes).await?, false));
            }
            if let Err(error) = self.check_issuers(&page, notes) {
                return Err(self.with_real_name(error).await);
            }
            if page.readings.is_empty() && !page.more && !filter.is_all() {
                self.reveal_sealed(&mut page, notes).await?;
            }
        }
        let last = self.selection.last.filter(|_| !(filter.per_series && is_filtered));
        let wanted = last.map_or(usize::MAX, |last| last as usize);
        page.readings.truncate(wanted.saturating_sub(self.received));
        self.received += page.readings.len();
        self.is_complete = !page.more || self.received >= wanted;
        self.selection.after = Some(page.next.clone());
        self.selector.pin(&page);
        Ok((page, false))
    }

    /// Returns a page of the node, and whether the node has applied `filter`.
    async fn request_page(&self, filter: &SeriesFilter) -> Result<(TimePage, bool), ClientError> {
        let Self { selector, stream, selection, .. } = self;
        match selector.filtered_page(stream.as_str(), selection, filter).await {
            Err(error) if error.has_code(codes::INDEXING) && !filter.is_all() => {
                Ok((selector.page(stream.as_str(), selection).await?, false))
            }
            answer => answer.map(|page| {
                let is_filtered = filter.is_all() || page.ignored.is_empty();
                (page, is_filtered)
            }),
        }
    }

    /// Formats a time in the selected zone.
    pub fn format(&self, time_ms: u64) -> String {
        time_text::format(Time::from_millis(time_ms), &self.zone)
    }

    /// States the `pruned_before` of a page.
    pub fn describe_pruning(&self, before_ms: u64) -> String {
        format!("this node deleted readings before {}", self.format(before_ms))
    }

    /// Gives a note if the node has deleted a part of the range.
    pub fn report_pruning(&self, pruned_before: Option<u64>, notes: Notes) {
        let start = self.selection.since.unwrap_or_default().as_millis();
        if let Some(before) = pruned_before.filter(|before| start < *before) {
            notes.note(&format!("note: {}", self.describe_pruning(before)));
        }
    }

    /// The URL of the tables that the node names. Only the user may decide to open it.
    pub async fn history_url(&self) -> Option<String> {
        let status = self.selector.node.status().await.ok()?;
        Some(foreign::line(status.more.get("history")?.as_str()?).to_string())
    }

    fn check_issuers(&self, page: &TimePage, notes: Notes) -> Result<(), Error> {
        let stream = &self.stream;
        let count = page.issuer_count;
        if count == 0 {
            let pruning = page.pruned_before.map(|ms| format!("; {}", self.describe_pruning(ms)));
            let cause = format!("unknown stream {stream}{}", pruning.unwrap_or_default());
            let mut next = "list the names: weft streams".to_owned();
            if self.selector.issuer.as_ref().is_some_and(|issuer| issuer.owner.is_some()) {
                next += "; a new stream of a partner appears with its first proof, by default \
                         within a minute";
            }
            return Err(Error::new(ErrorKind::NotFound, cause).next(next));
        }
        if page.is_ambiguous() {
            let error = selector::ambiguity(stream.as_str(), page);
            if self.summary.is_none() {
                return Err(error);
            }
            notes.note(&format!("note: omitted, because {error}"));
            return Ok(());
        }
        let others = page.resolution.as_ref().map_or(count - 1, |it| it.other_issuers);
        if let Some(issuer) = page.issuer.as_deref().filter(|_| others > 0)
            && self.selector.needs_resolution()
        {
            notes.note(&format!(
                "note: {stream} means the sensor for which {} signs, and other accounts post to \
                 this name; {}{}{}",
                labelled(issuer),
                selector::selection_advice(),
                selector::candidates(page),
                self.selector.signer_advice(stream.as_str(), page).unwrap_or_default()
            ));
        }
        Ok(())
    }
}

/// Repeats `request` while the node builds its index. A command that `has_begun` to receive pages
/// also waits for the end of a short outage.
pub async fn retry<T, F: Future<Output = Result<T, ClientError>>>(
    has_begun: bool,
    notes: Notes,
    request: impl Fn() -> F,
) -> Result<T, Error> {
    let began = Instant::now();
    loop {
        let error = match request().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        match error.problem() {
            Some(problem) if problem.code == codes::PARAMETER => {
                return Err(Error::usage(&problem.detail).with_code(&problem.code));
            }
            Some(problem) if problem.code == codes::INDEXING => {}
            _ if has_begun && error.is_transient() && began.elapsed() < OUTAGE_MAX => {}
            _ => return Err(error.into()),
        }
        notes.note(&format!("waiting: {error}"));
        let pause = error.problem().and_then(|problem| problem.retry_after);
        tokio::time::sleep(pause.unwrap_or(RETRY_PAUSE)).await;
    }
}

/// Whether `decoded` is the public record of a private or paid chunk, which has no reading.
pub const fn is_sealed(decoded: &Decoded) -> bool {
    decoded.content_type == ContentType::SEALED_BATCH.0
}

/// The next step after sealed batches.
pub(crate) fn sealed_advice() -> String {
    format!("`read` opens a private stream with {KEY} and {SHARE}; `buy` opens a paid stream")
}
