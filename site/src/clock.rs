//! Wrong clocks: tells the owner of a clock in doubt, and asks the members for their time.
//!
//! The node keeps the doubt. Whatever deletes by age takes its time from
//! [`NodeHandle::certain_time`].

use std::time::Duration;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::sleep;
use weft_node::NodeHandle;
use weft_text::format::{date, span};

use crate::{
    backup::BackupHealth,
    members::ask_clock,
    site::{Site, next_look},
};

/// Pause between two looks at the clock, and between two questions to each member.
const PAUSE: Duration = Duration::from_secs(3);

pub(crate) const NEXT_STEP: &str =
    "if the clock is wrong, correct it; if it is right, run `weft clock accept`";

/// Runs until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    // A witness usually answers at once, and an ordinary start must raise no alarm.
    let report = async {
        loop {
            next_look(&site.node, PAUSE).await;
            let health = warning(&site.node).map_or(BackupHealth::Fine, BackupHealth::Problem);
            site.alarms.report_problem("clock", health);
        }
    };
    tokio::join!(ask_members(site), report).1
}

/// The warning about a clock in doubt, or about a step that the node has refused.
pub(crate) fn warning(node: &NodeHandle) -> Option<String> {
    let clocks = node.clocks()?;
    let shown = date(clocks.system_time);
    let Some(doubt) = node.clock_doubt() else {
        let cause = format!("the clock has jumped to {shown}, and the site keeps its earlier time");
        return (clocks.refused_step_ms > 0).then(|| format!("{cause}; {NEXT_STEP}"));
    };
    let proofs = match node.is_held_by_clock() {
        true => {
            format!(", and proves nothing for up to {}", span(doubt.patience_left().as_millis()))
        }
        false => String::new(),
    };
    Some(format!(
        "the clock is in doubt: it shows {shown}, but the ledger was at {} when the site started, \
         so the site records and alarms, but deletes nothing by age{proofs}; {NEXT_STEP}",
        date(doubt.newest_commit)
    ))
}

/// Returns once the clock is not in doubt. A doubt only begins at a start.
async fn ask_members(site: &Site) {
    while site.node.clock_doubt().is_some() {
        let roster = site.members.roster();
        let questions = roster.admitted().map(|member| ask_clock(&site.network, member));
        let mut answers = FuturesUnordered::from_iter(questions);
        while let Some(answer) = answers.next().await {
            if let Some(time) = answer {
                site.node.compare_with_member(time);
            }
        }
        sleep(PAUSE).await;
    }
}
