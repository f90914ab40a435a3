//! `weft agree accept`: shows a proposal with its warnings, and accepts it after a confirmation.

use weft_core::{
    agreement::{Action, Member, Status},
    tx::{AgreementCall, CallInput, Payload},
};
use weft_sdk::agreements::{rules::LocalStep, view::Overview};

use super::{AgreementId, probe::ProbeArgs, session::AgreementSession};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// Do not ask, even after a warning
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    probe: ProbeArgs,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = AgreementSession::open(&args.agreement.id, signer, output).await?;
    let AgreementSession { session, rules, agreement, .. } = &open;
    let (own, now) = (session.account.address(), open.now());
    let member @ Member::Party(index) = agreement.spec.member(&own) else {
        let cause = format!("{} is not a party to the agreement", session.ledger.named(&own));
        return Err(Failure::new(Exit::Refused, cause).next("check --key and `weft agree show`"));
    };
    let role = rules.role(member);
    let accepted = LocalStep::take(agreement, now, Action::Accept(index)).map_err(|_| {
        Failure::new(Exit::Refused, format!("{role} has accepted already"))
            .next("`weft agree show` lists the parties that have not")
    })?;
    let overview = Overview::fetch(rules, agreement, &session.ledger).await?;
    output.note(format!("agreement  {}\n{}", agreement.id, overview.text()).trim_end());
    // Other parties may accept meanwhile, so each acceptance has the fuel of the start.
    let fuel = match agreement.status {
        Status::Proposed => rules.start(&accepted.after, now)?.declared_fuel(),
        _ => 0,
    };
    args.probe.run(rules, agreement, &session.ledger, output).await?;
    let call = AgreementCall { agreement: agreement.id, fuel, input: CallInput::Acceptance };
    let payload = Payload::AgreementCall(call.into());
    session.announce(std::slice::from_ref(&payload)).await?;
    if !args.yes && !output.confirm(&format!("Accept as {role}?")) {
        return Err(Failure::usage("not confirmed").next("answer y, or add --yes"));
    }
    open.post(payload, output).await
}
