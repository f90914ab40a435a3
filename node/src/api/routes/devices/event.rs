//! JSON representation of the applied changes of devices and Grants.
//!
//! Transfers and Grants can also be effects of the steps of an agreement, without a payload.

use serde::Serialize;
use weft_core::address::NetworkKind;
use weft_core::agreement::{Action, Answer, Effect, Spec, Step};
use weft_core::digest::{BodyId, TxId};
use weft_core::machine::{Archive, Place};
use weft_core::units::CommitIndex;
use weft_storage::Store;

use crate::api::routes::account_history::stored;
use crate::api::routes::agreements::{is_last_step, stored_spec};
use crate::api::views::PayloadView;
use crate::api::views::device::DevicePayload;

/// Applied change of a device or of Grants.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DeviceEvent {
    /// Index of the commit.
    pub(super) commit: u64,
    /// Index of the transaction in the commit. Effects of agreements follow the last transaction.
    pub(crate) leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub(super) time: u64,
    /// Transaction id; zero for the effect of a timer.
    pub(super) id: String,
    /// Body id; zero for the effect of a timer.
    pub(super) body: String,
    /// Address of the issuer; for the effect of an agreement, of its first party.
    pub(crate) issuer: String,
    /// Payload of the body.
    pub(super) content: PayloadView,
}

impl DeviceEvent {
    /// The event of the applied transaction `id`. `None` for other payloads, and after pruning.
    pub(crate) fn stored(
        store: &dyn Store,
        place: Place,
        id: &TxId,
        kind: NetworkKind,
    ) -> Option<Self> {
        let found = stored(store, id).filter(|(_, body)| body.payload.is_device_operation());
        let (body_id, body) = found?;
        Some(Self {
            commit: place.index.0,
            leaf: place.number,
            time: Archive::new(store).record(place.index)?.time.as_millis(),
            id: id.to_string(),
            body: body_id.to_string(),
            issuer: body.issuer.text(kind),
            content: PayloadView::of(&body, kind),
        })
    }

    /// The events of the steps of a commit, numbered from `first` on. The issuer of each event is
    /// the first party of its agreement.
    pub(crate) fn of_steps(
        store: &dyn Store,
        index: CommitIndex,
        first: u32,
        kind: NetworkKind,
    ) -> Vec<Self> {
        let archive = Archive::new(store);
        let mut events = Vec::new();
        for (id, number) in archive.steps_in(index) {
            let Some((_, step)) = archive.steps(&id, number, 1).pop() else { continue };
            let effects = device_effects(archive, &id, number, &step);
            let is_settled = matches!(step.action, Action::ExpiringVote { .. })
                && is_last_step(archive, &id, number);
            let has_events = is_settled || !effects.is_empty();
            let Some(spec) = has_events.then(|| stored_spec(archive, &id)).flatten() else {
                continue;
            };
            let body = step.body.unwrap_or(BodyId::ZERO);
            let is_ordered_here = |tx: &TxId| archive.place(tx).is_some_and(|at| at.index == index);
            let tx = store.attachments(&body).into_iter().find(is_ordered_here);
            let changes = effects.iter().filter_map(|effect| change(effect, &id, &spec, kind));
            let ends = spec.devices.iter().filter(|_| is_settled).map(|pledge| {
                let device = pledge.device.text(kind);
                let summary = format!("end the grants of agreement {id} on device {device}");
                DevicePayload { summary, device: Some(device), grants: Vec::new() }
            });
            events.extend(changes.chain(ends).map(|change| Self {
                commit: index.0,
                leaf: first,
                time: step.time.as_millis(),
                id: tx.unwrap_or(TxId::ZERO).to_string(),
                body: body.to_string(),
                issuer: spec.party(0).map(|party| party.text(kind)).unwrap_or_default(),
                content: PayloadView::AgreementEffect(change),
            }));
        }
        events.iter_mut().zip(first..).for_each(|(event, leaf)| event.leaf = leaf);
        events
    }
}

/// The transfers and Grants that took place in a step.
fn device_effects<'a>(
    archive: Archive<'_>,
    id: &BodyId,
    number: u64,
    step: &'a Step,
) -> Vec<&'a Effect> {
    let effects = match &step.action {
        Action::Run {
            answer: Answer::Proceed { effects, .. } | Answer::End { effects, .. },
            ..
        } => effects.as_slice(),
        Action::Vote { effects, .. } | Action::ExpiringVote { effects, .. }
            if is_last_step(archive, id, number) =>
        {
            effects
        }
        _ => &[],
    };
    let on_device = |one: &&Effect| matches!(one, Effect::Transfer { .. } | Effect::Grant { .. });
    effects.iter().filter(on_device).collect()
}

fn change(effect: &Effect, id: &BodyId, spec: &Spec, kind: NetworkKind) -> Option<DevicePayload> {
    let (operation, device, to) = match effect {
        Effect::Transfer { device, to } => ("transfer".to_owned(), device, to),
        Effect::Grant { device, to, actions, .. } => (format!("grant {actions} on"), device, to),
        _ => return None,
    };
    let device = spec.devices.get(usize::from(*device))?.device.text(kind);
    let to = spec.party(*to)?.text(kind);
    let summary = format!("{operation} device {device} to {to} by agreement {id}");
    Some(DevicePayload { summary, device: Some(device), grants: Vec::new() })
}
