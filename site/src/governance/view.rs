//! Network view: the state of the network at one node, and the steps of a proposal against it.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Serialize;
use weft_api::{
    Attach, NodeClient, machine_time,
    network::{NetworkInfo, ProposalInfo},
};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{BodyId, NodeId},
    epoch::{ConfigChange, NetworkConfig},
    time::Time,
    tx::{GovernanceApproval, GovernanceProposal, Payload},
};
use weft_sdk::{
    Error, ErrorKind, Notes,
    account::{Account, address_of},
    key_source,
    network::watch,
    session::change,
    site::{NODE_KEY, OWNER_KEY},
};
use weft_site_api::changes::Order;
use weft_text::{format::date, ids::short};

use super::{
    Sites,
    conflict::Conflict,
    connections::{self, Pairs},
    effect::{differences, governor, list, warnings},
    obstacles,
    repeat::{holds, past_proposal},
};

/// Time in which the status of a node shows its last commit, and the signals of started validators.
const STATUS_TIME: Duration = Duration::from_secs(10);

/// The network, as one node reports it.
pub struct NetworkView {
    pub node: NodeClient,
    /// The last answer of the node.
    pub info: NetworkInfo,
    pub kind: NetworkKind,
    pub sites: Sites,
}

/// The lines that a governor reads before a confirmation.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Preview {
    pub effects: Vec<String>,
    pub warnings: Vec<String>,
    /// The validators that must be ready, if the proposal has a deadline or replaces a config.
    pub condition: Option<String>,
    pub obstacles: Vec<String>,
}

/// The lines on an open proposal in a list.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ProposalText {
    pub changes: Vec<String>,
    pub effects: Vec<String>,
    pub warnings: Vec<String>,
    pub approvals: String,
}

/// The key file of a governor.
pub struct GovernorKey {
    file: PathBuf,
    pub address: String,
}

impl NetworkView {
    pub async fn new(node: NodeClient, info: NetworkInfo, sites: Sites) -> Result<Self, Error> {
        let kind = node.genesis().await?.kind;
        Ok(Self { node, info, kind, sites })
    }

