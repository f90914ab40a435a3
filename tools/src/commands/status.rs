//! `weft status`: shows the state of a node and its peers.

use serde_json::{Value, json};
use weft_api::{
    ReadinessCheck, codes,
    status::{Peer, Status},
};

use crate::{
    failure::Failure,
    output::Output,
    print::{retention, waiting_text},
    target::Target,
    time::now_ms,
};

/// Age of the last commit from which finality counts as stopped, in seconds.
const STOPPED_AFTER_S: u64 = 60;
const STOPPED: &str =
    "stopped    start the missing validators, or else run `weft committee recover` on the others\n";

/// Fields that have no line of their own. `pace` repeats `throughput`, and a failed check has the
/// facts of `second_history`.
const SHOWN_ELSEWHERE: [&str; 13] = [
    "node",
    "version",
    "network",
    "genesis",
    "label",
    "uptime_ms",
    "position",
    "tips",
    "peers",
    "syncing",
    "finality",
    "pace",
    "second_history",
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let status = node.status().await?;
    let peers = match node.peers().await {
        Err(error) if error.has_code(codes::UNAUTHORIZED) => {
            return Err(Failure::from(error).next(
                "only the owner of a site sees its status; as a buyer, use `weft market list`, \
                 `weft balance` and `weft statement`",
            ));
        }
        peers => peers?,
    };
    // A proxy may pass only the routes below /v1.
    let checks = node.readiness().await.map(|readiness| readiness.checks).ok();
    let failed = checks.map(|checks| Vec::from_iter(checks.into_iter().filter(|check| !check.ok)));
    let mut value = json!({ "status": status, "peers": peers, "failed_checks": failed });
    let mut head = String::new();
    let client = args.target.library(None, output)?;
    if let Some(site) = client.internal().site() {
        let site = site.status().await?;
        head = format!("site       {}; {}\n", site.name, waiting_text(site.waiting));
        head.extend(site.warnings.iter().map(|warning| format!("warning    {warning}\n")));
        head.extend(site.rejoined.as_ref().map(weft_site::rejoined::lines));
        if let Some(fields) = value.as_object_mut() {
            fields.insert("site".to_owned(), json!(site));
        }
    }
    output.show(&value, || head + &text(&status, &peers, failed.as_deref()))
}

fn text(status: &Status, peers: &[Peer], failed: Option<&[ReadinessCheck]>) -> String {
    let Status { node, version, network, label, position, tips, .. } = status;
    let seconds = status.uptime_ms / 1_000;
    let hours = seconds / 3_600;
    let minutes = seconds / 60 % 60;
    let syncing = match failed {
        _ if has_second_history(status) => "stopped at a second history",
        _ if status.syncing => "syncing",
        Some([]) => "up to date",
        Some(_) => "not ready",
        None => "health unknown: /readyz does not answer",
    };
    let mut text = format!(
        "node       {node}\nversion    {version}\nnetwork    {network} ({label:?})\n\
         running    {hours} h {minutes} min {} s, {syncing}\n\
         DAG        position {position}, {tips} tips\n",
        seconds % 60,
    );
    for ReadinessCheck { name, detail, .. } in failed.unwrap_or_default() {
        let detail = detail.as_deref().unwrap_or("no detail");
        text.push_str(&format!("health     check {name} fails: {detail}\n"));
    }
    text.push_str(&finality(status));
    let fields = json!(status);
    for (name, value) in fields.as_object().into_iter().flatten() {
        if SHOWN_ELSEWHERE.contains(&name.as_str()) {
            continue;
        }
        if name == "retention" {
            let policy = retention::policy(&status.retention);
            let usage = retention::usage(&status.retention);
            text.push_str(&format!("retention  {policy}\nusage      {usage}\n"));
            continue;
        }
        let (label, unit) = label_and_unit(name);
        text.push_str(&format!("{label:<10} {}{unit}\n", plain(value)));
    }
    text.push_str(&format!("peers      {}\n", peers.len()));
    for peer in peers {
        let address = peer.address.as_deref().unwrap_or("address unknown");
        let fixed = if peer.fixed { ", fixed" } else { "" };
        text.push_str(&format!("  {}  {address}{fixed}\n", peer.id));
    }
    text
}

fn has_second_history(status: &Status) -> bool {
    status.second_history.as_ref().is_some_and(|history| history.stopped)
}

fn finality(status: &Status) -> String {
    let finality = &status.finality;
    let ago = now_ms().saturating_sub(finality.made_at) / 1_000;
    let when = if finality.committed == 0 { "none yet".to_owned() } else { format!("{ago} s ago") };
    let is_stopped = finality.committed > 0 && ago >= STOPPED_AFTER_S && !status.syncing;
    let stopped = if is_stopped && !has_second_history(status) { STOPPED } else { "" };
    format!(
        "finality   commit {} ({when}), certified {}, round {}, {} transactions not final\n\
         {stopped}epoch      {}\nvalidator  {}\n",
        finality.committed,
        finality.certified,
        finality.round,
        finality.unordered,
        finality.epoch,
        finality.signing,
    )
}

/// Label of a status field, and the text after its value. Other fields keep their names.
fn label_and_unit(name: &str) -> (&str, &str) {
    match name {
        "live" => ("memory", ""),
        "waiting" => ("waiting", ", for missing parents"),
        "held" => ("held", ", for missing keys"),
        "wanted" => ("missing", " transactions and keys, requested from peers"),
        "known_addresses" => ("addresses", " known"),
        other => (other, ""),
    }
}

/// Formats `{"bytes":2,"count":1}` as `1 transactions, 2 bytes`, and `{"disk_bytes":3,"lost":0}` as
/// `disk bytes 3, lost 0`.
fn plain(value: &Value) -> String {
    let Some(fields) = value.as_object() else { return value.to_string() };
    if let (2, Some(count), Some(bytes)) = (fields.len(), fields.get("count"), fields.get("bytes"))
    {
        return format!("{count} transactions, {bytes} bytes");
    }
    let fields =
        fields.iter().map(|(name, value)| format!("{} {}", name.replace('_', " "), plain(value)));
    fields.collect::<Vec<_>>().join(", ")
}
