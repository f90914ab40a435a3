//! `weft forward`: sends each row of `readings` to another system, at least once.
//!
//! Invariant: the cursor passes a record only after the target has acknowledged all its messages.
//! Messages of one stream are sent in ledger order, and a repeated message has the same id.

mod address;
mod cursor;
mod endpoint;
mod issuers;
mod kafka;
mod message;
mod mqtt;
mod nats;
mod partitioner;
mod private;
mod prometheus;
mod target;
mod webhook;

use std::{cell::Cell, time::Duration};

use serde_json::json;
use weft_api::{StreamFilter, machine_time};
use weft_core::{time::Span, units::CommitIndex};
use weft_formats::history::HistoryPosition;
use weft_job::{CommitMark, Forward};

use self::{
    address::TargetAddress,
    cursor::Cursor,
    endpoint::{Endpoint, Totals},
    issuers::IssuerFilter,
    message::Message,
    private::PrivateForward,
    target::Target,
};
use crate::{
    failure::Failure,
    output::Output,
    rows::readings,
    source::{ERASURE_NOTE, Feed, Record, Site, Source, omission_note},
};

/// Limits of the messages in flight.
const IN_FLIGHT_MAX: usize = 1_000;
const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;

/// Digits of the genesis id in the headers for deduplication.
const NETWORK_DIGITS: usize = 8;

/// Pause between requests for the newest commits.
const PAUSE: Duration = Duration::from_millis(50);

/// Age of a commit below which a connector has no backlog.
const CAUGHT_UP: Span = Span::from_secs(60);

pub(crate) async fn run(job: &Forward, output: Output) -> Result<(), Failure> {
    let patterns = job.streams.iter().map(|text| text.parse()).collect::<Result<_, _>>();
    let patterns = patterns.map_err(Failure::usage)?;
    let address = target::address(&job.target)?;
    let site = Site::open(&job.source, output).await?;
    let mut source = Source::open(&job.source, false, PAUSE, output).await?;
    let notes_omission = Cell::new(site.is_none());
    let connector = Connector { job, patterns, address, notes_omission, output };
    let mut cursor = Cursor::open(&job.cursor, &connector, &source)?;
    let mut target = connector.connect(&source, &cursor).await?;
    let mut private = None;
    if let Some(site) = site {
        let target = connector.connect(&source, &cursor).await?;
        private = Some(PrivateForward::open(&connector, site, target).await?);
        output.note(ERASURE_NOTE);
    } else if source.feed == Feed::Ledger
        && let streams @ 1.. = Site::count_streams(&job.source.node).await
    {
        connector.note_omission(streams);
    }
    if job.from_now && cursor.position().is_none() {
        if source.feed != Feed::Ledger {
            return Err(Failure::usage("--from-now needs the ledger").next("omit --from-now"));
        }
        let last = CommitIndex(source.node.status().await?.finality.committed);
        cursor.store(HistoryPosition::end_of(last).0, None)?;
    }
    cursor.resume(&mut source).await?;
    output.note(&format!(
        "forwarding to {}; the cursor is in {}",
        target.name(),
        job.cursor.display()
    ));

    let ledger = connector.send(&mut source, &mut cursor, &mut target);
    match &mut private {
        None => ledger.await?,
        // A gap in the ledger must not hold up readings of which the site has the only copy.
        Some(private) if job.source.once => private.pass().await.and(ledger.await)?,
        Some(private) => tokio::select! {
            sent = ledger => sent?,
            Err(failure) = private.follow() => return Err(failure),
        },
    }
    if let Some(private) = private {
        target.totals.add(private.target.totals);
    }
    report(target.totals, output);
    Ok(())
}

/// The parts of a job that all of its feeds share.
struct Connector<'a> {
    job: &'a Forward,
    patterns: Vec<StreamFilter>,
    address: TargetAddress,
    /// Whether the job omits private readings, and has not said so yet.
    notes_omission: Cell<bool>,
    output: Output,
}

impl<'a> Connector<'a> {
    fn selects(&self, stream: &str) -> bool {
        self.patterns.is_empty() || self.patterns.iter().any(|it| it.matches(stream))
    }

    fn note_omission(&self, streams: usize) {
        if self.notes_omission.take() {
            self.output.note(&omission_note(streams));
        }
    }

