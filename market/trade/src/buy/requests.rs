//! Requests terms, free samples and the chunks of a period from a seller. Needs no payment channel.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use quinn::{Connection, SendStream};
use tokio::time::timeout;
use weft_core::{
    codec::Encode,
    digest::BodyId,
    market::{
        batch::{Chunk, SealLevel},
        objects::Listing,
    },
};
use weft_market::{
    buyer::{EndReason, TermsRequest, TermsResponse},
    frame::{PeriodQuote, PeriodRequest, Quote, ToBuyer},
};
use weft_sealed::{
    dial::{self, Dial, DialError},
    ledger_error::LedgerError,
    link::{EitherFrame, LinkError, Receiver},
};

use super::{batch_lookup::look_up_batch, inquirer::Inquirer};
use crate::ledger::Ledger;

/// Timeout for the whole response.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Failure of a request for terms.
#[derive(Debug, thiserror::Error)]
pub enum TermsRequestError {
    /// The connection to the seller failed.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The stream failed before the response was complete.
    #[error("no response from the seller: {0}")]
    Link(#[from] LinkError),
    /// The response was not complete in time.
    #[error("no response from the seller in time; retry later")]
    Late,
    /// The seller refused the request, or violated the protocol.
    #[error(transparent)]
    Refused(#[from] EndReason),
    /// The seller knows no inquiries, without which a buyer cannot tell what it has bought before.
    #[error("the seller is older than 0.4.0, so nothing is bought from it")]
    Outdated,
    /// The ledger could not be queried.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// Terms and samples of a seller.
#[derive(Clone, Debug)]
pub struct SellerTerms {
    /// Terms, equal to those on the ledger.
    pub quote: Quote,
    /// Free samples, verified against the ledger.
    pub chunks: Vec<SampleChunk>,
}

/// Free sample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SampleChunk {
    /// Sequence of the chunk.
    pub sequence: u64,
    /// Body that contains the chunk's batch.
    pub batch: BodyId,
    /// Decrypted chunk.
    pub chunk: Chunk,
}

/// Requests the terms of `listing` from its seller, and free samples if `sample` is set.
pub async fn request_terms(
    ledger: &dyn Ledger,
    dial: &dyn Dial,
    listing: &Listing,
    level: SealLevel,
    sample: bool,
) -> Result<SellerTerms, TermsRequestError> {
    let request = TermsRequest::new(listing.clone(), level);
    let response = exchange(ledger, dial, listing, request, sample);
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| TermsRequestError::Late)?
}

/// Requests the terms of `listing` without samples, which needs no ledger. The caller limits the
/// time.
pub async fn request_quote(dial: &dyn Dial, listing: &Listing) -> Result<Quote, TermsRequestError> {
    let mut request = TermsRequest::new(listing.clone(), SealLevel::Gateway);
    let (_quic, _sender, mut receiver) = send_request(dial, listing, request.ask(false)).await?;
    match request.handle_frame(receiver.next().await?.ok_or(LinkError::Ended)?)? {
        TermsResponse::Quote(quote) => Ok(quote),
        TermsResponse::Look(_) => Err(EndReason::Broken("a sample without a request").into()),
    }
}

/// Requests the chunks of a period from the seller of `listing`, by the times of their batches.
pub async fn request_period(
    dial: &dyn Dial,
    listing: &Listing,
    request: PeriodRequest,
) -> Result<PeriodQuote, TermsRequestError> {
    let response = async {
        let among = request.chunks.clone();
        let is_among = |chunks: &Range<u64>| among.start <= chunks.start && chunks.end <= among.end;
        let (_quic, _sender, mut receiver) = send_request(dial, listing, request).await?;
        match receiver.next::<EitherFrame<PeriodQuote, _>>().await?.ok_or(LinkError::Ended)? {
            EitherFrame::First(quote) if quote.chunks.is_empty() => Ok(PeriodQuote::default()),
            EitherFrame::First(quote) if is_among(&quote.chunks) => Ok(quote),
            EitherFrame::Second(ToBuyer::Error(refusal)) => Err(EndReason::Refused(refusal).into()),
            _ => Err(EndReason::Broken("unexpected response to a request for a period").into()),
        }
    };
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| TermsRequestError::Late)?
}

async fn send_request(
    dial: &dyn Dial,
    listing: &Listing,
    frame: impl Encode,
) -> Result<(Connection, SendStream, Receiver), TermsRequestError> {
    let quic = dial::connect(dial, listing).await?;
    let (mut sender, receiver) = quic.open_bi().await.map_err(LinkError::from)?;
    sender.write_chunk(Bytes::from(frame.to_bytes())).await.map_err(LinkError::from)?;
    Ok((quic, sender, Receiver::new(receiver)))
}

async fn exchange(
    ledger: &dyn Ledger,
    dial: &dyn Dial,
    listing: &Listing,
    mut request: TermsRequest,
    sample: bool,
) -> Result<SellerTerms, TermsRequestError> {
    let (quic, _sender, mut receiver) = send_request(dial, listing, request.ask(sample)).await?;
    let mut chunks = Vec::new();
    let seller = Inquirer::new(listing.clone());
    let mut unpruned = 0;
    let quote = loop {
        let frame: ToBuyer = receiver.next().await?.ok_or(LinkError::Ended)?;
        let sequence = if let ToBuyer::Sample(sample) = &frame { sample.sequence } else { 0 };
        match request.handle_frame(frame)? {
            TermsResponse::Quote(quote) => break quote,
            TermsResponse::Look(batch) => {
                let found = look_up_batch(ledger, dial, &seller, sequence, batch).await?;
                if found.is_none() && sequence >= unpruned {
                    unpruned = ledger.first_unpruned(&listing.offer, sequence).await?;
                }
                // Nobody can verify a sample whose batch is pruned, unless its seller proves it.
                if found.is_none() && sequence < unpruned {
                    continue;
                }
                let verified = request.handle_batch(batch, found.as_deref())?;
                chunks.extend(verified.map(|(sequence, chunk)| SampleChunk {
                    sequence,
                    batch,
                    chunk,
                }));
            }
        }
    };
    quic.close(0_u32.into(), b"done");
    Ok(SellerTerms { quote, chunks })
}
