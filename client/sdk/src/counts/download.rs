//! Download of a range proof: fetches and verifies its parts, and adds private chunks.
//!
//! Invariant: a returned part is valid for the requested issuer and stream, and begins where the
//! part before it ends.

use std::{collections::BTreeMap, time::Duration};

use weft_api::StreamCount;
use weft_core::{
    codec::Encode as _,
    count::RangeProof,
    epoch::Trust,
    market::batch::{Chunk, SealedBatch},
    time::Time,
    units::CommitIndex,
};
use weft_readings::private::{StreamAccess, access_error};
use weft_sealed::access::{AccessClientError, Denial};
use weft_text::{
    argument::{SINCE, UNTIL},
    format::date,
};

use super::{
    manage::list,
    verified::{VerifiedRange, verify},
};
use crate::{
    Error, ErrorKind, Notes,
    devices::await_certified,
    query::{Query, proof::refused_proof},
};

/// Default time to wait for a certified state that covers the span.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// Maximum size of a file, in bytes. `weft verify` reads no file above 256 MiB.
const FILE_BYTES_MAX: usize = 255 << 20;

/// The parts of the proof of one span.
pub(super) struct RangeParts<'a> {
    pub(super) query: &'a Query,
    pub(super) trust: &'a Trust,
    pub(super) issuer: &'a str,
    /// The rest of the span; `None` after the last part.
    pub(super) rest: Option<(Option<Time>, Option<Time>)>,
    pub(super) patience: Duration,
    pub(super) notes: Notes,
}

/// The range proof for the stream and the bounds of `query`, as a file, with its statement.
pub(crate) async fn file(
    query: &Query,
    trust: &Trust,
    patience: Duration,
    notes: Notes,
) -> Result<(Vec<u8>, VerifiedRange), Error> {
    let selection = &query.selection;
    if selection.at.is_some() || selection.last.is_some() {
        return Err(Error::usage("a range proof has all readings of a span")
            .next(format!("select the span with {SINCE} and {UNTIL} alone")));
    }
    let issuer = &query.only_issuer(notes).await?;
    let rest = Some((selection.since, selection.until));
    let mut parts = RangeParts { query, trust, issuer, rest, patience, notes };
    let (mut whole, _) = parts.next().await?.expect("a span has a first part");
    let mut bytes = whole.to_bytes().len();
    while bytes <= FILE_BYTES_MAX
        && let Some((part, _)) = parts.next().await?
    {
        bytes += part.to_bytes().len();
        whole.append(part);
    }
    if bytes > FILE_BYTES_MAX {
        let reached = date(whole.claimed_span().1.as_millis());
        let cause = format!("the proof exceeds {} MiB before {reached}", FILE_BYTES_MAX >> 20);
        return Err(Error::usage(cause).next(format!("split the span with {SINCE} and {UNTIL}")));
    }
    let range = VerifiedRange::new(&verify(&whole, trust)?, trust)?;
    if selection.since.is_none() {
        note_earlier(
            &list(&query.selector.node, issuer, Some(&range.stream)).await?,
            &range,
            notes,
        );
    }
    Ok((whole.to_bytes(), range))
}

/// Names the counted readings that a proof without a lower bound leaves out.
fn note_earlier(counts: &[StreamCount], range: &VerifiedRange, notes: Notes) {
    for count in counts.iter().filter(|count| count.readings > 0) {
        let first = count.start.saturating_add(1);
        let start = date(first);
        if let Some(end) = count.end.filter(|end| *end <= range.since) {
            notes.note(&format!(
                "note: the file omits an earlier count, from {start} until {}; select it with \
                 {SINCE} and {UNTIL}",
                date(end)
            ));
        } else if first < range.since {
            notes.note(&format!(
                "note: the file omits the readings of the count from {start} until {}, which this \
                 node has deleted; ask an archive node",
                date(range.since)
            ));
        }
    }
}

impl RangeParts<'_> {
    /// The next part, and the commit whose state it proves.
    pub(super) async fn next(&mut self) -> Result<Option<(RangeProof, CommitIndex)>, Error> {
        let Some((since, until)) = self.rest else { return Ok(None) };
        let Self { query, trust, issuer, .. } = *self;
        let node = &query.selector.node;
        let stream = query.stream.as_str();
        let fetch = || node.range_part(issuer, stream, (since, until), trust.config.number);
        let mut part = await_certified(self.patience, fetch).await.map_err(refused_proof)?;
        let range = verify(&part, trust)?;
        let has_more = until.map_or(range.later > 0, |until| range.until < until);
        if !range.issuer.text(trust.kind).eq_ignore_ascii_case(issuer)
            || *range.stream != query.stream
            || since.is_some_and(|since| since != range.since)
            || until.is_some_and(|until| until < range.until)
            || (has_more && range.since == range.until)
        {
            let cause = "the node has sent the proof of another issuer, stream or span";
            return Err(Error::new(ErrorKind::NotProven, cause).next("ask another node"));
        }
        self.rest = has_more.then_some((Some(range.until), until));
        let commit = range.commit;
        let is_sealed = range.readings.iter().any(|reading| reading.sealed_batch().is_some());
        // A bare issuer can be an earlier account of the own gateway, which still has the chunks.
        let signer = if query.private.owner.is_some() { query.selector.signer() } else { None };
        if is_sealed
            && !query.private.sealed
            && let Some(access) =
                query.private.find(node, &query.stream, signer, self.notes).await?
        {
            add_chunks(&mut part, &access).await?;
        }
        Ok(Some((part, commit)))
    }
}

/// Adds each chunk that the gateway releases to its sealed batch.
async fn add_chunks(part: &mut RangeProof, access: &StreamAccess) -> Result<(), Error> {
    // The chunks of each owner count from 0.
    let own = part.readings_mut().filter(|reading| reading.committed >= access.device.since);
    let batches: Vec<SealedBatch> = own.filter_map(|reading| reading.sealed_batch()).collect();
    let numbers = || batches.iter().map(|batch| batch.chunk);
    let Some((first, last)) = numbers().min().zip(numbers().max()) else { return Ok(()) };
    let mut reader = match access.read(first, false).await {
        Err(AccessClientError::Denied(Denial::NoStream | Denial::NoChunk)) => return Ok(()),
        reader => reader.map_err(access_error)?,
    };
    let mut chunks = BTreeMap::new();
    while let Some((posted, readings)) = reader.next().await? {
        let readings = readings.into_iter().map(|one| one.reading).chain(posted.blinding);
        chunks.extend(Chunk::new(readings.collect()).ok().map(|chunk| (chunk.root(), chunk)));
        if posted.batch.chunk >= last {
            break;
        }
    }
    for reading in part.readings_mut() {
        let root = reading.sealed_batch().map(|batch| batch.plain_root);
        reading.chunk = root.and_then(|root| chunks.remove(&root));
    }
    Ok(())
}
