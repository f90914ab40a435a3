//! `weft restore`: puts the files of a backup back, on this or on another host.

use std::path::PathBuf;

use weft_client::host::time_text::{self, TimeZone};
use weft_core::time::Time;

use crate::{
    backup::{Existing, restore},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File that `weft backup` wrote
    file: PathBuf,
    /// Put each file and directory into this folder, under its own name [default: the places that
    /// were backed up]
    #[arg(long, value_name = "FOLDER")]
    to: Option<PathBuf>,
    /// Restore only the missing files and directories, and keep the existing ones
    #[arg(long, conflicts_with = "replace")]
    missing: bool,
    /// Rename existing files and directories to NAME.replaced-TIME, and restore all
    #[arg(long)]
    replace: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let existing = match (args.missing, args.replace) {
        (true, _) => Existing::Keep,
        (_, true) => Existing::MoveAside,
        _ => Existing::Refuse,
    };
    let (manifest, places) = restore(&args.file, args.to.as_deref(), existing)?;
    if manifest.places.iter().zip(&places).any(|(place, it)| place.is_registry && it.restored) {
        output.note(
            "warning: the registry is that of the backup; before you start the gateway, repeat \
             each later `weft device` command, or topics that were ignored since are published, \
             and tokens that were ended since work again",
        );
    }
    let shown = serde_json::to_value(&places).map_err(Failure::failed)?;
    let value =
        serde_json::json!({ "kind": manifest.kind, "time": manifest.time, "places": shown });
    output.show(&value, || {
        let time = time_text::format(Time::from_millis(manifest.time), &TimeZone::UTC);
        let mut lines = vec![format!("backup    {} of {time}", manifest.kind)];
        for place in &places {
            let action = if place.restored { "restored" } else { "kept" };
            lines.extend(place.moved_to.iter().map(|to| format!("moved to  {}", to.display())));
            lines.push(format!("{action:<9} {}", place.path.display()));
        }
        lines.join("\n")
    })
}
