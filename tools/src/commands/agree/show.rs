//! `weft agree templates`, `list` and `show`.

use serde_json::json;
use weft_client::host::NodeClient;
use weft_core::{agreement::Agreement, digest::ModuleId};
use weft_sdk::{
    ListedAgreement,
    agreements::{
        rules::Rules,
        session::{apply, missing_step},
        step_text::StepLine,
        stored_steps::{self, Stored},
        summary::{self, summarize},
    },
};
use weft_templates::TEMPLATES;

use super::{
    AgreementId,
    session::{connect, find},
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
        let name = template.name;
        let summary = template.summary;
        let roles = template.roles;
        let module = ModuleId::of(template.code).to_string();
        let value = json!({ "name": name, "summary": summary, "roles": roles, "module": module });
        output.show(&value, || format!("{name:<15} {summary} ({})", roles.join(", ")))?;
    }
    if !output.is_json() {
        output.note(
            "The first role signs the proposal; the second can prepare it with --as. \
             `weft agree new TEMPLATE --help` lists the terms.",
        );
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
    let agreements = summary::list(&account, &ledger).await?;
    if agreements.is_empty() {
        output.note(&format!("no agreement names {}", ledger.named(&account)));
    }
    for agreement in &agreements {
        let ListedAgreement { id, status, template, role, .. } = agreement;
        let name = template.unwrap_or("no template");
        output.show(agreement, || format!("{id}  {status:<8}  {name:<14}  {role}"))?;
    }
    Ok(())
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let ledger = connect(signer, output).await?;
    let agreement = find(&args.agreement.id, signer, &ledger).await?;
    if args.steps {
        let rules = Rules::fetch(&ledger.node, &agreement.spec.module).await?;
        return show_steps(&ledger.node, &rules, &agreement, output).await;
    }
    let summary = summarize(&agreement, &ledger).await?;
    output.show(&summary, || format!("agreement  {}\n{}", summary.id, summary.text))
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
