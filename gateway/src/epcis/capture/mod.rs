//! Capture: queues each new record of a document once, for the company and for its partners.
//!
//! The queue is the only place that a capture writes to. A repeat is found in the trace store or
//! among the pending records, which are derived from the queue.
//!
//! Invariant: one task per company handles its captures in turn, and completes a capture whose
//! client has disconnected.
//!
//! The valid records of a document are packed as texts, so that only one is a tree at a time.

mod pending;
mod plan;
mod preview;
mod recovery;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use weft_api::{CaptureJob, EventPreview};
use weft_core::codec::Encode as _;
use weft_core::device::AccountRef;
use weft_core::market::batch::Reading;
use weft_core::time::Time;
use weft_core::tx::{ContentType, StreamName};
use weft_registry::DeviceName;
use weft_trace::{Fault, Invalid, Record};

use self::pending::PendingRecords;
use self::plan::{CaptureCounts, CapturePlanner};
use self::recovery::{BUSY, recover};
use super::indexer::Indexer;
use super::{EpcisError, Permit, blocking};
use crate::queue::Content;
use crate::upload::{Refusal, delivery_key};

/// Interval at which an idle task frees indexed records, or repeats a failed recovery.
const IDLE_PERIOD: Duration = Duration::from_secs(5);

/// Most records of a document. Only master data without attributes is small enough for more.
const RECORDS_MAX: usize = 1 << 17;

/// The captures of one company. Dropping this handle ends the task and the indexer.
pub(crate) struct Captures {
    device: AccountRef,
    commands: mpsc::Sender<Command>,
    _task: JoinSet<()>,
}

type Answer<T> = oneshot::Sender<Result<T, EpcisError>>;

enum Command {
    /// Answered with the number of the job.
    Capture(Document, Permit, Answer<(u64, CaptureCounts)>),
    Preview(Document, Permit, Answer<Vec<EventPreview>>),
    IsRunning(u64, Answer<bool>),
}

struct Document {
    device: DeviceName,
    partner: Option<StreamName>,
    records: PackedRecords,
}

struct CaptureTask {
    indexer: Arc<Indexer>,
    /// `None` while the content of the queue is unknown.
    pending: Option<PendingRecords>,
    /// A job has its time in ms as its number, or the next higher number.
    last_job: u64,
}

impl Captures {
    pub(super) fn start(indexer: Indexer) -> Self {
        let (commands, receiver) = mpsc::channel(1);
        let device = indexer.device;
        let task = CaptureTask { indexer: Arc::new(indexer), pending: None, last_job: 0 };
        Self { device, commands, _task: JoinSet::from_iter([task.run(receiver)]) }
    }

    /// Stores `records` durably, and shares them with `partner`. A refusal stores nothing.
    pub(crate) async fn capture(
        &self,
        device: DeviceName,
        partner: Option<StreamName>,
        records: PackedRecords,
        worker: Permit,
    ) -> Result<CaptureJob, EpcisError> {
        let document = Document { device, partner, records };
        let (number, counts) =
            self.ask(|answer| Command::Capture(document, worker, answer)).await?;
        Ok(CaptureJob {
            stored: Some(counts.stored),
            repeated: Some(counts.repeated),
            shared: Some(counts.shared),
            ..self.running_job(number)
        })
    }

    /// Returns the state of each event in `records`, and stores nothing.
    pub(crate) async fn preview(
        &self,
        device: DeviceName,
        records: PackedRecords,
        worker: Permit,
    ) -> Result<Vec<EventPreview>, EpcisError> {
        let document = Document { device, partner: None, records };
        self.ask(|answer| Command::Preview(document, worker, answer)).await
    }

    /// Returns the job `id`; `None` if that is no id of this company.
    pub(crate) async fn job(&self, id: &str) -> Result<Option<CaptureJob>, EpcisError> {
        let number = id.split_once('-').and_then(|(number, _)| number.parse().ok());
        let Some(number) = number.filter(|number| self.running_job(*number).id == id) else {
            return Ok(None);
        };
        let running = self.ask(|answer| Command::IsRunning(number, answer)).await?;
        Ok(Some(CaptureJob { running, ..self.running_job(number) }))
    }

    /// Whether the store is known to have all captured records.
    pub(super) async fn is_complete(&self) -> bool {
        matches!(self.ask(|answer| Command::IsRunning(u64::MAX, answer)).await, Ok(false))
    }

    /// The id has the number of the job and a checksum, so that a job needs no stored record.
    fn running_job(&self, number: u64) -> CaptureJob {
        let [a, b, c, d, ..] = delivery_key(&[&self.device.to_bytes(), &number.to_le_bytes()]);
        let id = format!("{number}-{}", HEXLOWER.encode(&[a, b, c, d]));
        CaptureJob {
            id,
            created_at: weft_trace::format_time(number.cast_signed()),
            running: true,
            success: true,
            capture_error_behaviour: "rollback".to_owned(),
            errors: Vec::new(),
            stored: None,
            repeated: None,
            shared: None,
        }
    }

    async fn ask<T>(&self, command: impl FnOnce(Answer<T>) -> Command) -> Result<T, EpcisError> {
        let (answer, result) = oneshot::channel();
        self.commands.send(command(answer)).await.map_err(|_| Refusal::Storage)?;
        result.await.map_err(|_| Refusal::Storage)?
    }
}

