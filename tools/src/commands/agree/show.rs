//! `weft agree templates`, `list` and `show`.

use serde_json::json;
use weft_core::{agreement::Member, digest::ModuleId};
use weft_templates::TEMPLATES;

use super::{
    AgreementId,
    session::{connect, fetch_proposal, find, replay},
    tally::Tally,
};
use crate::{
    agreements::{
        rules::{Rules, role_in, template_of},
        step_text::StepLine,
        view::{Overview, status_name},
    },
    devices::SignerArgs,
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// List all steps instead: events, payments and notifications
    #[arg(long)]
    steps: bool,
}

pub(super) fn templates(output: Output) -> Result<(), Failure> {
    for template in &TEMPLATES {
        let (name, summary, roles) = (template.name, template.summary, template.roles);
        let module = ModuleId::of(template.code).to_string();
        let value = json!({ "name": name, "summary": summary, "roles": roles, "module": module });
        output.show(&value, || format!("{name:<15} {summary} ({})", roles.join(", ")))?;
    }
    if !output.is_json() {
        output.note("The first role proposes. `weft agree new TEMPLATE --help` lists the terms.");
    }
    Ok(())
}

pub(super) async fn list(
    account: Option<&str>,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let ledger = connect(signer, output).await?;
    let account = account.map_or_else(|| signer.address(), |text| ledger.address(text))?;
    let agreements = ledger.node.agreements_of(&account).await?;
    if agreements.is_empty() {
        output.note(&format!("no agreement names {}", ledger.named(&account)));
    }
    for agreement in &agreements {
        let (id, spec, status) = (agreement.id, &agreement.spec, status_name(agreement));
        let template = template_of(&spec.module);
        let role = match spec.member(&account) {
            Member::Other if spec.devices.iter().any(|one| one.device == account) => {
                "device".into()
            }
            Member::Other => "source".into(),
            member => role_in(template, member),
        };
        let name = template.map(|template| template.name);
        let value = json!({
            "agreement": id.to_string(), "status": status, "module": spec.module.to_string(),
            "template": name, "role": role, "end": spec.end.as_millis(),
        });
        let name = name.unwrap_or("no template");
        output.show(&value, || format!("{id}  {status:<8}  {name:<14}  {role}"))?;
    }
    Ok(())
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let ledger = connect(signer, output).await?;
    let agreement = find(&args.agreement.id, signer, &ledger).await?;
    let (node, id) = (&ledger.node, &agreement.id);
    let rules = Rules::fetch(node, &agreement.spec.module).await?;
    if args.steps {
        let (mut replayed, first) = fetch_proposal(node, id).await?;
        let print = |lines: Vec<StepLine>| {
            lines.iter().try_for_each(|line| output.show(line, || line.dated()))
        };
        print(rules.lines(&first, &[], &replayed))?;
        return replay(node, &mut replayed, agreement.steps, &mut |step, effects, after| {
            print(rules.lines(step, effects, after))
        })
        .await;
    }
    let proposal = match agreement.has_ended() {
        true => fetch_proposal(node, id).await.map(Some).unwrap_or_else(|failure| {
            output.note(&format!("note: cannot show the terms: {}", failure.cause()));
            None
        }),
        false => None,
    };
    let mut overview = Overview::fetch(&rules, &agreement, &ledger).await?;
    overview.proposal = overview.proposal.or(proposal.as_ref().map(|(proposal, _)| proposal));
    let (mut value, mut text) = (overview.value(), format!("agreement  {id}\n{}", overview.text()));
    let spec = &overview.proposal.unwrap_or(&agreement).spec;
    match Tally::fetch(&rules, spec, &agreement, &ledger).await {
        Ok(tally) => {
            text += &tally.text();
            if let Some(fields) = value.as_object_mut() {
                fields.insert("readings".to_owned(), json!(tally));
            }
        }
        Err(failure) => output.note(&format!("note: cannot count readings: {}", failure.cause())),
    }
    output.show(&value, || text)
}
