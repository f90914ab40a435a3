//! Inquirer: asks a seller for proofs, measured times and its supply, over one connection.
//!
//! Invariant: a proof of the seller counts only after the ledger interface has verified it.

use std::time::Duration;

use quinn::{Connection, SendStream};
use tokio::{sync::Mutex, time::timeout};
use weft_core::{
    address::Address, codec::Encode as _, digest::BodyId, market::objects::Listing, tx::Data,
};
use weft_market::{
    buyer::EndReason,
    frame::{Code, Inquiry, InquiryAnswer, PeriodQuote, PeriodRequest, Supply, ToBuyer},
    purchase::stated_batch,
};
use weft_sealed::{
    dial::{self, Dial},
    link::{EitherFrame, LinkError, Receiver},
};

use super::{batch_lookup::offered_batch, requests::TermsRequestError};
use crate::ledger::{Ledger, retry_transient};

/// Timeout for one answer. Below the time in which a seller awaits the payment of a chunk.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of requests in a search for the first chunk with a proof.
const PROBES_MAX: usize = 8;

const UNEXPECTED: EndReason = EndReason::Broken("unexpected response to an inquiry");

/// Inquiries to the seller of one offer.
pub struct Inquirer {
    listing: Listing,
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
    pub async fn supply(&self, dial: &dyn Dial) -> Result<Supply, TermsRequestError> {
        match self.ask(dial, Inquiry::Supply(self.listing.id)).await? {
            InquiryAnswer::Supply(supply) => Ok(supply),
            _ => Err(UNEXPECTED.into()),
        }
    }

    /// The first run of chunks with measurements in a period.
    pub async fn period(
        &self,
        dial: &dyn Dial,
        request: PeriodRequest,
    ) -> Result<PeriodQuote, TermsRequestError> {
        let answer = self.ask(dial, Inquiry::Measured(request.clone())).await?;
        let InquiryAnswer::Measured(quote) = answer else { return Err(UNEXPECTED.into()) };
        if quote.chunks.is_empty() {
            return Ok(PeriodQuote::default());
        }
        let among = request.chunks;
        let is_among = among.start <= quote.chunks.start && quote.chunks.end <= among.end;
        if is_among { Ok(quote) } else { Err(UNEXPECTED.into()) }
    }

    /// The first chunk at or after `from` whose batch the node or the seller proves; `u64::MAX` if
    /// there is none.
    pub async fn first_provable(
        &self,
        ledger: &dyn Ledger,
        dial: &dyn Dial,
        from: u64,
    ) -> Result<u64, TermsRequestError> {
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
    pub async fn has_proof(&self, dial: &dyn Dial, chunk: u64) -> Result<bool, TermsRequestError> {
        let answer = self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await?;
        Ok(matches!(answer, InquiryAnswer::Proof(_)))
    }

    /// The batch that the seller states for `chunk`, without a verification.
    pub async fn stated_batch(
        &self,
        dial: &dyn Dial,
        chunk: u64,
    ) -> Result<Option<BodyId>, TermsRequestError> {
        Ok(match self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await? {
            InquiryAnswer::Proof(file) => stated_batch(&file),
            _ => None,
        })
    }

    pub(super) const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// The issuer and the payload of `body`, if the seller proves it as the batch of `chunk`.
    pub(super) async fn proved_data(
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
    ) -> Result<Probe, TermsRequestError> {
        let proof = match self.ask(dial, Inquiry::Proof { offer: self.listing.id, chunk }).await? {
            InquiryAnswer::Proof(proof) => proof,
            InquiryAnswer::NoProof { next } if next > chunk => return Ok(Probe::Later(next)),
            _ => return Err(UNEXPECTED.into()),
        };
        if let Some((body, issuer, data)) = retry_transient(|| ledger.verify_proof(&proof)).await?
            && offered_batch(&self.listing, issuer, &data).is_some_and(|it| it.chunk == chunk)
        {
            return Ok(Probe::Proved(body, issuer, data));
        }
        Ok(Probe::Later(u64::MAX))
    }

    async fn ask(
        &self,
        dial: &dyn Dial,
        inquiry: Inquiry,
    ) -> Result<InquiryAnswer, TermsRequestError> {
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
        match timeout(ANSWER_TIMEOUT, response).await.map_err(|_| TermsRequestError::Late)? {
            Ok((link, answer)) => {
                *kept = Some(link);
                Ok(answer)
            }
            // A seller calls each frame malformed whose tag it does not know.
            Err(TermsRequestError::Refused(EndReason::Refused(refusal)))
                if refusal.code == Code::Malformed =>
            {
                Err(TermsRequestError::Outdated)
            }
            Err(error) => Err(error),
        }
    }
}

impl Link {
    async fn exchange(&mut self, inquiry: &Inquiry) -> Result<InquiryAnswer, TermsRequestError> {
        self.sender.write_all(&inquiry.to_bytes()).await.map_err(LinkError::from)?;
        match self.receiver.next().await?.ok_or(LinkError::Ended)? {
            EitherFrame::First(answer) => Ok(answer),
            EitherFrame::Second(ToBuyer::Error(refusal)) => Err(EndReason::Refused(refusal).into()),
            EitherFrame::Second(_) => Err(UNEXPECTED.into()),
        }
    }
}
