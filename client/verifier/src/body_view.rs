//! JSON view of a body's payload, for web pages.
//!
//! Names are those of the node's API, so that pages use one vocabulary. Amounts are decimal strings
//! in base units, since they may exceed the range of JSON numbers.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    market::{batch::Reading, details::OfferDetails},
    tx::{BundleMember, Data, Output, Payload, StreamName},
};

/// The payload of a body.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum BodyView {
    /// A reading; its bytes as text where they are UTF-8.
    Data { stream: String, bytes: usize, text: Option<String> },
    /// Batched readings of one stream.
    Batch { stream: String, readings: Vec<ReadingView> },
    /// A chunk of a paid stream, readable only for its buyers.
    SealedBatch { stream: String, chunk: u64, count: u16 },
    /// Recipients and amounts.
    Transfer { outputs: Vec<(String, String)> },
    /// The account's next key.
    KeyRotate { key: String },
    /// A stream for sale.
    Offer { stream: String, title: String, price: String, unit: &'static str },
    /// The end of an offer.
    OfferEnd { offer: String },
    /// A deposit for a seller.
    ChannelOpen { offer: String, payee: String, deposit: String },
    /// A larger deposit or a later expiry.
    ChannelTopUp { channel: String, amount: String },
    /// A claim of paid ticks.
    ChannelClaim { channel: String, ticks: u32 },
    /// The payee closes a channel.
    ChannelClose { channel: String, ticks: Option<u32> },
    /// The payer withdraws from a channel.
    ChannelWithdraw { channel: String },
    /// A proposal to change the network config.
    GovernanceProposal { changes: Vec<String>, deadline: u64 },
    /// The approval of a proposal.
    GovernanceApproval { proposal: String },
    /// Readings of many streams.
    Bundle { members: Vec<MemberView> },
    /// The start of counted streams.
    CountStart { issuer: String, streams: Vec<String> },
    /// The end of counted streams.
    CountEnd { issuer: String, streams: Vec<String> },
    /// A stream for sale. The description is `None` if it is not UTF-8.
    DescribedOffer {
        stream: String,
        title: String,
        price: String,
        unit: &'static str,
        description: Option<String>,
    },
    /// The renewal or correction of an offer.
    OfferUpdate { offer: String, title: String, expiry: u64, description: Option<String> },
    /// A selector for the sources of agreements.
    SelectorPublication { selector: String, expiry: u64 },
    /// The confirmation of Grants by the account that they name.
    GrantConfirmation { grants: Vec<String> },
    /// A change of a device, of Grants, of a recovery policy or of an agreement, in one line.
    Change { summary: String },
    /// A payload without a view.
    Other,
}

/// One member of a bundle.
#[derive(Serialize)]
pub(crate) struct MemberView {
    /// The device's clock, ms since the Unix epoch; 0 = no clock.
    time: u64,
    content: BodyView,
}

/// One reading of a batch.
#[derive(Serialize)]
pub(crate) struct ReadingView {
    /// The device's clock, ms since the Unix epoch; 0 = no clock.
    time: u64,
    bytes: usize,
    text: Option<String>,
}

impl BodyView {
    pub(crate) fn of(payload: &Payload, kind: NetworkKind) -> Self {
        if let Some(data) = payload.reading() {
            return Self::of_data(data);
        }
        match payload {
            Payload::Transfer(transfer) => {
                let shown = |output: &Output| (output.to.text(kind), output.amount.to_string());
                Self::Transfer { outputs: transfer.outputs().iter().map(shown).collect() }
            }
            Payload::KeyRotate(rotation) => Self::KeyRotate { key: rotation.key.id().to_string() },
            Payload::Offer(offer) => Self::Offer {
                stream: offer.stream.to_string(),
                title: offer.title.as_str().to_owned(),
                price: offer.price.to_string(),
                unit: offer.unit.name(),
            },
            Payload::OfferEnd(end) => Self::OfferEnd { offer: end.offer.to_string() },
            Payload::ChannelOpen(open) => Self::ChannelOpen {
                offer: open.offer.to_string(),
                payee: open.payee.text(kind),
                deposit: open.deposit.to_string(),
            },
            Payload::ChannelTopUp(more) => Self::ChannelTopUp {
                channel: more.channel.to_string(),
                amount: more.amount.to_string(),
            },
            Payload::ChannelClaim(claim) => {
                Self::ChannelClaim { channel: claim.channel.to_string(), ticks: claim.claim.index }
            }
            Payload::ChannelClose(close) => Self::ChannelClose {
                channel: close.channel.to_string(),
                ticks: close.claim.as_ref().map(|claim| claim.index),
            },
            Payload::ChannelWithdraw(wish) => {
                Self::ChannelWithdraw { channel: wish.channel.to_string() }
            }
            Payload::GovernanceProposal(proposal) => Self::GovernanceProposal {
                changes: proposal.changes.iter().map(|change| change.describe(kind)).collect(),
                deadline: proposal.deadline.as_millis(),
            },
            Payload::GovernanceApproval(approval) => {
                Self::GovernanceApproval { proposal: approval.proposal.to_string() }
            }
            other => Self::of_operation(other, kind),
        }
    }

