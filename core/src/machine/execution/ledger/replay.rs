//! Rules against replay that the gaps of an account cannot give: after a restart of its sequences,
//! and for refused registrations of outsiders.
//!
//! Invariant: from protocol 8 on, a refused body of an outsider leaves nothing for good.

use super::{
    Executed, Moment, account, devices, market::ObjectChange, object, plan::Effect, recent_record,
};
use crate::{
    epoch::NetworkConfig,
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    replay::SequenceRestart,
    time::{Span, Time},
    tx::{Body, CommitRef, GrantIssuance, Payload},
};

/// Age from which a network for members refuses a registration that is more than a reading.
const REGISTRATION_LIFETIME: Span = Span::from_secs(7 * 24 * 3_600);

/// Time for which the ledger remembers a refused registration: until that body is too old, also if
/// the clock of its issuer was a day ahead.
const REFUSAL_LIFETIME: Span = Span::from_secs(8 * 24 * 3_600);

/// Whether the body of an issuer that is no member uses its sequence.
pub(super) fn is_refusal_final(body: &Body, config: &NetworkConfig, tables: &Tables<'_>) -> bool {
    let rules = config.rules();
    let opens_account = !rules.outsiders_leave_nothing && !is_harmless(body);
    rules.final_refusals && (opens_account || account(&body.issuer, tables).is_some())
}

/// Whether a refused registration may take effect later. A late reading or join harms nobody, and a
/// join needs sequence 0.
fn is_harmless(body: &Body) -> bool {
    match &body.payload {
        Payload::GrantIssuance(issuance) => matches!(**issuance, GrantIssuance::Join(_)),
        other => matches!(other, Payload::Data(_) | Payload::Bundle(_)),
    }
}

/// The effect of the outcome `not_member`, which opens no account.
pub(super) fn remember_refusal(
    tx: Executed<'_>,
    now: Time,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Effect {
    let key = ObjectKey::refused_body(&tx.body_id);
    let mut effect = Effect::default();
    if config.rules().outsiders_leave_nothing && !is_harmless(tx.body) {
        let after = Some(Object::RefusedBody { id: tx.body_id, until: now + REFUSAL_LIFETIME });
        effect.objects.push(ObjectChange { key, before: object(&key, tables), after });
    }
    effect
}

/// Refuses a body with an unused sequence, if the body can have had an outcome before.
pub(super) fn check(
    Executed { body, body_id, .. }: Executed<'_>,
    Moment { index, time: now }: Moment,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Result<(), Outcome> {
    let rules = config.rules();
    if rules.outsiders_leave_nothing && body.sequence.registers() && !is_harmless(body) {
        let is_old = body.time != Time::ZERO && body.time + REGISTRATION_LIFETIME <= now;
        let is_refused = matches!(
            object(&ObjectKey::refused_body(&body_id), tables),
            Some(Object::RefusedBody { until, .. }) if now <= until
        );
        if is_refused || (is_old && config.members.is_some()) {
            return Err(Outcome::Expired);
        }
    }
    let is_true = |beacon: &CommitRef| {
        recent_record(beacon.index, index, config, tables)
            .is_some_and(|one| one.reference() == *beacon)
    };
    if rules.sequence_restarts
        && body.sequence >= SequenceRestart::FLOOR_MIN
        && let Some(Object::SequenceRestart(restart)) =
            object(&ObjectKey::sequence_restart(&body.issuer), tables)
        && !restart.admits(body, is_true)
    {
        return Err(Outcome::SeqUsed);
    }
    Ok(())
}

/// Restarts the sequences of each account whose key changes, if they lie above the ledger time.
pub(super) fn restart_sequences(effect: &mut Effect, at: Moment, tables: &Tables<'_>) {
    let next_max = SequenceRestart::next_max(at.time);
    for (address, change) in &mut effect.accounts {
        let next = change.after.next();
        if next <= next_max || change.key == change.after.rotated_key() {
            continue;
        }
        change.after.restart(next_max);
        let key = ObjectKey::sequence_restart(address);
        let before = object(&key, tables);
        let earlier = match &before {
            Some(Object::SequenceRestart(earlier)) => Some(earlier.clone()),
            _ => None,
        };
        // The account of a disabled device has no key.
        let disabled = devices::device(address, tables).and_then(|device| device.key);
        let keys = disabled.into_iter().chain(change.key);
        let after = SequenceRestart::after(earlier, next, (at.index, at.time), keys);
        effect.objects.push(ObjectChange {
            key,
            before,
            after: Some(Object::SequenceRestart(after)),
        });
    }
}
