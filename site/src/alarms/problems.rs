//! Problems of the site: passes the warnings of its status on to the receivers.
//!
//! Ledger, queue, devices, disk, stamps and schedules report their own problems. This task looks at
//! all others, so that no warning waits for somebody to run `weft doctor`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;
use weft_api::codes;
use weft_gateway::hosted::next_tick;
use weft_sdk::Error;
use weft_text::format::date;
use weft_watch::{Event, Finding, Report};

use super::now;
use crate::{
    backup::BackupHealth,
    committee,
    disk::Shortage,
    members,
    site::Site,
    warnings::{missing_backup, only_copy, owner_key_warning, readers_port, restore_warnings},
};

/// The start of the subjects about a takeover of an account, and about other members.
pub(super) const GUARDIANS_PREFIX: &str = "guardians' ";
const NETWORK_PREFIX: &str = "network's ";

const PERIOD: Duration = Duration::from_secs(30);

/// Periods between two looks at the warnings that need several requests.
const SLOW_PERIODS: usize = 10;

/// Time for which a warning must last. Most end sooner, such as during the restart of a partner.
const PATIENCE: Duration = Duration::from_secs(590);

/// Time in which the owner of a new site can set up backups, in ms.
const FIRST_BACKUP_MS: u64 = 86_400_000;

/// Different warnings of one subject that are sent while it lasts.
const TOLD_MAX: usize = 32;

/// The subjects that have warnings now.
#[derive(Default)]
struct Seen(BTreeMap<String, Subject>);

struct Subject {
    since: Instant,
    /// The warnings that the receivers have got, without their numbers.
    told: BTreeSet<String>,
}

/// Runs until the future is dropped.
pub(super) async fn watch(site: &Site) -> ! {
    let mut seen = Seen::default();
    loop {
        for period in 1..=SLOW_PERIODS {
            let mut result = report_guardians(site).await.and(report_backup(site).await);
            // Not at the start, when the parts have not met their problems again yet.
            if period == SLOW_PERIODS {
                result = result.and(report_warnings(site, &mut seen).await);
            }
            if let Err(error) = result {
                tracing::debug!(%error, "cannot look for problems of the site");
            }
            next_tick(PERIOD).await;
        }
    }
}

/// The owner can object only until the delay of the policy ends, so the first approval is an alarm.
async fn report_guardians(site: &Site) -> Result<(), Error> {
    let mut problems = BTreeMap::new();
    for (name, account) in [("owner", &site.owner), ("gateway", &site.gateway)] {
        let policy = match site.node_client().recovery_policy(account).await {
            Ok(policy) => policy,
            Err(error) if error.has_code(codes::NOT_FOUND) => continue,
            Err(error) => return Err(error.into()),
        };
        let remedy = match (policy.terms.may_object(), name) {
            (true, "owner") => "run `weft recovery object`",
            (true, _) => "run `weft recovery object` with the gateway's key",
            (false, _) => "ask the guardians to withdraw",
        };
        let next =
            format!("if you did not ask for that, {remedy}. See `weft recovery show {account}`");
        let mut add = |subject: &str, cause: String| {
            let health = BackupHealth::Problem(format!("{cause}; {next}"));
            problems.insert(format!("{GUARDIANS_PREFIX}{subject} for the {name}"), health);
        };
        if policy.approvals().any(|(_, key)| key.is_some()) {
            add("approval", format!("a guardian has approved a new key for the {name}'s account"));
        }
        if let Some(pending) = policy.pending() {
            let from = date(pending.from.as_millis());
            add("new key", format!("a new key can take over the {name}'s account from {from}"));
        }
    }
    site.alarms.report_problems(GUARDIANS_PREFIX, problems);
    Ok(())
}

async fn report_backup(site: &Site) -> Result<(), Error> {
    let began = site.alarms.state().began.unwrap_or_default();
    // A demo keeps nothing, a schedule reports its own failures, and a clock in doubt knows no age.
    if site.settings().is_err()
        || site.node.clock_doubt().is_some()
        || !matches!(site.backups.health(), BackupHealth::Fine)
    {
        return Ok(());
    }
    let health = match missing_backup(site).await? {
        None => BackupHealth::Fine,
        Some(_) if now().abs_diff(began) < FIRST_BACKUP_MS => BackupHealth::Pending,
        Some(warning) => BackupHealth::Problem(warning),
    };
    site.alarms.report_problem("backups", health);
    Ok(())
}

