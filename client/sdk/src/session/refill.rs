//! Refill: uses the sequences whose bodies only an abandoned history of the ledger has.
//!
//! Invariant: a replacement has the sequence of its original, so it takes effect at most once.

use weft_api::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    tx::{Body, Output, Payload, Transfer},
    units::Amount,
};
use weft_delivery::{Origin, Verdict};

use super::once;
use crate::Error;

/// Whether `body` took effect on the ledger of `node`; `None` if the node has pruned its outcome.
pub async fn has_applied(
    node: &NodeClient,
    body: &Body,
    kind: NetworkKind,
) -> Result<Option<bool>, Error> {
    let found = node.examine(&body.issuer.text(kind), body, Origin::Journal).await?;
    Ok((found.verdict != Verdict::Pruned).then_some(found.verdict == Verdict::Applied))
}

/// A payment of `account` to itself, which only uses a sequence.
pub fn filler(account: Address) -> Payload {
    let outputs = vec![Output { to: account, amount: Amount(1) }];
    Payload::Transfer(Transfer::new(outputs, Default::default()).expect("one output above 0"))
}

/// Names a change for its owner.
pub fn summary(payload: &Payload, kind: NetworkKind) -> String {
    match payload {
        Payload::DeviceClaim(claim) => format!("claim of device {}", claim.device.text(kind)),
        Payload::DeviceUpdate(update) => format!("change of device {}", update.device.text(kind)),
        Payload::GrantIssuance(_) => "share, link or other Grant".to_owned(),
        Payload::GrantUpdate(_) => "end of Grants".to_owned(),
        Payload::CountStart(_) => "start of counts".to_owned(),
        Payload::CountEnd(_) => "end of counts".to_owned(),
        Payload::Offer(_) | Payload::DescribedOffer(_) => "offer of a stream".to_owned(),
        Payload::OfferUpdate(_) => "change of an offer".to_owned(),
        Payload::OfferEnd(end) => format!("end of offer {}", end.offer),
        Payload::ChannelOpen(open) => {
            format!("channel to {} with the deposit {}", open.payee.text(kind), open.deposit.0)
        }
        Payload::KeyRotate(_) => "change of the owner's key".to_owned(),
        _ if payload.is_governance() => "proposal or approval for the network".to_owned(),
        _ => once::summary(payload, kind).unwrap_or_else(|| "other change".to_owned()),
    }
}
