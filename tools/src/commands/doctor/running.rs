//! Checks of a running node for `weft doctor`: version, readiness, links, disk and clocks.

use std::time::{SystemTime, UNIX_EPOCH};

use weft_api::{
    ClientError, Finality, NodeClient,
    status::{RetentionStatus, StoreStatus},
};
use weft_text::{format::span, ids::short};

use super::{Finding, expiry, links};
use crate::{failure::Failure, governance::overview::NodeNames, print::retention};

/// Tolerated difference between two clocks, in ms.
const CLOCK_APART_MS: u64 = 2_000;

pub(super) async fn look(node: &NodeClient) -> Vec<Finding> {
    let status = match node.status().await {
        Ok(status) => status,
        Err(error @ ClientError::Outdated { .. }) => {
            return vec![Finding::failure("version", &Failure::from(error))];
        }
        Err(error) => return vec![Finding::failure("node", &Failure::from(error))],
    };
    let id = short(status.node);
    let version = &status.version;
    let label = &status.label;
    let seconds = status.uptime_ms / 1_000;
    let detail = format!("{id} at {}, version {version}, {label:?}, up {seconds} s", node.url());
    let mut findings = vec![Finding::fine("node", detail), version_of(version)];
    let sites = NodeNames::load(node).await;
    findings.extend(readiness(node, &sites).await);
    findings.extend(links::look(node).await);
    findings.extend(missing_keys(status.missing_keys));
    findings.extend(epoch(node, &sites).await);
    let lost = lost(&status.store);
    let damage = damage(&status.store);
    findings.extend(Some(lost).filter(|lost| !lost.ok || damage.is_empty()));
    findings.extend(damage);
    findings.extend(disk_limit(&status.retention));
    findings.push(clock(node).await);
    findings.extend(committee_clock(&status.finality));
    // A proxy can hide the metrics, which is no fault of the node.
    let metrics = node.metrics().await;
    if metrics.is_ok() {
        findings.extend(expiry::of_metrics(metrics));
    }
    findings
}

fn version_of(theirs: &str) -> Finding {
    let ours = env!("CARGO_PKG_VERSION");
    if theirs == ours {
        return Finding::fine("version", format!("both {ours}"));
    }
    let detail = format!("the node has version {theirs}, this program has {ours}");
    Finding::wrong("version", detail, "install the same version of both")
}

/// Lists the readiness checks of the node.
async fn readiness(node: &NodeClient, sites: &NodeNames) -> Vec<Finding> {
    let readiness = match node.readiness().await {
        Ok(readiness) => readiness,
        Err(error) => return vec![Finding::failure("ready", &Failure::from(error))],
    };
    let findings = readiness.checks.into_iter().map(|check| {
        let detail = sites.insert(&check.detail.unwrap_or_default());
        let name = match check.name.as_str() {
            "store" => "store",
            "machine" => "machine",
            "peers" => "peers",
            "sync" => "sync",
            "finality" => "finality",
            "validator" => "validator",
            "evidence" => "evidence",
            "history" => "history",
            "clock" => "time",
            "protocol" => "start",
            "files" => "files",
            "recovery" => "recovery",
            "buyer" => "buyer",
            _ => "other",
        };
        // A node of 0.4.0 shows a warning only by the semicolon before its next step.
        let is_warning = check.warning.unwrap_or_else(|| detail.contains("; "));
        match (check.ok, name) {
            // Evidence is permanent and does not stop the node: not a problem, but it has a next
            // step. The check `committee` fails for a ledger time that is ahead.
            (true, "evidence" | "history" | "time") if is_warning => {
                Finding { ok: true, ..from_node(name, &detail) }
            }
            // The first upgrade takes seconds. Other checks fail if validators are missing.
            (_, "start") => Finding { ok: true, ..from_node(name, &detail) },
            (_, "files" | "recovery" | "buyer") => from_node(name, &detail),
            (true, _) => Finding::fine(name, detail),
            (false, _) => from_node(name, &detail),
        }
    });
    findings.collect()
}

/// Reports the epoch and a change in progress. `None` if the node does not answer.
async fn epoch(node: &NodeClient, sites: &NodeNames) -> Option<Finding> {
    let info = node.network().await.ok()?;
    let config = info.config.decoded();
    let supported = info.newest_protocol;
    if let Some(pending) = info.pending.as_ref().filter(|one| one.config.protocol > supported) {
        let needed = pending.config.protocol;
        let detail = format!("protocol {needed} is approved, and the node has {supported} at most");
        let next = "install a newer weft or raise machine.protocol_max, and restart the node";
        return Some(Finding::wrong("epoch", detail, next));
    }
    let committee = sites.describe_committee(&info);
    let detail = format!("{}, protocol {}, {committee}", info.epoch, config.protocol);
    Some(Finding::fine("epoch", detail))
}