async fn report_warnings(site: &Site, seen: &mut Seen) -> Result<(), Error> {
    let mut report = |subject: &str, warnings: Vec<String>| {
        site.alarms.report_problem(subject, seen.report(site, subject, &warnings));
    };
    report("receivers", Vec::from_iter(failing_receivers(site)));
    let Ok(settings) = site.settings() else { return Ok(()) };
    report("owner's key", Vec::from_iter(owner_key_warning(site).await));
    report("restore", restore_warnings(site).await);
    report("renewal", Vec::from_iter(site.renewal.warning()));
    report("certificate", Vec::from_iter(crate::tls::warning(&site.plan.folder, settings)));
    report("port for readers", Vec::from_iter(readers_port(site)));
    // The alarm of the disk has said that these wait.
    if site.alarms.shortage() < Some(Shortage::NotRecording) {
        report("counts of readings", Vec::from_iter(site.counter.warning()));
        report("sales", site.sales.warnings());
    }
    let mut shared = site.received.warnings();
    let room = site.received.room_warning();
    shared.retain(|warning| Some(warning) != room.as_ref());
    report("shared devices", shared);
    report("units of agreements", crate::values::units::warnings(site).await);
    report("validators", Vec::from_iter(committee::warning(site).await?));
    report("only copy of the ledger", Vec::from_iter(only_copy(site, settings).await?));

    let mut problems = BTreeMap::new();
    for (subject, warning) in members::of_members(site).await? {
        let subject = format!("{NETWORK_PREFIX}{subject}");
        let health = seen.report(site, &subject, &[warning]);
        problems.insert(subject, health);
    }
    seen.0.retain(|it, _| !it.starts_with(NETWORK_PREFIX) || problems.contains_key(it));
    site.alarms.report_problems(NETWORK_PREFIX, problems);
    Ok(())
}

/// Leaves out the answer of the receiver, which can quote a reading.
fn failing_receivers(site: &Site) -> Option<String> {
    let names = site.alarms.state().outboxes.failing().join(", ");
    (!names.is_empty()).then(|| format!("alarms do not reach {names}; see `weft doctor`"))
}

impl Seen {
    /// An open problem sends no second alarm, so a further warning of its subject is a notice.
    fn report(&mut self, site: &Site, subject: &str, warnings: &[String]) -> BackupHealth {
        let (health, further) = self.health(subject, warnings);
        for cause in further {
            let finding = Finding::Site { subject: subject.to_owned(), cause };
            site.alarms.state().report_to_all(Report {
                event: Event::Notice,
                time: now(),
                finding,
            });
        }
        health
    }

    /// Also returns the warnings that have joined a problem since the last look.
    fn health(&mut self, subject: &str, warnings: &[String]) -> (BackupHealth, Vec<String>) {
        if warnings.is_empty() {
            self.0.remove(subject);
            return (BackupHealth::Fine, Vec::new());
        }
        let new = || Subject { since: Instant::now(), told: BTreeSet::new() };
        let Subject { since, told } = self.0.entry(subject.to_owned()).or_insert_with(new);
        if since.elapsed() < PATIENCE {
            return (BackupHealth::Pending, Vec::new());
        }
        let was_problem = !told.is_empty();
        let mut further = Vec::new();
        for warning in warnings {
            let words = warning.replace(|letter: char| !letter.is_alphabetic(), "");
            if told.len() < TOLD_MAX && told.insert(words) && was_problem {
                further.push(warning.clone());
            }
        }
        (BackupHealth::Problem(warnings.join(". ")), further)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_warning_that_lasts_is_a_problem() {
        let mut seen = Seen::default();
        let mut problems = Vec::new();
        for is_present in [true, true, false, true, true, true, true] {
            let warnings = Vec::from_iter(is_present.then(|| "stalled".to_owned()));
            problems.push(matches!(seen.health("sales", &warnings).0, BackupHealth::Problem(_)));
            tokio::time::advance(Duration::from_secs(300)).await;
        }
        assert_eq!(problems, [false, false, false, false, false, true, true]);
        let warnings = ["stalled 2", "sells nothing"].map(str::to_owned);
        assert_eq!(seen.health("sales", &warnings).1, ["sells nothing"]);
        assert!(seen.health("sales", &warnings).1.is_empty());
    }
}