    /// Fails unless the network takes proposals.
    pub async fn require_proposals(&mut self) -> Result<(), Error> {
        if !self.info.accepts_proposals {
            self.info = watch(&self.node, STATUS_TIME, |info| info.accepts_proposals).await?;
        }
        if self.info.accepts_proposals {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Refused, "proposals need a running quorum")
            .next("start the validators; `weft committee` shows their state"))
    }

    /// The config that a proposal changes: the pending one, or else the one in force.
    pub fn base(&self) -> &NetworkConfig {
        self.info.pending.as_ref().map_or(&self.info.config, |pending| &pending.config).decoded()
    }

    /// Whether `changes` are approved or in force.
    pub fn has_all(&self, changes: &[ConfigChange]) -> bool {
        changes.iter().all(|change| holds(change, self.base()))
    }

    pub fn open_proposal(&self, id: BodyId) -> Option<&ProposalInfo> {
        self.info.proposals.iter().find(|open| open.id == id)
    }

    pub fn changed(&self, proposal: &GovernanceProposal) -> Result<NetworkConfig, Error> {
        let next = self.info.config.decoded().changed(Some(self.base()), &proposal.changes);
        next.map_err(|error| {
            Error::usage(format!("config {} would be invalid: {error}", self.info.next_number))
                .next("propose an allowed value")
        })
    }

    /// An open proposal with these changes that undoes no later one.
    pub async fn find_equal(
        &self,
        changes: &[ConfigChange],
        deadline: Option<Time>,
    ) -> Result<Option<BodyId>, Error> {
        for open in self.info.proposals.iter().rev() {
            let proposal = open.decoded();
            if proposal.changes == changes
                && deadline.is_none_or(|deadline| deadline == proposal.deadline)
                && Conflict::find(open, &self.node, &self.info, self.kind).await?.is_none()
            {
                return Ok(Some(open.id));
            }
        }
        Ok(None)
    }

    /// The proposal whose id begins with `prefix` and that is no longer open. Fails unless its
    /// changes are approved or in force.
    pub async fn find_applied(&self, prefix: &str) -> Result<(BodyId, GovernanceProposal), Error> {
        let past = past_proposal(prefix, &self.node, &self.info, self.kind).await;
        past.filter(|(_, past)| self.has_all(&past.changes)).ok_or_else(|| {
            let cause = format!("proposal {prefix} does not exist, was applied or has expired");
            Error::new(ErrorKind::NotFound, cause)
                .next("`weft network proposals` lists the open ones")
        })
    }

    /// Whether another proposal has made the changes of `open`. A pending protocol can be approved
    /// again, with another deadline.
    pub fn is_needless(&self, open: &ProposalInfo) -> bool {
        let changes = &open.decoded().changes;
        self.has_all(changes) && !matches!(changes[..], [ConfigChange::Protocol(_)])
    }

    /// The config after the approval of `open`. Fails if that would undo a later change.
    pub async fn check_approval(&self, open: &ProposalInfo) -> Result<NetworkConfig, Error> {
        let next = self.changed(open.decoded())?;
        match Conflict::find(open, &self.node, &self.info, self.kind).await? {
            Some(conflict) => Err(conflict.refusal(open)),
            None => Ok(next),
        }
    }

    /// The nodes whose pairs [`Self::preview`] needs. The end of a pending change needs none.
    pub fn nodes_to_check(&self, next: &NetworkConfig) -> Vec<NodeId> {
        let base = &self.base().committee;
        if [base, &self.info.config.decoded().committee].contains(&&next.committee) {
            return Vec::new();
        }
        let running =
            self.sites.before_renewals(&self.info.config.decoded().committee, &next.committee);
        connections::nodes_to_check(base, &running, &self.sites)
    }

    /// Describes the step to `next`. Fails if its validators cannot connect.
    pub async fn preview(
        &self,
        proposal: &GovernanceProposal,
        next: &NetworkConfig,
        pairs: &Pairs,
    ) -> Result<Preview, Error> {
        let Self { node, info, kind, sites } = self;
        let in_force = info.config.decoded();
        let base = self.base();
        let mut warnings = warnings(in_force, next, sites);
        let running = sites.before_renewals(&in_force.committee, &next.committee);
        warnings.extend(connections::check_change(&base.committee, &running, pairs, sites)?);
        let mut effects = differences(in_force, next, *kind, sites);
        if effects.is_empty() {
            effects.push("committee and parameters stay as they are in force".to_owned());
        }
        if let Some(pending) = &info.pending {
            effects.push(format!("this replaces the pending config {}", pending.config.epoch));
            for line in differences(base, next, *kind, sites) {
                effects.push(format!("compared with that config, {line}"));
            }
        }
        let deadline = proposal.deadline.as_millis();
        let has_condition = deadline > 0 || info.pending.is_some();
        let condition = has_condition.then(|| obstacles::required_readiness(deadline, info));
        let obstacles = obstacles::of_config(node, info, next, sites).await?;
        Ok(Preview { effects, warnings, condition, obstacles })
    }

    pub async fn describe(&self, open: &ProposalInfo) -> Result<ProposalText, Error> {
        let Self { node, info, kind, sites } = self;
        let conflict = Conflict::find(open, node, info, *kind).await?.map(|it| {
            format!(
                "undoes a later change with {}; propose it anew with {}",
                it.undone, it.commands
            )
        });
        let base = self.base();
        let changes = &open.decoded().changes;
        let (effects, warnings) = match info.config.decoded().changed(Some(base), changes) {
            Ok(next) => (differences(base, &next, *kind, sites), warnings(base, &next, sites)),
            Err(error) => (Vec::new(), vec![format!("nobody can approve this now: {error}")]),
        };
        let describe = |it: &ConfigChange| sites.with_names(&it.describe_against(base, *kind));
        Ok(ProposalText {
            changes: changes.iter().map(describe).collect(),
            effects,
            warnings: conflict.into_iter().chain(warnings).collect(),
            approvals: self.describe_approvals(open),
        })
    }

    /// Given and missing approvals, such as `by ann; 1 more of ben, eva needed until DATE`.
    pub fn describe_approvals(&self, open: &ProposalInfo) -> String {
        let kind = self.kind;
        let config = self.info.config.decoded();
        let governors = config.governor_weights();
        let names = |has_approved: bool| {
            let is_listed =
                |one: &&Address| open.approvals.contains(&one.text(kind)) == has_approved;
            let accounts = governors.iter().map(|(account, _)| account).filter(is_listed);
            list(accounts.map(|account| governor(account, config, kind, &self.sites)))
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

    /// Whether an approval with `key` has an effect on `open`.
    pub fn lacks_approval(&self, open: &ProposalInfo, key: &GovernorKey) -> bool {
        // After a threshold has fallen, a repeated approval applies the proposal.
        open.weight >= self.info.config.required_weight || !open.approvals.contains(&key.address)
    }

    /// Approves the proposal `id`, unless it has ended or has this approval.
    pub async fn approve(
        &mut self,
        id: BodyId,
        key: &GovernorKey,
        notes: Notes,
    ) -> Result<(), Error> {
        if self.open_proposal(id).is_some_and(|open| self.lacks_approval(open, key)) {
            let approval = Payload::GovernanceApproval(GovernanceApproval { proposal: id });
            let posted = self.post(key, approval, notes).await;
            posted.map_err(|error| error.during(format!("approval of {}", short(id))))?;
        }
        Ok(())
    }

    /// Posts a payload, and updates `info` to a state that contains its effect.
    pub async fn post(
        &mut self,
        key: &GovernorKey,
        payload: Payload,
        notes: Notes,
    ) -> Result<BodyId, Error> {
        let (id, commit) = key.post(&payload, &self.node, notes).await?;
        let is_current = |info: &NetworkInfo| info.last_commit.index >= commit;
        self.info = watch(&self.node, STATUS_TIME, is_current).await?;
        if !is_current(&self.info) {
            let cause = format!("{id} is final, but {} lacks commit {commit}", self.node.url());
            return Err(
                Error::new(ErrorKind::Refused, cause).next("check `weft network proposals`")
            );
        }
        Ok(id)
    }
}

impl GovernorKey {
    /// Fails unless the key in `file` signs for a governor of `config`.
    pub fn load(
        mut file: PathBuf,
        config: &NetworkConfig,
        kind: NetworkKind,
    ) -> Result<Self, Error> {
        let next = "`weft committee` lists the governors; select the key of one with --key FILE";
        // The context of a site has the owner's key, but at first the validators govern.
        if file == Path::new(OWNER_KEY) && config.approval_weight(&[address_of(Some(&file))?]) == 0
        {
            file = NODE_KEY.into();
        }
        let account = address_of(Some(&file))
            .map_err(|error| key_source::next_for_file(error, &file, next))?;
        let address = account.text(kind);
        if config.approval_weight(&[account]) == 0 {
            let file = file.display();
            let number = config.number;
            let cause = format!("account {address} ({file}) is not a governor of config {number}");
            return Err(Error::new(ErrorKind::Refused, cause).next(next));
        }
        Ok(Self { file, address })
    }

    /// Posts a payload and waits until the payload took effect. Returns body id and commit index.
    async fn post(
        &self,
        payload: &Payload,
        node: &NodeClient,
        notes: Notes,
    ) -> Result<(BodyId, u64), Error> {
        let mut account = Account::lock(Some(&self.file), notes).await?;
        let poster = account.poster(node.clone(), Attach::Here).await?;
        let order = Order { lasting: true, ..Order::new(payload.clone()) };
        let signed = match account.order(&poster, order).await? {
            Some(signed) => signed,
            None => {
                let sealed = poster.seal_draft(|builder, sequence| {
                    Ok(builder.payload(sequence, payload.clone())?.time(machine_time()))
                });
                sealed.await?.into()
            }
        };
        let applied = change::apply(&mut account, &poster, signed).await;
        let next = "check `weft committee`, and repeat this; if finality has stopped for good, see \
                    `weft committee recover --help`";
        let applied = applied.map_err(|error| error.next(next))?;
        Ok((applied.body, applied.commit))
    }
}
