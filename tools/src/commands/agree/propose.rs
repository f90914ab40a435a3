//! `weft agree new`: proposes an agreement, after it publishes a module that the ledger lacks.
//!
//! Invariant: the command posts nothing unless the agreement starts on this machine.

use weft_core::{
    agreement::{Agreement, Member, Source, Status},
    digest::BodyId,
    time::{Span, Time},
    tx::{AgreementProposal, Payload, StreamName},
};

use super::{
    draft::{Accounts, Draft},
    publish::publish,
    session::{NetworkClock, connect, fetch, show_applied},
    terms::{TermsArgs, parse_time},
};
use crate::{
    agreements::{rules::Rules, view::Overview},
    devices::{Applied, Ledger, Session, SignerArgs},
    failure::{Exit, Failure},
    output::Output,
};

/// Time for which a module must stay before a proposal, which then extends that time.
const MODULE_TIME: Span = Span::from_secs(3_600);

#[derive(Debug, clap::Args)]
#[command(subcommand_value_name = "TEMPLATE", subcommand_help_heading = "Templates")]
pub(super) struct Args {
    #[command(subcommand)]
    terms: TermsArgs,
    /// Address or label of the other party; an own module can have up to 7
    #[arg(long, global = true, value_name = "ADDRESS")]
    to: Vec<String>,
    /// Account and stream of a source, such as carrier/box-7/temp; once for each source
    #[arg(long, global = true, value_name = "ADDRESS/STREAM")]
    sensor: Vec<String>,
    /// Account that can settle a dispute; up to 5
    #[arg(long, global = true, value_name = "ADDRESS")]
    arbiter: Vec<String>,
    /// Arbiters that must agree [default: more than half]
    #[arg(long, global = true, value_name = "COUNT")]
    required: Option<u8>,
    /// Claimed device: goods of the seller, the lock of the landlord, or yours in an own module
    #[arg(long, global = true, value_name = "ADDRESS", visible_aliases = ["goods", "lock"])]
    device: Vec<String>,
    /// Latest acceptance [default: in 2 days, and before the first deadline of the terms]
    #[arg(long, global = true, value_name = "TIME")]
    accept_by: Option<String>,
}

/// Returns the id of the new agreement.
pub(super) async fn run(
    args: &Args,
    signer: &SignerArgs,
    output: Output,
) -> Result<BodyId, Failure> {
    let mut session = signer.sign_at(connect(signer, output).await?).await?;
    let (ledger, accounts) = (&session.ledger, args.accounts(&session)?);
    let now = NetworkClock::of(ledger).await.now().max(ledger.time);
    let context = (now, accounts.devices.len(), ledger.kind);
    let mut draft = Draft::new(&args.terms, context, signer, output).await?;
    if let Some(text) = &args.accept_by {
        draft.deadline = Time::from_millis(parse_time(text, now)?);
    }
    let (proposal, start) = draft.propose(accounts)?;
    check_accounts(&proposal, ledger).await?;
    let stored = ledger.node.module(&draft.rules.id).await?;
    if let Some(code) = draft.code.take()
        && stored.is_none_or(|stored| stored.expiry < now + MODULE_TIME)
    {
        let applied = publish(code, now + MODULE_TIME, &mut session).await?;
        output.note(&format!("published  module {} in commit {}", draft.rules.id, applied.commit));
    }
    if let Some(code) = &draft.door_code {
        code.store(output)?;
    }
    let payload = AgreementProposal { fuel: start.declared_fuel(), spec: proposal.spec.clone() };
    let applied = session.apply(Payload::AgreementProposal(payload.into())).await?;
    let shown = show(&applied, &draft.rules, &proposal, &session.ledger).await;
    shown.map(|()| applied.body).map_err(|failure| {
        let next = "do not repeat this command; run `weft agree show`";
        failure.during(format!("agreement {} is proposed", applied.body)).next(next)
    })
}

impl Args {
    fn accounts(&self, session: &Session) -> Result<Accounts, Failure> {
        let ledger = &session.ledger;
        let addresses = |texts: &[String]| -> Result<Vec<_>, Failure> {
            texts.iter().map(|text| ledger.address(text)).collect()
        };
        let source = |text: &String| {
            let (account, stream) = text.split_once('/').ok_or_else(|| {
                Failure::usage(format!("--sensor {text} has no stream"))
                    .next("write ADDRESS/STREAM, such as carrier/box-7/temp")
            })?;
            let stream = StreamName::parse(stream).map_err(Failure::usage)?;
            Ok(Source { account: ledger.address(account)?, stream })
        };
        let majority = (self.arbiter.len() / 2 + 1).min(self.arbiter.len());
        Ok(Accounts {
            parties: [vec![session.account.address()], addresses(&self.to)?].concat(),
            devices: addresses(&self.device)?,
            sources: self.sensor.iter().map(source).collect::<Result<_, Failure>>()?,
            arbiters: addresses(&self.arbiter)?,
            arbiters_required: self.required.unwrap_or(u8::try_from(majority).unwrap_or(u8::MAX)),
        })
    }
}

/// Names the account or device for which the ledger would refuse the proposal or an acceptance.
async fn check_accounts(proposal: &Agreement, ledger: &Ledger) -> Result<(), Failure> {
    let refused = |cause: String, next: &str| Err(Failure::new(Exit::Refused, cause).next(next));
    let spec = &proposal.spec;
    for (index, party) in spec.parties.iter().enumerate() {
        let account = ledger.node.account(&party.address.text(ledger.kind)).await?.ledger;
        let (name, balance) = (ledger.named(&party.address), account.balance.parse().unwrap_or(0));
        if index > 0 && !account.exists {
            return refused(format!("party {name} has no account"), "let the party post once");
        }
        if index == 0 && balance <= party.deposit.0 {
            let cause = format!("{name} has {balance}, and needs {} and bonds", party.deposit);
            return refused(cause, "check --key and `weft balance`");
        }
    }
    for pledge in &spec.devices {
        let owner = ledger.claimed_device(&pledge.device).await?.map(|device| device.owner);
        if owner != spec.party(pledge.party) {
            let (device, party) = (ledger.named(&pledge.device), Member::Party(pledge.party));
            return refused(format!("{device} is no device of {party}"), "see `weft device show`");
        }
    }
    Ok(())
}

async fn show(
    applied: &Applied,
    rules: &Rules,
    proposal: &Agreement,
    ledger: &Ledger,
) -> Result<(), Failure> {
    let (id, agreement) = (applied.body, fetch(&ledger.node, &applied.body).await?);
    let mut overview = Overview::fetch(rules, &agreement, ledger).await?;
    overview.proposal = Some(proposal);
    let mut text = format!("proposed   {id}\n{}", overview.text());
    if agreement.status == Status::Proposed {
        text += &format!("next       each other party runs `weft agree accept {id}`");
    }
    show_applied(applied, overview.value(), &text, ledger.output)
}
