//! `weft org`: the members of an organisation. An organisation is an account that gives Grants
//! `member`.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::{machine_time, pages::try_for_each};
use weft_core::{
    address::Address,
    device::{Actions, Grant, Receiver, Rights, Scope},
    epoch::PROTOCOL_RECOVERY,
    time::Time,
    tx::{GrantIssuance, GrantUpdate, Payload},
};
use weft_sdk::{
    devices::{Ledger, PAGE},
    grants::revoke,
};
use weft_text::{
    format::until_text,
    parse::{parse_expiry, parse_scope},
};

use crate::{
    devices::{
        SignerArgs,
        address_list::{AddressList, find_proof},
    },
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Make an account a member of the organisation of your key, or change the expiry of its role
    Add {
        /// Address or label of the member
        address: String,
        #[command(flatten)]
        terms: MembershipArgs,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Publish a privacy set: unused addresses that can join by themselves
    AddSet {
        /// CSV file with up to 65,536 lines, each beginning with an unused address
        file: PathBuf,
        /// New CSV file with each address and its proof, for `weft org join`
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        terms: MembershipArgs,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Join a privacy set; must be the first transaction of your key
    Join {
        /// File of `weft org add-set`, or its line for your address
        proof: PathBuf,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// List the members with their roles
    List {
        /// Address or label of the organisation [default: the account of the key]
        organisation: Option<String>,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// End all roles of a member
    Remove {
        /// Address or label of the member
        address: String,
        #[command(flatten)]
        signer: SignerArgs,
    },
}

#[derive(Debug, clap::Args)]
struct MembershipArgs {
    /// Role of the member, such as installer [default: its only role so far, or member]
    #[arg(long, value_parser = parse_scope)]
    role: Option<Scope>,
    /// Expiry: a span from now (90d), or a date or time in UTC [default: that of the role so far,
    /// or until removed]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::Add { address, terms, signer } => add(&address, terms, &signer, output).await,
        Action::AddSet { file, out, terms, signer } => {
            let mut session = signer.open(None, output).await?;
            session.ledger.require("privacy sets", PROTOCOL_RECOVERY)?;
            let file = &file;
            let out = &out;
            let actions = Actions::MEMBER;
            let scope = terms.role.map_or_else(default_role, Ok)?;
            let set = AddressList { file, out, actions, scope, expiry: terms.until };
            set.publish("privacy set", &mut session, output).await
        }
        Action::Join { proof, signer } => join(&proof, &signer, output).await,
        Action::List { organisation, signer } => {
            let ledger = signer.read(None, output).await?;
            let named = organisation.map(|text| ledger.address(&text));
            list(&ledger, named.transpose()?.map_or_else(|| signer.address(), Ok)?, output).await
        }
        Action::Remove { address, signer } => remove(&address, &signer, output).await,
    }
}

fn default_role() -> Result<Scope, Failure> {
    Scope::parse("member").map_err(Failure::usage)
}

/// A repeat changes the present Grant of the role. A second one would outlast its expiry.
async fn add(
    address: &str,
    terms: MembershipArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let mut session = signer.open(None, output).await?;
    let ledger = &session.ledger;
    let member = ledger.account_ref(address).await?;
    let mut present = memberships(ledger, session.account.address(), member.address).await?;
    present.retain(|grant| {
        grant.member() == Some(member) && grant.expiry.is_none_or(|end| end > machine_time())
    });
    let role = match (terms.role, present.as_slice()) {
        (Some(role), _) => role,
        (None, [only]) => only.rights.scope.clone(),
        (None, _) => default_role()?,
    };
    present.retain(|grant| grant.rights.scope == role);
    present.sort_by_key(|grant| grant.id);
    let longest = present.iter().map(|grant| grant.expiry).collect::<Option<Vec<_>>>();
    let expiry = terms.until.or(longest.and_then(|ends| ends.into_iter().max()));
    let text = format!("{} as {role}, {}", ledger.named(&member.address), until_text(expiry));
    let applied = if present.is_empty() {
        let rights = Rights::new(Receiver::Account(member), Actions::MEMBER, role);
        session.issue(rights, expiry).await?
    } else {
        let grants = present.iter().map(|grant| grant.id).collect();
        session.apply(Payload::GrantUpdate(GrantUpdate::SetExpiry(grants, expiry))).await?
    };
    let grant = present.first().map_or(applied.body, |grant| grant.id);
    let fields =
        [("member", member.address.text(session.ledger.kind)), ("grant", grant.to_string())];
    output.applied(&applied, "added", &text, &fields)
}

/// The Grants by which `organisation` has made `account` a member, also the expired ones.
async fn memberships(
    ledger: &Ledger,
    organisation: Address,
    account: Address,
) -> Result<Vec<Grant>, Failure> {
    let mut grants = Vec::new();
    let address = &account.text(ledger.kind);
    let fetch =
        async |after: Option<String>| ledger.node.grants_to(address, after.as_deref(), PAGE).await;
    try_for_each::<_, _, Failure>(fetch, |info| {
        let grant = info.decoded();
        if grant.member().is_some() && grant.giver == organisation {
            grants.push(grant.clone());
        }
        Ok(())
    })
    .await?;
    Ok(grants)
}

/// Checks the proof before the body is sent, because a failed body can use up sequence 0.
async fn join(file: &Path, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut session = signer.open(None, output).await?;
    let ledger = &session.ledger;
    let own = session.account.address();
    ledger.require("privacy sets", PROTOCOL_RECOVERY)?;
    let proof = find_proof(file, &own.text(ledger.kind))?;
    let set = ledger.node.grant(proof.grant).await?;
    let Grant { giver, rights, expiry, .. } = set.decoded();
    if !rights.is_privacy_set() || !proof.proves(&own, &rights.receiver) {
        let cause = format!("the proof in {} shows no privacy set with this key", file.display());
        return Err(Failure::usage(cause).next("ask the organisation for the line of this address"));
    }
    if !session.poster.next_sequence().await.registers() {
        let cause = "this key has posted before, but only a first transaction can join a set";
        let next = "create a key with `weft key new FILE`, and send its address for the next set";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    let text = format!("{} as {}, {}", ledger.named(giver), rights.scope, until_text(*expiry));
    let organisation = giver.text(ledger.kind);
    let applied = session.apply(Payload::GrantIssuance(Box::new(GrantIssuance::Join(proof))));
    let applied = applied.await?;
    let fields = [("organisation", organisation), ("grant", applied.body.to_string())];
    output.applied(&applied, "joined", &text, &fields)
}

async fn list(ledger: &Ledger, organisation: Address, output: Output) -> Result<(), Failure> {
    let address = &organisation.text(ledger.kind);
    let mut count = 0;
    let mut list = List::new(["MEMBER", "ROLE", "VALID"], output);
    let fetch =
        async |after: Option<String>| ledger.node.grants_by(address, after.as_deref(), PAGE).await;
    try_for_each::<_, _, Failure>(fetch, |info| {
        let grant @ Grant { id, rights, expiry, .. } = info.decoded();
        let Some(member) = grant.member().filter(|_| !info.void) else { return Ok(()) };
        let member = member.address;
        count += 1;
        let value = json!({
            "member": member.text(ledger.kind), "role": rights.scope.as_str(),
            "expiry": expiry.map(Time::as_millis), "grant": id.to_string(),
        });
        list.add(&value, || [ledger.named(&member), rights.scope.to_string(), until_text(*expiry)])
    })
    .await?;
    list.finish()?;
    if count == 0 {
        ledger.notes.note(&format!("{address} has no members; add one with `weft org add`"));
    }
    Ok(())
}

async fn remove(address: &str, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut session = signer.open(None, output).await?;
    let ledger = &session.ledger;
    let organisation = session.account.address();
    let leaving = ledger.account(address).await?;
    let present = memberships(ledger, organisation, leaving).await?;
    let grants = BTreeSet::from_iter(present.iter().map(|grant| grant.id));
    if grants.is_empty() {
        let address = leaving.text(ledger.kind);
        let cause = format!("{address} is not a member of {}", ledger.named(&organisation));
        return Err(Failure::new(Exit::NotFound, cause).next("check --key and `weft org list`"));
    }
    revoke(&mut session, grants, |applied, id| output.revoked(applied, id)).await
}
