//! Rejoin of a site after a second history, for `weft status` and `weft doctor`.

use weft_site_api::api::{AbandonedState, Rejoined};
use weft_text::{format::date, labels::labelled};

pub fn summary(rejoined: &Rejoined) -> String {
    let Rejoined { seen_at, folder, lost_count, refused_readings, .. } = rejoined;
    let state = if rejoined.complete {
        format!("and rejoined, without {lost_count} of its transactions")
    } else {
        "and is rejoining".to_owned()
    };
    let readings = match refused_readings {
        0 => String::new(),
        count => format!(" and {count} with readings"),
    };
    format!("saw a second history on {}, {state}{readings}; evidence in {folder}", date(*seen_at))
}

/// The summary, and a line for each of the newest transactions that the other history lacks.
pub fn lines(rejoined: &Rejoined) -> String {
    let mut text = format!("history    {}\n", summary(rejoined));
    for lost in &rejoined.lost {
        let summary = match &lost.account {
            Some(account) => lost.summary.replace(account, &labelled(account)),
            None => lost.summary.clone(),
        };
        let doubt = if lost.state == AbandonedState::Unknown { ", perhaps not lost" } else { "" };
        text += &format!("  {}  {summary}{doubt}\n", date(lost.time));
    }
    text
}
