//! Governor session: takes one proposal from its check to the new epoch.
//!
//! Invariant: a repeated command posts no second proposal. It completes the first one, or says that
//! the change is in force.

use std::path::PathBuf;

use weft_api::{NodeClient, machine_time};
use weft_core::{
    digest::BodyId,
    epoch::{ConfigChange, NetworkConfig, PROPOSALS_MAX},
    time::{Span, Time},
    tx::{GovernanceProposal, Payload},
};
use weft_sdk::{account::default_key_file, network::fetch_started};
use weft_site::governance::{GovernorKey, NetworkView, Sites, connections::Pairs, repeat::holds};
use weft_text::{
    format::{date, rows},
    ids::{find_by_prefix, short},
};

use super::{
    DialogArgs, GovernorArgs, ProposalArgs,
    outcome::{Approved, ProposalResult},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Default time for which an upgrade waits for the last validator.
const UPGRADE_TIME: Span = Span::from_secs(7 * 24 * 3_600);

/// The keys of governors, connected to a node.
pub(crate) struct GovernorSession {
    pub(crate) view: NetworkView,
    key_files: Vec<PathBuf>,
    dialog: DialogArgs,
    output: Output,
}

impl ProposalArgs {
    /// Proposes the result of `change`, and prints the state of the proposal.
    pub(crate) async fn run(
        self,
        node: NodeClient,
        output: Output,
        change: impl AsyncFnOnce(&NetworkView) -> Result<ConfigChange, Failure>,
    ) -> Result<(), Failure> {
        let session = GovernorSession::open(node, self.governor, output).await?;
        let change = change(&session.view).await?;
        session.propose(change, self.deadline).await?.show(output)
    }
}

impl GovernorSession {
    /// Fails unless the network takes proposals.
    pub(crate) async fn open(
        node: NodeClient,
        args: GovernorArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let info = fetch_started(&node).await?;
        let sites = Sites::load(&node).await;
        let mut view = NetworkView::new(node, info, sites).await?;
        view.require_proposals().await?;
        Ok(Self { view, key_files: args.key, dialog: args.dialog, output })
    }

    /// The key that proposes, and the others. Fails unless all belong to governors.
    fn keys(&self) -> Result<(GovernorKey, Vec<GovernorKey>), Failure> {
        let load = |file| GovernorKey::load(file, self.view.info.config.decoded(), self.view.kind);
        let mut files = self.key_files.iter().cloned();
        let proposer = load(files.next().map_or_else(default_key_file, Ok)?)?;
        Ok((proposer, files.map(load).collect::<Result<_, _>>()?))
    }

    /// Proposes a change with the first key, and approves the proposal with the other keys.
    pub(crate) async fn propose(
        mut self,
        change: ConfigChange,
        deadline: Option<Time>,
    ) -> Result<ProposalResult, Failure> {
        let is_upgrade = matches!(change, ConfigChange::Protocol(_));
        let changes = vec![change];
        // A pending protocol can be proposed again, with another deadline.
        if self.view.has_all(&changes) && !(is_upgrade && deadline.is_some()) {
            return self.finish_repeated(None, &changes).await;
        }
        if let Some(id) = self.view.find_equal(&changes, deadline).await? {
            self.output.note(&format!("proposal   {id} is open with this change"));
            return self.approve(&id.to_string()).await;
        }
        let (first_key, other_keys) = self.keys()?;
        let default = if is_upgrade { machine_time() + UPGRADE_TIME } else { Time::ZERO };
        let proposal = GovernanceProposal { deadline: deadline.unwrap_or(default), changes };
        let next = self.view.changed(&proposal)?;
        self.check_limit(&first_key)?;
        self.confirm(&proposal, &next, "Propose this change?").await?;
        let before = self.view.info.config.decoded().clone();
        let payload = Payload::GovernanceProposal(proposal);
        let id = self.view.post(&first_key, payload, self.output.notes()).await?;
        self.complete(id, first_key, other_keys, &before).await
    }

    /// Approves the open proposal whose id begins with `prefix`.
    pub(crate) async fn approve(self, prefix: &str) -> Result<ProposalResult, Failure> {
        let id = find_by_prefix(prefix, self.view.info.proposals.iter().map(|open| open.id))?;
        let Some(open) = id.and_then(|id| self.view.open_proposal(id)) else {
            let (id, past) = self.view.find_applied(prefix).await?;
            return self.finish_repeated(Some(id), &past.changes).await;
        };
        if self.view.is_needless(open) {
            return self.finish_repeated(Some(open.id), &open.decoded().changes).await;
        }
        let (first_key, other_keys) = self.keys()?;
        let next = self.view.check_approval(open).await?;
        self.confirm(open.decoded(), &next, "Approve this change?").await?;
        let id = open.id;
        let before = self.view.info.config.decoded().clone();
        self.complete(id, first_key, other_keys, &before).await
    }

    /// The outcome of `changes` that need no further approval.
    async fn finish_repeated(
        &self,
        id: Option<BodyId>,
        changes: &[ConfigChange],
    ) -> Result<ProposalResult, Failure> {
        let in_force = self.view.info.config.decoded();
        let is_repeated = changes.iter().all(|change| holds(change, in_force));
        let config = if is_repeated { in_force } else { self.view.base() };
        let mut before = in_force.committee.nodes().to_vec();
        for change in changes.iter().filter(|_| is_repeated) {
            if let ConfigChange::Weight { node, .. } | ConfigChange::Replace { node, .. } = change {
                before.push(*node);
            }
        }
        let approved = Approved { id, config, before, is_repeated };
        ProposalResult::of_approved(approved, self, self.dialog).await
    }

    fn check_limit(&self, proposer: &GovernorKey) -> Result<(), Failure> {
        let open = &self.view.info.proposals;
        let has_one = open.iter().any(|one| one.approvals.first() == Some(&proposer.address));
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
        let view = &self.view;
        let pairs = Pairs::probe(&view.node, &view.sites, &view.nodes_to_check(next)).await?;
        let preview = view.preview(proposal, next, &pairs).await?;
        let text = [
            rows("effect", preview.effects),
            rows("warning", preview.warnings),
            rows("condition", preview.condition),
            rows("obstacle", preview.obstacles),
        ];
        self.dialog.confirm(&text.concat(), question, self.output)
    }

    /// Approves with as many keys as necessary. `before` is the config in force at the start.
    async fn complete(
        mut self,
        id: BodyId,
        first: GovernorKey,
        others: Vec<GovernorKey>,
        before: &NetworkConfig,
    ) -> Result<ProposalResult, Failure> {
        for key in [first].into_iter().chain(others) {
            self.view.approve(id, &key, self.output.notes()).await?;
        }
        if let Some(open) = self.view.open_proposal(id) {
            let signer = match self.view.sites.0.is_empty() {
                true => " --key GOVERNOR_KEY",
                false => ", at each of these sites; or Approve in its console",
            };
            let approvals = self.view.describe_approvals(open);
            let text = format!(
                "approved   {approvals}\nnext:      weft committee approve {}{signer}",
                short(id),
            );
            return Ok(ProposalResult::open(id, text));
        }
        let config = self.view.base();
        let before = before.committee.nodes().to_vec();
        let approved = Approved { id: Some(id), config, before, is_repeated: false };
        ProposalResult::of_approved(approved, &self, self.dialog).await
    }
}
