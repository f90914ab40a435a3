//! One-line descriptions of the payloads of protocol 8, for people.

use std::collections::BTreeSet;

use weft_core::{
    address::NetworkKind,
    market::details::OfferDetails,
    tx::{Offer, Payload, StreamName},
};

/// Describes a bundle, a count, a described offer or its update, a selector, or a confirmation of
/// Grants. `None` for other payloads. The result contains text of the issuer.
pub fn describe_operation(payload: &Payload, kind: NetworkKind) -> Option<String> {
    Some(match payload {
        Payload::Bundle(bundle) => {
            let streams = BTreeSet::from_iter(bundle.members().iter().map(|it| &it.data.stream));
            let members = counted(bundle.members().len(), "member");
            format!("a bundle of {members} in {}", counted(streams.len(), "stream"))
        }
        Payload::CountStart(start) => {
            format!("start to count {} of {}", named(&start.streams), start.issuer.text(kind))
        }
        Payload::CountEnd(end) => {
            format!("end the count of {} of {}", named(&end.streams), end.issuer.text(kind))
        }
        Payload::DescribedOffer(described) => {
            let Offer { stream, price, unit, .. } = &described.offer;
            let unit = if described.is_net { OfferDetails::NET_UNIT } else { unit.name() };
            format!("offered {:?} for {price} per {unit}", stream.as_str())
        }
        Payload::OfferUpdate(update) => {
            format!("updated offer {} from revision {}", update.offer, update.revision)
        }
        Payload::SelectorPublication(publication) => {
            format!("publish the selector {:?}", publication.selector.as_str())
        }
        Payload::GrantConfirmation(confirmation) => {
            format!("confirm {}", counted(confirmation.grants.len(), "Grant"))
        }
        _ => return None,
    })
}

fn named(streams: &[StreamName]) -> String {
    match streams {
        [stream] => format!("the stream {:?}", stream.as_str()),
        several => counted(several.len(), "stream"),
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
