//! Queries by time for `weft read` and `weft export`: shared arguments, paging and notes.

pub(crate) mod issuers;
mod merge;
pub(crate) mod proof;
pub(crate) mod streams;

use std::time::{Duration, Instant};

use weft_client::host::{
    ClientError, NodeClient, TimePage, TimeQuery, codes,
    content::foreign,
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{time::Time, tx::StreamName};
use weft_sdk::{devices::resolver, files::labels::labelled};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    private::page::PrivateArgs,
    target::Target,
};

pub(crate) use self::merge::{MergedQuery, STREAMS_MAX, note_exact_name, wildcard_filter};

/// Maximum number of readings in a page of a node.
pub(crate) const PAGE_READINGS: u16 = 1_000;

/// Time for which a query that has begun waits for a node, such as a node that restarts.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// Pause before a retry, if the node states none.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Arguments that select readings.
#[derive(Debug, clap::Args)]
pub(crate) struct QueryArgs {
    /// Start of the range, inclusive: 2026-12-15, "2026-12-15 14:00", 2026-12-15T14:00+01:00, or a
    /// span before now such as 2h or 30d
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) since: Option<String>,
    /// End of the range, exclusive
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) until: Option<String>,
    /// Only the newest N readings of the range, for each stream
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) last: Option<u32>,
    /// Read and write times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    pub(crate) local: bool,
    /// Only readings posted by this address, label or device [default: your device, or the account
    /// that posted to the stream first]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) issuer: Option<String>,
    /// Readings of all accounts that post to the stream
    #[arg(long, conflicts_with = "issuer")]
    pub(crate) all_issuers: bool,
    /// Read the name as a pattern, even if a stream has exactly this name
    #[arg(long)]
    pub(crate) pattern: bool,
    #[command(flatten)]
    pub(crate) private: Box<PrivateArgs>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// A query and its progress.
#[derive(Clone)]
pub(crate) struct Query {
    node: NodeClient,
    pub(crate) stream: StreamName,
    /// The start of all names that a pattern may select.
    prefix: String,
    pub(crate) zone: TimeZone,
    pub(crate) selection: TimeQuery,
    pub(crate) private: PrivateArgs,
    received: usize,
    is_complete: bool,
}

impl Query {
    /// Checks the arguments. `at` is the argument `--at`.
    pub(crate) async fn new(
        stream: StreamName,
        args: &QueryArgs,
        at: Option<&str>,
    ) -> Result<Self, Failure> {
        Self::with_node(args.target.client()?, stream, args, at).await
    }

    /// Like [`Self::new`], with an open client of the node in `args`.
    pub(crate) async fn with_node(
        node: NodeClient,
        stream: StreamName,
        args: &QueryArgs,
        at: Option<&str>,
    ) -> Result<Self, Failure> {
        let (zone, now) = (time_zone(args.local)?, machine_time());
        let parse = |flag: &str, text: Option<&str>| {
            let time = text.map(|text| time_text::parse_past(text, now, &zone)).transpose();
            time.map_err(|error| Failure::usage(error).during(flag))
        };
        let (issuer, prefix) =
            select_issuer(&node, args.issuer.as_deref(), stream.as_str()).await?;
        let selection = TimeQuery {
            at: parse("--at", at)?,
            since: parse("--since", args.since.as_deref())?,
            until: parse("--until", args.until.as_deref())?,
            last: args.last,
            issuer: if args.all_issuers { Some("all".to_owned()) } else { issuer },
            limit: Some(PAGE_READINGS),
            ..TimeQuery::default()
        };
        if let (Some(since), Some(until)) = (selection.since, selection.until)
            && until <= since
        {
            let [since, until] = [since, until].map(|time| time_text::format(time, &zone));
            let cause = format!("the range from {since} until {until} is empty");
            return Err(
                Failure::usage(cause).next("set --until after --since; --until is exclusive")
            );
        }
        let private = PrivateArgs::clone(&args.private);
        Ok(Self { node, stream, prefix, zone, selection, private, received: 0, is_complete: false })
    }

