//! Governor session: takes one proposal from its check to the new epoch.
//!
//! Invariant: a command reports a new epoch only if its config is the approved one, and one of its
//! commits is certified. Validators that left can stop from then on.

use std::time::Duration;

use serde::Serialize;
use weft_client::host::{
    NodeClient,
    network::{NetworkInfo, ProposalInfo},
};
use weft_core::{
    address::NetworkKind,
    digest::BodyId,
    epoch::{ConfigChange, NetworkConfig, PROPOSALS_MAX, PROTOCOL_EPOCHS},
    time::Time,
    tx::{GovernanceApproval, GovernanceProposal, Payload},
};
use weft_sdk::{
    account::default_key_file,
    ids::prefix::{find, short},
    network::{fetch_started, watch},
    text::date,
};

use super::{
    DialogArgs, GovernorArgs,
    approvals::{GovernorKey, describe_approvals},
    effect::{differences, rows},
    obstacles,
    progress::{describe_epoch, wait_for_epoch},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    time::ms,
};

/// Time in which the status of a node shows its last commit, and the signals of started validators.
const STATUS_TIME: Duration = Duration::from_secs(10);

/// The keys of governors, connected to a node.
pub(crate) struct GovernorSession {
    node: NodeClient,
    /// The last answer of the node.
    pub(crate) info: NetworkInfo,
    pub(crate) kind: NetworkKind,
    proposer: GovernorKey,
    others: Vec<GovernorKey>,
    dialog: DialogArgs,
    output: Output,
}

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

impl ProposalResult {
    /// Prints that the config in force needs no proposal.
    pub(crate) fn show_needless(info: &NetworkInfo, output: Output) -> Result<(), Failure> {
        let (epoch, protocol) = (Some(info.epoch), info.config.protocol);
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

    pub(crate) fn show(&self, output: Output) -> Result<(), Failure> {
        output.show(self, || format!("proposal   {}\n{}", self.proposal, self.text))
    }
}

impl GovernorSession {
    /// Fails unless all keys belong to governors, and the network takes proposals.
    pub(crate) async fn open(
        node: NodeClient,
        args: GovernorArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let (mut info, kind) = (fetch_started(&node).await?, node.genesis().await?.kind);
        if !info.accepts_proposals {
            info = watch(&node, STATUS_TIME, |info| info.accepts_proposals).await?;
        }
        if !info.accepts_proposals {
            let rule = "proposals need a running quorum, and protocol 2 on all running validators";
            let causes = [vec![rule.to_owned()], obstacles::too_old(&info, PROTOCOL_EPOCHS)];
            return Err(Failure::new(Exit::Refused, causes.concat().join("; "))
                .next("upgrade and start the validators; `weft committee` shows their state"));
        }
        let load = |file| GovernorKey::load(file, info.config.decoded(), kind);
        let mut files = args.key.into_iter();
        let proposer = load(files.next().map_or_else(default_key_file, Ok)?)?;
        let others = files.map(load).collect::<Result<_, _>>()?;
        Ok(Self { node, info, kind, proposer, others, dialog: args.dialog, output })
    }

    /// The config that a proposal changes: the pending one, or else the one in force.
    pub(crate) fn base(&self) -> &NetworkConfig {
        self.info.pending.as_ref().map_or(&self.info.config, |pending| &pending.config).decoded()
    }

    /// Proposes a change with the first key, and approves the proposal with the other keys.
    pub(crate) async fn propose(
        mut self,
        change: ConfigChange,
        deadline: Option<Time>,
    ) -> Result<ProposalResult, Failure> {
        // The same protocol can be proposed again, with another deadline.
        let is_upgrade = matches!(change, ConfigChange::Protocol(_));
        let deadline = deadline.unwrap_or(Time::ZERO);
        let proposal = GovernanceProposal { deadline, changes: vec![change] };
        let next = self.changed(&proposal)?;
        if !is_upgrade && next == self.base().successor(next.number) {
            let cause = format!("the proposal changes nothing in config {}", self.base().number);
            return Err(Failure::usage(cause).next("`weft network` shows the config"));
        }
        self.check_limit()?;
        self.confirm(&proposal, &next, "Propose this change?").await?;
        let before = self.info.config.decoded().clone();
        let id = self.post(&self.proposer.clone(), Payload::GovernanceProposal(proposal)).await?;
        self.complete(id, &before).await
    }

    /// Approves the open proposal whose id begins with `prefix`.
    pub(crate) async fn approve(self, prefix: &str) -> Result<ProposalResult, Failure> {
        let id = find(prefix, self.info.proposals.iter().map(|open| open.id))?;
        let Some(open) = id.and_then(|id| self.open_proposal(id)) else {
            let cause = format!("proposal {prefix} does not exist, was applied or has expired");
            return Err(Failure::new(Exit::NotFound, cause)
                .next("`weft network proposals` lists the open ones"));
        };
        let next = self.changed(open.decoded())?;
        self.confirm(open.decoded(), &next, "Approve this change?").await?;
        let (id, before) = (open.id, self.info.config.decoded().clone());
        self.complete(id, &before).await
    }

    fn open_proposal(&self, id: BodyId) -> Option<&ProposalInfo> {
        self.info.proposals.iter().find(|open| open.id == id)
    }

