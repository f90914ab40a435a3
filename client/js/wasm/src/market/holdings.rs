//! Kept chunks in JSON: collects them for the search of held chunks, and finds repeats in exports.

use std::{cell::RefCell, mem};

use serde_json::Value;
use weft_core::{market::batch::Reading, time::Time, tx::ContentType};
use weft_market::purchase::{Held, Holdings, Omission, Predecessor, SeenReadings, Subscribed};

use super::{
    handles::Handles,
    record::{bound_view, range_view, ranges_view},
};
use crate::{
    Answer,
    json::{Argument, hex, object},
};

thread_local! {
    static HOLDINGS: RefCell<Handles<Holdings>> = const { RefCell::new(Handles::new()) };
    static EXPORTS: RefCell<Handles<SeenReadings>> = const { RefCell::new(Handles::new()) };
}

/// Only a subscription has a time `since`.
pub(super) fn start(request: Argument<'_>) -> Answer {
    let since = request.field("since").optional().map(Argument::time).transpose()?;
    let holdings = since.map_or_else(Holdings::default, Holdings::of_subscription);
    Ok(HOLDINGS.with_borrow_mut(|all| all.insert(holdings)))
}

pub(super) fn end(handle: Argument<'_>) -> Answer {
    HOLDINGS.with_borrow_mut(|all| all.remove(handle))
}

/// Adds a chunk of the store with the index `offer`, or without one of the purchase itself.
pub(super) fn add(request: Argument<'_>) -> Answer {
    let chunk = request.field("chunk");
    let sequence = chunk.field("sequence").bound()?;
    let batch = chunk.field("batch").decode()?;
    let readings = readings(chunk)?;
    HOLDINGS.with_borrow_mut(|all| {
        let holdings = all.find(request.field("handle").number()?)?;
        match request.field("offer").optional() {
            Some(offer) => holdings.add_other(index(offer)?, sequence, batch, &readings),
            None => holdings.add_own(batch, &readings),
        }
        Ok(Value::Null)
    })
}

/// Takes the collected chunks for the goal `hold`.
pub(super) fn take(goal: Argument<'_>) -> Answer<Holdings> {
    let handle = goal.field("handle").number()?;
    let mut holdings = HOLDINGS.with_borrow_mut(|all| all.find(handle).map(mem::take))?;
    holdings.awaited = goal.field("awaited").chunk_set()?;
    holdings.subscribed = goal.field("subscribed").optional().map(subscribed).transpose()?;
    Ok(holdings)
}

/// The notes are those for a purchase from chunk `first` on, or else from the found start.
pub(super) fn held_view(held: &Held, first: Option<u64>) -> Value {
    let omissions = held.omissions(first.unwrap_or(held.start));
    let (gaps, doubts): (Vec<_>, Vec<_>) = omissions.iter().partition(|it| it.is_gap());
    let gap_view = |gap: &Omission| {
        object(vec![
            ("chunks", range_view(&gap.chunks)),
            ("cause", gap.cause.to_string().into()),
            ("canLocate", held.can_locate(gap).into()),
        ])
    };
    object(vec![
        ("chunks", ranges_view(held.chunks.ranges())),
        ("guard", hex(&held.guard)),
        ("start", bound_view(held.start)),
        ("waiting", held.is_waiting.then_some(Held::WAITING).into()),
        ("gaps", gaps.into_iter().map(gap_view).collect()),
        ("notes", doubts.into_iter().map(ToString::to_string).collect()),
    ])
}

pub(super) fn start_export() -> Value {
    EXPORTS.with_borrow_mut(|all| all.insert(SeenReadings::for_export()))
}

pub(super) fn end_export(handle: Argument<'_>) -> Answer {
    EXPORTS.with_borrow_mut(|all| all.remove(handle))
}

/// Returns for each reading of a chunk whether it is new to the export.
pub(super) fn admit(request: Argument<'_>) -> Answer {
    let chunk = request.field("chunk");
    let batch = chunk.field("batch").decode()?;
    EXPORTS.with_borrow_mut(|all| {
        let seen = all.find(request.field("handle").number()?)?;
        Ok(readings(chunk)?.iter().map(|reading| seen.admit(batch, reading)).collect())
    })
}

pub(super) fn readings(chunk: Argument<'_>) -> Answer<Vec<Reading>> {
    chunk.field("readings").items()?.map(reading).collect()
}

fn reading(kept: Argument<'_>) -> Answer<Reading> {
    let [time, content_type, content] = kept.tuple()?;
    Ok(Reading {
        time: Time::from_millis(time.bound()?),
        content_type: ContentType(content_type.number()?.try_into()?),
        bytes: content.bytes()?,
    })
}

fn subscribed(progress: Argument<'_>) -> Answer<Subscribed> {
    Ok(match progress.field("kind").text()? {
        "since" => Subscribed::Since(progress.field("since").time()?),
        "at" => Subscribed::At(progress.field("next").bound()?),
        "after" => Subscribed::After(Predecessor {
            since: progress.field("since").time()?,
            next: progress.field("next").bound()?,
            is_outdated: progress.has("isOutdated"),
            missing: progress.field("missing").chunk_set()?,
            index: Some(index(progress.field("index"))?),
            kept: progress.field("kept").items()?.map(index).collect::<Answer<_>>()?,
        }),
        kind => return Err(format!("unknown progress {kind}").into()),
    })
}

fn index(offer: Argument<'_>) -> Answer<usize> {
    Ok(offer.number()?.try_into()?)
}
