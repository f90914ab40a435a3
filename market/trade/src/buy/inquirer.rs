//! Inquirer: asks a seller for proofs, measured times and its supply, over one connection.
//!
//! Invariant: a proof of the seller counts only after the ledger interface has verified it.

use std::time::Duration;

use quinn::{Connection, SendStream};
use tokio::{sync::Mutex, time::timeout};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::BodyId,
    market::{batch::SealedBatch, objects::Listing},
    tx::Data,
};
use weft_market::{
    buyer::EndReason,
    frame::{Code, Inquiry, InquiryAnswer, PeriodQuote, PeriodRequest, Supply, ToBuyer},
    purchase::stated_batch,
};
use weft_sealed::{
    dial::{self, Dial},
    ledger_error::LedgerError,
    link::{EitherFrame, LinkError, Receiver},
};

use crate::{
    MarketError,
    ledger::{Ledger, retry_transient},
};

/// Timeout for one answer. Below the time in which a seller awaits the payment of a chunk.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of requests in a search for the first chunk with a proof.
const PROBES_MAX: usize = 8;

const UNEXPECTED: &str = "unexpected response to an inquiry";

/// Inquiries to the seller of one offer.
pub struct Inquirer {
    pub(super) listing: Listing,
    /// The connection of the last answer.
    link: Mutex<Option<Link>>,
}

struct Link {
    _quic: Connection,
    sender: SendStream,
    receiver: Receiver,
}

/// A seller's verified answer about one chunk.
enum Probe {
    Proved(BodyId, Address, Data),
    /// The first later chunk that can have a proof.
    Later(u64),
}

impl Inquirer {
    /// Connects at the first inquiry.
    pub fn new(listing: Listing) -> Self {
        Self { listing, link: Mutex::default() }
    }

    /// Asks whether further readings come.
    pub async fn supply(&self, dial: &dyn Dial) -> Result<Supply, MarketError> {
        match self.ask(dial, Inquiry::Supply(self.listing.id)).await? {
            InquiryAnswer::Supply(supply) => Ok(supply),
            _ => Err(MarketError::broken(UNEXPECTED)),
        }
    }

    /// The first run of chunks with measurements in a period.
    pub async fn period(
        &self,
        dial: &dyn Dial,
        request: PeriodRequest,
    ) -> Result<PeriodQuote, MarketError> {
        let answer = self.ask(dial, Inquiry::Measured(request.clone())).await?;
        let InquiryAnswer::Measured(quote) = answer else {
            return Err(MarketError::broken(UNEXPECTED));
        };
        if quote.chunks.is_empty() {
            return Ok(PeriodQuote::default());
        }
        let among = request.chunks;
        let is_among = among.start <= quote.chunks.start && quote.chunks.end <= among.end;
        if is_among { Ok(quote) } else { Err(MarketError::broken(UNEXPECTED)) }
    }

    /// The first chunk at or after `from` whose batch the node or the seller proves; `u64::MAX` if
    /// there is none.
    pub async fn first_provable(
        &self,
        ledger: &dyn Ledger,
        dial: &dyn Dial,
        from: u64,
    ) -> Result<u64, MarketError> {
        let at_node = ledger.first_unpruned(&self.listing.offer, from).await?;
        let mut chunk = from;
        for _ in 0..PROBES_MAX {
            if chunk >= at_node {
                break;
            }
            match self.probe(ledger, dial, chunk).await? {
                Probe::Proved(..) => return Ok(chunk),
                Probe::Later(next) => chunk = next,
            }
        }
        Ok(at_node)
    }

    /// Whether the seller keeps the proof of `chunk`, as it does after an erasure.
    pub async fn has_proof(&self, dial: &dyn Dial, chunk: u64) -> Result<bool, MarketError> {
        let answer = self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await?;
        Ok(matches!(answer, InquiryAnswer::Proof(_)))
    }

    /// The batch that the seller states for `chunk`, without a verification.
    pub async fn stated_batch(
        &self,
        dial: &dyn Dial,
        chunk: u64,
    ) -> Result<Option<BodyId>, MarketError> {
        Ok(match self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await? {
            InquiryAnswer::Proof(file) => stated_batch(&file),
            _ => None,
        })
    }

