//! JSON representation of the applied changes of devices and Grants.
//!
//! Transfers and Grants can also be effects of the steps of an agreement, without a payload.

use weft_api::devices::{DeviceChange, DeviceEvent};
use weft_api::payloads::DevicePayload;
use weft_core::address::NetworkKind;
use weft_core::agreement::{Action, Answer, Effect, Spec, Step};
use weft_core::digest::{BodyId, TxId};
use weft_core::machine::{Archive, Place};
use weft_core::tx::Payload;
use weft_core::units::CommitIndex;
use weft_storage::Store;

use crate::api::routes::account_history::stored;
use crate::api::routes::agreements::{is_last_step, stored_spec};
use crate::api::views::describe_device_change;

/// The event of the applied transaction `id`. `None` for other payloads, and after pruning.
pub(crate) fn posted_event(
    store: &dyn Store,
    place: Place,
    id: &TxId,
    kind: NetworkKind,
) -> Option<DeviceEvent> {
    let (body_id, body) = stored(store, id)?;
    let name = match body.payload {
        Payload::DeviceClaim(_) => "device_claim",
        Payload::DeviceUpdate(_) => "device_update",
        Payload::DevicePurchase(_) => "device_purchase",
        Payload::GrantRequest(_) => "grant_request",
        Payload::GrantIssuance(_) => "grant_issuance",
        Payload::GrantUpdate(_) => "grant_update",
        _ => return None,
    };
    let payload = describe_device_change(&body, kind);
    Some(DeviceEvent {
        commit: place.index.0,
        leaf: place.number,
        time: Archive::new(store).record(place.index)?.time.as_millis(),
        id: *id,
        body: body_id,
        issuer: body.issuer.text(kind),
        content: DeviceChange { kind: name.to_owned(), payload },
    })
}

/// The events of the steps of a commit, numbered from `first` on. The issuer of each event is
/// the first party of its agreement.
pub(crate) fn effect_events(
    store: &dyn Store,
    index: CommitIndex,
    first: u32,
    kind: NetworkKind,
) -> Vec<DeviceEvent> {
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
        events.extend(changes.chain(ends).map(|payload| DeviceEvent {
            commit: index.0,
            leaf: first,
            time: step.time.as_millis(),
            id: tx.unwrap_or(TxId::ZERO),
            body,
            issuer: spec.party(0).map(|party| party.text(kind)).unwrap_or_default(),
            content: DeviceChange { kind: "agreement_effect".to_owned(), payload },
        }));
    }
    events.iter_mut().zip(first..).for_each(|(event, leaf)| event.leaf = leaf);
    events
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
