//! Check of a running gateway for `weft doctor`: its health check, and what expires.

use weft_client::host::{Authorities, GatewayClient};

use super::{Finding, expiry, running::from_node};
use crate::failure::Failure;

pub(super) async fn look(url: &str, authorities: Authorities) -> Result<Vec<Finding>, Failure> {
    let gateway = GatewayClient::new(url, authorities)?;
    let problems = match gateway.problems().await {
        Ok(problems) => problems,
        Err(error) => {
            let failure = Failure::from(error).next("start the gateway, or pass its HTTP address");
            return Ok(vec![Finding::failure("gateway", &failure)]);
        }
    };
    let finding = |problem: &String| match problem.contains("; ") {
        true => from_node("gateway", problem),
        false => Finding::wrong("gateway", problem, "check the log of the gateway"),
    };
    let mut findings = Vec::from_iter(problems.iter().map(finding));
    if findings.is_empty() {
        findings.push(Finding::fine("gateway", format!("{url} accepts readings")));
    }
    findings.extend(expiry::of_metrics(gateway.metrics().await));
    Ok(findings)
}
