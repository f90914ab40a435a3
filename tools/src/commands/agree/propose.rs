//! `weft agree new`: proposes an agreement, or prints the command with which a partner proposes.

use serde_json::{Value, json};
use weft_core::digest::BodyId;
use weft_sdk::{AgreementStatus, AgreementSummary, Client, Proposal, ProposedAgreement};
use weft_templates::Template;

use super::{
    change::{ConsentArgs, LockArgs, show_applied},
    terms::{FieldArgs, TemplateArgs, TermsArgs},
};
use crate::{args::once::repeatable, devices::SignerArgs, failure::Failure, output::Output};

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
    let client = args.consent.client(signer, output)?;
    let arguments = format!("{:?} {:?}", args.terms, args.proposal());
    repeatable(&client, &arguments, propose(args, &client, signer, output)).await
}

async fn propose(
    args: &Args,
    client: &Client,
    signer: &SignerArgs,
    output: Output,
) -> Result<Option<BodyId>, Failure> {
    let proposal = args.proposal();
    let ProposedAgreement { agreement, applied, .. } = match &args.terms {
        TermsArgs::Template(template) => {
            let terms = template.terms(client.internal().agreement_network().await?)?;
            if is_second_role(args.role.as_deref(), template)? {
                let (theirs, agreement) =
                    client.internal().prepare_for_partner(terms, &proposal).await?;
                return show_for_partner(template, &theirs, &agreement, output).map(|()| None);
            }
            client.propose(&terms, &proposal).await?
        }
        TermsArgs::Module(_) if args.role.is_some() => {
            return Err(Failure::usage("an own module has no roles").next("omit --as"));
        }
        TermsArgs::Module(module) => {
            let draft = module.load(signer, output).await?;
            let terms = format!("{module:?}");
            client.internal().propose(&terms, &proposal, |now, _| draft(now)).await?
        }
    };
    let id = agreement.id;
    let devices: Vec<_> = agreement.devices.iter().map(|device| device.address.clone()).collect();
    args.lock.check(agreement.template, &devices, client, output).await;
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

/// Whether `role` is the second one of the template, which cannot sign a proposal.
fn is_second_role(role: Option<&str>, terms: &TemplateArgs) -> Result<bool, Failure> {
    let Some(role) = role else { return Ok(false) };
    let terms = serde_json::to_value(terms).map_err(Failure::failed)?;
    let name = terms.get("template").and_then(Value::as_str);
    let template = name.and_then(Template::from_name);
    let roles = template.expect("each subcommand has the name of a template").roles;
    match roles.iter().position(|known| known.eq_ignore_ascii_case(role)) {
        Some(index) => Ok(index > 0),
        None => Err(Failure::usage(format!("{role:?} is no role of this template"))
            .next(format!("write --as {}", roles.join(" or --as ")))),
    }
}

fn show_for_partner(
    terms: &TemplateArgs,
    proposal: &Proposal,
    agreement: &AgreementSummary,
    output: Output,
) -> Result<(), Failure> {
    let role = agreement.parties.first().map_or("", |party| &party.role);
    let arguments = arguments(terms, proposal, role)?;
    let words = arguments.iter().map(|word| quote(word));
    let command = format!("weft {}", Vec::from_iter(words).join(" "));
    let value = json!({
        "signer": role, "command": command, "arguments": arguments, "payment": agreement.payment,
        "terms": agreement.terms, "warnings": agreement.warnings,
    });
    // The status and the bond exist only after the signature.
    let lines =
        agreement.text.lines().filter(|it| !it.starts_with("status") && !it.starts_with("bond"));
    let text = String::from_iter(lines.map(|line| format!("{line}\n")));
    let next = format!("nothing is posted; the {role} runs this line, and you accept");
    output.show(&value, || format!("{text}next       {next}\n{command}"))
}

fn arguments(
    terms: &TemplateArgs,
    proposal: &Proposal,
    role: &str,
) -> Result<Vec<String>, Failure> {
    let terms = serde_json::to_value(terms).map_err(Failure::failed)?;
    let template = terms.get("template").and_then(Value::as_str).unwrap_or_default();
    let accounts = json!({
        "as": role, "to": proposal.to, "sensor": proposal.sensors, "field": proposal.fields,
        "field_unit": proposal.field_units, "tag": proposal.tags, "arbiter": proposal.arbiters,
        "required": proposal.required, "device": proposal.devices,
        "accept_by": proposal.accept_by, "unchecked": proposal.unchecked,
    });
    let mut words = Vec::from(["agree", "new", template].map(str::to_owned));
    let flags = [terms.get("values"), Some(&accounts)].into_iter().flatten();
    for (name, value) in flags.filter_map(Value::as_object).flatten() {
        let flag = format!("--{}", name.replace('_', "-"));
        for one in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            match one {
                Value::Null | Value::Bool(false) => {}
                Value::Bool(true) => words.push(flag.clone()),
                // A value can begin with a minus sign.
                Value::String(text) => words.push(format!("{flag}={text}")),
                other => words.push(format!("{flag}={other}")),
            }
        }
    }
    Ok(words)
}

/// One word for a POSIX shell. Tags come from the readings of a device.
fn quote(word: &str) -> String {
    let is_plain = |one: char| one.is_ascii_alphanumeric() || "-_=./:,%@+".contains(one);
    match word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}
