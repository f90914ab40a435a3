//! Console: the files of `site/console`, which are part of the program.
//!
//! Their routes lie below those of the explorer, so that they import its modules by relative paths.

use axum::Router;
use weft_node::assets::{Asset, HTML, SCRIPT, STYLES, routes_of};

/// The start of each route.
pub(crate) const PREFIX: &str = "/explorer/console/";

macro_rules! assets {
    ($($name:literal $kind:ident,)*) => {
        [$(Asset {
            path: concat!("/explorer/console/", $name),
            kind: $kind,
            bytes: include_bytes!(concat!("../console/", $name)),
        }),*]
    };
}

static ASSETS: &[Asset] = &assets![
    "add.js" SCRIPT,
    "alarms.js" SCRIPT,
    "api.js" SCRIPT,
    "app.js" SCRIPT,
    "backups.js" SCRIPT,
    "committee.js" SCRIPT,
    "connection.js" SCRIPT,
    "console.css" STYLES,
    "credentials.js" SCRIPT,
    "credits.js" SCRIPT,
    "describe.js" SCRIPT,
    "device.js" SCRIPT,
    "downloads.js" SCRIPT,
    "erasure.js" SCRIPT,
    "forms.js" SCRIPT,
    "guest.html" HTML,
    "guest.js" SCRIPT,
    "history.js" SCRIPT,
    "home.js" SCRIPT,
    "imports.js" SCRIPT,
    "incidents.js" SCRIPT,
    "index.html" HTML,
    "journal.js" SCRIPT,
    "login.js" SCRIPT,
    "money.js" SCRIPT,
    "page.js" SCRIPT,
    "partners.js" SCRIPT,
    "payment.js" SCRIPT,
    "quantities.js" SCRIPT,
    "received.js" SCRIPT,
    "receivers.js" SCRIPT,
    "rights.js" SCRIPT,
    "sales.js" SCRIPT,
    "schedules.js" SCRIPT,
    "session.js" SCRIPT,
    "shares.js" SCRIPT,
    "site.js" SCRIPT,
    "stamps.js" SCRIPT,
    "switches.js" SCRIPT,
    "tiles.js" SCRIPT,
    "timeline.js" SCRIPT,
    "wording.js" SCRIPT,
    "zone.js" SCRIPT,
];

pub(crate) fn router() -> Router {
    routes_of(ASSETS)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs};

    use super::*;

    #[test]
    fn every_file_of_the_folder_is_served() {
        let entries = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/console")).unwrap();
        let paths = entries.map(|it| format!("{PREFIX}{}", it.unwrap().file_name().display()));
        let served = ASSETS.iter().map(|asset| asset.path.to_owned());
        assert_eq!(BTreeSet::from_iter(paths), BTreeSet::from_iter(served));
    }
}
