//! Parts of a report besides the readings of its period: the owner, and the value at the start.

use std::time::Duration;

use weft_client::host::{SeriesFilter, TimeQuery, content::Decoded};
use weft_core::{codec::Encode as _, epoch::Trust, time::Time};
use weft_report::Choices;

use crate::{
    Error, Notes,
    devices::await_certified,
    query::{MergedQuery, Query, Selector},
};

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

/// The measurement time from which a report needs each reading, for a period that begins at `from`.
///
/// The answer needs no trust: with too few readings, the report states that its start is unknown.
pub(super) async fn first_needed(query: &Query, choices: &Choices, from: u64) -> u64 {
    if !choices.has_limits() || from == 0 {
        return from;
    }
    // An excursion at the start is excused only if its beginning and its neighbours are known.
    let time = from.saturating_sub(choices.tolerance_ms.unwrap_or(0) * 2);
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
