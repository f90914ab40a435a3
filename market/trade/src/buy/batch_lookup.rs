//! Batch lookup: finds the sealed batch of a chunk for a buyer, at its node or else at the seller.

use weft_core::{
    address::Address,
    digest::BodyId,
    market::{batch::SealedBatch, objects::Listing},
    tx::Data,
};
use weft_sealed::{dial::Dial, ledger_error::LedgerError};

use super::inquirer::Inquirer;
use crate::ledger::{Ledger, retry_transient};

/// Looks up the sealed batch in `body`, which the seller has named for chunk `sequence`. `None`
/// unless the body belongs to the offer's stream and source.
pub(super) async fn look_up_batch(
    ledger: &dyn Ledger,
    dial: &dyn Dial,
    seller: &Inquirer,
    sequence: u64,
    body: BodyId,
) -> Result<Option<Box<SealedBatch>>, LedgerError> {
    let found = match retry_transient(|| ledger.data(body)).await? {
        None => seller.proved_data(ledger, dial, sequence, body).await,
        found => found,
    };
    let batch = found.and_then(|(issuer, data)| offered_batch(seller.listing(), issuer, &data));
    Ok(batch.map(Box::new))
}

/// The batch in `data`, if `issuer` has posted it for the stream of `listing`.
pub(super) fn offered_batch(
    listing: &Listing,
    issuer: Address,
    data: &Data,
) -> Option<SealedBatch> {
    let offer = &listing.offer;
    if issuer == offer.source && data.stream == offer.stream { data.sealed_batch() } else { None }
}