/// A failed check as the node describes it: cause, semicolon, next step.
pub(super) fn from_node(name: &'static str, detail: &str) -> Finding {
    match detail.split_once("; ") {
        Some((cause, next)) => Finding::wrong(name, cause, next),
        None => Finding::wrong(name, detail, "check the log of the node"),
    }
}

/// Reports accounts whose keys the node lacks since a snapshot.
fn missing_keys(count: u64) -> Option<Finding> {
    if count == 0 {
        return None;
    }
    let detail = format!("the node lacks the public keys of accounts: {count}");
    let next = "wait while the node fetches them, and replace no other store; if the number stays, \
                upgrade the peers, or let these accounts post once with a current program";
    Some(Finding::wrong("keys", detail, next))
}

/// Damaged data that the node's store found and that does not stop the node.
fn damage(store: &StoreStatus) -> Vec<Finding> {
    store.warnings.iter().map(|warning| from_node("disk", warning)).collect()
}

/// Checks whether the disk lost data that it had confirmed as written.
fn lost(store: &StoreStatus) -> Finding {
    match store.lost {
        0 => Finding::fine("disk", "no lost writes"),
        lost => Finding::wrong(
            "disk",
            format!("the disk had lost {lost} confirmed transactions at the last start"),
            "check its write cache and its health; peers returned the lost transactions",
        ),
    }
}

fn disk_limit(status: &RetentionStatus) -> [Finding; 2] {
    let policy = match retention::next_step(status) {
        Some(next) => Finding::wrong("retention", retention::policy(status), next),
        None => Finding::fine("retention", retention::policy(status)),
    };
    [policy, Finding::fine("usage", retention::usage(status))]
}

async fn clock(node: &NodeClient) -> Finding {
    let theirs = match node.clock().await {
        Ok(Some(theirs)) => theirs.as_millis(),
        Ok(None) => return Finding::fine("clock", "the node does not report its time"),
        Err(error) => return Finding::failure("clock", &Failure::from(error)),
    };
    let ours = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ours = u64::try_from(ours.as_millis()).unwrap_or(u64::MAX);
    // The node's time is rounded down to a second, so a difference of up to one second is normal.
    let apart = if ours > theirs { (ours - theirs).saturating_sub(1_000) } else { theirs - ours };
    if apart <= CLOCK_APART_MS {
        return Finding::fine("clock", "the clocks of the node and this machine agree");
    }
    let detail =
        format!("the clocks of the node and this machine differ by about {} s", apart / 1_000);
    Finding::wrong(
        "clock",
        detail,
        "synchronize both by NTP; readings carry the time of the machine that posts them",
    )
}

/// Checks whether the ledger's time is ahead of the node's clock. The ledger's time is the median
/// of the validators' clocks and never goes back. A commit is made after its time, so either the
/// node's clock is slow, or the validators' clocks were ahead before. A ledger time behind the
/// node's clock is normal for a node that is syncing or has just started.
fn committee_clock(Finality { committed, time, made_at, .. }: &Finality) -> Option<Finding> {
    let behind = time.saturating_sub(*made_at);
    if *committed == 0 {
        return None;
    }
    if behind > CLOCK_APART_MS {
        let span = span(behind);
        let detail = format!("the ledger's time is {span} ahead of the node's clock");
        let next = format!(
            "check the node's clock with NTP; if it is right, the clock of a validator was ahead \
             before: readings still become final, but the ledger's time stands still for {span}"
        );
        return Some(Finding::wrong("committee", detail, next));
    }
    Some(Finding::fine("committee", "the ledger's time is not ahead of the node's clock"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_ledger_time_ahead_of_the_node() {
        let at = |committed, time, made_at| {
            let finality = Finality { committed, time, made_at, ..Finality::default() };
            committee_clock(&finality).map(|finding| finding.ok)
        };
        assert_eq!(at(0, 0, 50_000), None);
        assert_eq!(at(7, 50_000, 50_300), Some(true));
        assert_eq!(at(7, 50_000, 49_000), Some(true));
        assert_eq!(at(7, 50_000, 47_000), Some(false));
        assert_eq!(at(7, 50_000, 90_000), Some(true), "it was away");
        let spans = [3_999, 125_000, 7_200_000, 259_191_000].map(span);
        assert_eq!(spans, ["3 s", "2 minutes", "2 hours", "3 days"]);
    }

    #[test]
    fn reports_lost_and_damaged_data() {
        assert!(lost(&StoreStatus::default()).ok);
        assert!(!lost(&StoreStatus { lost: 3, ..StoreStatus::default() }).ok);
        assert_eq!(short("0123456789"), "01234567");

        let warnings = vec!["a bit flipped; buy a disk".to_owned()];
        let found = damage(&StoreStatus { warnings, ..StoreStatus::default() });
        let [Finding { ok: false, detail, next: Some(next), .. }] = found.as_slice() else {
            panic!("{found:?}");
        };
        assert_eq!((detail.as_str(), next.as_str()), ("a bit flipped", "buy a disk"));
    }
}
