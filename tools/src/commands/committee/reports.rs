//! `weft committee recover --dismiss`: the answer of an operator to false reports of a recovery.
//!
//! Invariant: the node receives exactly the reporters that the operator has seen.

use serde_json::json;
use weft_client::host::{NodeClient, network::DismissReports};
use weft_keys::Key;
use weft_sdk::{ids::prefix::short, network::fetch};

use crate::{
    failure::Failure,
    governance::{
        DialogArgs,
        effect::{list, rows},
    },
    output::Output,
};

pub(super) async fn dismiss(
    node: &NodeClient,
    key: &Key,
    dialog: DialogArgs,
    output: Output,
) -> Result<(), Failure> {
    let reports = fetch(node).await?.recovery_reports;
    let reporters = Vec::from_iter(reports.iter().map(|report| report.reporter));
    let value = json!({ "dismissed": Vec::from_iter(reporters.iter().map(ToString::to_string)) });
    if reports.is_empty() {
        return output.show(&value, || "no report of a recovery is open".to_owned());
    }
    let lines = reports.iter().map(|one| {
        let epoch = one.epoch;
        let commit = one.commit;
        format!("node {}: epoch {epoch} after commit {commit}, file id {}", one.reporter, one.file)
    });
    let risk = "if a report is true, this node continues a replaced chain, and payments that it \
                calls final do not count";
    let question = "Have the other operators confirmed that there was no recovery?";
    dialog.confirm(&(rows("report", lines) + &rows("risk", [risk])), question, output)?;
    let text = format!("dismissed  the reports of {}", list(reporters.iter().map(short)));
    node.dismiss_reports(key, &DismissReports(reporters)).await?;
    output.show(&value, || text)
}
