//! JSON representation of agreement payloads. A reading for an agreement is shown as a reading.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    digest::ModuleId,
    tx::{Body, Payload},
};

/// Operation on a module or an agreement.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct AgreementPayload {
    /// The operation in one line, for people.
    summary: String,
    /// Id of the agreement.
    #[serde(skip_serializing_if = "Option::is_none")]
    agreement: Option<String>,
    /// Id of the published or proposed module.
    #[serde(skip_serializing_if = "Option::is_none")]
    module: Option<String>,
    /// Declared fuel.
    fuel: u32,
}

impl AgreementPayload {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        let (agreement, module) = match &body.payload {
            Payload::ModulePublication(module) => (None, Some(ModuleId::of(&module.code))),
            Payload::AgreementProposal(proposal) => (Some(body.id()), Some(proposal.spec.module)),
            Payload::AgreementCall(call) => (Some(call.agreement), None),
            Payload::AgreementSettlement(vote) => (Some(vote.agreement), None),
            Payload::AgreementVote(vote) => (Some(vote.settlement.agreement), None),
            Payload::AgreementTopUp(more) => (Some(more.agreement), None),
            _ => (None, None),
        };
        Self {
            summary: body.payload.describe_agreement(kind).unwrap_or_default(),
            agreement: agreement.map(|id| id.to_string()),
            module: module.map(|id| id.to_string()),
            fuel: body.payload.fuel(),
        }
    }
}
