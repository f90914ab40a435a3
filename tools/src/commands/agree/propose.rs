//! `weft agree new`: proposes an agreement, after it publishes a module that the ledger lacks.

use serde_json::json;
use weft_core::digest::BodyId;
use weft_sdk::{
    AgreementStatus, Proposal, ProposedAgreement, agreements::propose::next_commit_time,
};

use super::{
    consent::ConsentArgs,
    field::FieldArgs,
    lock::LockArgs,
    partner,
    session::{connect, show_applied},
    terms::TermsArgs,
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
#[command(subcommand_value_name = "TEMPLATE", subcommand_help_heading = "Templates")]
pub(super) struct Args {
    #[command(subcommand)]
    terms: TermsArgs,
    /// Address or label of the other party, which must have received money or posted; an own
    /// module can have up to 7
    #[arg(long, global = true, value_name = "ADDRESS")]
    to: Vec<String>,
    /// Stream of a device, such as box-7/temp, or ADDRESS/STREAM; once for each source
    #[arg(long, global = true, value_name = "DEVICE/STREAM")]
    sensor: Vec<String>,
    #[command(flatten)]
    fields: FieldArgs,
    /// Continue although a source would not count now
    #[arg(long, global = true)]
    unchecked: bool,
    /// Account that can settle a dispute; up to 5
    #[arg(long, global = true, value_name = "ADDRESS")]
    arbiter: Vec<String>,
    /// Arbiters that must agree [default: more than half]
    #[arg(long, global = true, value_name = "COUNT")]
    required: Option<u8>,
    /// Claimed device: goods of the seller, the lock of the landlord, or yours in an own module
    #[arg(long, global = true, value_name = "ADDRESS", visible_aliases = ["goods", "lock"])]
    device: Vec<String>,
    #[command(flatten)]
    lock: LockArgs,
    /// Latest acceptance [default: in 2 days, and before the first deadline of the terms]
    #[arg(long, global = true, value_name = "TIME")]
    accept_by: Option<String>,
    /// Your role. The second role of a template, such as supplier, posts nothing, and prints the
    /// command that the first role runs [default: the first role]
    #[arg(long = "as", global = true, value_name = "ROLE")]
    role: Option<String>,
    #[command(flatten)]
    consent: ConsentArgs,
}

/// Returns the id of the new agreement; `None` if the other party must propose.
pub(super) async fn run(
    args: &Args,
    signer: &SignerArgs,
    output: Output,
) -> Result<Option<BodyId>, Failure> {
    let mut session = signer.sign_at(connect(signer, output).await?).await?;
    let now = next_commit_time(&session.ledger).await;
    let draft =
        args.terms.draft(now, args.device.len(), session.ledger.kind, signer, output).await?;
    if partner::is_second_role(args.role.as_deref(), &draft)? {
        let (theirs, agreement) = args.proposal().for_partner(draft, &session).await?;
        return partner::show(&args.terms, &theirs, &agreement, output).map(|()| None);
    }
    let prepared = args.proposal().prepare(draft, &session).await?;
    if args.consent.must_ask(output) {
        let (overview, question) = prepared.preview(&session.ledger).await?;
        output.note(overview.trim_end());
        args.consent.ask(&question, output)?;
    }
    let ProposedAgreement { agreement, applied, .. } = prepared.post(&mut session).await?;
    let id = agreement.id;
    let devices = agreement.devices.iter().map(|device| device.address.clone()).collect();
    args.lock.check(agreement.template, devices, signer, output).await;
    let mut text = format!("proposed   {id}\n{}", agreement.text);
    if agreement.status == AgreementStatus::Proposed {
        text += &format!("next       each other party runs `weft agree accept {id}`");
    }
    show_applied(&applied, json!(agreement), &text, output).map(|()| Some(id))
}

impl Args {
    fn proposal(&self) -> Proposal {
        let mut proposal = Proposal::default();
        proposal.to.clone_from(&self.to);
        proposal.sensors.clone_from(&self.sensor);
        proposal.fields.clone_from(&self.fields.field);
        proposal.field_units.clone_from(&self.fields.field_unit);
        proposal.tags.clone_from(&self.fields.tag);
        proposal.arbiters.clone_from(&self.arbiter);
        proposal.required = self.required;
        proposal.devices.clone_from(&self.device);
        proposal.accept_by.clone_from(&self.accept_by);
        proposal.unchecked = self.unchecked;
        proposal
    }
}