    /// Looks up the sealed batch in `body`, which the seller has named for chunk `sequence`: at the
    /// node, or else at the seller. `None` unless the body is of the offer's stream and source.
    pub(super) async fn look_up_batch(
        &self,
        ledger: &dyn Ledger,
        dial: &dyn Dial,
        sequence: u64,
        body: BodyId,
    ) -> Result<Option<Box<SealedBatch>>, LedgerError> {
        let found = match retry_transient(|| ledger.data(body)).await? {
            None => self.proved_data(ledger, dial, sequence, body).await,
            found => found,
        };
        let batch = found.and_then(|(issuer, data)| offered_batch(&self.listing, issuer, &data));
        Ok(batch.map(Box::new))
    }

    /// The issuer and the payload of `body`, if the seller proves it as the batch of `chunk`.
    async fn proved_data(
        &self,
        ledger: &dyn Ledger,
        dial: &dyn Dial,
        chunk: u64,
        body: BodyId,
    ) -> Option<(Address, Data)> {
        match self.probe(ledger, dial, chunk).await {
            Ok(Probe::Proved(proved, issuer, data)) if proved == body => Some((issuer, data)),
            Ok(_) => None,
            // The buyer repeats the lookup of a missing batch.
            Err(error) => {
                tracing::debug!(%error, chunk, "no proof from the seller");
                None
            }
        }
    }

    async fn probe(
        &self,
        ledger: &dyn Ledger,
        dial: &dyn Dial,
        chunk: u64,
    ) -> Result<Probe, MarketError> {
        let proof = match self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await? {
            InquiryAnswer::Proof(proof) => proof,
            InquiryAnswer::NoProof { next } if next > chunk => return Ok(Probe::Later(next)),
            _ => return Err(MarketError::broken(UNEXPECTED)),
        };
        if let Some((body, issuer, data)) = retry_transient(|| ledger.verify_proof(&proof)).await?
            && offered_batch(&self.listing, issuer, &data).is_some_and(|it| it.chunk == chunk)
        {
            return Ok(Probe::Proved(body, issuer, data));
        }
        Ok(Probe::Later(u64::MAX))
    }

    async fn ask(&self, dial: &dyn Dial, inquiry: Inquiry) -> Result<InquiryAnswer, MarketError> {
        let mut kept = self.link.lock().await;
        let response = async {
            // A seller ends a connection after some inquiries or some seconds.
            if let Some(mut link) = kept.take()
                && let Ok(answer) = link.exchange(&inquiry).await
            {
                return Ok((link, answer));
            }
            let quic = dial::connect(dial, &self.listing).await?;
            let (sender, receiver) = quic.open_bi().await.map_err(LinkError::from)?;
            let mut link = Link { _quic: quic, sender, receiver: Receiver::new(receiver) };
            link.exchange(&inquiry).await.map(|answer| (link, answer))
        };
        match timeout(ANSWER_TIMEOUT, response).await.map_err(|_| MarketError::late())? {
            Ok((link, answer)) => {
                *kept = Some(link);
                Ok(answer)
            }
            // A seller calls each frame malformed whose tag it does not know.
            Err(MarketError::Refused(EndReason::Refused(refusal)))
                if refusal.code == Code::Malformed =>
            {
                Err(MarketError::Outdated)
            }
            Err(error) => Err(error),
        }
    }
}

impl Link {
    async fn exchange(&mut self, inquiry: &Inquiry) -> Result<InquiryAnswer, MarketError> {
        self.sender.write_all(&inquiry.to_bytes()).await.map_err(LinkError::from)?;
        match self.receiver.next().await?.ok_or(LinkError::Ended)? {
            EitherFrame::First(answer) => Ok(answer),
            EitherFrame::Second(ToBuyer::Error(refusal)) => {
                Err(MarketError::Refused(EndReason::Refused(refusal)))
            }
            EitherFrame::Second(_) => Err(MarketError::broken(UNEXPECTED)),
        }
    }
}

/// The batch in `data`, if `issuer` has posted it for the stream of `listing`.
fn offered_batch(listing: &Listing, issuer: Address, data: &Data) -> Option<SealedBatch> {
    let offer = &listing.offer;
    if issuer == offer.source && data.stream == offer.stream { data.sealed_batch() } else { None }
}
