//! `weft recovery approve`, `withdraw`, `object` and `activate`: the steps of a recovery.
//!
//! Invariant: the file that links the new key to its account is on disk before the key is sent.

use std::path::Path;

use weft_client::host::machine_time;
use weft_core::{
    address::Address,
    digest::KeyId,
    keys::Sign as _,
    tx::{KeyRotate, Payload, RecoveryApproval, RecoveryStep},
};
use weft_sdk::{
    account::Account,
    devices::Session,
    session::key_check::{OwnAccount, is_in_force},
    text::minute,
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
};

pub(super) async fn approve(
    account: &str,
    key: Option<KeyId>,
    is_yes: bool,
    mut session: Session,
    output: Output,
) -> Result<(), Failure> {
    let account = session.ledger.address(account)?;
    let own = session.account.address();
    let name = session.ledger.named(&account);
    let before = super::recovery_policy(&session.ledger, &account).await?;
    let mut after = before.clone();
    let now = machine_time().max(session.ledger.time);
    if !after.set_approval(&own, key, now) {
        let cause = format!("{} is no guardian of {name}", session.ledger.named(&own));
        return Err(Failure::new(Exit::Refused, cause).next("check --key and `weft recovery show`"));
    }
    if let Some(end) = after.due().filter(|end| before.due().is_some_and(|due| *end < due)) {
        let when = if end < now { "at once".to_owned() } else { format!("at {}", minute(end)) };
        let warning = format!(
            "warning: the present key of {name} has asked to end the recovery policy, and only the \
             approved key keeps it alive; after this step, the policy ends {when}, and nobody can \
             recover the account from then on"
        );
        output.require_consent(is_yes, &warning, "Give up the approved key?")?;
    }
    let applied = session.apply(payload(account, RecoveryStep::Approve(key))).await?;
    let fields = [("account", account.text(session.ledger.kind))];
    let Some(key) = key else {
        return output.applied(&applied, "withdrawn", &format!("the approval for {name}"), &fields);
    };
    let policy = super::recovery_policy(&session.ledger, &account).await?;
    let count = policy.approvals().filter(|(_, approved)| *approved == Some(key)).count();
    let pending = policy.pending().filter(|pending| pending.key == key);
    let from = pending.map_or(String::new(), |one| format!(", valid from {}", minute(one.from)));
    let text = format!("a key for {name}: {count} of {} approvals{from}", policy.terms.required());
    output.applied(&applied, "approved", &text, &fields)
}

pub(super) async fn object(mut session: Session, output: Output) -> Result<(), Failure> {
    let own = session.account.address();
    if !super::recovery_policy(&session.ledger, &own).await?.terms.may_object() {
        let cause = "the recovery policy of this account allows no objection";
        let next = "ask the guardians to run `weft recovery withdraw`";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    let applied = session.apply(payload(own, RecoveryStep::Object)).await?;
    output.applied(
        &applied,
        "cancelled",
        "all approvals",
        &[("account", own.text(session.ledger.kind))],
    )
}

pub(super) async fn activate(
    account: &str,
    file: &Path,
    mut session: Session,
    output: Output,
) -> Result<(), Failure> {
    let ledger = &session.ledger;
    let account = ledger.address(account)?;
    let next = Account::with_next_key(account, file, ledger.notes)?;
    let key = next.key().public_key().id();
    let issuer = session.account.address();
    let refused = |cause: String, next: &str| Err(Failure::new(Exit::Refused, cause).next(next));
    if is_in_force(&next, &ledger.node, ledger.kind).await? {
        next.keep_address(file, ledger.kind)?;
        return output.key_in_force(&next, ledger.kind);
    }
    let policy = super::recovery_policy(ledger, &account).await?;
    let Some(pending) = policy.pending().filter(|pending| pending.key == key) else {
        let cause = format!("key {key} lacks the required approvals");
        return refused(cause, "ask the guardians to run `weft recovery approve`");
    };
    if machine_time().max(ledger.time) < pending.from {
        return refused(format!("the delay lasts until {}", minute(pending.from)), "retry then");
    }
    if key == session.account.key().public_key().id() {
        let next = "omit --key, or pass the key of any other account";
        return refused("the new key cannot post its own activation".to_owned(), next);
    }
    // Anybody can open that account by a payment, so it must not block the approved key.
    if let Some(own) = OwnAccount::find(&next, &ledger.node, ledger.kind).await? {
        output.note(&own.note());
    }
    next.keep_address(file, ledger.kind)?;
    let network = session.poster.network();
    let sealed = session.seal(|sequence| {
        let rotation = KeyRotate::new(network, &issuer, sequence, next.key())?;
        Ok(payload(account, RecoveryStep::Activate(rotation)))
    });
    let sealed = sealed.await?;
    let sent = session.send(&sealed).await;
    let ledger = &session.ledger;
    if sent.is_err() && is_in_force(&next, &ledger.node, ledger.kind).await.unwrap_or(false) {
        return output.key_in_force(&next, ledger.kind);
    }
    let applied = sent?;
    let text = format!("{} signs for {}", file.display(), ledger.named(&account));
    let fields = [("account", account.text(ledger.kind)), ("key", key.to_string())];
    output.applied(&applied, "recovered", &text, &fields)
}

fn payload(account: Address, step: RecoveryStep) -> Payload {
    Payload::RecoveryApproval(Box::new(RecoveryApproval { account, step }))
}
