//! Receipts: report the progress of messages to devices and users.
//!
//! A receipt is published to `dn/{device}/rcpt` while the device is connected. HTTP returns the
//! latest receipt of a message. Invariant: "accepted" follows the sync of the queue, "attached" the
//! sync of the node, and "final" the final outcome on the ledger. The body of a private device
//! never gets there, so its "final" follows the sync of the queue.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use weft_api::codes::PRUNED;
use weft_core::{
    digest::{BodyId, TxId},
    outcome::Outcome,
};
use weft_delivery::parse_outcome;
use weft_registry::DeviceName;

use crate::{queue::Entry, signed::Remarks, upload::MessageId};

/// Progress report for messages of one device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Receipt {
    pub(crate) device: DeviceName,
    /// Messages of the body.
    pub(crate) messages: Vec<MessageId>,
    pub(crate) stage: Stage,
}

/// Delivery stages. All but the first contain the id of the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Stored durably by the gateway.
    Accepted(Remarks),
    /// Stored durably by a node.
    Attached { body: BodyId, tx: TxId },
    /// Ordered by the ledger, with its outcome.
    Final { body: BodyId, tx: Option<TxId>, outcome: String },
    /// Ordered with the outcome `bad_key`, and not kept for a device that is enabled again.
    BadKey { body: BodyId, tx: TxId, reason: &'static str },
    /// Refused by the node: a body that the device sealed incorrectly.
    Refused { body: BodyId, reason: String },
}

impl Stage {
    pub(crate) fn applied(body: BodyId, tx: Option<TxId>) -> Self {
        Self::Final { body, tx, outcome: Outcome::Applied.code().to_owned() }
    }

    pub(crate) fn pruned(body: BodyId) -> Self {
        Self::Final { body, tx: None, outcome: PRUNED.to_owned() }
    }

    /// Returns the outcome or the reason, if the body has ended without effect.
    pub(crate) fn failure(&self) -> Option<&str> {
        match self {
            Self::Accepted(_) | Self::Attached { .. } => None,
            Self::Final { outcome, .. } => Some(outcome.as_str()).filter(|it| !took_effect(it)),
            Self::BadKey { reason, .. } => Some(reason),
            Self::Refused { reason, .. } => Some(reason),
        }
    }

    pub(crate) fn of_member(self, index: u16) -> Self {
        match self {
            Self::Attached { body, tx } => {
                Self::Attached { body: body.member(index), tx: tx.member(index) }
            }
            Self::Final { body, tx, outcome } => {
                Self::Final { body: body.member(index), tx: tx.map(|tx| tx.member(index)), outcome }
            }
            // The gateway requeues the messages of a refused bundle.
            Self::Accepted(_) | Self::BadKey { .. } | Self::Refused { .. } => self,
        }
    }
}

/// Whether a body with this outcome took effect, or probably did.
fn took_effect(outcome: &str) -> bool {
    parse_outcome(outcome) == Outcome::Applied || outcome == PRUNED
}

/// Whether `json` is the final receipt of a body that took effect, or probably did.
pub(crate) fn shows_effect(json: &[u8]) -> bool {
    let receipt = serde_json::from_slice::<serde_json::Value>(json).unwrap_or_default();
    receipt.get("outcome").and_then(|outcome| outcome.as_str()).is_some_and(took_effect)
}

/// How far a message has come.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum ReceiptState {
    #[default]
    Accepted,
    Attached,
    Final,
    Refused,
}

