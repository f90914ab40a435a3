//! Refill: uses the sequences whose bodies only an abandoned history of the ledger has.
//!
//! Invariant: a replacement has the sequence of its original, so it takes effect at most once.

use std::path::Path;

use weft_client::{
    Builder,
    host::{Attach, NodeClient, machine_time},
};
use weft_core::{
    address::NetworkKind,
    keys::Sign as _,
    time::Time,
    tx::{Body, Output, Payload, SealedBody, Transfer},
    units::Amount,
};
use weft_delivery::{Origin, Verdict};

use super::{change, expiry, funds::Funds, once};
use crate::{Error, ErrorKind, Notes, account::Account};

/// Whether `body` took effect on the ledger of `node`; `None` if the node has pruned its outcome.
pub async fn has_applied(
    node: &NodeClient,
    body: &Body,
    kind: NetworkKind,
) -> Result<Option<bool>, Error> {
    let found = node.examine(&body.issuer.text(kind), body, Origin::Journal).await?;
    Ok((found.verdict != Verdict::Pruned).then_some(found.verdict == Verdict::Applied))
}

/// Posts `payload` under the sequence of `original`, and waits until it took effect. `key` is the
/// key file. Without a payload, a payment to the account itself uses the sequence up.
pub async fn replace(
    node: &NodeClient,
    key: &Path,
    original: &SealedBody,
    payload: Option<Payload>,
) -> Result<(), Error> {
    let notes = Notes::to(&|_| {});
    let mut account = Account::lock(Some(key), notes).await?;
    let poster = account.poster(node.clone(), Attach::Here).await?;
    let payload = match payload {
        Some(payload) => payload,
        None => {
            let outputs = vec![Output { to: account.address(), amount: Amount(1) }];
            Payload::Transfer(Transfer::new(outputs, Default::default()).map_err(Error::failed)?)
        }
    };
    // A refusal for lack of money could use the sequence up.
    match Funds::new(node, account.address(), notes).check(&payload).await {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let Body { sequence, expires, .. } = original.body;
    // The id of an offer is that of its body, and the seller knows it.
    if expires == Time::ZERO && payload == original.body.payload {
        return change::apply(&mut account, &poster, original.clone()).await.map(drop);
    }
    let signer = account.signer();
    let builder = Builder::new(poster.network(), poster.issuer());
    let draft = builder.signed_by(signer.public_key().id()).payload(sequence, payload);
    let draft = draft.map_err(Error::failed)?.time(machine_time()).expires(expiry(node).await);
    let sealed = draft.seal(&*signer).map_err(Error::failed)?;
    change::apply(&mut account, &poster, sealed).await.map(drop)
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
