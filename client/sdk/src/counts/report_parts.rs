//! Parts of a report besides the readings of its period: owner, starting value and journal.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use data_encoding::BASE64;
use weft_api::{
    SeriesFilter, TimeQuery,
    content::{CLOCK_AHEAD_MAX, Decoded, signed},
};
use weft_core::{
    codec::{Decode as _, Encode as _},
    count::RangeProof,
    epoch::Trust,
    market::batch::Chunk,
    time::Time,
};
use weft_report::{Choices, Journal, Period, SENSORS_MAX, journal::Entry, log::Log};
use weft_site_api::reports::JournalChunks;

use super::{download::RangeParts, manage::list};
use crate::{
    Error, Notes, ReadOptions,
    devices::await_certified,
    query::{MergedQuery, Query, Selector},
};

/// Maximum size of the proof of a journal, in bytes, so that a browser still verifies the file.
const JOURNAL_BYTES_MAX: usize = 1 << 20;

/// The spans before a period that are searched in turn for its starting value, in hours. Beyond the
/// last one, the report states that the value is unknown.
const LOOK_BACK_HOURS: [u64; 3] = [2, 48, 31 * 24];

/// Readings of a span among which the last number is searched. The others have texts or errors.
const CANDIDATES: u32 = 32;

/// The account that has published the name of a device, and the state proof of that.
pub(super) struct OwnerProof {
    pub(super) address: String,
    pub(super) bytes: Vec<u8>,
}

/// `None` unless the stream is of a device whose present owner names `issuer` as its signer.
pub(super) async fn prove_owner(
    query: &Query,
    issuer: &str,
    trust: &Trust,
    patience: Duration,
) -> Result<Option<OwnerProof>, Error> {
    let Query { selector, stream, .. } = query;
    let Some((name, _)) = stream.as_str().split_once('/') else { return Ok(None) };
    let node = &selector.node;
    // A node resolves no name for a request that selects an account.
    let by_name =
        selector.account().map(|_| Selector::of_issuer(node, stream.as_str(), None, None));
    let page = by_name.as_ref().unwrap_or(selector).look_up(stream.as_str()).await?;
    let Some(device) = page.resolution.and_then(|it| it.device) else { return Ok(None) };
    let mut grants = node.name_grants(&device).await?.into_iter();
    let found = grants
        .find(|it| it.name == name && it.signer.text(trust.kind).eq_ignore_ascii_case(issuer));
    let Some(published) = found else { return Ok(None) };
    let proof = await_certified(patience, || node.grant_proof(published.grant)).await?;
    Ok(Some(OwnerProof { address: published.owner.text(trust.kind), bytes: proof.to_bytes() }))
}

/// The state proofs of the devices whose keys have signed in `log`, and have a manufacturer.
pub(super) async fn prove_manufacturers(
    query: &Query,
    log: &Log,
    trust: &Trust,
    patience: Duration,
) -> Result<Vec<u8>, Error> {
    let chunks = log.entries.iter().filter_map(|entry| entry.chunk.as_ref());
    let sensors = chunks.filter_map(|chunk| signed::sensor(chunk.readings().last()?));
    let node = &query.selector.node;
    let mut proofs = Vec::new();
    for sensor in BTreeSet::from_iter(sensors).into_iter().take(SENSORS_MAX) {
        let address = sensor.text(trust.kind);
        match node.device(&address).await {
            Ok(device) if device.origin.is_some() => {
                let proof = await_certified(patience, || node.device_proof(&address)).await?;
                proof.encode(&mut proofs);
            }
            Err(error) if error.is_transient() => return Err(error.into()),
            // The key of most sensors is no device of the ledger.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(proofs)
}

/// The range proof of a journal, which opens the entries that a report of `query` needs.
pub(super) async fn prove_journal(
    query: &Query,
    journal: JournalChunks,
    period: Period,
    trust: &Trust,
    patience: Duration,
) -> Result<Vec<u8>, Error> {
    let JournalChunks { stream, issuer, chunks } = journal;
    let decode = |text: &String| Chunk::from_bytes(&BASE64.decode(text.as_bytes()).ok()?).ok();
    let chunks = Vec::from_iter(chunks.iter().filter_map(decode));
    let readings = chunks.iter().flat_map(Chunk::readings);
    let entries = Vec::from_iter(readings.filter_map(|reading| Entry::parse(&reading.bytes)));
    let needed = Journal::needed(&entries, query.stream.as_str(), period);
    let mut chunks = BTreeMap::from_iter(chunks.into_iter().map(|chunk| (chunk.root(), chunk)));

    let node = &query.selector.node;
    let count = list(node, &issuer, Some(&stream)).await?.pop();
    let count = count.ok_or_else(|| Error::failed("the journal is not counted"))?;
    let since = needed.from.saturating_sub(CLOCK_AHEAD_MAX.as_millis()).max(count.provable_since);
    let options = ReadOptions { sealed: true, ..ReadOptions::default() };
    let query = &Query::new(node.clone(), &stream, &options, None).await?;
    let rest = Some((Some(Time::from_millis(since)), None));
    let mut parts =
        RangeParts { query, trust, issuer: &issuer, rest, patience, notes: Notes::NONE };
    let mut whole = None::<RangeProof>;
    while let Some((mut part, _)) = parts.next().await? {
        for entry in part.readings_mut() {
            let Some(batch) = entry.sealed_batch() else { continue };
            if batch.first.as_millis() < needed.to && batch.last.as_millis() >= needed.from {
                entry.chunk = chunks.remove(&batch.plain_root);
            }
        }
        match &mut whole {
            Some(whole) => whole.append(part),
            None => whole = Some(part),
        }
    }
    let bytes = whole.expect("a span has a first part").to_bytes();
    if bytes.len() > JOURNAL_BYTES_MAX {
        let limit = JOURNAL_BYTES_MAX >> 20;
        return Err(Error::usage(format!("its proof exceeds {limit} MiB; shorten the period")));
    }
    Ok(bytes)
}

/// The measurement time from which a report needs each reading, for a period that begins at `from`.
///
/// The answer needs no trust: with too few readings, the report states that its start is unknown.
pub(super) async fn first_needed(query: &Query, choices: &Choices, from: u64) -> u64 {
    if !choices.has_limits() || from == 0 {
        return from;
    }
    // An excursion at the start is excused only if its beginning and its neighbours are known.
    let time = from.saturating_sub(choices.margin_ms());
    for hours in LOOK_BACK_HOURS {
        let mut search = query.clone();
        search.filter = SeriesFilter::new(choices.selector(), false);
        search.selection = TimeQuery {
            since: Some(Time::from_millis(time.saturating_sub(hours * 3_600_000))),
            until: Some(Time::from_millis(time + 1)),
            last: Some(CANDIDATES),
            ..search.selection
        };
        match last_number(&search).await {
            Ok(Some(found)) => return found,
            Ok(None) => {}
            Err(_) => break,
        }
    }
    time
}

/// The time of the last reading of `query` that has a number in a selected field.
async fn last_number(query: &Query) -> Result<Option<u64>, Error> {
    let has_number = |decoded: &Decoded| {
        let mut fields = decoded.series().fields.into_iter();
        fields.any(|it| it.value.value.is_some() && query.filter.selector.matches_field(&it.name))
    };
    let mut rows = MergedQuery::open(query, Notes::NONE).await?;
    let mut last = None;
    while let Some(row) = rows.next_reading(Notes::NONE).await? {
        if has_number(&row.decoded) {
            last = Some(row.decoded.time);
        }
    }
    Ok(last)
}
