//! Agreements of protocol 6: steps as a node reports them, and the cursor of their event stream.
//!
//! ```no_run
//! use futures_util::TryStreamExt as _;
//! use weft_api::{NodeClient, agreements::StepCursor};
//!
//! # async fn example(node: NodeClient) -> Result<(), Box<dyn std::error::Error>> {
//! let mut events = Box::pin(node.agreement_events(None, StepCursor::START).await?);
//! while let Some(event) = events.try_next().await? {
//!     if let Some(step) = event.step {
//!         println!("step {} of {}: {:?}", step.number, step.agreement, step.step.action);
//!     }
//! }
//! # Ok(())
//! # }
//! ```

use data_encoding::{BASE64, HEXLOWER};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use serde_json::Value;
use weft_core::{
    agreement::{MemberEvidence, Step},
    codec::{Decode, Encode},
    digest::{BodyId, DIGEST_BYTES},
    tx::Body,
};

use super::text;

/// A step whose commit is certified.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FinalStep {
    /// Id of the agreement.
    pub agreement: BodyId,
    /// Number of the step; the proposal has 0.
    pub number: u64,
    /// Whether the step ends the agreement.
    pub ends: bool,
    /// The step.
    pub step: Step,
    /// Digest over all earlier steps. `None` if an older program stored the step.
    pub history_before: Option<[u8; DIGEST_BYTES]>,
    /// The step as the API shows it, for programs that pass it on.
    pub json: Value,
}

/// Position in the steps of all agreements. Valid at every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StepCursor {
    /// This commit and all earlier ones are before the cursor.
    pub commit: u64,
    /// Number of steps of the next commit that are before the cursor.
    pub steps: u32,
}

/// Event of [`NodeClient::agreement_events`](super::NodeClient::agreement_events).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepEvent {
    /// The position after the event.
    pub cursor: StepCursor,
    /// The step; `None` if only the cursor advances.
    pub step: Option<FinalStep>,
}

impl StepCursor {
    /// Before the oldest step that the node stores.
    pub const START: Self = Self::after_commit(0);

    /// The position after all steps of `commit`.
    pub const fn after_commit(commit: u64) -> Self {
        Self { commit, steps: 0 }
    }

    pub(crate) fn event_id(self) -> String {
        format!("0.{}.{}", self.commit, self.steps)
    }

    pub(crate) fn from_event_id(id: &str) -> Option<Self> {
        let mut parts = id.split('.').skip(1);
        let commit = parts.next()?.parse().ok()?;
        Some(Self { commit, steps: parts.next().map_or(Ok(0), str::parse).ok()? })
    }
}

impl<'de> Deserialize<'de> for FinalStep {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Fields {
            #[serde(with = "text")]
            agreement: BodyId,
            number: u64,
            ends: bool,
            history_before: Option<String>,
            bytes: Base64<Step>,
        }
        let json = Value::deserialize(from)?;
        let Fields { agreement, number, ends, history_before, bytes } =
            Fields::deserialize(&json).map_err(D::Error::custom)?;
        let history_before =
            history_before.and_then(|text| HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok());
        Ok(Self { agreement, number, ends, step: bytes.0, history_before, json })
    }
}

/// The body id under which nodes list the member of `evidence`. `None` for invalid evidence.
pub fn member_body_id(MemberEvidence { opening, evidence }: &MemberEvidence) -> Option<BodyId> {
    let member = Body::from_bytes(&evidence.body).ok()?;
    Some(opening.bundle_id(&member)?.member(opening.index()))
}

/// A value that JSON contains as its canonical bytes in Base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Base64<T>(pub(crate) T);

impl<T: Encode> Serialize for Base64<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64.encode(&self.0.to_bytes()))
    }
}

impl<'de, T: Decode> Deserialize<'de> for Base64<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let bytes = BASE64.decode(text.as_bytes()).map_err(D::Error::custom)?;
        T::from_bytes(&bytes).map(Self).map_err(D::Error::custom)
    }
}
