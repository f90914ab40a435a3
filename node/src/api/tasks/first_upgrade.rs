//! First upgrade: the validators of a new network propose and approve its start protocol.
//!
//! Each genesis has protocol 1, so that all released clients and verifiers can read it. The upgrade
//! is an ordinary proposal.
//!
//! Invariant: a validator signs only in epoch 0, and only for the protocol in its own genesis file.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{task::spawn_blocking, time::sleep};
use weft_core::{
    address::Address,
    epoch::{ConfigChange, PROTOCOL_EPOCHS},
    keys::Sign as _,
    machine::{Archive, Status},
    time::Time,
    tx::{GovernanceApproval, GovernanceProposal, Payload},
    units::Sequence,
};
use weft_device::Builder;
use weft_keys::Key;

use crate::api::context::{Api, SharedApi};

/// Time between two looks at the ledger.
const POLL: Duration = Duration::from_millis(25);
/// Time for which a validator leaves its step to earlier validators that are not connected.
const ABSENT_PATIENCE: Duration = Duration::from_secs(2);
/// The same for connected validators, and the time after which a validator repeats its step.
const PATIENCE: Duration = Duration::from_secs(45);
/// Pause after a failed step.
const RETRY: Duration = Duration::from_secs(1);

pub(crate) async fn run(api: SharedApi, key: Arc<Key>) {
    let mut stop = api.stopping.clone();
    tokio::select! {
            () = stop.wait() => {}
            () = upgrade(&api, &key) => {}
    }
}

async fn upgrade(api: &Api, key: &Arc<Key>) {
    let own = Address::of(key.public_key().id());
    let mut since = Instant::now();
    let mut posted = None::<(Sequence, Instant)>;
    while api.genesis.committee.author_of(&api.own).is_some() {
        let status = api.status.borrow().clone();
        let Some(protocol) = api.awaited_protocol(&status) else { return };
        let state = status.clone();
        let step = api.read(move |store| next_step(Archive::new(store), &state, own, protocol));
        match step.await.ok().flatten() {
            None => since = Instant::now(),
            Some((sequence, _))
                if posted.is_some_and(|(last, at)| last == sequence && at.elapsed() < PATIENCE) => {
            }
            Some((_, payload)) if since.elapsed() < api.delay(&payload, &status) => {}
            Some((sequence, payload)) => match api.post_own(key.clone(), sequence, payload).await {
                Ok(()) => posted = Some((sequence, Instant::now())),
                Err(cause) => {
                    tracing::warn!(cause, protocol, "cannot post for the first upgrade; retrying");
                    sleep(RETRY).await;
                }
            },
        }
        sleep(POLL).await;
    }
}

/// The proposal, or the approval of the oldest one, that `own` can post now.
fn next_step(
    archive: Archive<'_>,
    status: &Status,
    own: Address,
    protocol: u16,
) -> Option<(Sequence, Payload)> {
    if !status.epoch.accepts_proposals || status.sync.is_some() {
        return None;
    }
    // In this order of reads, a commit between them causes no second proposal.
    let sequence = archive.account(&own).unwrap_or_default().next();
    let open = archive.proposals(&status.epoch.current.config, status.committed.1);
    if archive.has_approved_config() {
        return None;
    }
    let wanted = GovernanceProposal {
        deadline: Time::ZERO,
        changes: vec![ConfigChange::Protocol(protocol)],
    };
    let payload = match open.iter().find(|one| one.proposal == wanted) {
        None => Payload::GovernanceProposal(wanted),
        Some(open) if open.approvals.contains(&own) => return None,
        Some(open) => Payload::GovernanceApproval(GovernanceApproval { proposal: open.id }),
    };
    Some((sequence, payload))
}

impl Api {
    /// The start protocol, while the network has not left epoch 0.
    pub(crate) fn awaited_protocol(&self, status: &Status) -> Option<u16> {
        let is_supported =
            (PROTOCOL_EPOCHS..=self.machine.protocol_max).contains(&self.start_protocol);
        (is_supported && status.epoch.anchor_config.number == 0).then_some(self.start_protocol)
    }

    /// Time for which this validator leaves a step to the validators before it.
    fn delay(&self, payload: &Payload, status: &Status) -> Duration {
        let committee = &self.genesis.committee;
        let own = committee.author_of(&self.own);
        let needed =
            if matches!(payload, Payload::GovernanceProposal(_)) { 1 } else { committee.quorum() };
        let connected = status.peers.iter().filter_map(|peer| committee.author_of(&peer.id));
        if committee.weigh(connected.filter(|one| Some(*one) < own)) >= needed {
            PATIENCE
        } else if committee.weigh(committee.authors().filter(|one| Some(*one) < own)) >= needed {
            ABSENT_PATIENCE
        } else {
            Duration::ZERO
        }
    }

    async fn post_own(
        &self,
        key: Arc<Key>,
        sequence: Sequence,
        payload: Payload,
    ) -> Result<(), String> {
        let builder = Builder::new(self.genesis.network(), Address::of(key.public_key().id()));
        let sealed = spawn_blocking(move || builder.payload(sequence, payload)?.seal(&*key)).await;
        let sealed =
            sealed.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        self.attach_again(&sealed, None).await.map(drop).map_err(|problem| problem.code().into())
    }
}
