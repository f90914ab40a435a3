//! JSON representation of the payloads of devices, Grants and recovery policies.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    tx::{Body, GrantIssuance, Payload},
};

/// Change of a device or of Grants.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DevicePayload {
    /// The change in one line, for people.
    pub(crate) summary: String,
    /// Address of the changed device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) device: Option<String>,
    /// Ids of the created or changed Grants.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) grants: Vec<String>,
}

impl DevicePayload {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        let grants = match &body.payload {
            Payload::GrantRequest(_) => vec![body.id()],
            Payload::GrantIssuance(issuance) => match **issuance {
                GrantIssuance::Approval { request, .. } => vec![request],
                _ => vec![body.id()],
            },
            Payload::GrantUpdate(update) => update.grants().to_vec(),
            _ => Vec::new(),
        };
        Self {
            summary: body.payload.describe_device_operation(kind).unwrap_or_default(),
            device: body.payload.device().map(|device| device.text(kind)),
            grants: grants.iter().map(ToString::to_string).collect(),
        }
    }
}

/// Change of a recovery policy.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RecoveryPayload {
    /// The change in one line, for people.
    summary: String,
    /// Address of the account of the policy.
    account: String,
}

impl RecoveryPayload {
    pub(crate) fn of(body: &Body, kind: NetworkKind) -> Self {
        let account = match &body.payload {
            Payload::RecoveryApproval(approval) => approval.account,
            _ => body.issuer,
        };
        let summary = body.payload.describe_recovery(kind).unwrap_or_default();
        Self { summary, account: account.text(kind) }
    }
}
