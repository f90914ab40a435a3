//! `weft forward`: sends each row of `readings` to another system, at least once.
//!
//! Invariant: the cursor passes a record only after the target has acknowledged all its messages.
//! Messages of one stream are sent in ledger order, and a repeated message has the same id.

mod address;
mod cursor;
mod endpoint;
mod kafka;
mod message;
mod mqtt;
mod nats;
mod partitioner;
mod prometheus;
mod target;
mod webhook;

use std::{path::Path, time::Duration};

use serde_json::json;
use weft_client::host::{StreamFilter, machine_time};
use weft_core::{time::Span, units::CommitIndex};
use weft_formats::{history::HistoryPosition, series::Selector};
use weft_job::{CommitMark, Forward, Options};

use self::{
    cursor::Cursor,
    endpoint::{Endpoint, Totals},
    message::Message,
    target::Target,
};
use crate::{
    failure::Failure,
    output::Output,
    rows::readings,
    source::{Feed, Record, Source},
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

pub(crate) async fn run(
    job: &Forward,
    key: Option<&Path>,
    selector: &Selector,
    options: Options,
    output: Output,
) -> Result<(), Failure> {
    let patterns = job.streams.iter().map(|text| text.parse()).collect::<Result<_, _>>();
    let patterns = patterns.map_err(Failure::usage)?;
    let address = target::address(&job.target)?;
    let mut source = Source::open(&job.source, key, false, PAUSE, output).await?;
    let mut cursor = Cursor::open(job, selector, &source, &address, options.adopt_cursor)?;
    let endpoint = Endpoint {
        remote: &job.target,
        address,
        network: source.genesis.id().to_string().chars().take(NETWORK_DIGITS).collect(),
        partitioner: cursor.partitioner(),
        once: job.source.once,
    };
    let target = Target::open(endpoint, output).await?;
    if job.from_now && cursor.position().is_none() {
        if source.feed != Feed::Ledger {
            return Err(Failure::usage("--from-now needs the ledger").next("omit --from-now"));
        }
        let last = CommitIndex(source.node.status().await?.finality.committed);
        cursor.store(HistoryPosition::end_of(last).0, None)?;
    }
    source.resume(cursor.resume()).await?;
    cursor.position().into_iter().try_for_each(|position| cursor.store(position, None))?;
    output.note(&format!(
        "forwarding to {}; the cursor is in {}",
        target.name(),
        job.cursor.display()
    ));
    let queued = cursor.position();
    let mut sender = Sender {
        job,
        patterns,
        selector,
        target,
        cursor,
        queued,
        mark: None,
        messages: Vec::new(),
        bytes: 0,
    };
    while let Some(records) = source.next().await? {
        for record in &records {
            sender.add(record, &source, output).await?;
        }
        sender.flush().await?;
        if records.last().is_none_or(|last| last.committed + CAUGHT_UP > machine_time()) {
            sender.target.report_losses().await;
        }
    }
    sender.queued.into_iter().try_for_each(|it| sender.cursor.store(it, sender.mark))?;
    sender.target.report_losses().await;
    report(sender.target.totals, output);
    Ok(())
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
struct Sender<'a> {
    job: &'a Forward,
    patterns: Vec<StreamFilter>,
    selector: &'a Selector,
    target: Target<'a>,
    cursor: Cursor,
    /// Last position whose messages are all acknowledged or in `messages`.
    queued: Option<u64>,
    /// Commit of that position.
    mark: Option<CommitMark>,
    messages: Vec<Message>,
    bytes: usize,
}

impl Sender<'_> {
    async fn add(
        &mut self,
        record: &Record,
        source: &Source,
        output: Output,
    ) -> Result<(), Failure> {
        if let Some(queued) = self.queued.filter(|queued| queued + 1 < record.position) {
            let gap = source.feed.gap(queued, record.position);
            if !self.job.source.accept_gap {
                return self.flush().await.and(Err(gap));
            }
            output.note(&format!("note: {}", gap.cause));
        }
        let patterns = &self.patterns;
        let mut messages = Vec::new();
        readings::for_each_reading(record, source.genesis.kind, self.cursor.rules, |reading| {
            if patterns.is_empty() || patterns.iter().any(|it| it.matches(&reading.stream)) {
                messages.extend(Message::selected(
                    reading,
                    self.selector,
                    &source.feed,
                    record.final_by(),
                ));
            }
        });
        for message in messages {
            if self.job.skip.contains(&message.id) {
                output.note(&format!("note: skipped message {}", message.id));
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
