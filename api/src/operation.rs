//! One-line descriptions of the payloads of protocol 8, for people.

use weft_core::{
    address::{Address, NetworkKind},
    market::details::OfferDetails,
    tx::{Offer, Payload, StreamName},
};

use super::time_text::{self, TimeZone};

/// Describes a payload that protocol 8 introduces. `None` for other payloads. The result contains
/// text of the issuer.
pub fn describe_operation(payload: &Payload, kind: NetworkKind) -> Option<String> {
    let streams = |names: &[StreamName], issuer: &Address| {
        let names = Vec::from_iter(names.iter().map(|name| format!("{:?}", name.as_str())));
        format!("{} of {}", names.join(", "), issuer.text(kind))
    };
    let date = |time| time_text::format(time, &TimeZone::UTC);
    Some(match payload {
        Payload::Bundle(bundle) => {
            format!("posted a bundle of {} readings", bundle.members().len())
        }
        Payload::CountStart(start) => {
            format!("start to count {}", streams(&start.streams, &start.issuer))
        }
        Payload::CountEnd(end) => {
            format!("end the count of {}", streams(&end.streams, &end.issuer))
        }
        Payload::DescribedOffer(described) => {
            let Offer { stream, price, unit, .. } = &described.offer;
            let unit = if described.is_net { OfferDetails::NET_UNIT } else { unit.name() };
            format!("offered {:?} for {price} per {unit}", stream.as_str())
        }
        Payload::OfferUpdate(update) => {
            let title = update.title.as_str();
            format!("updated offer {}: {title:?} until {}", update.offer, date(update.expiry))
        }
        Payload::SelectorPublication(one) => {
            format!("publish selector {:?} until {}", one.selector.as_str(), date(one.expiry))
        }
        Payload::GrantConfirmation(one) => {
            let ids = Vec::from_iter(one.grants.iter().map(ToString::to_string));
            format!("confirm the Grants {}", ids.join(", "))
        }
        _ => return None,
    })
}
