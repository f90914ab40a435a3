//! Rows of the table `readings`: one row per value, with the decoder that nodes use.

use arrow_array::{
    Array as _, BinaryArray, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray,
    TimestampMicrosecondArray,
};
use data_encoding::HEXLOWER;
use weft_core::{
    address::NetworkKind,
    market::batch::{Reading, SealedBatch},
    tx::{BodyReading, ContentType, Data, StreamName},
};
use weft_formats::{CommitClock, Decoded, NamedValue, Rules};
use weft_job::ExportedReading;
use weft_sealed::access::FleetReading;

use super::batch::Cell;
use crate::{
    failure::Failure,
    parquet_file::column,
    source::{Content, OpenedChunk, Record, TransactionPart},
};

/// Value of a reading without values, such as binary content.
static NO_VALUE: [NamedValue; 1] =
    [NamedValue { name: String::new(), value: None, text: None, unit: None }];

/// Row of the table `readings`. Times are in ms since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ReadingRow<'a> {
    pub(crate) time: u64,
    pub(crate) committed: u64,
    pub(crate) stream: &'a str,
    pub(crate) issuer: &'a str,
    pub(crate) name: &'a str,
    pub(crate) value: Option<f64>,
    pub(crate) unit: Option<&'a str>,
    pub(crate) text: Option<&'a str>,
    pub(crate) content_type: u16,
    pub(crate) data: Option<&'a [u8]>,
    pub(crate) commit: u64,
    pub(crate) leaf: u32,
    pub(crate) item: u16,
    pub(crate) part: u16,
}

impl<'a> ReadingRow<'a> {
    pub(crate) fn cells(&self) -> [Cell<'a>; 14] {
        [
            Cell::Time(self.time),
            Cell::Time(self.committed),
            Cell::Text(Some(self.stream)),
            Cell::Text(Some(self.issuer)),
            Cell::Text(Some(self.name)),
            Cell::Double(self.value),
            Cell::Text(self.unit),
            Cell::Text(self.text),
            Cell::Int(self.content_type.into()),
            Cell::Binary(self.data),
            Cell::Long(self.commit),
            Cell::Int(self.leaf),
            Cell::Int(self.item.into()),
            Cell::Int(self.part.into()),
        ]
    }

    /// The row as a reading with at most one value.
    pub(crate) fn to_reading(self) -> ExportedReading {
        let Self { time, committed, content_type, commit, leaf, item, part, value, .. } = self;
        let [text, unit] = [self.text, self.unit].map(|text| text.map(str::to_owned));
        let named = NamedValue { name: self.name.to_owned(), value, text, unit };
        let values = Vec::from_iter(Some(named).filter(|it| *it != NamedValue::default()));
        let data = self.data.map(|data| HEXLOWER.encode(data));
        let decoded = Decoded { time, item, part, content_type, text: None, data, values };
        let [stream, issuer] = [self.stream, self.issuer].map(str::to_owned);
        ExportedReading { decoded, stream, issuer, commit, leaf, committed }
    }
}

/// The rows of a batch from a file.
pub(crate) fn of_batch<'a>(
    batch: &'a RecordBatch,
) -> Result<impl Iterator<Item = ReadingRow<'a>>, Failure> {
    let times = |name| column::<TimestampMicrosecondArray>(batch, name);
    let texts = |it| column::<StringArray>(batch, it);
    let ints = |it| column::<Int32Array>(batch, it);
    let time = times("time")?;
    let committed = times("committed")?;
    let stream = texts("stream")?;
    let issuer = texts("issuer")?;
    let name = texts("name")?;
    let unit = texts("unit")?;
    let text = texts("text")?;
    let kind = ints("type")?;
    let leaf = ints("leaf")?;
    let item = ints("item")?;
    let part = ints("part")?;
    let value = column::<Float64Array>(batch, "value")?;
    let commit = column::<Int64Array>(batch, "commit")?;
    let data = column::<BinaryArray>(batch, "data")?;
    Ok((0..batch.num_rows()).map(move |at| {
        let optional = |it: &'a StringArray| it.is_valid(at).then(|| it.value(at));
        let small = |it: &Int32Array| u16::try_from(it.value(at)).unwrap_or(u16::MAX);
        let ms = |it: &TimestampMicrosecondArray| it.value(at).max(0).unsigned_abs() / 1_000;
        ReadingRow {
            time: ms(time),
            committed: ms(committed),
            stream: stream.value(at),
            issuer: issuer.value(at),
            name: name.value(at),
            value: value.is_valid(at).then(|| value.value(at)),
            unit: optional(unit),
            text: optional(text),
            content_type: small(kind),
            data: data.is_valid(at).then(|| data.value(at)),
            commit: commit.value(at).unsigned_abs(),
            leaf: leaf.value(at).unsigned_abs(),
            item: small(item),
            part: small(part),
        }
    }))
}

