//! Queries by time: the selected issuer, paging and notes.
//!
//! While a node builds its index of series, the client selects them from the readings.
//!
//! One request to the node can give a shared answer for all streams of a pattern.
//!
//! Invariant: a stream takes its part of a shared answer only if its own query gives the same.

pub(crate) mod bought;
pub mod issuers;
mod merge;
mod mixed;
pub(crate) mod newest;
mod options;
pub(crate) mod own_site;
mod partners;
pub(crate) mod proof;
pub mod public_part;
mod selector;
mod summaries;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use weft_api::{
    ClientError, CsvDownload, NodeClient, SeriesFilter, StreamSummary, TimePage, TimeQuery, codes,
    content::{
        Decoded, foreign,
        series::drop_outdated_probes,
        signed::Mark,
        table::{CellStyle, parse_columns},
    },
    machine_time,
    series::Intervals,
    time_text::{self, TimeZone},
};
use weft_core::{
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_readings::{signatures::require, trusted};
use weft_text::{
    argument::{AT, Argument, COMMITTEE, ISSUER, KEY, SHARE, SINCE, UNTIL, parse_optional},
    labels::{self, labelled},
    parse::time_zone,
};
use weft_trade::{buy::BoughtFile, folders};

use crate::{
    Error, ErrorKind, Notes,
    counts::QueryProver,
    devices::resolver::full_name,
    private::{page::PrivateAccess, sorted::SortedReadings},
    signatures::parse_demand,
};
use newest::{NewestRows, group_of};

pub use self::{
    merge::MergedQuery,
    options::{ALL_ISSUERS, ReadOptions},
    selector::Selector,
};

/// Maximum number of readings in a page of a node.
pub(crate) const PAGE_READINGS: u16 = 1_000;

/// Time for which a query that has begun waits for a node, such as a node that restarts.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// Pause before a retry, if the node states none.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Number of newest readings in which a client searches for the series of a stream.
const SEARCHED_MAX: u32 = 10_000;

/// Longest table of the newest readings, in bytes.
const NEWEST_BYTES_MAX: usize = 16 << 20;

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
        let named = args.market_directory.clone().unwrap_or_default();
        let market = folders::of_network(&named, &node).await?;
        let private = PrivateAccess {
            share: args.share.clone(),
            sealed: args.sealed,
            demand: parse_demand(args.sensor_signature.as_deref())?,
            market,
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
    pub(crate) async fn with_proofs(mut self, file: Option<&Path>) -> Result<Self, Error> {
        let Some(file) = file else { return Ok(self) };
        self.selector.node = self.selector.node.with_committee_file(Some(file.to_owned()));
        let trust = trusted::select_or_genesis(&self.selector.node, None).await?;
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
    ///
    /// The future has a stated type, because a page can start a search, which fetches pages.
    fn checked_page(&mut self, notes: Notes) -> PageFuture<'_> {
        Box::pin(async move {
            if self.prover.is_some() && self.selection.last.is_some() && !self.filter.is_all() {
                return self.search(notes).await;
            }
            let Some(mut prover) = self.prover.take() else {
                return Ok(self.fetch_page(&self.filter.clone(), notes).await?.0);
            };
            let page = Box::pin(self.proven_page(&mut prover, notes)).await;
            self.prover = Some(prover);
            page
        })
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
            Box::pin(self.refuse_namesake(&page)).await?;
            self.check_issuers(&page, notes)?;
        }
        Box::pin(self.refuse_omitted_gateway(&page)).await?;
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

    /// Refuses a short name by which a query reads a shared or bought stream, while the node
    /// selects that of another company. A report would otherwise not show what the user has read.
    async fn refuse_namesake(&self, page: &TimePage) -> Result<(), Error> {
        let Self { selector, stream, private, .. } = self;
        let Some(resolution) = &page.resolution else { return Ok(()) };
        let Some(selected) = &resolution.device else { return Ok(()) };
        if selector.issuer.is_some() || page.issuer_count < 2 {
            return Ok(());
        }
        let node = &selector.node;
        let shared = private.shared_device(node, stream).await?;
        let is_bought = shared.is_none();
        let source = match shared {
            Some(device) => device,
            None => match private.bought(node, stream, &TimeQuery::default()).await? {
                Some(bought) => bought.issuer,
                None => return Ok(()),
            },
        };
        let is_selected = source == *selected
            || resolution.owner.as_ref() == Some(&source)
            || resolution.signers.iter().any(|signer| signer.issuer == source);
        if is_selected {
            return Ok(());
        }
        // A share names a device, and a purchase names its seller.
        let owner = match node.name_of(&source).await? {
            Some(published) if !is_bought => published.owner.text(node.kind().await?),
            _ => source,
        };
        let owner = label_or_address(&owner);
        let other = label_or_address(resolution.owner.as_ref().unwrap_or(selected));
        let read_name = self.name_at(&owner).await;
        let other_name = self.name_at(&other).await;
        let mut next = format!("write {read_name} or {other_name}");
        if is_bought {
            next = format!("{next}; {}", advice_for_bought());
        }
        let verb = if is_bought { "have bought" } else { "read" };
        let cause =
            format!("{stream} is ambiguous: you {verb} that of {owner}, and {other} has one too");
        Err(Error::usage(cause).with_code(codes::AMBIGUOUS).next(next))
    }

    /// The spelling that selects the stream of `account`, which may have published no device.
    async fn name_at(&self, account: &str) -> String {
        let stream = &self.stream;
        let full = format!("{account}/{stream}");
        let has_device = matches!(full_name(&self.selector.node, &full).await, Ok(Some(_)));
        if has_device { full } else { format!("{stream} with {ISSUER} {account}") }
    }

    /// The next step for a report that opens no reading, if the user has bought the stream.
    pub(crate) fn advice_if_bought(&self) -> Option<String> {
        let named = self.private.owner.as_ref().or(self.selection.issuer.as_ref());
        let files = BoughtFile::find(&self.private.market, self.stream.as_str());
        let is_bought = files.iter().any(|file| named.is_none_or(|named| *named == file.source));
        is_bought.then(advice_for_bought)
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
            let page = opened.lock().next_page(limit)?;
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
        if filter.per_series && self.selection.last == Some(1) {
            drop_outdated_probes(&mut page.readings, |reading| &reading.decoded);
        }
        Ok((page, false))
    }

    /// Returns a page of the node, and whether the node has applied `filter`.
    async fn request_page(&self, filter: &SeriesFilter) -> Result<(TimePage, bool), ClientError> {
        let Self { selector, stream, selection, .. } = self;
        match selector.filtered_page(stream.as_str(), selection, filter).await {
            Err(error) if error.has_code(codes::INDEXING) && !filter.is_all() => {
                Ok((selector.page(stream.as_str(), selection).await?, false))
            }
            answer => Ok((answer?, true)),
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
    pub(crate) fn report_pruning(&self, pruned_before: Option<u64>, notes: Notes) {
        let start = self.selection.since.unwrap_or_default().as_millis();
        if let Some(before) = pruned_before.filter(|before| start < *before) {
            notes.note(&format!("note: {}", self.describe_pruning(before)));
        }
    }

    /// The URL of the tables that the node names. Only the user may decide to open it.
    pub async fn history_url(&self) -> Option<String> {
        let status = self.selector.node.status().await.ok()?;
        Some(foreign::line(status.history.as_deref()?).to_string())
    }

    /// Whether the filter passes a reading. A sealed batch passes, so that the user learns of it.
    pub fn selects(&self, decoded: &Decoded) -> bool {
        is_sealed(decoded) || self.filter.selector.matches(decoded)
    }

    /// Gives the notes and errors of a first page, in place of that page. Returns a page with the
    /// newest reading of the range, unless the list of streams has made a request unnecessary.
    pub async fn report_issuers(&self, notes: Notes) -> Result<Option<TimePage>, Error> {
        if self.has_only_issuer() && !self.is_listed_as_sealed() {
            return Ok(None);
        }
        let newest = TimeQuery { last: Some(1), ..self.selection.clone() };
        let page =
            retry(false, notes, || self.selector.page(self.stream.as_str(), &newest)).await?;
        self.check_issuers(&page, notes)?;
        Ok(Some(page))
    }

    /// Starts the download of the selected readings as a wide table.
    pub async fn download(
        &self,
        columns: &[String],
        style: CellStyle,
    ) -> Result<CsvDownload, ClientError> {
        self.selector.csv(self.stream.as_str(), &self.selection, &self.filter, columns, style).await
    }

    /// `None` after any failure, such as while a node builds its index of series. The query of each
    /// stream then reports the cause, or does without the index.
    pub async fn newest_times(&self) -> Option<NewestTimes> {
        let selection = TimeQuery { last: Some(1), ..self.selection.clone() };
        let filter = SeriesFilter::new(self.filter.selector.clone(), true);
        let columns = ["time", "stream"].map(str::to_owned);
        let name = self.stream.as_str();
        let download = self.selector.csv(name, &selection, &filter, &columns, CellStyle::Raw);
        let mut download = download.await.ok()?;
        let mut table = Vec::new();
        while let Some(bytes) = download.next_bytes().await.ok()? {
            table.extend(bytes);
            if table.len() > NEWEST_BYTES_MAX {
                return None;
            }
        }
        let mut times = NewestTimes::new();
        for row in str::from_utf8(&table).ok()?.lines().skip(1) {
            let (time, cell) = row.split_once(',')?;
            // A name without quotes can begin or end with a space.
            let stream =
                if cell.starts_with('"') { parse_columns(cell).pop()? } else { cell.to_owned() };
            times.entry(stream).or_default().push(time.to_owned());
        }
        Some(times)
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
        let others = page.resolution.as_ref().map_or(0, |it| it.other_issuers);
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

    /// Whether `page`, to which the node has applied `last` but not the filter, can lack readings.
    fn needs_search(&self, page: &TimePage) -> bool {
        let has_tags = || page.readings.iter().any(|it| !it.decoded.series().tags.is_empty());
        self.selection.last.is_some() && (!self.filter.selector.is_all() || has_tags())
    }

    /// Reads the range without the filter, and returns the newest selected readings as one page.
    async fn search(&mut self, notes: Notes) -> Result<TimePage, Error> {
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
    async fn reveal_sealed(&self, page: &mut TimePage, notes: Notes) -> Result<(), Error> {
        if self.summary.is_some() && !self.is_listed_as_sealed() {
            return Ok(());
        }
        let mut selection = self.selection.clone();
        selection.last = Some(1);
        let newest = retry(true, notes, || self.selector.page(self.stream.as_str(), &selection));
        page.readings.extend(newest.await?.readings.pop().filter(|it| is_sealed(&it.decoded)));
        Ok(())
    }

    /// Whether the node gives this stream the same readings in its answer for a pattern.
    async fn is_in_shared_answer(&self) -> bool {
        !self.checks_readings()
            && !self.is_listed_as_sealed()
            && self.summary.as_ref().is_none_or(|it| self.selector.resolves_in_pattern(it))
            && !self
                .private
                .may_open(&self.selector.node, &self.stream, self.selector.signer())
                .await
    }

    /// Whether the list of streams shows a sealed batch as the newest reading.
    fn is_listed_as_sealed(&self) -> bool {
        let last = self.summary.as_ref().and_then(|summary| summary.last.as_ref());
        last.is_some_and(|last| is_sealed(&last.decoded))
    }

    /// Whether the list of streams shows that the query has all issuers, and so gives no note.
    fn has_only_issuer(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| {
            let named = self.selector.issuer.as_ref().map(|issuer| issuer.address.as_str());
            summary.issuer_count == 1
                && summary.last.is_some()
                && named.is_none_or(|named| named == ALL_ISSUERS || named == summary.issuer)
        })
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

/// Formatted times of the newest reading of each series, by stream.
pub type NewestTimes = BTreeMap<String, Vec<String>>;

type PageFuture<'a> = Pin<Box<dyn Future<Output = Result<TimePage, Error>> + Send + 'a>>;

fn advice_for_bought() -> String {
    format!(
        "bought readings give no report, but `weft read` with {COMMITTEE:#} verifies them against \
         the ledger"
    )
}

/// The label or member name of `address`, or else the address. A user can type either.
fn label_or_address(address: &str) -> String {
    let found = labels::load().unwrap_or_default().into_iter().find(|(_, known)| known == address);
    found.map_or_else(|| address.to_owned(), |(name, _)| name)
}
