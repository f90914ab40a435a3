//! Outcome of a governance command: the state of its proposal, after the wait for the new epoch.
//!
//! Invariant: a command reports a new epoch only if its config is the approved one. It says that a
//! validator can stop only after a commit of that epoch is certified.

use serde::Serialize;
use weft_api::network::NetworkInfo;
use weft_core::{
    digest::{BodyId, NodeId},
    epoch::NetworkConfig,
};

use super::{
    DialogArgs, GovernorSession,
    overview::{describe_epoch, wait_for_epoch},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    time::ms,
};

/// State of a proposal at the end of a command.
#[derive(Default, Serialize)]
pub(crate) struct ProposalResult {
    proposal: String,
    /// `open`, `pending` or `in_force`.
    state: &'static str,
    /// Number of the approved config.
    config: Option<u32>,
    epoch: Option<u32>,
    protocol: Option<u16>,
    first_commit: Option<u64>,
    /// Time from the final outcome of the last approval to the new epoch.
    switch_ms: Option<u64>,
    /// Validators that left the committee.
    can_stop: Vec<String>,
    #[serde(skip)]
    text: String,
}

/// A change that has all approvals.
pub(super) struct Approved<'a> {
    /// The proposal, if it is known.
    pub(super) id: Option<BodyId>,
    /// The config with the change.
    pub(super) config: &'a NetworkConfig,
    /// The validators before the change.
    pub(super) before: Vec<NodeId>,
    /// Whether the config was in force before the command.
    pub(super) is_repeated: bool,
}

impl ProposalResult {
    /// Prints that the config in force needs no proposal.
    pub(crate) fn show_needless(info: &NetworkInfo, output: Output) -> Result<(), Failure> {
        let epoch = Some(info.epoch);
        let protocol = info.config.protocol;
        let result = Self {
            state: "in_force",
            config: epoch,
            epoch,
            protocol: Some(protocol),
            first_commit: Some(info.first_commit),
            ..Self::default()
        };
        output.show(&result, || format!("protocol {protocol}, the newest one, is in force"))
    }

    /// A proposal that lacks approvals.
    pub(super) fn open(id: BodyId, text: String) -> Self {
        Self { proposal: id.to_string(), state: "open", text, ..Self::default() }
    }

    /// Waits until the config is in force, unless `dialog` says otherwise.
    pub(super) async fn of_approved(
        Approved { id, config, before, is_repeated }: Approved<'_>,
        GovernorSession { view, .. }: &GovernorSession,
        dialog: DialogArgs,
    ) -> Result<Self, Failure> {
        let number = config.number;
        let proposal = id.map(|id| id.to_string()).unwrap_or_default();
        let text = format!("approved   as config {number}; `weft committee` shows the progress");
        let pending =
            Self { proposal, state: "pending", config: Some(number), text, ..Self::default() };
        if dialog.no_wait && !is_repeated {
            return Ok(pending);
        }
        let started = wait_for_epoch(&view.node, &view.sites, number, dialog.patience()).await;
        let (info, took) =
            started.map_err(|failure| failure.during(format!("config {number} is approved")))?;
        let in_force = info.config.decoded();
        if in_force != config && *in_force != config.successor(info.epoch) {
            let cause = format!("config {number} was approved, but {} replaced it", info.epoch);
            return Err(Failure::new(Exit::Refused, cause)
                .next("check with `weft committee` and `weft network` that your change is kept"));
        }
        let mut text = describe_epoch(&info);
        text += &match is_repeated {
            true => "; the change is in force already\n".to_owned(),
            false => format!(", {:.1} s after the last approval\n", took.as_secs_f64()),
        };
        let is_certified = info.certified >= info.first_commit;
        let has_left = |node: &&NodeId| {
            is_certified
                && in_force.committee.author_of(node).is_none()
                && !view.sites.is_renewed_in(node, &in_force.committee)
        };
        let left = before.iter().filter(has_left);
        text.extend(left.clone().map(|node| format!("{} can be stopped\n", view.sites.name(node))));
        if !is_certified {
            text += "this node is no validator and no member, so it sees no further commits; check \
                     `weft status` at a validator before you stop a node\n";
        }
        Ok(Self {
            state: "in_force",
            epoch: Some(info.epoch),
            protocol: Some(in_force.protocol),
            first_commit: Some(info.first_commit),
            switch_ms: (!is_repeated).then(|| ms(took)),
            can_stop: left.map(ToString::to_string).collect(),
            text,
            ..pending
        })
    }

    pub(crate) fn show(&self, output: Output) -> Result<(), Failure> {
        let proposal = Some(&self.proposal).filter(|id| !id.is_empty());
        let head = proposal.map(|id| format!("proposal   {id}\n")).unwrap_or_default();
        output.show(self, || head + &self.text)
    }
}
