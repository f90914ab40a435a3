//! `weft firmware check`: the check of a device, for update scripts. Uses no node.

use std::path::PathBuf;

use serde_json::json;
use weft_client::{
    host::{machine_time, time_text::parse_span},
    offline::{FirmwarePolicy, Freshness, Manifest, OfflineError, ReleaseName},
};
use weft_core::time::Span;
use weft_sdk::{
    Error, addresses,
    files::{committee_file, labels},
};

use super::{image::read_parts, manifest};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    time::span,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File of `weft firmware manifest`
    manifest: PathBuf,
    /// File with the firmware
    image: PathBuf,
    /// Trusted genesis or committee file [default: that of `weft committee trust`]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Address or label of the trusted manufacturer
    #[arg(long, value_name = "ADDRESS")]
    manufacturer: String,
    /// Model of the device with its current version, such as acme/t100/1.1.0
    #[arg(long, value_name = "RELEASE")]
    installed: ReleaseName,
    /// Maximum age of the manifest, and thus the longest time that a withdrawal stays unknown
    #[arg(long, value_name = "SPAN", default_value = "24h", value_parser = parse_age)]
    max_age: Span,
}

pub(super) fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut trust = committee_file::require(args.committee.as_deref())?;
    let manufacturer =
        addresses::parse(&labels::resolve(&args.manufacturer)?, trust.kind, |error| {
            Error::usage(error).during("--manufacturer")
        })?;
    let bytes = manifest::read(&args.manifest)?;
    let manifest = Manifest::from_bytes(&bytes).map_err(|error| refusal(&error.into()))?;
    let policy = FirmwarePolicy { manufacturer, installed: args.installed };
    let freshness = Freshness { now: machine_time(), age_max: args.max_age };
    let mut update = policy.check(&manifest, &mut trust, freshness).map_err(|e| refusal(&e))?;
    let parts = update.image.remaining();
    for part in read_parts(&args.image)? {
        update.image.check_part(&part?).map_err(|error| refusal(&error))?;
    }
    update.image.finish().map_err(|error| refusal(&error))?;
    let release = format!("{}/{}", policy.installed.model(), update.version);
    let value = json!({
        "release": release, "grant": manifest.grant.to_string(), "parts": parts,
        "time": update.time.as_millis(),
    });
    output.show(&value, || {
        let age = span(freshness.now.since(update.time).as_millis());
        format!("verified   {release}, {parts} of {parts} parts, state of {age} ago")
    })
}

/// A valid release that is no update for this device has another exit code than invalid files.
fn refusal(error: &OfflineError) -> Failure {
    let (exit, next) = match error {
        OfflineError::NotNewer { .. } => (Exit::Refused, "keep the installed version"),
        OfflineError::Model => (Exit::Refused, "get a release for the model of --installed"),
        OfflineError::Expired => (Exit::Refused, "ask the manufacturer for a current release"),
        OfflineError::Stale { .. } => {
            (Exit::NotProven, "get a new manifest, and check the clock of this machine")
        }
        OfflineError::Manufacturer => (Exit::NotProven, "check --manufacturer; do not install"),
        OfflineError::Part(_) | OfflineError::Incomplete(_) => {
            (Exit::NotProven, "do not install the image; download it again")
        }
        _ => (Exit::NotProven, "check --committee, and get a new manifest for that committee"),
    };
    Failure::new(exit, error).next(next)
}

fn parse_age(text: &str) -> Result<Span, &'static str> {
    parse_span(text).ok_or("expected a span such as 90m, 24h or 7d")
}