/// Calls `visit` with each row of a record, in the order of `item` and `part`.
pub(crate) fn for_each(
    record: &Record,
    kind: NetworkKind,
    rules: Rules,
    mut visit: impl FnMut(ReadingRow<'_>),
) {
    for_each_reading(record, kind, rules, |reading| {
        rows(reading, binary(reading).as_deref()).for_each(&mut visit);
    });
}

/// Calls `visit` with each reading of a record, in the same order.
pub(crate) fn for_each_reading(
    record: &Record,
    kind: NetworkKind,
    rules: Rules,
    mut visit: impl FnMut(&ExportedReading),
) {
    let (issuer, readings) = match &record.content {
        Content::Empty => return,
        Content::Chunk(opened) => {
            let OpenedChunk { issuer, stream, batch, chunk, .. } = &**opened;
            // The last reading is the blinding.
            let readings = chunk.readings().split_last().map_or(&[][..], |(_, readings)| readings);
            (*issuer, decode_chunk(record, stream, batch, (0..).zip(readings), rules))
        }
        Content::Cut(cut) => {
            let readings = cut.chunk.readings.iter().map(|(item, reading)| (*item, reading));
            (cut.issuer, decode_chunk(record, &cut.stream, &cut.chunk.batch, readings, rules))
        }
        Content::Transaction(part) => {
            let Some(body) = part.whole.ordered.applied() else { return };
            (body.issuer, decode_part(record, part, rules))
        }
    };
    let mut reading = ExportedReading {
        decoded: Decoded::default(),
        stream: String::new(),
        issuer: issuer.text(kind),
        commit: record.commit(),
        leaf: record.leaf,
        committed: record.committed.as_millis(),
    };
    for (stream, all) in readings {
        reading.stream = stream;
        for decoded in all {
            reading.decoded = decoded;
            visit(&reading);
        }
    }
}

/// The content of a reading that is neither text nor values.
pub(crate) fn binary(reading: &ExportedReading) -> Option<Vec<u8>> {
    HEXLOWER.decode(reading.decoded.data.as_ref()?.as_bytes()).ok()
}

/// The rows of a reading whose [`binary`] content is `data`.
pub(crate) fn rows<'a>(
    reading: &'a ExportedReading,
    data: Option<&'a [u8]>,
) -> impl Iterator<Item = ReadingRow<'a>> {
    let decoded = &reading.decoded;
    let values = if decoded.values.is_empty() { &NO_VALUE } else { decoded.values.as_slice() };
    (decoded.part..=u16::MAX).zip(values).map(move |(part, value)| ReadingRow {
        time: decoded.time,
        committed: reading.committed,
        stream: &reading.stream,
        issuer: &reading.issuer,
        name: &value.name,
        value: value.value,
        unit: value.unit.as_deref(),
        text: value.text.as_deref(),
        content_type: decoded.content_type,
        data,
        commit: reading.commit,
        leaf: reading.leaf,
        item: decoded.item,
        part,
    })
}

/// Returns stream and decoded content of each reading of a part, without sealed batches.
fn decode_part(
    record: &Record,
    part: &TransactionPart,
    rules: Rules,
) -> Vec<(String, Vec<Decoded>)> {
    let confirmed = || part.whole.confirmed.or(Some(record.committed));
    let clock = CommitClock { committed: record.committed, confirmed: &confirmed };
    let public =
        part.readings().filter(|(_, it)| it.data.content_type != ContentType::SEALED_BATCH);
    let decode = |(first_item, BodyReading { time, data, .. }): (u16, BodyReading<'_>)| {
        let mut all = rules.decode_final(data, time, clock).unwrap_or_default();
        all.iter_mut().for_each(|one| one.item = one.item.saturating_add(first_item));
        (data.stream.to_string(), all)
    };
    public.map(decode).collect()
}

/// Returns stream and decoded content of the numbered `readings` of a chunk.
fn decode_chunk<'a>(
    record: &Record,
    stream: &StreamName,
    batch: &SealedBatch,
    readings: impl Iterator<Item = (u16, &'a Reading)>,
    rules: Rules,
) -> Vec<(String, Vec<Decoded>)> {
    // The gateway has replaced impossible times, so its batch confirms the times up to its last.
    let confirmed = || Some(record.committed.max(batch.last));
    let clock = CommitClock { committed: record.committed, confirmed: &confirmed };
    let decode = |(item, reading)| {
        let (stream, reading) = match FleetReading::parse(reading) {
            Some(fleet) => (fleet.stream, fleet.reading),
            None => (stream.clone(), reading.clone()),
        };
        let data = Data { stream, content_type: reading.content_type, bytes: reading.bytes.into() };
        let mut all = rules.decode_final(&data, reading.time, clock).unwrap_or_default();
        let mut part = 0;
        // A reading can itself be a batch, whose rows need distinct keys too.
        for decoded in &mut all {
            decoded.item = item;
            decoded.part = part;
            part = part.saturating_add(decoded.values.len().max(1).try_into().unwrap_or(u16::MAX));
        }
        (data.stream.to_string(), all)
    };
    readings.map(decode).collect()
}
