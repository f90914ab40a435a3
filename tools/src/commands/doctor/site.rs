//! Checks of a site for `weft doctor`: its own warnings, then those of its node and its gateway.

use weft_sdk::site::finder;
use weft_site::{Folder, ReachFinding, ReachReport, rejoined::summary, warnings};
use weft_site_api::{SiteClient, api::SiteStatus};

use super::{Finding, expiry, gateway, running};
use crate::{failure::Failure, print::waiting_text, target::Target};

/// Name of a finding that needs the owner, but is no failure.
pub(super) const WARNING: &str = "warning";

/// Names of the checks of the ports for outsiders, and of the certificates.
pub(super) const REACH: &str = "reach";
pub(super) const TLS: &str = "tls";

/// `None` if the command is not meant for a site.
pub(super) async fn look(target: &Target) -> Result<Option<Vec<Finding>>, Failure> {
    let Some(site) = finder::selected_site(&target.settings()) else {
        return Ok(finder::unusable_site().map(|error| stopped(&error.into())));
    };
    let status = match site.get::<SiteStatus>(&["status"]).await {
        Ok(status) => status,
        Err(error) => return Ok(Some(vec![Finding::failure("site", &error.into())])),
    };
    let detail = format!("{}, {}", status.name, waiting_text(status.waiting));
    let mut findings = vec![Finding::fine("site", detail)];
    findings.extend(status.warnings.iter().map(|text| warning(text)));
    findings.extend(status.rejoined.iter().map(|it| Finding::fine("history", summary(it))));
    findings.extend(running::look(&target.client()?).await.into_iter().map(with_site_advice));
    // Both parts have one route for metrics, so the node's checks have the expiries.
    let of_gateway = gateway::look(site.gateway()).await;
    findings.extend(of_gateway.into_iter().filter(|finding| finding.name != expiry::NAME));
    findings.extend(reach(&site).await);
    Ok(Some(findings))
}

/// Empty at a demo, and for a login that is no owner.
async fn reach(site: &SiteClient) -> Vec<Finding> {
    let Ok(report) = site.post::<ReachReport>(&["reach-checks"], &()).await else {
        return Vec::new();
    };
    let finding = |name: &'static str, found: ReachFinding| Finding {
        next: found.next,
        ..Finding::fine(name, found.detail)
    };
    let ports = report.ports.into_iter().map(|it| finding(REACH, it));
    ports.chain(report.certificates.into_iter().map(|it| finding(TLS, it))).collect()
}

/// Names the reason why no site answers, and checks the folder if this user can read it.
fn stopped(reason: &Failure) -> Vec<Finding> {
    let mut findings = vec![Finding::failure("site", reason)];
    let Some(path) = finder::folders().into_iter().find(|path| path.read_dir().is_ok()) else {
        return findings;
    };
    match Folder::at(&path).and_then(|folder| warnings::of_stopped(&folder)) {
        Ok(warnings) => findings.extend(warnings.iter().map(|text| warning(text))),
        Err(error) => findings.push(Finding::failure("files", &error.into())),
    }
    findings
}

fn warning(text: &str) -> Finding {
    Finding { ok: true, ..running::from_node(WARNING, text) }
}

/// A site lists its partners as peers by itself, and its warnings have the steps for them.
fn with_site_advice(mut finding: Finding) -> Finding {
    if let Some(next) = finding.next.as_mut().filter(|next| next.contains("p2p.peers")) {
        "`weft invite` shows which partners are connected; see the warnings above".clone_into(next);
    }
    finding
}