/// The progress of messages.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ReceiptAnswer {
    state: ReceiptState,
    messages: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checked: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_sequence: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tx: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl Receipt {
    /// Returns one receipt per device of `entries`. Only a fleet chunk has several devices.
    pub(crate) fn per_device(entries: &[Entry], stage: &Stage) -> Vec<Self> {
        let mut devices = BTreeMap::<_, Vec<_>>::new();
        for entry in entries {
            devices.entry(&entry.device).or_default().push(entry.id);
        }
        let receipt = |(device, messages): (&DeviceName, _)| Self {
            device: device.clone(),
            messages,
            stage: stage.clone(),
        };
        devices.into_iter().map(receipt).collect()
    }

    /// Returns one receipt per message of a bundle, with the ids of its member.
    pub(crate) fn per_member(entries: &[Entry], stage: &Stage) -> Vec<Self> {
        let receipt = |(index, entry): (u16, &Entry)| Self {
            device: entry.device.clone(),
            messages: vec![entry.id],
            stage: stage.clone().of_member(index),
        };
        (0..).zip(entries).map(receipt).collect()
    }

    /// Encodes the receipt as JSON.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let messages = self.messages.iter().map(MessageId::to_string).collect();
        let shown = |state| ReceiptAnswer { state, messages, ..ReceiptAnswer::default() };
        let shown = match &self.stage {
            Stage::Accepted(Remarks { kept: Some(body), .. }) => {
                return Self { stage: Stage::applied(*body, None), ..self.clone() }.to_json();
            }
            Stage::Accepted(Remarks { doubt, next, .. }) => ReceiptAnswer {
                checked: doubt.map(|_| false),
                reason: doubt.map(|doubt| doubt.text().to_owned()),
                next_sequence: next.map(|next| next.0),
                ..shown(ReceiptState::Accepted)
            },
            Stage::Attached { body, tx } => ReceiptAnswer {
                body: Some(body.to_string()),
                tx: Some(tx.to_string()),
                ..shown(ReceiptState::Attached)
            },
            Stage::Final { body, tx, outcome } => ReceiptAnswer {
                body: Some(body.to_string()),
                tx: tx.map(|tx| tx.to_string()),
                outcome: Some(outcome.clone()),
                ..shown(ReceiptState::Final)
            },
            Stage::BadKey { body, tx, reason } => ReceiptAnswer {
                body: Some(body.to_string()),
                tx: Some(tx.to_string()),
                outcome: Some("bad_key".to_owned()),
                reason: Some((*reason).to_owned()),
                ..shown(ReceiptState::Final)
            },
            Stage::Refused { body, reason } => ReceiptAnswer {
                body: Some(body.to_string()),
                reason: Some(reason.clone()),
                ..shown(ReceiptState::Refused)
            },
        };
        serde_json::to_vec(&shown).unwrap_or_default()
    }

    /// Returns the MQTT topic of the receipt.
    pub(crate) fn topic(&self) -> String {
        format!("dn/{}/rcpt", self.device)
    }
}

/// Downlink: publishes messages to connected devices. Implemented by the MQTT broker;
/// [`Ingest`](crate::ingest::Ingest) is the uplink.
///
/// Invariant: publishing never blocks. A device that does not read loses messages, and can request
/// receipts by HTTP.
pub(crate) trait Downlink: Send + Sync {
    /// Whether a connection of the device has a subscription. Otherwise no receipt is encoded.
    fn has_subscriber(&self, device: &DeviceName) -> bool;

    /// Publishes `payload` to the device's connections that subscribed to `topic`.
    fn publish(&self, device: &DeviceName, topic: &str, payload: Bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipts_have_the_documented_json() {
        let receipt = |stage| Receipt {
            device: "a".parse().unwrap(),
            messages: vec![MessageId(1), MessageId(0xab)],
            stage,
        };
        let json = |stage| String::from_utf8(receipt(stage).to_json()).unwrap();
        let messages = r#""messages":["0000000000000001","00000000000000ab"]"#;
        assert_eq!(
            json(Stage::Accepted(Remarks::default())),
            format!(r#"{{"state":"accepted",{messages}}}"#)
        );
        let (body, tx) = (BodyId([1; 32]), Some(TxId([2; 32])));
        let last = json(Stage::Final { body, tx, outcome: "applied".to_owned() });
        let value: serde_json::Value = serde_json::from_str(&last).unwrap();
        assert_eq!((&value["state"], &value["outcome"]), (&"final".into(), &"applied".into()));
        assert_eq!(value["body"], body.to_string());
        assert_eq!(receipt(Stage::Accepted(Remarks::default())).topic(), "dn/a/rcpt");
    }
}
