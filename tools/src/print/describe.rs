//! One-line descriptions of readings, market operations and other payloads, for people.

use serde::Serialize;
use weft_api::{BodyView, NodeClient, ReadingView, content::foreign, describe_operation};
use weft_core::{
    address::NetworkKind,
    codec::Decode as _,
    digest::TxId,
    tx::{Body, Payload, Transaction},
};
use weft_text::{
    format::{price_unit, values},
    labels::labelled,
};

/// Maximum length of a summary, in characters.
const SUMMARY_CHARS_MAX: usize = 160;

/// Describes posted data in one short line. Semicolons separate the readings of a batch.
pub(crate) fn summary(content: &ReadingView, time_ms: u64) -> String {
    let mut text = content.decoded(time_ms).iter().map(values).collect::<Vec<_>>().join("; ");
    if let Some((end, _)) = text.char_indices().nth(SUMMARY_CHARS_MAX) {
        text.replace_range(end.., "..");
    }
    text
}

/// Describes a market operation. Other payloads are unknown to this version.
pub(crate) fn market_operation(payload: &BodyView) -> String {
    describe_market(payload).unwrap_or_else(|| "something that this version does not know".into())
}

fn describe_market(payload: &BodyView) -> Option<String> {
    Some(match payload {
        BodyView::Offer(offer) => {
            format!(
                "offered {:?} for {} per {}",
                offer.stream,
                offer.price,
                price_unit(&offer.unit)
            )
        }
        BodyView::OfferEnd { offer } => format!("ended offer {offer}"),
        BodyView::ChannelOpen(terms) => {
            format!("opened a channel to {} with {}", labelled(&terms.payee), terms.deposit)
        }
        BodyView::ChannelTopUp { channel, amount, .. } => format!("added {amount} to {channel}"),
        BodyView::ChannelClaim { channel, ticks, .. } => {
            format!("claimed {ticks} paid units of {channel}")
        }
        BodyView::ChannelClose { channel, ticks: Some(ticks) } => {
            format!("closed channel {channel} at {ticks} ticks")
        }
        BodyView::ChannelClose { channel, ticks: None } => format!("closed channel {channel}"),
        BodyView::ChannelWithdraw { channel } => format!("asked to end channel {channel}"),
        _ => return None,
    })
}

/// Describes a proposal or an approval. `None` for other payloads.
fn governance_operation(payload: &Payload, kind: NetworkKind) -> Option<String> {
    match payload {
        Payload::GovernanceProposal(proposal) => {
            let changes: Vec<_> = proposal.changes.iter().map(|one| one.describe(kind)).collect();
            Some(format!("a proposal: {}", changes.join("; ")))
        }
        Payload::GovernanceApproval(one) => {
            Some(format!("an approval of proposal {}", one.proposal))
        }
        _ => None,
    }
}

/// Description of a payload other than a reading, a transfer, a key change or a market operation.
#[derive(Default, Serialize)]
pub(crate) struct OtherPayload {
    /// A proposal or an approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    governance: Option<String>,
    /// A change of a device, of Grants or of a recovery policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    device_operation: Option<String>,
    /// An operation on a module or an agreement.
    #[serde(skip_serializing_if = "Option::is_none")]
    agreement_operation: Option<String>,
    /// A bundle, or another payload of protocol 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    operation: Option<String>,
}

impl OtherPayload {
    pub(crate) fn of(payload: &Payload, kind: NetworkKind) -> Self {
        let device_operation =
            payload.describe_device_operation(kind).or_else(|| payload.describe_recovery(kind));
        let agreement_operation =
            payload.describe_agreement(kind).filter(|_| payload.reading().is_none());
        Self {
            governance: governance_operation(payload, kind),
            device_operation,
            agreement_operation,
            operation: describe_operation(payload, kind),
        }
    }

    /// Describes a transaction from its bytes. Empty for other content, and if the node does not
    /// supply the transaction.
    pub(crate) async fn fetch(node: &NodeClient, id: TxId, content: &BodyView) -> Self {
        Self::fetch_with_body(node, id, content).await.map(|(other, _)| other).unwrap_or_default()
    }

    /// As [`Self::fetch`], with the body.
    pub(crate) async fn fetch_with_body(
        node: &NodeClient,
        id: TxId,
        content: &BodyView,
    ) -> Option<(Self, Body)> {
        let is_plain = matches!(
            content,
            BodyView::Data(_) | BodyView::Transfer { .. } | BodyView::KeyRotate { .. }
        );
        if is_plain || describe_market(content).is_some() {
            return None;
        }
        let tx = Transaction::from_bytes(&node.transaction_bytes(id).await.ok()?).ok()?;
        Some((Self::of(&tx.body.payload, node.kind().await.ok()?), tx.body))
    }

    pub(crate) fn text(&self) -> Option<String> {
        let texts =
            [&self.governance, &self.device_operation, &self.agreement_operation, &self.operation];
        texts.into_iter().flatten().next().map(|text| foreign::line(text).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_escapes_control_characters_and_cuts_long_texts() {
        let of = |text: &str| {
            let view = serde_json::json!({ "stream": "s", "content_type": 0, "text": text });
            summary(&serde_json::from_value(view).unwrap(), 0)
        };
        assert_eq!(of("a\n\u{1b}[2Jb"), "a\\n\\u{1b}[2Jb");
        let long = "\u{e9}".repeat(SUMMARY_CHARS_MAX + 1);
        assert_eq!(of(&long).chars().count(), SUMMARY_CHARS_MAX + 2);
    }
}
