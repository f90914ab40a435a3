//! Held chunks: those that a directory has bought from other offers of the same stream and source.
//!
//! A new offer of a seller has the chunks of the earlier one under the same numbers, or continues
//! above them. Only a seller with an empty directory, whose node has pruned its batches, begins at
//! 0 again.
//!
//! Invariant: a file counts unless the seller gives the number of its newest chunk to other
//! readings. So it counts without an answer. Only for a seller that does not know the request, it
//! counts while the node has the batch of that chunk.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use tokio::time::timeout;
use weft_client::host::market::{HttpLedger, MarketError};
use weft_core::market::objects::Listing;
use weft_market::{
    buyer::EndReason,
    drive::{Dial, Inquirer, Ledger as _, TermsRequestError, request_quote},
    frame::{Code, PeriodRequest},
    purchase::measured_times,
};

use super::bought_file::{BoughtChunk, BoughtFile};
use crate::Error;

/// Time for the answer of the seller about one file.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// The chunks that the purchase of `listing` with the file `own` need not buy.
pub(super) async fn held_chunks(
    own: &BoughtFile,
    listing: &Listing,
    ledger: &HttpLedger,
    dial: &dyn Dial,
) -> Result<Vec<Range<u64>>, Error> {
    let mut held: Vec<Range<u64>> = Vec::new();
    let mut has_seller = true;
    for file in own.of_other_offers() {
        let mut sequences = BTreeSet::new();
        let mut newest = None;
        file.read(|chunk| {
            sequences.insert(chunk.sequence);
            if sequences.last() == Some(&chunk.sequence) {
                newest = Some(chunk);
            }
            Ok(())
        })?;
        let Some(newest) = newest else { continue };
        let mut answer = None;
        if has_seller {
            answer = timeout(ANSWER_TIME, keeps_number(dial, listing, &newest)).await.ok();
        }
        let counts = match answer {
            Some(Ok(counts)) => counts,
            Some(Err(TermsRequestError::Refused(EndReason::Refused(refusal))))
                if refusal.code == Code::Malformed =>
            {
                ledger.data(newest.batch).await.map_err(MarketError::from)?.is_some()
            }
            _ => {
                has_seller = false;
                true
            }
        };
        if !counts {
            continue;
        }
        for sequence in sequences {
            let end = sequence.saturating_add(1);
            match held.last_mut().filter(|run| run.end == sequence) {
                Some(run) => run.end = end,
                None => held.push(sequence..end),
            }
        }
    }
    Ok(held)
}

/// Whether the seller has the same readings under the number of `chunk`, or has passed that number.
async fn keeps_number(
    dial: &dyn Dial,
    listing: &Listing,
    chunk: &BoughtChunk,
) -> Result<bool, TermsRequestError> {
    // First, so that a chunk below `next` cannot appear after the second answer.
    if request_quote(dial, listing).await?.next <= chunk.sequence {
        return Ok(false);
    }
    let mut request = PeriodRequest::all(listing.id);
    request.chunks = chunk.sequence..chunk.sequence.saturating_add(1);
    let quote = Inquirer::new(listing.clone()).period(dial, request).await?;
    let times = chunk.readings.iter().map(|reading| reading.time);
    // An earlier seller states the times of the messages instead of those of the measurements.
    let has_times = times.clone().min().zip(times.max()) == Some((quote.first, quote.last))
        || measured_times(&chunk.readings) == Some(quote.first..=quote.last);
    Ok(quote.chunks.is_empty() || (quote.readings == chunk.readings.len() as u64 && has_times))
}
