//! `weft recovery set`, `show` and `end`: the recovery policy of an account.

use std::collections::BTreeSet;

use serde_json::json;
use weft_client::host::time_text;
use weft_core::{
    address::Address,
    recovery::{RecoveryPolicy, RecoveryTerms},
    time::{Span, Time},
    tx::{Payload, RecoveryPolicyUpdate},
};
use weft_sdk::{
    devices::{Ledger, Session},
    text::minute,
};

use crate::{
    devices::{SignerArgs, view::until},
    failure::{Exit, Failure},
    output::Output,
    time,
};

#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    /// Up to 16 addresses or labels
    #[arg(required = true, value_delimiter = ',')]
    guardians: Vec<String>,
    /// Guardians that must approve one key [default: more than half]
    #[arg(long, value_name = "COUNT")]
    required: Option<u8>,
    /// Time from the approvals to the new key, and from `weft recovery end` to the end: 1h to 30d
    #[arg(long, value_name = "SPAN", default_value = "3d", value_parser = parse_delay)]
    delay: Span,
    /// Do not let the current key cancel a recovery. Then guardians can also replace a stolen key,
    /// and you cannot stop dishonest guardians
    #[arg(long)]
    no_objection: bool,
    #[command(flatten)]
    pub(super) signer: SignerArgs,
}

fn parse_delay(text: &str) -> Result<Span, &'static str> {
    let allowed = RecoveryTerms::DELAY_MIN..=RecoveryTerms::DELAY_MAX;
    let delay = time_text::parse_span(text.trim()).filter(|delay| allowed.contains(delay));
    delay.ok_or("expected a span from 1h to 30d")
}

pub(super) async fn set(
    args: &SetArgs,
    mut session: Session,
    output: Output,
) -> Result<(), Failure> {
    let ledger = &session.ledger;
    let own = session.account.address();
    let terms = terms(args, own, ledger)?;
    for account in terms.guardians().iter().chain([&own]) {
        if ledger.account_ref(&account.text(ledger.kind)).await?.generation > 0 {
            let cause = format!("{} is a claimed device", ledger.named(account));
            let next = "name other guardians; an owner replaces a key with `weft device key`";
            return Err(Failure::new(Exit::Refused, cause).next(next));
        }
    }
    if super::recovery_policy(ledger, &own).await.is_ok_and(|current| current.terms != terms) {
        let cause = "this account has a recovery policy with other terms";
        let next = "run `weft recovery end`, and set the new policy after the delay";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    let text = describe(&terms);
    let account = own.text(ledger.kind);
    let applied = session.apply(Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(terms)));
    output.applied(&applied.await?, "set", &text, &[("account", account)])
}

fn terms(args: &SetArgs, own: Address, ledger: &Ledger) -> Result<RecoveryTerms, Failure> {
    let mut guardians = BTreeSet::new();
    for name in &args.guardians {
        let guardian = ledger.address(name)?;
        if guardian == own || !guardians.insert(guardian) {
            let cause = format!("guardian {name:?} is your own account, or is listed twice");
            return Err(Failure::usage(cause).next("list each of the other accounts once"));
        }
    }
    let majority = u8::try_from(guardians.len() / 2 + 1).unwrap_or(u8::MAX);
    let guardians = Vec::from_iter(guardians);
    let required = args.required.unwrap_or(majority);
    RecoveryTerms::new(guardians, required, args.delay, !args.no_objection).map_err(|error| {
        Failure::usage(format!("invalid policy: {error}")).next("see `weft recovery set --help`")
    })
}

pub(super) async fn end(mut session: Session, output: Output) -> Result<(), Failure> {
    let own = session.account.address();
    super::recovery_policy(&session.ledger, &own).await?;
    let applied = session.apply(Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End)).await?;
    let due = super::recovery_policy(&session.ledger, &own).await?.due();
    let text = format!("the policy lasts {}", until(due));
    output.applied(&applied, "ending", &text, &[("account", own.text(session.ledger.kind))])
}

/// Prints a policy. The JSON has the names of the node API.
pub(super) fn show(
    policy: &RecoveryPolicy,
    ledger: &Ledger,
    output: Output,
) -> Result<(), Failure> {
    let terms = &policy.terms;
    let pending = policy.pending();
    let guardians = policy.approvals().map(|(guardian, key)| {
        json!({ "address": guardian.text(ledger.kind), "approves": key.map(|key| key.to_string()) })
    });
    let value = json!({
        "account": policy.account.text(ledger.kind), "required": terms.required(),
        "delay_ms": terms.delay().as_millis(), "may_object": terms.may_object(),
        "guardians": Vec::from_iter(guardians),
        "pending_key": pending.map(|one| one.key.to_string()),
        "pending_from": pending.map(|one| one.from.as_millis()),
        "ends": policy.due().map(Time::as_millis), "bond": policy.bond.to_string(),
    });
    output.show(&value, || {
        let account = ledger.named(&policy.account);
        let mut lines = vec![format!("account    {account}\npolicy     {}", describe(terms))];
        lines.extend(policy.approvals().map(|(guardian, key)| {
            let approval = key.map_or(String::new(), |key| format!(" approves {key}"));
            format!("guardian   {}{approval}", ledger.named(&guardian))
        }));
        lines.extend(
            pending.map(|one| format!("pending    {}, from {}", one.key, minute(one.from))),
        );
        lines.extend(policy.due().map(|due| format!("ends       {}", minute(due))));
        lines.join("\n")
    })
}

fn describe(terms: &RecoveryTerms) -> String {
    let count = terms.guardians().len();
    let delay = time::span(terms.delay().as_millis());
    let objection = if terms.may_object() { "can" } else { "cannot" };
    format!(
        "{} of {count} guardians, delay {delay}, the current key {objection} object",
        terms.required()
    )
}