    /// Fetches the next page. The first call returns a page, or fails for an unknown stream.
    pub(crate) async fn next_page(&mut self, output: Output) -> Result<Option<TimePage>, Failure> {
        if self.is_complete {
            return Ok(None);
        }
        if let Some(page) =
            self.private.page(&self.node, &self.stream, &self.selection, output).await?
        {
            self.is_complete = true;
            return Ok(Some(page));
        }
        let has_begun = self.selection.after.is_some();
        let request =
            async || self.node.readings_by_time(self.stream.as_str(), &self.selection).await;
        let mut page = retry(has_begun, output, request).await?;
        if !has_begun {
            // Another account can have posted under the name of the user's device first.
            if page.issuer_count > 1
                && self.selection.issuer.is_none()
                && let Some(own) = resolver::default_issuer(&self.node, self.stream.as_str()).await
                && page.issuer.as_ref() != Some(&own)
            {
                output.note(&format!(
                    "note: {} accounts post to {}, and that of your device is selected",
                    page.issuer_count, self.stream
                ));
                self.selection.issuer = Some(own);
                return Box::pin(self.next_page(output)).await;
            }
            self.check_issuers(&page, output)?;
        }
        let wanted = self.selection.last.map_or(usize::MAX, |last| last as usize);
        page.readings.truncate(wanted - self.received);
        self.received += page.readings.len();
        self.is_complete = !page.more || self.received == wanted;
        self.selection.after = Some(page.next.clone());
        // Another node can have another default issuer.
        self.selection.issuer = self.selection.issuer.take().or_else(|| page.issuer.clone());
        Ok(Some(page))
    }

    /// Formats a time in the selected zone.
    pub(crate) fn format(&self, time_ms: u64) -> String {
        time_text::format(Time::from_millis(time_ms), &self.zone)
    }

    /// States the `pruned_before` of a page.
    pub(crate) fn describe_pruning(&self, before_ms: u64) -> String {
        format!("this node deleted readings before {}", self.format(before_ms))
    }

    /// The URL of the tables that the node names. Only the user may decide to open it.
    pub(crate) async fn history_url(&self) -> Option<String> {
        let status = self.node.status().await.ok()?;
        Some(foreign::line(status.more.get("history")?.as_str()?).to_string())
    }

    fn check_issuers(&self, page: &TimePage, output: Output) -> Result<(), Failure> {
        let (stream, count) = (&self.stream, page.issuer_count);
        if count == 0 {
            let pruning = page.pruned_before.map(|ms| format!("; {}", self.describe_pruning(ms)));
            let cause = format!("unknown stream {stream}{}", pruning.unwrap_or_default());
            return Err(Failure::new(Exit::NotFound, cause).next("list the names: weft streams"));
        }
        if count > 1 && self.selection.issuer.is_none() {
            let mut note = format!(
                "note: {count} accounts post to {stream}, and the first is selected; \
                 select others with --issuer ADDRESS or --all-issuers"
            );
            for one in &page.issuers {
                let last = self.format(one.last_time);
                let issuer = labelled(&one.issuer);
                note += &format!("\n  {issuer}  readings: {}, newest: {last}", one.readings);
            }
            output.note(&note);
        }
        Ok(())
    }
}

/// Resolves `--issuer` to an address. A gateway signs for many devices, so a device also gives the
/// start of the names of its streams.
pub(crate) async fn select_issuer(
    node: &NodeClient,
    issuer: Option<&str>,
    stream: &str,
) -> Result<(Option<String>, String), Failure> {
    let Some(text) = issuer else { return Ok((None, String::new())) };
    let issuer = resolver::issuer(node, text, Some(stream)).await?;
    let prefix = issuer.prefix.unwrap_or_default();
    if wildcard_filter(stream).is_none() && !stream.starts_with(&prefix) {
        let cause = format!("{stream} is not a stream of the device {text}");
        return Err(
            Failure::usage(cause).next(format!("list its streams: weft streams '{prefix}*'"))
        );
    }
    Ok((Some(issuer.address), prefix))
}

/// Repeats `request` while the node builds its index. A command that `has_begun` to receive pages
/// also waits for the end of a short outage.
pub(crate) async fn retry<T>(
    has_begun: bool,
    output: Output,
    request: impl AsyncFn() -> Result<T, ClientError>,
) -> Result<T, Failure> {
    let began = Instant::now();
    loop {
        let error = match request().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        match error.problem() {
            Some(problem) if problem.code == codes::PARAMETER => {
                return Err(Failure::usage(&problem.detail).with_code(&problem.code));
            }
            Some(problem) if problem.code == codes::INDEXING => {}
            _ if has_begun && error.is_transient() && began.elapsed() < OUTAGE_MAX => {}
            _ => return Err(error.into()),
        }
        output.note(&format!("waiting: {error}"));
        let pause = error.problem().and_then(|problem| problem.retry_after);
        tokio::time::sleep(pause.unwrap_or(RETRY_PAUSE)).await;
    }
}

pub(crate) fn time_zone(local: bool) -> Result<TimeZone, Failure> {
    if !local {
        return Ok(TimeZone::UTC);
    }
    TimeZone::try_system().map_err(|error| {
        Failure::usage(format!("cannot find the local time zone: {error}"))
            .next("set the variable TZ, such as TZ=Europe/Berlin")
    })
}