    fn of_operation(payload: &Payload, kind: NetworkKind) -> Self {
        let names = |streams: &[StreamName]| streams.iter().map(ToString::to_string).collect();
        match payload {
            Payload::Bundle(bundle) => {
                Self::Bundle { members: bundle.members().iter().map(MemberView::of).collect() }
            }
            Payload::CountStart(start) => {
                Self::CountStart { issuer: start.issuer.text(kind), streams: names(&start.streams) }
            }
            Payload::CountEnd(end) => {
                Self::CountEnd { issuer: end.issuer.text(kind), streams: names(&end.streams) }
            }
            Payload::DescribedOffer(described) => Self::DescribedOffer {
                stream: described.offer.stream.to_string(),
                title: described.offer.title.as_str().to_owned(),
                price: described.offer.price.to_string(),
                unit: if described.is_net {
                    OfferDetails::NET_UNIT
                } else {
                    described.offer.unit.name()
                },
                description: text(&described.description),
            },
            Payload::OfferUpdate(update) => Self::OfferUpdate {
                offer: update.offer.to_string(),
                title: update.title.as_str().to_owned(),
                expiry: update.expiry.as_millis(),
                description: text(&update.description),
            },
            Payload::SelectorPublication(publication) => Self::SelectorPublication {
                selector: publication.selector.as_str().to_owned(),
                expiry: publication.expiry.as_millis(),
            },
            Payload::GrantConfirmation(confirmation) => Self::GrantConfirmation {
                grants: confirmation.grants.iter().map(ToString::to_string).collect(),
            },
            other => {
                let summary = other.describe_device_operation(kind);
                let summary = summary.or_else(|| other.describe_recovery(kind));
                let summary = summary.or_else(|| other.describe_agreement(kind));
                summary.map_or(Self::Other, |summary| Self::Change { summary })
            }
        }
    }

    fn of_data(data: &Data) -> Self {
        let stream = data.stream.as_str().to_owned();
        if let Some(batch) = data.sealed_batch() {
            return Self::SealedBatch { stream, chunk: batch.chunk, count: batch.count };
        }
        if let Some(chunk) = data.batch() {
            let readings = chunk.readings().iter().map(ReadingView::of).collect();
            return Self::Batch { stream, readings };
        }
        Self::Data { stream, bytes: data.bytes.len(), text: text(&data.bytes) }
    }
}

impl MemberView {
    fn of(BundleMember { time, data }: &BundleMember) -> Self {
        Self { time: time.as_millis(), content: BodyView::of_data(data) }
    }
}

impl ReadingView {
    fn of(reading: &Reading) -> Self {
        let time = reading.time.as_millis();
        let bytes = reading.bytes.len();
        Self { time, bytes, text: text(&reading.bytes) }
    }
}

/// The bytes as text, if they are UTF-8.
pub(crate) fn text(bytes: &[u8]) -> Option<String> {
    std::str::from_utf8(bytes).ok().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use weft_core::{
        codec::Encode as _,
        digest::BodyId,
        market::batch::Chunk,
        time::Time,
        tx::{AgreementCall, CallInput, ContentType, OfferEnd},
    };

    use super::*;

    fn value(payload: &Payload) -> serde_json::Value {
        serde_json::to_value(BodyView::of(payload, NetworkKind::Test)).unwrap()
    }

    fn data(content_type: ContentType, bytes: Vec<u8>) -> Payload {
        let stream = StreamName::parse("a/b").unwrap();
        Payload::Data(Data { stream, content_type, bytes: bytes.into() })
    }

    #[test]
    fn batched_readings_are_listed_one_by_one() {
        let reading = |ms, bytes: &[u8]| Reading {
            time: Time::from_millis(ms),
            content_type: ContentType::TEXT,
            bytes: bytes.to_vec(),
        };
        let chunk = Chunk::new(vec![reading(5, b"21.4"), reading(6, b"\xff")]).unwrap();
        let view = value(&data(ContentType::BATCH, chunk.to_bytes()));
        let expected = serde_json::json!({ "kind": "batch", "stream": "a/b", "readings": [
            { "time": 5, "bytes": 4, "text": "21.4" }, { "time": 6, "bytes": 1, "text": null },
        ] });
        assert_eq!(view, expected);
        let view = value(&data(ContentType::BATCH, b"no chunk".to_vec()));
        assert_eq!((&view["kind"], &view["text"]), (&"data".into(), &"no chunk".into()));
    }

    #[test]
    fn reading_for_an_agreement_is_a_reading_and_other_calls_have_a_summary() {
        let agreement = BodyId([7; 32]);
        let call = |input| {
            value(&Payload::AgreementCall(AgreementCall { agreement, fuel: 1, input }.into()))
        };
        let plain = data(ContentType::TEXT, b"4.1".to_vec());
        assert_eq!(call(CallInput::Reading(plain.reading().unwrap().clone())), value(&plain));
        assert_eq!(call(CallInput::Acceptance)["summary"], format!("accept agreement {agreement}"));
    }

    #[test]
    fn market_payloads_have_the_names_of_the_api() {
        let view = value(&Payload::OfferEnd(OfferEnd { offer: BodyId([7; 32]) }));
        assert_eq!(view, serde_json::json!({ "kind": "offer_end", "offer": "07".repeat(32) }));
    }
}
