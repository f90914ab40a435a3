//! Check of a running gateway for `weft doctor`: its health check, its queue, and what expires.

use weft_api::GatewayClient;
use weft_text::format::span;

use super::{Finding, expiry, running::from_node};
use crate::failure::Failure;

/// Age from which a waiting message shows that the gateway cannot post; as `WeftGatewayBacklog`.
const WAIT_MAX_MS: u64 = 300_000;

pub(super) async fn look(gateway: &GatewayClient) -> Vec<Finding> {
    let url = gateway.url();
    let problems = match gateway.problems().await {
        Ok(problems) => problems,
        Err(error) => {
            let failure = Failure::from(error).next("start the gateway, or pass its HTTP address");
            return vec![Finding::failure("gateway", &failure)];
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
    let metrics = gateway.metrics().await;
    findings.extend(metrics.as_deref().ok().and_then(backlog));
    findings.extend(expiry::of_metrics(metrics));
    findings
}

/// Fails for a message that waits, whatever the cause: the health check covers only the intake.
fn backlog(metrics: &str) -> Option<Finding> {
    let age = metrics.lines().find_map(|line| line.strip_prefix("weft_gateway_oldest_age_ms "));
    let age_ms = age?.parse().ok().filter(|age_ms| *age_ms > WAIT_MAX_MS)?;
    let detail = format!("the oldest message has waited for {}", span(age_ms));
    let next = "check the log of the gateway for the cause, such as a node that is down, a network \
                without finality, an ended membership or a replaced key";
    Some(Finding::wrong("queue", detail, next))
}
