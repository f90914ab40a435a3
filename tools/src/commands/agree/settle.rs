//! `weft agree settle`: votes for payments and transfers that end an agreement without its module.

use clap::ArgGroup;
use weft_core::{
    agreement::{Action, EFFECTS_MAX, Effect, InvalidStep, VOTE_LIFETIME},
    codec::Encode as _,
    epoch::PROTOCOL_CORRECTIONS,
    time::Time,
    tx::{AgreementSettlement, AgreementVote, Payload},
    units::Amount,
};
use weft_sdk::{agreements::rules::LocalStep, devices::parse_expiry, text::parse_amount};

use super::{AgreementId, session::AgreementSession};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("effects").required(true).multiple(true)
        .args(["pay", "transfer", "refund", "withdraw"]),
    after_help = "All parties, or the required arbiters, must vote for the same effects. The \
                  remaining deposits then return. A party is a role such as buyer, or a \
                  number from 0.",
)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// Payment from a deposit, such as buyer:seller:60000
    #[arg(long, value_name = "FROM:TO:AMOUNT")]
    pay: Vec<String>,
    /// New owner of a device, such as 0:buyer; `weft agree show` numbers the devices
    #[arg(long, value_name = "DEVICE:TO")]
    transfer: Vec<String>,
    /// Only return all deposits; also cancels a proposal
    #[arg(long, conflicts_with_all = ["pay", "transfer"])]
    refund: bool,
    /// End of the vote: a span from now, or a date or time in UTC. A payment by the agreement, or a
    /// statement of yours, ends the vote earlier [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
    /// Withdraw your vote
    #[arg(long, conflicts_with_all = ["pay", "transfer", "refund", "until"])]
    withdraw: bool,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = AgreementSession::open(&args.agreement.id, signer, output).await?;
    let effects = parse_effects(args, &open)?;
    let member = open.agreement.spec.member(&open.session.account.address());
    let vote = Action::Vote { member, effects: effects.clone() };
    LocalStep::take(&open.agreement, open.now(), vote).map_err(|error| {
        let cause = match error {
            InvalidStep::Member => "only an arbiter or a party that has accepted can vote".into(),
            InvalidStep::Status => "before the start, only a party can vote, for --refund".into(),
            other => other.to_string(),
        };
        Failure::new(Exit::Refused, cause).next("check --key and `weft agree show`")
    })?;
    let settlement = AgreementSettlement { agreement: open.agreement.id, effects };
    open.post(vote_payload(args, settlement, &open)?, output).await?;
    if !args.withdraw && !open.agreement.has_ended() && !output.is_json() {
        output.note("the settlement needs further votes with the same effects");
    }
    Ok(())
}

fn vote_payload(
    args: &Args,
    settlement: AgreementSettlement,
    open: &AgreementSession,
) -> Result<Payload, Failure> {
    if let Err(too_old) = open.session.ledger.require("votes that end", PROTOCOL_CORRECTIONS) {
        let is_plain = !args.withdraw && args.until.is_none();
        return is_plain
            .then(|| Payload::AgreementSettlement(settlement.into()))
            .ok_or(too_old.into());
    }
    let (expiry, deposits) = if args.withdraw {
        (Time::ZERO, Vec::new())
    } else {
        let deposits = open.agreement.deposits.iter().map(|left| left.unwrap_or_default());
        (args.until.unwrap_or(open.now() + VOTE_LIFETIME), deposits.collect())
    };
    Ok(Payload::AgreementVote(AgreementVote { settlement, expiry, deposits }.into()))
}

fn parse_effects(args: &Args, open: &AgreementSession) -> Result<Vec<Effect>, Failure> {
    let party = |text| open.rules.parse_party(text, &open.agreement.spec);
    let invalid = |text: &str| {
        Failure::usage(format!("invalid effect {text:?}"))
            .next("write --pay buyer:seller:60000 or --transfer 0:buyer")
    };
    let mut effects = Vec::new();
    for text in &args.pay {
        let [from, to, amount] = *Vec::from_iter(text.split(':')) else {
            return Err(invalid(text));
        };
        let amount = Amount(parse_amount(amount).map_err(|_| invalid(text))?);
        effects.push(Effect::Pay { from: party(from)?, to: party(to)?, amount });
    }
    for text in &args.transfer {
        let (device, to) = text.split_once(':').ok_or_else(|| invalid(text))?;
        let device = device.parse().map_err(|_| invalid(text))?;
        effects.push(Effect::Transfer { device, to: party(to)? });
    }
    if effects.len() > EFFECTS_MAX {
        let cause = format!("the settlement has {} effects", effects.len());
        return Err(Failure::usage(cause).next(format!("write at most {EFFECTS_MAX}")));
    }
    // Votes are equal only if their effects have the same order.
    effects.sort_by_key(Effect::to_bytes);
    Ok(effects)
}
