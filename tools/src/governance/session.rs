//! Governor session: takes one proposal from its check to the new epoch.
//!
//! Invariant: a repeated command posts no second proposal. It completes the first one, or says that
//! the change is in force.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use weft_client::host::{
    Attach, NodeClient, machine_time,
    network::{NetworkInfo, ProposalInfo},
};
use weft_core::{
    address::{Address, NetworkKind},
    digest::BodyId,
    epoch::{ConfigChange, NetworkConfig, PROPOSALS_MAX, PROTOCOL_EPOCHS},
    time::{Span, Time},
    tx::{GovernanceApproval, GovernanceProposal, Payload},
};
use weft_sdk::{
    account::{Account, address_of, default_key_file},
    key_source,
    network::{fetch_started, watch},
    session::change,
    site::{NODE_KEY, OWNER_KEY},
};
use weft_text::{
    format::date,
    ids::{find_by_prefix, short},
};

use super::{
    DialogArgs, GovernorArgs,
    conflict::Conflict,
    effect::{differences, governor, list, rows, warnings},
    obstacles,
    outcome::{Approved, ProposalResult},
    repeat::{holds, past_proposal},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Time in which the status of a node shows its last commit, and the signals of started validators.
const STATUS_TIME: Duration = Duration::from_secs(10);

/// Default time for which an upgrade waits for the last validator.
const UPGRADE_TIME: Span = Span::from_secs(7 * 24 * 3_600);

/// The keys of governors, connected to a node.
pub(crate) struct GovernorSession {
    pub(crate) node: NodeClient,
    /// The last answer of the node.
    pub(crate) info: NetworkInfo,
    pub(crate) kind: NetworkKind,
    key_files: Vec<PathBuf>,
    dialog: DialogArgs,
    output: Output,
}

impl GovernorSession {
    /// Fails unless the network takes proposals.
    pub(crate) async fn open(
        node: NodeClient,
        args: GovernorArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut info = fetch_started(&node).await?;
        let kind = node.genesis().await?.kind;
        if !info.accepts_proposals {
            info = watch(&node, STATUS_TIME, |info| info.accepts_proposals).await?;
        }
        if !info.accepts_proposals {
            let rule = "proposals need a running quorum, and protocol 2 on all running validators";
            let causes = [vec![rule.to_owned()], obstacles::too_old(&info, PROTOCOL_EPOCHS)];
            return Err(Failure::new(Exit::Refused, causes.concat().join("; "))
                .next("upgrade and start the validators; `weft committee` shows their state"));
        }
        Ok(Self { node, info, kind, key_files: args.key, dialog: args.dialog, output })
    }

    /// The key that proposes, and the others. Fails unless all belong to governors.
    fn keys(&self) -> Result<(GovernorKey, Vec<GovernorKey>), Failure> {
        let load = |file| GovernorKey::load(file, self.info.config.decoded(), self.kind);
        let mut files = self.key_files.iter().cloned();
        let proposer = load(files.next().map_or_else(default_key_file, Ok)?)?;
        Ok((proposer, files.map(load).collect::<Result<_, _>>()?))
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
        let is_upgrade = matches!(change, ConfigChange::Protocol(_));
        let changes = vec![change];
        // A pending protocol can be proposed again, with another deadline.
        if self.has_all(&changes) && !(is_upgrade && deadline.is_some()) {
            return self.finish_repeated(None, &changes).await;
        }
        if let Some(id) = self.find_equal(&changes, deadline).await? {
            return self.approve(&id.to_string()).await;
        }
        let (first_key, other_keys) = self.keys()?;
        let default = if is_upgrade { machine_time() + UPGRADE_TIME } else { Time::ZERO };
        let proposal = GovernanceProposal { deadline: deadline.unwrap_or(default), changes };
        let next = self.changed(&proposal)?;
        self.check_limit(&first_key)?;
        self.confirm(&proposal, &next, "Propose this change?").await?;
        let before = self.info.config.decoded().clone();
        let id = self.post(&first_key, Payload::GovernanceProposal(proposal)).await?;
        self.complete(id, first_key, other_keys, &before).await
    }

    /// Approves the open proposal whose id begins with `prefix`.
    pub(crate) async fn approve(self, prefix: &str) -> Result<ProposalResult, Failure> {
        let id = find_by_prefix(prefix, self.info.proposals.iter().map(|open| open.id))?;
        let Some(open) = id.and_then(|id| self.open_proposal(id)) else {
            let past = past_proposal(prefix, &self.node, &self.info, self.kind).await;
            if let Some((id, past)) = past.filter(|(_, past)| self.has_all(&past.changes)) {
                return self.finish_repeated(Some(id), &past.changes).await;
            }
            let cause = format!("proposal {prefix} does not exist, was applied or has expired");
            return Err(Failure::new(Exit::NotFound, cause)
                .next("`weft network proposals` lists the open ones"));
        };
        let changes = &open.decoded().changes;
        if self.has_all(changes) && !matches!(changes[..], [ConfigChange::Protocol(_)]) {
            return self.finish_repeated(Some(open.id), changes).await;
        }
        let (first_key, other_keys) = self.keys()?;
        let next = self.changed(open.decoded())?;
        if let Some(conflict) = Conflict::find(open, &self.node, &self.info, self.kind).await? {
            return Err(conflict.refusal(open));
        }
        self.confirm(open.decoded(), &next, "Approve this change?").await?;
        let id = open.id;
        let before = self.info.config.decoded().clone();
        self.complete(id, first_key, other_keys, &before).await
    }

    /// Whether `changes` are approved or in force.
    fn has_all(&self, changes: &[ConfigChange]) -> bool {
        changes.iter().all(|change| holds(change, self.base()))
    }

    /// An open proposal with these changes that undoes no later one.
    async fn find_equal(
        &self,
        changes: &[ConfigChange],
        deadline: Option<Time>,
    ) -> Result<Option<BodyId>, Failure> {
        for open in self.info.proposals.iter().rev() {
            let proposal = open.decoded();
            if proposal.changes == changes
                && deadline.is_none_or(|deadline| deadline == proposal.deadline)
                && Conflict::find(open, &self.node, &self.info, self.kind).await?.is_none()
            {
                self.output.note(&format!("proposal   {} is open with this change", open.id));
                return Ok(Some(open.id));
            }
        }
        Ok(None)
    }

    /// The outcome of `changes` that need no further approval.
    async fn finish_repeated(
        &self,
        id: Option<BodyId>,
        changes: &[ConfigChange],
    ) -> Result<ProposalResult, Failure> {
        let in_force = self.info.config.decoded();
        let is_repeated = changes.iter().all(|change| holds(change, in_force));
        let config = if is_repeated { in_force } else { self.base() };
        let mut before = in_force.committee.nodes().to_vec();
        for change in changes.iter().filter(|_| is_repeated) {
            if let ConfigChange::Weight { node, .. } | ConfigChange::Replace { node, .. } = change {
                before.push(*node);
            }
        }
        let approved = Approved { id, config, before, is_repeated };
        ProposalResult::of_approved(approved, &self.node, self.dialog).await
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

    fn check_limit(&self, proposer: &GovernorKey) -> Result<(), Failure> {
        let open = &self.info.proposals;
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
        let info = &self.info;
        let deadline = proposal.deadline.as_millis();
        let mut effects = differences(info.config.decoded(), next, self.kind);
        if effects.is_empty() {
            effects.push("committee and parameters stay as they are in force".to_owned());
        }
        let replaced = info.pending.as_ref().map(|pending| pending.config.epoch);
        effects.extend(replaced.map(|number| format!("this replaces the pending config {number}")));
        if replaced.is_some() {
            let changed = differences(self.base(), next, self.kind).into_iter();
            effects.extend(changed.map(|line| format!("compared with that config, {line}")));
        }
        let mut preview = rows("effect", effects);
        preview += &rows("warning", warnings(info.config.decoded(), next));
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
        first: GovernorKey,
        others: Vec<GovernorKey>,
        before: &NetworkConfig,
    ) -> Result<ProposalResult, Failure> {
        for key in [first].into_iter().chain(others) {
            let Some(open) = self.open_proposal(id) else { break };
            // After a threshold has fallen, a repeated approval applies the proposal.
            let has_enough = open.weight >= self.info.config.required_weight;
            if has_enough || !open.approvals.contains(&key.address) {
                let approval = Payload::GovernanceApproval(GovernanceApproval { proposal: id });
                let posted = self.post(&key, approval).await;
                posted.map_err(|failure| failure.during(format!("approval of {}", short(id))))?;
            }
        }
        if let Some(open) = self.open_proposal(id) {
            let text = format!(
                "approved   {}\nnext:      weft committee approve {} --key GOVERNOR_KEY",
                describe_approvals(open, &self.info, self.kind),
                short(id),
            );
            return Ok(ProposalResult::open(id, text));
        }
        let config = self.base();
        let before = before.committee.nodes().to_vec();
        let approved = Approved { id: Some(id), config, before, is_repeated: false };
        ProposalResult::of_approved(approved, &self.node, self.dialog).await
    }
}

/// The key file of a governor.
pub(super) struct GovernorKey {
    file: PathBuf,
    pub(super) address: String,
}

impl GovernorKey {
    /// Fails unless the key in `file` signs for a governor of `config`.
    fn load(mut file: PathBuf, config: &NetworkConfig, kind: NetworkKind) -> Result<Self, Failure> {
        let next = "`weft committee` lists the governors; select the key of one with --key FILE";
        // The context of a site has the owner's key, but at first the validators govern.
        if file == Path::new(OWNER_KEY) && config.approval_weight(&[address_of(Some(&file))?]) == 0
        {
            file = NODE_KEY.into();
        }
        let account = address_of(Some(&file))
            .map_err(|failure| key_source::next_for_file(failure, &file, next))?;
        let address = account.text(kind);
        if config.approval_weight(&[account]) == 0 {
            let file = file.display();
            let number = config.number;
            let cause = format!("account {address} ({file}) is not a governor of config {number}");
            return Err(Failure::new(Exit::Refused, cause).next(next));
        }
        Ok(Self { file, address })
    }

    /// Posts a payload and waits until the payload took effect. Returns body id and commit index.
    async fn post(
        &self,
        payload: &Payload,
        node: &NodeClient,
        output: Output,
    ) -> Result<(BodyId, u64), Failure> {
        let mut account = Account::open(Some(&self.file), output.notes())?;
        let poster = account.poster(node.clone(), Attach::Here).await?;
        let sealed = poster.seal_draft(|builder, sequence| {
            Ok(builder.payload(sequence, payload.clone())?.time(machine_time()))
        });
        let applied = change::apply(&mut account, &poster, sealed.await?).await;
        let next = "check `weft committee`, and repeat this; if finality has stopped for good, see \
                    `weft committee recover --help`";
        let applied = applied.map_err(|failure| failure.next(next))?;
        Ok((applied.body, applied.commit))
    }
}

/// Given and missing approvals, such as `by ann; 1 more of ben, eva needed until DATE`.
pub(super) fn describe_approvals(
    open: &ProposalInfo,
    info: &NetworkInfo,
    kind: NetworkKind,
) -> String {
    let config = info.config.decoded();
    let governors = config.governor_weights();
    let names = |has_approved: bool| {
        let is_listed = |one: &&Address| open.approvals.contains(&one.text(kind)) == has_approved;
        let accounts = governors.iter().map(|(account, _)| account).filter(is_listed);
        list(accounts.map(|account| governor(account, config, kind)))
    };
    let missing = match config.required_weight().saturating_sub(open.weight) {
        // The threshold has fallen since the last approval.
        0 => "a new or repeated approval".to_owned(),
        count if governors.iter().all(|(_, weight)| *weight == 1) => {
            format!("{count} more of {}", names(false))
        }
        weight => format!("further weight {weight} of {}", names(false)),
    };
    format!("by {}; {missing} needed until {}", names(true), date(open.expiry))
}
