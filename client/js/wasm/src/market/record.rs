//! Records of purchases in JSON: counters and sets of chunks, and the rules that change them.

use std::ops::Range;

use serde_json::Value;
use weft_market::{
    PaidChunk,
    buyer::Counter,
    purchase::{ChannelRecord, ChunkSet, LiveStart, Records, Settled, skip_chunks},
};

use super::channel::chain_length;
use crate::{
    Answer,
    json::{Argument, hex, object},
};

/// The largest exact number of JavaScript, which stands for `u64::MAX`.
const ENDLESS: u64 = (1 << 53) - 1;

/// Returns the set of the chunks in `ranges`, except for those in `without`.
pub(super) fn join(request: Argument<'_>) -> Answer {
    let all = request.field("ranges").chunk_set()?;
    let removed = request.field("without").chunk_set()?;
    Ok(ranges_view(all.without(&removed).ranges()))
}

/// Gives up the chunks of a counter below `to`.
pub(super) fn skip(request: Argument<'_>) -> Answer {
    let (mut counter, released) = counter(request.field("counter"))?;
    let gap = skip_chunks(&mut counter, request.field("to").number()?);
    Ok(object(vec![("counter", counter_view(&counter, released)), ("gap", range_view(&gap))]))
}

/// Returns the final account of a channel.
pub(super) fn settle(request: Argument<'_>) -> Answer {
    let (counter, released) = counter(request.field("counter"))?;
    let claimed = request.field("claimed").optional().map(Argument::index).transpose()?;
    let settled = Settled::of(&counter, released, claimed, request.has("isPerChunk"));
    Ok(object(vec![
        ("ticks", settled.ticks.into()),
        ("gap", range_view(&settled.gap)),
        ("isOutdated", settled.is_outdated.into()),
    ]))
}

pub(super) fn records(record: Argument<'_>) -> Answer<Records> {
    let position = record.field("position").optional().map(Argument::number).transpose()?;
    let channel = record.field("channel").optional().map(channel).transpose()?;
    Ok(Records {
        settled: record.field("spent").amount()?,
        channels: Vec::from_iter(channel),
        bought: record.field("bought").chunk_set()?,
        position,
        is_outdated: false,
        // No period moves the position of these records.
        interrupted: Some(position.map_or(LiveStart::Next, LiveStart::At)),
        gaps: record.field("gaps").ranges()?,
    })
}

fn channel(stored: Argument<'_>) -> Answer<ChannelRecord> {
    let (counter, released) = counter(stored.field("counter"))?;
    let deposit = stored.field("deposit").amount()?;
    let price = stored.field("price").amount()?;
    Ok(ChannelRecord {
        id: stored.field("id").decode()?,
        deposit,
        price,
        length: chain_length(deposit, price),
        claimed: stored.field("claimed").optional().map_or(Ok(0), Argument::index)?,
        counter,
        released,
    })
}

/// A stored counter, and its highest payment that was taken back.
pub(super) fn counter(stored: Argument<'_>) -> Answer<(Counter, u32)> {
    let counter = Counter {
        paid: stored.field("paid").index()?,
        next: stored.field("next").bound()?,
        unkeyed: stored.field("unkeyed").items()?.map(paid_chunk).collect::<Answer<_>>()?,
    };
    Ok((counter, stored.field("released").optional().map_or(Ok(0), Argument::index)?))
}

pub(super) fn paid_chunk(chunk: Argument<'_>) -> Answer<PaidChunk> {
    Ok(PaidChunk {
        index: chunk.field("index").index()?,
        sequence: chunk.field("sequence").number()?,
        batch: chunk.field("batch").decode()?,
        ticks: chunk.field("ticks").index()?,
    })
}

pub(super) fn counter_view(Counter { paid, next, unkeyed }: &Counter, released: u32) -> Value {
    let view = |&PaidChunk { index, sequence, batch, ticks }: &PaidChunk| {
        object(vec![
            ("index", index.into()),
            ("ticks", ticks.into()),
            ("sequence", sequence.into()),
            ("batch", hex(&batch)),
        ])
    };
    object(vec![
        ("paid", (*paid).into()),
        ("next", bound_view(*next)),
        ("unkeyed", unkeyed.iter().map(view).collect()),
        ("released", released.into()),
    ])
}

pub(super) fn bound_view(number: u64) -> Value {
    number.min(ENDLESS).into()
}

pub(super) fn range_view(range: &Range<u64>) -> Value {
    Value::Array(vec![bound_view(range.start), bound_view(range.end)])
}

pub(super) fn ranges_view(ranges: &[Range<u64>]) -> Value {
    ranges.iter().map(range_view).collect()
}

impl Argument<'_> {
    /// An index of a pay chain.
    pub(super) fn index(self) -> Answer<u32> {
        Ok(self.number()?.try_into()?)
    }

    /// A chunk or a time that can be endless. JavaScript rounds a larger one, also beyond 64 bits.
    pub(super) fn bound(self) -> Answer<u64> {
        if self.float()? >= ENDLESS as f64 { Ok(u64::MAX) } else { self.number() }
    }

    pub(super) fn range(self) -> Answer<Range<u64>> {
        let [start, end] = self.tuple()?;
        Ok(start.bound()?..end.bound()?)
    }

    /// A missing list is empty.
    pub(super) fn ranges(self) -> Answer<Vec<Range<u64>>> {
        let Some(list) = self.optional() else { return Ok(Vec::new()) };
        list.items()?.map(Self::range).collect()
    }

    pub(super) fn chunk_set(self) -> Answer<ChunkSet> {
        self.ranges().map(ChunkSet::from_iter)
    }
}
