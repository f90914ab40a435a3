//! Health of the schedules: each problem under its own subject, so that none hides another.
//!
//! Invariant: no text has the cause of a failure, which can quote a mail server. Viewers and the
//! receivers of alarms get these texts.

use std::collections::{BTreeMap, BTreeSet};

use weft_api::content::foreign;
use weft_report::text::counted;

use super::state::{BoundValue, Delivery, Destination, Schedules};
use crate::{backup::BackupHealth, schedule::Attempts};

/// The start of each subject.
pub(super) const PREFIX: &str = "schedule ";

/// Maximum number of left-out streams that a warning names.
const NAMED_MAX: usize = 5;

/// Leaves out the subjects that are fine. `due` has the deliveries whose attempt is about to tell.
pub(super) fn by_subject(
    state: &Schedules,
    attempts: &Attempts<(String, Destination)>,
    due: &[(String, Destination)],
) -> BTreeMap<String, BackupHealth> {
    let mut subjects = BTreeMap::new();
    for (name, schedule) in &state.schedules {
        if !schedule.left_out.is_empty() {
            let warning = left_out_warning(name, &schedule.left_out);
            subjects.insert(format!("{PREFIX}{name} (left out)"), BackupHealth::Problem(warning));
        }
        let incomplete = format!("{PREFIX}{name} (missing reports)");
        for Delivery { to, progress } in &schedule.deliveries {
            let place = match to {
                Destination::Folder(_) => "into its folder".to_owned(),
                Destination::Receiver(_) => to.to_string(),
            };
            let failed = format!("{PREFIX}{name} (delivery {place})");
            let target = (name.clone(), to.clone());
            if due.contains(&target) {
                subjects.insert(failed.clone(), BackupHealth::Pending);
                subjects.entry(incomplete.clone()).or_insert(BackupHealth::Pending);
            }
            if attempts.failure(&target).is_some() {
                let warning = format!(
                    "the reports of {name} {place} have failed; `weft schedule list` shows an \
                     owner the cause"
                );
                subjects.insert(failed, BackupHealth::Problem(warning));
            }
            if let (Some(period), missing @ 1..) = (&progress.last, progress.missing) {
                let warning = format!(
                    "the schedule {name} lacks {} for {period}; its summary has the cause, and \
                     `weft schedule add {name} --replace` changes the values",
                    counted(missing, "report", "reports")
                );
                subjects.insert(incomplete.clone(), BackupHealth::Problem(warning));
            }
        }
    }
    subjects
}

/// Names no tag, because that is a part of a reading.
fn left_out_warning(name: &str, left_out: &[BoundValue]) -> String {
    let streams = BTreeSet::from_iter(left_out.iter().map(|it| foreign::name(&it.value.stream)));
    let mut named = Vec::from_iter(streams.iter().take(NAMED_MAX).map(String::as_str)).join(", ");
    if streams.len() > NAMED_MAX {
        named += " and more";
    }
    format!(
        "the schedule {name} leaves out {} ({named}); get the reports with `weft schedule include \
         {name}`, or decline with `weft schedule exclude {name}`",
        counted(left_out.len(), "new sensor", "new sensors")
    )
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn no_problem_hides_another_or_quotes_a_server() {
        let text = include_str!("../../../testing/compat/files/report-schedules.toml");
        let mut state: Schedules = toml::from_str(text).unwrap();
        let attempts = Attempts::new();
        for Delivery { to, progress } in &mut state.schedules.get_mut("haccp").unwrap().deliveries {
            progress.last = Some("2026-12".to_owned());
            progress.missing = 1;
            attempts.record(("haccp".to_owned(), to.clone()), Some("550 qa@example.org".into()));
        }
        let subjects = by_subject(&state, &attempts, &[]);
        assert_eq!(subjects.len(), 3, "two failed destinations, and the missing report");
        for (subject, health) in subjects {
            assert!(subject.starts_with("schedule haccp ("), "{subject}");
            assert_matches!(health, BackupHealth::Problem(text) if !text.contains("550"));
        }
    }
}
