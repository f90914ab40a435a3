//! Recovery policies of accounts.

use axum::{Json, extract::State};
use serde::Serialize;
use weft_core::{digest::KeyId, recovery::RecoveryPolicy, time::Time};
use weft_routes::{audiences::LEDGER_OBJECTS, routes};

use super::LedgerState;
use crate::api::{
    context::SharedApi,
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    views::hex,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns the recovery policy of an account. Policies exist from protocol 5 on.
        get "/v1/accounts/{address}/recovery" => recovery_policy, Rule::public(&LEDGER_OBJECTS), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = RecoveryView),
                (status = 400, body = Problem),
                (status = 404, description = "The account has no policy", body = Problem),
            ),
        );
    }
}

/// Recovery policy of an account.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct RecoveryView {
    /// Number of guardians that must approve one key.
    required: u8,
    /// Time from the last required approval to the activation, in ms.
    delay_ms: u64,
    /// Whether the current key can cancel all approvals.
    may_object: bool,
    /// The guardians.
    guardians: Vec<GuardianView>,
    /// Id of the key that has the required approvals.
    #[serde(with = "weft_api::text::optional")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pending_key: Option<KeyId>,
    /// First ledger time at which the pending key can be activated, in ms since the Unix epoch.
    pending_from: Option<u64>,
    /// Last ledger time of the policy, in ms since the Unix epoch; null unless the account has
    /// requested the end.
    ends: Option<u64>,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// The policy, encoded in hexadecimal.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

/// Guardian of an account.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GuardianView {
    /// Address of the guardian.
    address: String,
    /// Id of the key that the guardian approves.
    #[serde(with = "weft_api::text::optional")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    approves: Option<KeyId>,
}

impl RecoveryView {
    fn of(policy: &RecoveryPolicy, ledger: LedgerState<'_>) -> Self {
        let guardians = policy.approvals().map(|(guardian, key)| GuardianView {
            address: guardian.text(ledger.kind),
            approves: key,
        });
        Self {
            required: policy.terms.required(),
            delay_ms: policy.terms.delay().as_millis(),
            may_object: policy.terms.may_object(),
            guardians: guardians.collect(),
            pending_key: policy.pending().map(|pending| pending.key),
            pending_from: policy.pending().map(|pending| pending.from.as_millis()),
            ends: policy.due().map(Time::as_millis),
            bond: policy.bond.to_string(),
            bytes: hex(policy),
            commit: ledger.commit.0,
        }
    }
}

async fn recovery_policy(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Json<RecoveryView>> {
    let account = api.address(&text)?;
    let found = api.read_ledger(move |ledger| {
        Some(RecoveryView::of(&ledger.archive.recovery_policy(&account, ledger.time)?, ledger))
    });
    found.await?.map(Json).ok_or_else(|| {
        Problem::not_found(format!(
            "account {text} has no recovery policy; its key can create one with `weft recovery set`"
        ))
    })
}
