//! Reports without enough fuel: sends them again with the maximum, and then as plain readings.
//!
//! Invariant: one write replaces the failed body, whose sequence is used, by the next one. So a
//! crash neither loses the readings nor begins the steps again.

use std::sync::Arc;

use tokio::task::spawn_blocking;
use weft_core::{
    agreement::FUEL_MAX,
    tx::{AgreementCall, CallInput, Payload},
};

use super::{DeliveryPipeline, InFlightBody, seal::SealFailure};

/// Outcome of a report whose module ran out of fuel, from protocol 8 on.
pub(super) const MODULE_FAILED: &str = "module_failed";

impl DeliveryPipeline {
    /// Returns the body that replaces a `failed` report. Requeues the messages after an error.
    pub(super) async fn replace_report(
        self: &Arc<Self>,
        failed: &InFlightBody,
    ) -> Option<InFlightBody> {
        self.sender.metrics.finalized(false);
        let Some(payload) = next_payload(&failed.sealed.body.payload) else {
            self.requeue(failed).await;
            return None;
        };
        let pipeline = self.clone();
        let old = failed.id;
        let time = failed.sealed.body.time;
        let entries = failed.outgoing.entries.clone();
        let replace = move || {
            let body = pipeline.sign_messages(payload, time, entries, None)?;
            let mut writes = pipeline.sender.store.write_batch();
            writes.requeue(old);
            writes.mark_in_flight(body.id, &body.outgoing);
            if let Some(device) = body.outgoing.flow() {
                pipeline.charge(device, pipeline.tries(&body), &mut writes)?;
            }
            writes.commit(body.outgoing.sequence)?;
            Ok::<_, SealFailure>(body)
        };
        match spawn_blocking(replace).await.ok()? {
            Ok(body) => Some(body),
            Err(error) => {
                tracing::error!(%error, "cannot seal a report again; requeueing its messages");
                self.requeue(failed).await;
                None
            }
        }
    }
}

/// Returns the next attempt after the report `failed`, and logs that attempt.
fn next_payload(failed: &Payload) -> Option<Payload> {
    let Payload::AgreementCall(call) = failed else { return None };
    let AgreementCall { agreement, fuel, input: input @ CallInput::Reading(data) } = &**call else {
        return None;
    };
    let stream = data.stream.as_str();
    if *fuel >= FUEL_MAX {
        tracing::warn!(
            %agreement,
            stream,
            "a module needs more than the maximum fuel: its report is stored as a plain reading, \
             and does not count for the agreement; check the module"
        );
        return Some(Payload::Data(data.clone()));
    }
    tracing::warn!(
        %agreement,
        stream,
        fuel,
        "a module ran out of fuel: its report is sent again with the maximum; avoid the repeat \
         with `weft device report --fuel`"
    );
    let call = AgreementCall { agreement: *agreement, fuel: FUEL_MAX, input: input.clone() };
    Some(Payload::AgreementCall(call.into()))
}
