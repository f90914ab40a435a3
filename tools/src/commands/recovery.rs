//! `weft recovery`: the guardians of an account, and the replacement of its lost key.
//!
//! The ledger has one outcome for all refused steps. So each command checks the policy first, and
//! names the cause.
//!
//! Invariant: the file that links the new key to its account is on disk before the key is sent.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::{machine_time, time_text};
use weft_core::{
    address::Address,
    digest::KeyId,
    epoch::PROTOCOL_RECOVERY,
    keys::Sign as _,
    recovery::{RecoveryPolicy, RecoveryTerms},
    time::{Span, Time},
    tx::{KeyRotate, Payload, RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep},
};
use weft_sdk::{
    account::Account,
    devices::{Ledger, Session},
    session::key_check::{OwnAccount, is_in_force},
};
use weft_text::format::{exact_span, minute, until_text};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Name of the feature in the error about an earlier protocol.
const FEATURE: &str = "recovery policies";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Name the guardians of your account; the same terms again cancel an end of the policy
    Set(SetArgs),
    /// Show guardians, approvals and the pending key of an account
    Show {
        /// Address or label of the account [default: the account of the key]
        account: Option<String>,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// End the policy of your account after its delay
    End(SignerArgs),
    /// As a guardian, approve a new key for an account
    Approve {
        /// Address or label of the account
        account: String,
        /// Id of the new key, as `weft key show` prints it; confirm the id with the account holder
        new_key: KeyId,
        /// Do not ask before a step that ends the policy earlier
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// As a guardian, withdraw your approval
    Withdraw {
        /// Address or label of the account
        account: String,
        /// Do not ask before a step that ends the policy earlier
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Cancel all approvals for your account
    Object(SignerArgs),
    /// Make the approved key the key of an account, after the delay; any account can post this
    Activate {
        /// Address or label of the account
        account: String,
        /// Key file with the new key. Later commands need FILE and FILE.account
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
        #[command(flatten)]
        signer: SignerArgs,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let open = async |signer: &SignerArgs| {
        let session = signer.open(None, output).await?;
        session.ledger.require(FEATURE, PROTOCOL_RECOVERY)?;
        Ok::<_, Failure>(session)
    };
    match args.action {
        Action::Set(args) => set(&args, open(&args.signer).await?, output).await,
        Action::Show { account, signer } => {
            let ledger = signer.read(None, output).await?;
            ledger.require(FEATURE, PROTOCOL_RECOVERY)?;
            let named = account.map(|text| ledger.address(&text));
            let account = named.transpose()?.map_or_else(|| signer.address(), Ok)?;
            show(&recovery_policy(&ledger, &account).await?, &ledger, output)
        }
        Action::End(signer) => end(open(&signer).await?, output).await,
        Action::Approve { account, new_key, yes, signer } => {
            approve(&account, Some(new_key), yes, open(&signer).await?, output).await
        }
        Action::Withdraw { account, yes, signer } => {
            approve(&account, None, yes, open(&signer).await?, output).await
        }
        Action::Object(signer) => object(open(&signer).await?, output).await,
        Action::Activate { account, to, signer } => {
            activate(&account, &to, open(&signer).await?, output).await
        }
    }
}

async fn recovery_policy(ledger: &Ledger, account: &Address) -> Result<RecoveryPolicy, Failure> {
    Ok(ledger.node.recovery_policy(&account.text(ledger.kind)).await?)
}

#[derive(Debug, clap::Args)]
struct SetArgs {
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
    signer: SignerArgs,
}

fn parse_delay(text: &str) -> Result<Span, &'static str> {
    let allowed = RecoveryTerms::DELAY_MIN..=RecoveryTerms::DELAY_MAX;
    let delay = time_text::parse_span(text.trim()).filter(|delay| allowed.contains(delay));
    delay.ok_or("expected a span from 1h to 30d")
}

async fn set(args: &SetArgs, mut session: Session, output: Output) -> Result<(), Failure> {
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
    if recovery_policy(ledger, &own).await.is_ok_and(|current| current.terms != terms) {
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

async fn end(mut session: Session, output: Output) -> Result<(), Failure> {
    let own = session.account.address();
    recovery_policy(&session.ledger, &own).await?;
    let applied = session.apply(Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End)).await?;
    let due = recovery_policy(&session.ledger, &own).await?.due();
    let text = format!("the policy lasts {}", until_text(due));
    output.applied(&applied, "ending", &text, &[("account", own.text(session.ledger.kind))])
}

/// Prints a policy. The JSON has the names of the node API.
fn show(policy: &RecoveryPolicy, ledger: &Ledger, output: Output) -> Result<(), Failure> {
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
    let delay = exact_span(terms.delay().as_millis());
    let objection = if terms.may_object() { "can" } else { "cannot" };
    format!(
        "{} of {count} guardians, delay {delay}, the current key {objection} object",
        terms.required()
    )
}

async fn approve(
    account: &str,
    key: Option<KeyId>,
    is_yes: bool,
    mut session: Session,
    output: Output,
) -> Result<(), Failure> {
    let account = session.ledger.address(account)?;
    let own = session.account.address();
    let name = session.ledger.named(&account);
    let before = recovery_policy(&session.ledger, &account).await?;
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
    let policy = recovery_policy(&session.ledger, &account).await?;
    let count = policy.approvals().filter(|(_, approved)| *approved == Some(key)).count();
    let pending = policy.pending().filter(|pending| pending.key == key);
    let from = pending.map_or(String::new(), |one| format!(", valid from {}", minute(one.from)));
    let text = format!("a key for {name}: {count} of {} approvals{from}", policy.terms.required());
    output.applied(&applied, "approved", &text, &fields)
}

async fn object(mut session: Session, output: Output) -> Result<(), Failure> {
    let own = session.account.address();
    if !recovery_policy(&session.ledger, &own).await?.terms.may_object() {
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

async fn activate(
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
        return output.key_in_force(&account.text(ledger.kind), key);
    }
    let policy = recovery_policy(ledger, &account).await?;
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
        return output.key_in_force(&account.text(ledger.kind), key);
    }
    let applied = sent?;
    let text = format!("{} signs for {}", file.display(), ledger.named(&account));
    let fields = [("account", account.text(ledger.kind)), ("key", key.to_string())];
    output.applied(&applied, "recovered", &text, &fields)
}

fn payload(account: Address, step: RecoveryStep) -> Payload {
    Payload::RecoveryApproval(Box::new(RecoveryApproval { account, step }))
}