    async fn connect(&self, source: &Source, cursor: &Cursor) -> Result<Target<'a>, Failure> {
        let endpoint = Endpoint {
            remote: &self.job.target,
            address: target::address(&self.job.target)?,
            network: source.genesis.id().to_string().chars().take(NETWORK_DIGITS).collect(),
            partitioner: cursor.partitioner(),
            once: self.job.source.once,
        };
        Target::open(endpoint, self.output).await
    }

    /// Sends the records of a feed up to the end of its source.
    async fn send(
        &self,
        source: &mut Source,
        cursor: &mut Cursor,
        target: &mut Target<'a>,
    ) -> Result<(), Failure> {
        let queued = cursor.position();
        let messages = Vec::new();
        // A sealed feed is the stream of one device.
        let is_filtered = source.feed == Feed::Ledger && !self.job.all_issuers;
        let issuers = is_filtered
            .then(|| IssuerFilter::new(source, &self.job.callers, &self.patterns, self.output));
        let mut sender = Sender {
            connector: self,
            target,
            cursor,
            issuers,
            queued,
            mark: None,
            messages,
            bytes: 0,
        };
        while let Some(records) = source.next().await? {
            for record in &records {
                sender.add(record, source).await?;
            }
            sender.flush().await?;
            if records.last().is_none_or(|last| last.committed + CAUGHT_UP > machine_time()) {
                sender.target.report_losses().await;
            }
        }
        sender.queued.into_iter().try_for_each(|it| sender.cursor.store(it, sender.mark))?;
        sender.target.report_losses().await;
        Ok(())
    }
}

fn report(Totals { accepted, refused, skipped }: Totals, output: Output) {
    let result =
        json!({ "event": "done", "messages": accepted, "refused": refused, "skipped": skipped });
    output.show(&result, || match refused + skipped {
        0 => format!("sent {accepted} messages"),
        _ => format!("sent {accepted} messages; {refused} refused, {skipped} skipped"),
    });
}

/// Collects messages, sends them, and moves the cursor.
struct Sender<'a, 'job> {
    connector: &'a Connector<'job>,
    target: &'a mut Target<'job>,
    cursor: &'a mut Cursor,
    issuers: Option<IssuerFilter>,
    /// Last position whose messages are all acknowledged or in `messages`.
    queued: Option<u64>,
    /// Commit of that position.
    mark: Option<CommitMark>,
    messages: Vec<Message>,
    bytes: usize,
}

impl Sender<'_, '_> {
    async fn add(&mut self, record: &Record, source: &Source) -> Result<(), Failure> {
        let Connector { job, output, .. } = *self.connector;
        if let Some(queued) = self.queued.filter(|queued| queued + 1 < record.position) {
            let gap = source.feed.gap(queued, record.position);
            if !job.source.accept_gap {
                return self.flush().await.and(Err(gap));
            }
            output.note(&format!("note: {}", gap.cause));
        }
        if record.is_sealed() {
            self.connector.note_omission(0);
        }
        let feed = match &source.feed {
            Feed::Sealed(id) if record.shares_row_keys() => Some(id.as_str()),
            _ => None,
        };
        let mut messages = Vec::new();
        readings::for_each_reading(record, source.genesis.kind, self.cursor.rules, |reading| {
            if self.connector.selects(&reading.stream) {
                messages.extend(Message::selected(reading, &job.selector, feed, record.final_by()));
            }
        });
        for message in messages {
            if job.skip.contains(&message.id) {
                output.note(&format!("note: skipped message {}", message.id));
                self.target.totals.skipped += 1;
                continue;
            }
            if let Some(issuers) = &mut self.issuers
                && !issuers.admit(&message, self.cursor).await?
            {
                self.target.totals.skipped += 1;
                continue;
            }
            let length = message.json.len();
            if self.messages.len() == IN_FLIGHT_MAX || self.bytes + length > IN_FLIGHT_BYTES_MAX {
                self.flush().await?;
            }
            self.bytes += length;
            self.messages.push(message);
        }
        self.queued = Some(record.cursor);
        self.mark = record.mark.or(self.mark);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        let has_messages = !self.messages.is_empty();
        if has_messages {
            self.target.deliver(&self.messages).await?;
        }
        self.bytes = 0;
        self.messages.clear();
        match self.queued {
            Some(position) if has_messages || self.cursor.is_stale() => {
                self.cursor.store(position, self.mark)
            }
            _ => Ok(()),
        }
    }
}
