//! Deriver: computes the readings of derived streams from the messages of the queue.
//!
//! Invariant: the reports change only in [`Deriver::refresh`]. So the writer can give a new report
//! the waiting messages before it gives that report a further one.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::sync::watch;
use weft_api::derived::{DerivedStream, stream_of};
use weft_core::{market::batch::Reading, time::Time, tx::ContentType};
use weft_registry::DeviceName;
use weft_sealed::access::FleetReading;

use super::{ReportedStreams, consent::device_name, reported::DerivedReport};
use crate::queue::{Content, Entry};

/// The derived streams that the writer of the queue fills.
pub(crate) struct Deriver {
    reported: Arc<ReportedStreams>,
    changes: watch::Receiver<u64>,
    version: u64,
    streams: BTreeMap<DeviceName, Vec<Derivation>>,
}

#[derive(PartialEq, Eq)]
struct Derivation {
    name: String,
    definition: DerivedStream,
    report: DerivedReport,
}

/// The derived streams that have a new report, by device.
pub(crate) type NewStreams = BTreeMap<DeviceName, BTreeSet<String>>;

impl Deriver {
    pub(crate) fn new(reported: Arc<ReportedStreams>) -> Self {
        let mut changes = reported.version.subscribe();
        // The sender waits until the reports of the start are adopted, also if there are none.
        changes.mark_changed();
        Self { reported, changes, version: 0, streams: BTreeMap::new() }
    }

    /// Waits for a change of the reports.
    pub(crate) async fn changed(&mut self) {
        // `reported` keeps the sender.
        let _ = self.changes.changed().await;
    }

    /// Adopts the present reports; `None` if they are unchanged.
    pub(crate) fn refresh(&mut self) -> Option<NewStreams> {
        let (version, reports) = self.reported.derived_reports(self.version)?;
        let earlier = std::mem::take(&mut self.streams);
        let mut new = NewStreams::new();
        for (text, report) in reports {
            let (Some(device), Some(name), Some(definition)) =
                (device_name(&text), stream_of(&text), DerivedStream::parse(&text))
            else {
                continue;
            };
            let stream = Derivation { name: name.to_string(), definition, report };
            if earlier.get(&device).is_none_or(|streams| !streams.contains(&stream)) {
                new.entry(device.clone()).or_default().insert(stream.name.clone());
            }
            self.streams.entry(device).or_default().push(stream);
        }
        self.version = version;
        Some(new)
    }

    /// Announces that the new streams have their readings from all messages of the queue.
    pub(crate) fn confirm(&self) {
        self.reported.derived.send_replace(self.version);
    }

    /// Returns the readings that derive from `entry`. `arrival` is in the network's time.
    pub(crate) fn derive(&self, entry: &Entry, arrival: Time) -> Vec<Content> {
        let mut derived = Vec::new();
        let Some(streams) = self.streams.get(&entry.device) else { return derived };
        let (stream, content_type, time, bytes) = match &entry.content {
            Content::Reading { stream, content_type, time, bytes } => {
                (stream.as_str(), *content_type, *time, bytes)
            }
            Content::Private { stream, reading, .. }
            | Content::Fleet(FleetReading { stream, reading, .. }) => {
                let Reading { time, content_type, bytes } = reading;
                (stream.as_str(), *content_type, *time, bytes)
            }
            // An agreement counts only what a sensor reports during its period.
            Content::Sealed(_) | Content::History { .. } => return derived,
        };
        let is_private = matches!(entry.content, Content::Private { .. });
        let dated = if time == Time::ZERO { arrival } else { time }.as_millis();
        let rows = LazyCell::new(|| weft_formats::decode(stream, content_type, bytes, dated));
        for Derivation { name, definition, report } in streams {
            let is_permitted = report.is_accepted || !is_private;
            if !is_permitted || arrival > report.end || !definition.derives_from(stream) {
                continue;
            }
            derived.extend(rows.iter().filter_map(|row| {
                Some(Content::Reading {
                    stream: name.clone(),
                    content_type: ContentType::TEXT,
                    time: if row.time == dated { time } else { Time::from_millis(row.time) },
                    bytes: definition.field.number(stream, row).ok()?.to_string().into_bytes(),
                })
            }));
        }
        derived
    }
}