/// Records in the order of their document.
#[derive(Default)]
pub(crate) struct PackedRecords(Vec<PackedRecord>);

struct PackedRecord {
    reading: Box<[u8]>,
    is_declaration: bool,
}

impl PackedRecords {
    /// Validates a document. Blocks.
    pub(crate) fn parse(document: &[u8]) -> Result<Self, Invalid> {
        let mut packed = Self::default();
        weft_trace::read_document(document, |record| packed.push(&record))?;
        Ok(packed)
    }

    fn push(&mut self, record: &Record) -> Result<(), Invalid> {
        if self.0.len() == RECORDS_MAX {
            let reason = format!("more than {RECORDS_MAX} records; split the document");
            let faults = vec![Fault { pointer: String::new(), reason }];
            return Err(Invalid { faults, is_too_large: true });
        }
        let is_declaration = record.event().is_some_and(|event| event.is_declaration());
        self.0.push(PackedRecord { reading: record.to_reading([0; 16]).into(), is_declaration });
        Ok(())
    }

    fn iter(&self) -> impl ExactSizeIterator<Item = &PackedRecord> {
        self.0.iter()
    }
}

impl PackedRecord {
    fn unpack(&self) -> Result<Record, Invalid> {
        Record::from_reading(&self.reading)
    }
}

impl CaptureTask {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        loop {
            if let Err(error) = self.is_running(0).await {
                tracing::warn!(%error, "cannot find the pending events of a company; retrying");
            }
            while let Ok(command) = timeout(IDLE_PERIOD, commands.recv()).await {
                // The client may have disconnected.
                match command {
                    Some(Command::Capture(document, _worker, answer)) => {
                        drop(answer.send(self.capture(document).await));
                    }
                    Some(Command::Preview(document, _worker, answer)) => {
                        drop(answer.send(self.preview(document).await));
                    }
                    Some(Command::IsRunning(job, answer)) => {
                        drop(answer.send(self.is_running(job).await));
                    }
                    None => return,
                }
            }
        }
    }

    async fn is_running(&mut self, job: u64) -> Result<bool, EpcisError> {
        self.with_pending(move |pending, _| Ok(pending.has_up_to(job))).await
    }

    async fn capture(&mut self, document: Document) -> Result<(u64, CaptureCounts), EpcisError> {
        self.last_job = self.indexer.context.now().as_millis().max(self.last_job + 1);
        let job = self.last_job;
        let device = document.device.clone();
        let planned = self.with_pending(move |pending, indexer| {
            let start = pending.end();
            document.admit(job, pending, indexer).inspect_err(|_| pending.truncate(start))
        });
        let (counts, contents) = planned.await?;
        let stored = self.indexer.context.ingest.store_all(&device, contents).await;
        stored.inspect_err(|_| self.pending = None)?;
        Ok((job, counts))
    }

    async fn preview(&mut self, document: Document) -> Result<Vec<EventPreview>, EpcisError> {
        self.with_pending(move |pending, Indexer { store, .. }| {
            let start = pending.end();
            let previews =
                preview::preview(store, pending, &document.own_stream(), &document.records);
            pending.truncate(start);
            previews
        })
        .await
    }

    /// Runs `work` with the current pending records, on a thread that may block.
    async fn with_pending<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut PendingRecords, &Indexer) -> Result<T, EpcisError> + Send + 'static,
    ) -> Result<T, EpcisError> {
        let mut pending = match self.pending.take() {
            Some(pending) => pending,
            None => recover(&self.indexer).await?,
        };
        let indexer = self.indexer.clone();
        let done = blocking(move || {
            pending.prune(&indexer.store)?;
            Ok((work(&mut pending, &indexer), pending))
        });
        let (result, pending) = done.await?;
        self.pending = Some(pending);
        result
    }
}

impl Document {
    fn own_stream(&self) -> StreamName {
        StreamName::parse(&format!("{}/epcis", self.device)).expect("the name fits")
    }

    /// Adds the new readings to `pending`, and returns them if quota and queue allow all of them.
    fn admit(
        &self,
        job: u64,
        pending: &mut PendingRecords,
        indexer: &Indexer,
    ) -> Result<(CaptureCounts, Vec<Content>), EpcisError> {
        if pending.is_full() {
            return Err(BUSY.into());
        }
        let Indexer { context, store, device, .. } = indexer;
        let own = self.own_stream();
        self.partner.iter().chain([&own]).for_each(|stream| indexer.add_stream(stream));
        let start = pending.end();
        let streams = &indexer.streams();
        let planner = CapturePlanner { store, pending, streams, job };
        let counts = planner.plan(&self.records, &own, self.partner.as_ref())?;
        // Runs of one stream fill the chunks. The company's stream is first, so after a crash no
        // partner has a record that the company lacks.
        let mut new = Vec::from_iter(pending.since(start));
        new.sort_by_key(|record| &record.stream);
        let contents = Vec::from_iter(new.into_iter().map(|record| {
            // The sender dates the reading.
            let time = Time::ZERO;
            let bytes = record.reading.clone();
            let reading = Reading { time, content_type: ContentType::JSON, bytes };
            Content::Private { device: *device, stream: record.stream.clone(), reading }
        }));
        context.ingest.admit_all(&*context.queue.store()?, &self.device, &contents)?;
        Ok((counts, contents))
    }
}
