//! Requests to a seller outside of a session: terms, free samples, periods and refunds.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quinn::{Connection, SendStream};
use tokio::time::timeout;
use weft_core::{
    codec::Encode,
    digest::BodyId,
    keys::Sign,
    market::{
        batch::{Chunk, SealLevel},
        objects::Listing,
    },
    tx::NetworkId,
};
use weft_market::{
    buyer::{EndReason, TermsRequest, TermsResponse},
    frame::{Code, Hello, PeriodQuote, PeriodRequest, Quote, Refusal, ToBuyer, ToSeller},
    hello::{EXPORTER_LABEL, Exporter, hello_digest},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::{
    dial::{self, Dial},
    link::{EitherFrame, LinkError, Receiver},
};

use super::{channel::BuyerChannel, inquirer::Inquirer};
use crate::{MarketError, ledger::Ledger};

/// Timeout for the whole response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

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

/// Requests the terms and the free samples of `offer`, and verifies them against the ledger.
pub fn sample(
    offer: BodyId,
    ledger: &dyn Ledger,
) -> BoxFuture<'_, Result<SellerTerms, MarketError>> {
    Box::pin(async move {
        let listing = ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let dial = BuyerEndpoint::open().await?;
        request_terms(ledger, &*dial, &listing, SealLevel::Gateway, true).await
    })
}

/// Requests the terms of `listing` from its seller, and free samples if `sample` is set.
pub async fn request_terms(
    ledger: &dyn Ledger,
    dial: &dyn Dial,
    listing: &Listing,
    level: SealLevel,
    sample: bool,
) -> Result<SellerTerms, MarketError> {
    let request = TermsRequest::new(listing.clone(), level);
    let response = exchange(ledger, dial, listing, request, sample);
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| MarketError::late())?
}

/// Requests the terms of `listing` without samples, which needs no ledger. The caller limits the
/// time.
pub async fn request_quote(dial: &dyn Dial, listing: &Listing) -> Result<Quote, MarketError> {
    let mut request = TermsRequest::new(listing.clone(), SealLevel::Gateway);
    let (_quic, _sender, mut receiver) = send_request(dial, listing, request.ask(false)).await?;
    let frame: ToBuyer = receiver.next().await?.ok_or(LinkError::Ended)?;
    match request.handle_frame(frame).map_err(MarketError::Refused)? {
        TermsResponse::Quote(quote) => Ok(quote),
        TermsResponse::Look(_) => Err(MarketError::broken("a sample without a request")),
    }
}

/// Requests the chunks of a period from the seller of `listing`, by the times of their batches.
pub async fn request_period(
    dial: &dyn Dial,
    listing: &Listing,
    request: PeriodRequest,
) -> Result<PeriodQuote, MarketError> {
    let response = async {
        let among = request.chunks.clone();
        let is_among = |chunks: &Range<u64>| among.start <= chunks.start && chunks.end <= among.end;
        let (_quic, _sender, mut receiver) = send_request(dial, listing, request).await?;
        match receiver.next::<EitherFrame<PeriodQuote, _>>().await?.ok_or(LinkError::Ended)? {
            EitherFrame::First(quote) if quote.chunks.is_empty() => Ok(PeriodQuote::default()),
            EitherFrame::First(quote) if is_among(&quote.chunks) => Ok(quote),
            EitherFrame::Second(ToBuyer::Error(refusal)) => {
                Err(MarketError::Refused(EndReason::Refused(refusal)))
            }
            _ => Err(MarketError::broken("unexpected response to a request for a period")),
        }
    };
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| MarketError::late())?
}

/// Returns once the seller of `listing` has promised the close of `open`. The request pays nothing.
/// `key` signs for the payer.
pub(super) async fn request_refund(
    dial: &dyn Dial,
    listing: &Listing,
    open: &BuyerChannel,
    (network, key): (NetworkId, &dyn Sign),
) -> Result<(), MarketError> {
    let response = async {
        let quic = dial::connect(dial, listing).await?;
        let (mut sender, receiver) = quic.open_bi().await.map_err(LinkError::from)?;
        let mut exporter = Exporter::default();
        let channel = open.channel.id;
        quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[])
            .map_err(|_| MarketError::broken("TLS exports no keying material"))?;
        let signature = key.sign(&hello_digest(network, &channel, &exporter));
        let hello = Hello {
            channel,
            // The seller then sends no chunk.
            next: u64::MAX,
            paid: open.counter.paid,
            keyed: open.counter.keyed(),
            leaves: open.chain.leaves(),
            signature: signature.map_err(|it| MarketError::Refused(EndReason::Unsigned(it)))?,
        };
        sender.write_all(&ToSeller::Hello(hello).to_bytes()).await.map_err(LinkError::from)?;
        let mut receiver = Receiver::new(receiver);
        loop {
            match receiver.next().await?.ok_or(LinkError::Ended)? {
                ToBuyer::Welcome(_) => {
                    let request = ToSeller::Error(Refusal::REFUND).to_bytes();
                    sender.write_all(&request).await.map_err(LinkError::from)?;
                }
                ToBuyer::Error(Refusal { code: Code::Closed, .. }) => return Ok(()),
                ToBuyer::Error(refusal) => {
                    return Err(MarketError::Refused(EndReason::Refused(refusal)));
                }
                _ => {}
            }
        }
    };
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| MarketError::late())?
}

async fn send_request(
    dial: &dyn Dial,
    listing: &Listing,
    frame: impl Encode,
) -> Result<(Connection, SendStream, Receiver), MarketError> {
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
) -> Result<SellerTerms, MarketError> {
    let (quic, _sender, mut receiver) = send_request(dial, listing, request.ask(sample)).await?;
    let mut chunks = Vec::new();
    let seller = Inquirer::new(listing.clone());
    let mut unpruned = 0;
    let quote = loop {
        let frame: ToBuyer = receiver.next().await?.ok_or(LinkError::Ended)?;
        let sequence = if let ToBuyer::Sample(sample) = &frame { sample.sequence } else { 0 };
        match request.handle_frame(frame).map_err(MarketError::Refused)? {
            TermsResponse::Quote(quote) => break quote,
            TermsResponse::Look(batch) => {
                let found = seller.look_up_batch(ledger, dial, sequence, batch).await?;
                if found.is_none() && sequence >= unpruned {
                    unpruned = ledger.first_unpruned(&listing.offer, sequence).await?;
                }
                // Nobody can verify a sample whose batch is pruned, unless its seller proves it.
                if found.is_none() && sequence < unpruned {
                    continue;
                }
                let verified =
                    request.handle_batch(batch, found.as_deref()).map_err(MarketError::Refused)?;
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
