//! Epochs: the overview of `weft committee` and `weft network`, and the wait for the next epoch.

use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;
use weft_api::{NodeClient, network::NetworkInfo};
use weft_core::epoch::NodePolicy;
use weft_sdk::network::{fetch, watch};
use weft_site::governance::{
    NetworkView, Sites,
    connections::{Pairs, PresentTolerance},
    effect::{differences, governors, settings, tolerance},
    obstacles,
};
use weft_text::{format::rows, ids::short};

use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Time in which a node that stays connected sees a certified commit of a new epoch.
const COMMIT_TIME: Duration = Duration::from_secs(3);

/// The names of the sites, for the checks of `weft doctor`.
pub(crate) struct NodeNames(Sites);

impl NodeNames {
    pub(crate) async fn load(node: &NodeClient) -> Self {
        Self(Sites::load(node).await)
    }

    /// `text` with the names of sites in place of node ids.
    pub(crate) fn insert(&self, text: &str) -> String {
        self.0.with_names(text)
    }

    /// The tolerance of the committee, and a change in progress.
    pub(crate) fn describe_committee(&self, info: &NetworkInfo) -> String {
        let committee = tolerance(&info.config.decoded().committee);
        match obstacles::phase(info, &self.0) {
            Some(phase) => format!("{committee}; change in progress: {phase}"),
            None => committee,
        }
    }
}

/// The JSON form of `weft committee`.
#[derive(Serialize)]
struct CommitteeValue<'a> {
    #[serde(flatten)]
    info: &'a NetworkInfo,
    /// Null without a connected quorum.
    tolerates_now: Option<u64>,
}

/// Prints the committee, with one row per validator.
pub(crate) async fn show_committee(node: NodeClient, output: Output) -> Result<(), Failure> {
    let view = load(node).await?;
    let NetworkView { node, info, kind, sites } = &view;
    let config = info.config.decoded();
    let pairs = Pairs::load(node, sites, config.committee.nodes()).await?;
    let now = PresentTolerance::of(info, &pairs, sites);
    if output.is_json() {
        return output.value(&CommitteeValue { info, tolerates_now: now.weight });
    }
    let mut text = describe_progress(&view).await?;
    text += &rows("committee", [tolerance(&config.committee)]);
    text += &rows("now", [now.describe(&config.committee)]);
    text += &rows("next:", &now.steps);
    text += &rows("governors", [governors(&config.governors, *kind)]);

    let longest = sites.0.iter().map(|site| site.name.len().max("site".len())).max();
    let column = |name: &str| longest.map_or(String::new(), |width| format!("{name:<width$}  "));
    text += &format!("\nplace  {}node      weight  newest protocol  state\n", column("site"));
    for one in &info.validators {
        let protocol = one.newest_protocol.map_or("unknown".to_owned(), |known| known.to_string());
        let site = column(sites.find(&one.node).map_or("-", |site| &site.name));
        let node = short(one.node);
        let state = obstacles::state(one);
        text +=
            &format!("{:<6} {site}{node}  {:<7} {protocol:<16} {state}\n", one.place, one.weight);
    }
    output.line(&text)
}

/// Prints protocol version, parameters and governors.
pub(crate) async fn show_parameters(node: NodeClient, output: Output) -> Result<(), Failure> {
    let view = load(node).await?;
    if output.is_json() {
        return output.value(&view.info);
    }
    let mut text = describe_progress(&view).await?;
    for (name, value) in settings(view.info.config.decoded(), view.kind) {
        text += &format!("\n{name:<15} {value}");
    }
    output.line(&text)
}

/// Prints the open proposals, oldest first.
pub(crate) async fn show_proposals(node: NodeClient, output: Output) -> Result<(), Failure> {
    let view = load(node).await?;
    if view.info.proposals.is_empty() {
        output.note("no proposal is open");
    }
    for open in &view.info.proposals {
        if output.is_json() {
            output.value(open)?;
            continue;
        }
        let text = view.describe(open).await?;
        output.line(&format!(
            "proposal   {}\n{}{}{}approved   {}",
            open.id,
            rows("change", text.changes),
            rows("effect", text.effects),
            rows("warning", text.warnings),
            text.approvals,
        ))?;
    }
    Ok(())
}

async fn load(node: NodeClient) -> Result<NetworkView, Failure> {
    let info = fetch(&node).await?;
    let sites = Sites::load(&node).await;
    Ok(NetworkView::new(node, info, sites).await?)
}

/// The lines on the epoch, on a change in progress and on open proposals.
async fn describe_progress(view: &NetworkView) -> Result<String, Failure> {
    let NetworkView { node, info, kind, sites } = view;
    let mut text = describe_epoch(info) + "\n";
    if let Some(pending) = &info.pending {
        text += &rows("pending", [format!("config {}", pending.config.epoch)]);
        text += &rows("effect", differences(info.config.decoded(), view.base(), *kind, sites));
    }
    if obstacles::phase(info, sites).is_some() {
        text += &rows("waiting", obstacles::of_change(node, info, sites).await?);
    }
    if let count @ 1.. = info.proposals.len() {
        text += &format!("proposals  {count} open; `weft network proposals` lists them\n");
    }
    Ok(text)
}

/// Waits for a certified commit in the epoch `number` or a later one. Also returns the time until
/// the node switched to that epoch. A node that the new validators do not admit gets no such
/// commit, so for it the start of the epoch is enough.
pub(crate) async fn wait_for_epoch(
    node: &NodeClient,
    sites: &Sites,
    number: u32,
    patience: Duration,
) -> Result<(NetworkInfo, Duration), Failure> {
    let start = Instant::now();
    let mut switched = None;
    let is_running = |info: &NetworkInfo, switched: Option<Duration>| {
        let config = info.config.decoded();
        let is_outside =
            config.nodes == NodePolicy::Members && config.committee.author_of(&info.node).is_none();
        let is_cut_off =
            is_outside && switched.is_some_and(|at| start.elapsed() >= at + COMMIT_TIME);
        info.epoch >= number && (info.certified >= info.first_commit || is_cut_off)
    };
    let info = watch(node, patience, |info| {
        switched = switched.or_else(|| (info.epoch >= number).then(|| start.elapsed()));
        is_running(info, switched)
    });
    let info = info.await?;
    if is_running(&info, switched) {
        return Ok((info, switched.unwrap_or_default()));
    }
    let state = if info.epoch >= number { "has no certified commit" } else { "has not started" };
    let mut causes = vec![format!("the new epoch {state} after {} s", patience.as_secs())];
    causes.extend(obstacles::of_change(node, &info, sites).await?);
    Err(Failure::new(Exit::Refused, causes.join("; ")).next(
        "keep all validators running and remove the obstacles; the change then completes by \
         itself, and `weft committee` shows its progress",
    ))
}

/// The epoch in force, such as `epoch 4    protocol 2, since commit 50981`.
pub(crate) fn describe_epoch(info: &NetworkInfo) -> String {
    let NetworkInfo { epoch, config, first_commit, .. } = info;
    format!("epoch {epoch:<4} protocol {}, since commit {first_commit}", config.protocol)
}
