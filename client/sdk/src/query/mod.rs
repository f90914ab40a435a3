//! Queries by time: the selected issuer, paging and notes.

pub mod issuers;
mod merge;
mod options;
pub mod proof;
mod selector;

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use weft_client::host::{
    ClientError, NodeClient, TimePage, TimeQuery, codes,
    content::foreign,
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{time::Time, tx::StreamName};

use crate::{
    Error, ErrorKind, Notes,
    argument::{AT, Argument, ISSUER, SINCE, UNTIL},
    counts::QueryProver,
    files::{committee_file, labels::labelled},
    private::page::PrivateAccess,
};

pub use self::{
    merge::{MergedQuery, STREAMS_MAX, wildcard_filter},
    options::{ALL_ISSUERS, ReadOptions},
    selector::Selector,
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
    pub private: PrivateAccess,
    /// Whether the name is a pattern, even if a stream has exactly this name.
    is_forced_pattern: bool,
    /// Whether a pattern has selected the stream. An ambiguous name then causes only a note.
    is_match: bool,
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
        let (zone, now) = (time_zone(args.local)?, machine_time());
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
            ..PrivateAccess::of_key(key)
        };
        Ok(Self {
            selector,
            stream,
            zone,
            selection,
            private,
            is_forced_pattern: args.pattern,
            is_match: false,
            received: 0,
            is_complete: false,
            prover: None,
        })
    }

    /// Checks each page against proofs of the committee in `file`. The last page gives a note with
    /// the statement that is proved.
    pub async fn with_proofs(mut self, file: PathBuf) -> Result<Self, Error> {
        self.selector.node = self.selector.node.with_committee_file(Some(file));
        let trust = committee_file::select_or_genesis(&self.selector.node, None).await?;
        self.private.requires_proofs = true;
        Ok(Self { prover: Some(Box::new(QueryProver::new(trust))), ..self })
    }

    /// Fetches the next page. The first call returns a page, or fails for an unknown stream.
    pub async fn next_page(&mut self, notes: Notes) -> Result<Option<TimePage>, Error> {
        if self.is_complete {
            return Ok(None);
        }
        let Some(mut prover) = self.prover.take() else {
            return Ok(Some(self.fetch_page(notes).await?.0));
        };
        let page = Box::pin(self.proven_page(&mut prover, notes)).await;
        self.prover = Some(prover);
        page.map(Some)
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
        let (page, is_private) = self.fetch_page(notes).await?;
        prover.check(self, &page, is_private).await?;
        if self.is_complete {
            prover.finish(self, is_private, notes)?;
        }
        Ok(page)
    }

    /// Returns the page, and whether it has the readings of a private stream.
    async fn fetch_page(&mut self, notes: Notes) -> Result<(TimePage, bool), Error> {
        if let Some(page) =
            self.private.page(&self.selector.node, &self.stream, &self.selection, notes).await?
        {
            self.is_complete = true;
            return Ok((page, true));
        }
        let has_begun = self.selection.after.is_some();
        let request = || self.selector.page(self.stream.as_str(), &self.selection);
        let mut page = retry(has_begun, notes, request).await?;
        if !has_begun {
            self.check_issuers(&page, notes)?;
        }
        let wanted = self.selection.last.map_or(usize::MAX, |last| last as usize);
        page.readings.truncate(wanted - self.received);
        self.received += page.readings.len();
        self.is_complete = !page.more || self.received == wanted;
        self.selection.after = Some(page.next.clone());
        self.selector.pin(&page);
        Ok((page, false))
    }

    /// Formats a time in the selected zone.
    pub fn format(&self, time_ms: u64) -> String {
        time_text::format(Time::from_millis(time_ms), &self.zone)
    }

    /// States the `pruned_before` of a page.
    pub fn describe_pruning(&self, before_ms: u64) -> String {
        format!("this node deleted readings before {}", self.format(before_ms))
    }

    /// The URL of the tables that the node names. Only the user may decide to open it.
    pub async fn history_url(&self) -> Option<String> {
        let status = self.selector.node.status().await.ok()?;
        Some(foreign::line(status.more.get("history")?.as_str()?).to_string())
    }

    fn check_issuers(&self, page: &TimePage, notes: Notes) -> Result<(), Error> {
        let (stream, count) = (&self.stream, page.issuer_count);
        if count == 0 {
            let pruning = page.pruned_before.map(|ms| format!("; {}", self.describe_pruning(ms)));
            let cause = format!("unknown stream {stream}{}", pruning.unwrap_or_default());
            return Err(Error::new(ErrorKind::NotFound, cause).next("list the names: weft streams"));
        }
        if page.is_ambiguous() {
            let error = selector::ambiguity(stream.as_str(), page);
            if !self.is_match {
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
                 this name; {}{}",
                labelled(issuer),
                selector::selection_advice(),
                selector::candidates(page)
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

pub fn time_zone(local: bool) -> Result<TimeZone, Error> {
    if !local {
        return Ok(TimeZone::UTC);
    }
    TimeZone::try_system().map_err(|error| {
        Error::usage(format!("cannot find the local time zone: {error}"))
            .next("set the variable TZ, such as TZ=Europe/Berlin")
    })
}
