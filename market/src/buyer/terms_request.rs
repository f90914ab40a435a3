//! Request for the terms and free samples of an offer. Needs no payment channel.

use std::collections::VecDeque;

use weft_core::{
    digest::BodyId,
    market::{
        batch::{Chunk, SealLevel, SealedBatch},
        objects::Listing,
    },
};

use super::EndReason;
use crate::{
    frame::{Ask, Quote, Sample, ToBuyer, ToSeller},
    seal::{BatchMismatch, OpenError, check_ciphertext, open},
    window::WINDOW_MAX,
};

/// Request for the terms of an offer, until the response is complete.
#[derive(Debug)]
pub struct TermsRequest {
    listing: Listing,
    level: SealLevel,
    /// Samples that are not verified yet; at most 16.
    samples: VecDeque<Sample>,
}

/// Part of the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TermsResponse {
    /// A sample arrived. Look up this body, and call [`TermsRequest::handle_batch`].
    Look(BodyId),
    /// Terms, equal to those on the ledger. The last frame of the response.
    Quote(Quote),
}

impl TermsRequest {
    /// Creates a request. `level` is the minimum level of attestation for samples.
    pub const fn new(listing: Listing, level: SealLevel) -> Self {
        Self { listing, level, samples: VecDeque::new() }
    }

    /// The frame to send. With `sample`, the seller sends samples before the terms.
    pub const fn ask(&self, sample: bool) -> ToSeller {
        ToSeller::Ask(Ask { offer: self.listing.id, sample })
    }

    /// Handles a frame of the seller. After an error, close the connection.
    pub fn handle_frame(&mut self, frame: ToBuyer) -> Result<TermsResponse, EndReason> {
        match frame {
            ToBuyer::Sample(sample) if self.samples.len() < WINDOW_MAX => {
                let body = sample.batch;
                self.samples.push_back(sample);
                Ok(TermsResponse::Look(body))
            }
            ToBuyer::Sample(_) => Err(EndReason::Broken("more than 16 samples")),
            ToBuyer::Quote(quote) => self.check(quote).map(TermsResponse::Quote),
            ToBuyer::Error(refusal) => Err(EndReason::Refused(refusal)),
            ToBuyer::Welcome(_) | ToBuyer::Chunk(_) | ToBuyer::Key(_) => {
                Err(EndReason::Broken("unexpected response to a request for terms"))
            }
        }
    }

    /// Handles the result of a lookup: the sealed batch, if the body is final, proven, and belongs
    /// to the offer's stream and source. Returns the verified sample with its sequence.
    pub fn handle_batch(
        &mut self,
        body: BodyId,
        found: Option<&SealedBatch>,
    ) -> Result<Option<(u64, Chunk)>, EndReason> {
        let at = self.samples.iter().position(|sample| sample.batch == body);
        let Some(sample) = at.and_then(|at| self.samples.remove(at)) else { return Ok(None) };
        let Sample { sequence, key, ciphertext, .. } = sample;
        let rejected = |reason| EndReason::NotAsSealed { sequence, reason };
        let batch = found.ok_or(BatchMismatch::NoBatch).map_err(rejected)?;
        check_ciphertext(batch, sequence, &ciphertext, self.level).map_err(rejected)?;
        let chunk = open(batch, &key, &ciphertext).map_err(|reason| match reason {
            OpenError::WrongKey => {
                EndReason::Broken("the key of a sample does not match its commitment")
            }
            _ => EndReason::Broken("the readings of a sample do not match its batch"),
        })?;
        Ok(Some((sequence, chunk)))
    }

    /// Whether samples wait for a lookup.
    pub fn is_waiting(&self) -> bool {
        !self.samples.is_empty()
    }

    /// Compares the quote with the offer on the ledger.
    fn check(&self, quote: Quote) -> Result<Quote, EndReason> {
        let offer = &self.listing.offer;
        if (quote.offer, quote.price, quote.unit) != (self.listing.id, offer.price, offer.unit) {
            return Err(EndReason::Broken("the quote differs from the offer on the ledger"));
        }
        if quote.first > quote.next {
            return Err(EndReason::Broken("the quote names an invalid range of chunks"));
        }
        Ok(quote)
    }
}
