//! `weft agree templates`, `list` and `show`.

use serde_json::json;
use weft_client::host::NodeClient;
use weft_core::{
    agreement::{Agreement, Member},
    digest::ModuleId,
};
use weft_sdk::agreements::{
    rules::{Rules, role_in, template_of},
    step_text::StepLine,
    view::{Overview, status_name},
};
use weft_templates::TEMPLATES;

use super::{
    AgreementId,
    session::{apply, connect, fetch_proposal, find, missing_step},
    stored_steps::{self, Stored},
    tally::Tally,
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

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
    let account = account.map_or_else(|| signer.address(), |text| Ok(ledger.address(text)?))?;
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
        return show_steps(node, &rules, &agreement, output).await;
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

/// Prints the steps that the node has, and one line for each range of pruned steps.
async fn show_steps(
    node: &NodeClient,
    rules: &Rules,
    agreement: &Agreement,
    output: Output,
) -> Result<(), Failure> {
    let mut replayed = None;
    stored_steps::visit(node, agreement, |entry| {
        let lines = match (entry, &mut replayed) {
            (Stored::Pruned(numbers), _) => {
                replayed = None;
                vec![StepLine::pruned(&numbers, agreement)]
            }
            (Stored::Step(0, step), _) => {
                let proposal = Agreement::proposed(&step).ok_or_else(|| missing_step(0))?;
                rules.lines(&step, &[], replayed.insert(proposal))
            }
            (Stored::Step(number, step), Some(state)) => {
                let effects = apply(state, number, &step)?;
                rules.lines(&step, &effects, state)
            }
            (Stored::Step(number, step), None) => {
                rules.lines_without_replay(&step, agreement, number + 1 == agreement.steps)
            }
        };
        lines.iter().try_for_each(|line| output.show(line, || line.dated()))
    })
    .await
}
