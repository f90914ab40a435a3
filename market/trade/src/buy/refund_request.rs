//! Refund request: asks the seller to close a channel, which returns its rest at once.

use tokio::time::timeout;
use weft_core::{codec::Encode as _, keys::Sign, market::objects::Listing, tx::NetworkId};
use weft_market::{
    buyer::EndReason,
    frame::{Code, Hello, Refusal, ToBuyer, ToSeller},
    hello::{EXPORTER_LABEL, Exporter, hello_digest},
};
use weft_sealed::{
    dial::{self, Dial},
    link::{LinkError, Receiver},
};

use super::{
    channel::BuyerChannel,
    requests::{RESPONSE_TIMEOUT, TermsRequestError},
};

/// Returns once the seller of `listing` has promised the close of `open`. The request pays nothing.
/// `key` signs for the payer.
pub async fn request_refund(
    dial: &dyn Dial,
    listing: &Listing,
    open: &BuyerChannel,
    (network, key): (NetworkId, &dyn Sign),
) -> Result<(), TermsRequestError> {
    let response = async {
        let quic = dial::connect(dial, listing).await?;
        let (mut sender, receiver) = quic.open_bi().await.map_err(LinkError::from)?;
        let mut exporter = Exporter::default();
        let channel = open.channel.id;
        quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[])
            .map_err(|_| EndReason::Broken("TLS exports no keying material"))?;
        let signature = key.sign(&hello_digest(network, &channel, &exporter));
        let hello = Hello {
            channel,
            // The seller then sends no chunk.
            next: u64::MAX,
            paid: open.counter.paid,
            keyed: open.counter.keyed(),
            leaves: open.chain.leaves(),
            signature: signature.map_err(EndReason::Unsigned)?,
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
                ToBuyer::Error(refusal) => return Err(EndReason::Refused(refusal).into()),
                _ => {}
            }
        }
    };
    timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| TermsRequestError::Late)?
}
