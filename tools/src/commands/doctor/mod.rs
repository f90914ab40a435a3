//! `weft doctor`: finds problems of a site or a node, and prints how to fix them.
//!
//! With `--config`, checks this machine for a node (settings, files, ports, disk, clock), and the
//! node itself if it is running. Without it, checks the site of the context, the node of
//! `--node`, or the gateway of `--gateway`.
//!
//! Invariant: the command changes nothing, and each problem comes with the next step.

mod expiry;
mod gateway;
mod links;
mod machine;
mod peers;
mod ports;
mod running;
mod site;

use std::path::PathBuf;

use serde::Serialize;
use weft_api::GatewayClient;

use crate::{
    failure::{Exit, Failure},
    output::Output,
    target::Target,
};

/// Checks that warn if they pass with a next step.
const WARNING_CHECKS: [&str; 5] =
    [expiry::NAME, links::NAME, site::WARNING, site::REACH, site::TLS];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Check this machine for the node with this configuration, and the node if it is running
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Check instead the health and the expiries of the gateway with this HTTP address
    #[arg(long, value_name = "URL", conflicts_with = "config")]
    gateway: Option<String>,
    #[command(flatten)]
    target: Target,
}

/// Result of a check.
#[derive(Debug, Serialize)]
struct Finding {
    name: &'static str,
    ok: bool,
    detail: String,
    /// The next step if the check failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// Exit code if this check is the first that failed.
    #[serde(skip)]
    exit: Exit,
}

impl Finding {
    fn fine(name: &'static str, detail: impl Into<String>) -> Self {
        Self { name, ok: true, detail: detail.into(), next: None, exit: Exit::Failed }
    }

    fn wrong(name: &'static str, detail: impl Into<String>, next: impl Into<String>) -> Self {
        let next = Some(next.into());
        Self { name, ok: false, detail: detail.into(), next, exit: Exit::Failed }
    }

    fn failure(name: &'static str, failure: &Failure) -> Self {
        let next = failure.next_step().map(str::to_owned);
        let detail = failure.cause().to_owned();
        let exit = failure.exit();
        Self { name, ok: false, detail, next, exit }
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let findings = match (&args.config, &args.gateway) {
        (Some(file), _) => machine::look(file).await,
        (None, Some(url)) => {
            gateway::look(&GatewayClient::new(url, args.target.authorities()?)?).await
        }
        (None, None) => match site::look(&args.target).await? {
            Some(findings) => findings,
            None => running::look(&args.target.client()?).await,
        },
    };
    let mut wrong = findings.iter().filter(|finding| !finding.ok);
    let first = wrong.next().map(|finding| finding.exit);
    let troubles = usize::from(first.is_some()) + wrong.count();
    let value = serde_json::json!({ "ok": troubles == 0, "checks": findings });
    output.show(&value, || text(&findings))?;
    match first {
        None => Ok(()),
        Some(exit) => {
            let troubles =
                if troubles == 1 { "1 problem".into() } else { format!("{troubles} problems") };
            Err(Failure::new(exit, format!("{troubles} found")))
        }
    }
}

fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { name, ok, detail, next, .. } in findings {
        let verdict = match (ok, next) {
            (false, _) => "FAIL",
            (true, Some(_)) if WARNING_CHECKS.contains(name) => "WARN",
            (true, _) => "ok",
        };
        text.push_str(&format!("{verdict:<5}  {name:<9}  {detail}\n"));
        if let Some(next) = next {
            text.push_str(&format!("       {:<9}  next: {next}\n", ""));
        }
    }
    text
}