    fn changed(&self, proposal: &GovernanceProposal) -> Result<NetworkConfig, Failure> {
        let next = self.info.config.decoded().changed(Some(self.base()), &proposal.changes);
        next.map_err(|error| {
            Failure::usage(format!("config {} would be invalid: {error}", self.info.next_number))
                .next("propose an allowed value")
        })
    }

    fn check_limit(&self) -> Result<(), Failure> {
        let open = &self.info.proposals;
        let has_one = open.iter().any(|one| one.approvals.first() == Some(&self.proposer.address));
        match open.iter().rev().nth(PROPOSALS_MAX - 1).filter(|_| has_one) {
            None => Ok(()),
            Some(old) => {
                Err(Failure::new(Exit::Refused, format!("{} proposals are open", open.len()))
                    .next(format!("approve one, or wait until {}", date(old.expiry))))
            }
        }
    }

    async fn confirm(
        &self,
        proposal: &GovernanceProposal,
        next: &NetworkConfig,
        question: &str,
    ) -> Result<(), Failure> {
        let (info, deadline) = (&self.info, proposal.deadline.as_millis());
        let mut effects = differences(info.config.decoded(), next, self.kind);
        if effects.is_empty() {
            effects.push("committee and parameters stay as they are in force".to_owned());
        }
        let replaced = info.pending.as_ref().map(|pending| pending.config.epoch);
        effects.extend(replaced.map(|number| format!("this replaces the pending config {number}")));
        let mut preview = rows("effect", effects);
        if deadline > 0 || replaced.is_some() {
            preview += &rows("condition", [obstacles::required_readiness(deadline, info)]);
        }
        preview += &rows("obstacle", obstacles::of_config(&self.node, info, next).await?);
        self.dialog.confirm(&preview, question, self.output)
    }

    /// Posts a payload, and updates `info` to a state that contains its effect.
    async fn post(&mut self, key: &GovernorKey, payload: Payload) -> Result<BodyId, Failure> {
        let (id, commit) = key.post(&payload, &self.node, self.output).await?;
        let is_current = |info: &NetworkInfo| info.last_commit.index >= commit;
        self.info = watch(&self.node, STATUS_TIME, is_current).await?;
        if !is_current(&self.info) {
            let cause = format!("{id} is final, but {} lacks commit {commit}", self.node.url());
            return Err(Failure::new(Exit::Refused, cause).next("check `weft network proposals`"));
        }
        Ok(id)
    }

    /// Approves with as many keys as necessary. `before` is the config in force at the start.
    async fn complete(
        mut self,
        id: BodyId,
        before: &NetworkConfig,
    ) -> Result<ProposalResult, Failure> {
        for key in [self.proposer.clone()].into_iter().chain(self.others.clone()) {
            let Some(open) = self.open_proposal(id) else { break };
            // After a threshold has fallen, a repeated approval applies the proposal.
            let has_enough = open.weight >= self.info.config.required_weight;
            if has_enough || !open.approvals.contains(&key.address) {
                let approval = Payload::GovernanceApproval(GovernanceApproval { proposal: id });
                let posted = self.post(&key, approval).await;
                posted.map_err(|failure| failure.during(format!("approval of {}", short(id))))?;
            }
        }
        let result = ProposalResult { proposal: id.to_string(), ..ProposalResult::default() };
        if let Some(open) = self.open_proposal(id) {
            let text = format!(
                "approved   {}\nnext:      weft committee approve {} --key GOVERNOR_KEY",
                describe_approvals(open, &self.info, self.kind),
                short(id),
            );
            return Ok(ProposalResult { state: "open", text, ..result });
        }
        let number = self.base().number;
        let text = format!("approved   as config {number}; `weft committee` shows the progress");
        let pending = ProposalResult { state: "pending", config: Some(number), text, ..result };
        if self.dialog.no_wait { Ok(pending) } else { self.wait(pending, before).await }
    }

    async fn wait(
        &self,
        pending: ProposalResult,
        before: &NetworkConfig,
    ) -> Result<ProposalResult, Failure> {
        let number = self.base().number;
        let started = wait_for_epoch(&self.node, number, self.dialog.patience()).await;
        let (info, took) =
            started.map_err(|failure| failure.during(format!("config {number} is approved")))?;
        let config = info.config.decoded();
        if *config != self.base().successor(info.epoch) {
            let cause = format!("config {number} was approved, but {} replaced it", info.epoch);
            return Err(Failure::new(Exit::Refused, cause)
                .next("check with `weft committee` and `weft network` that your change is kept"));
        }
        let old = before.committee.nodes().iter();
        let left = old.filter(|node| config.committee.author_of(node).is_none());
        let (epoch, seconds) = (describe_epoch(&info), took.as_secs_f64());
        let mut text = format!("{epoch}, {seconds:.1} s after the last approval\n");
        text.extend(left.clone().map(|node| format!("{} can be stopped\n", short(node))));
        Ok(ProposalResult {
            state: "in_force",
            epoch: Some(info.epoch),
            protocol: Some(config.protocol),
            first_commit: Some(info.first_commit),
            switch_ms: Some(ms(took)),
            can_stop: left.map(ToString::to_string).collect(),
            text,
            ..pending
        })
    }
}
