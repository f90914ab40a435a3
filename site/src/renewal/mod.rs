//! Renewal: replaces the secrets that a backup of the site contains (docs/spec/renewal.md).
//!
//! ```text
//! plan       names the effects
//! files      creates the new keys in `renewal/`, and installs them at a start
//! accounts   puts the key of an account in force
//! node_key   moves the committee and the members to the node's new key
//! ```
//!
//! Invariants: a new key takes effect only after the owner has confirmed a backup that has it. No
//! key of an account is ever deleted. Each step follows from `renewal.toml` and the ledger, so a
//! start continues after any kill.

mod accounts;
mod files;
mod node_key;
mod plan;

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout},
};
use weft_sdk::{Error, ErrorKind};

pub use self::plan::Plan;
pub(crate) use self::{
    accounts::return_to_keys_in_force,
    files::{
        EarlierKeys, announced_node_key, earlier_keys, has_replaced, install, next_node,
        replaced_key, resume_restored, running_node_key,
    },
    plan::plan,
};
use crate::{
    folder::Folder,
    site::{Site, new_secret},
    state_file::{State, StateFile},
};

/// Pause between two attempts at a step.
const STEP_PAUSE: Duration = Duration::from_secs(1);

/// Number of renewals that a member can have missed, and still take a card of the site.
const EARLIER_MAX: usize = 8;

/// The code of an obstacle that only people can remove.
const NEEDS_PEOPLE: &str = "renewal_waits";

/// The secrets that a renewal replaces in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = RenewalSecret))]
#[serde(rename_all = "snake_case")]
pub enum Secret {
    /// Before the owner's key, so that no reading passes while the owner cannot start its count.
    GatewayKey,
    OwnerKey,
    ReserveKey,
    /// The tokens in the folder, the secrets from which tokens derive, and those of the seller.
    Tokens,
    Authority,
    /// With the key of the readers' endpoint, because the members must learn both.
    NodeKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stage {
    /// The new key exists, but perhaps in no backup.
    Created,
    Confirmed,
    /// The site's card has the new node key.
    Announced,
    /// A restored site runs with the new node key, because it gets no member with the old one.
    Tried,
    /// The next start installs the secret.
    Due,
}

/// Content of `renewal.toml`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Stages {
    /// Names the created keys, so that a confirmation counts only for those of its backup.
    id: String,
    /// The accounts whose key somebody else has replaced first.
    lost: Vec<Secret>,
    /// The ids of the keys of owner and gateway before each renewal, the newest first.
    earlier: Vec<[String; 2]>,
    secrets: BTreeMap<Secret, Stage>,
}

/// Request of `POST /renewal` and of `POST /renewal/plan`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = RenewalRequest))]
#[serde(deny_unknown_fields, default)]
pub struct Request {
    pub keep_authority: bool,
    pub keep_node_key: bool,
    /// The seed of an ML-DSA-44 key in hexadecimal, which the owner gets in place of a new one.
    pub owner_seed: Option<String>,
}

/// Answer of `POST /renewal`, and request of `POST /renewal/confirmation`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CreatedKeys {
    pub id: String,
}

/// Answer of `GET /renewal`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = RenewalProgress))]
pub struct Progress {
    /// The confirmed secrets that are not renewed yet.
    pub open: Vec<Secret>,
    /// The accounts whose key somebody else has replaced first.
    pub lost: Vec<Secret>,
    /// The cause of the last failed attempt, with the next step.
    pub obstacle: Option<String>,
    /// Whether only people can remove that obstacle.
    pub needs_people: bool,
}

pub(crate) struct Renewal {
    file: StateFile<Stages>,
    obstacle: watch::Sender<Option<Error>>,
    /// Held while keys are created or confirmed.
    turn: Mutex<()>,
    started: Instant,
}

/// The result of a step that has not failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Continue,
    Restart,
}

impl Secret {
    pub const fn name(self) -> &'static str {
        match self {
            Self::GatewayKey => "the gateway's key",
            Self::OwnerKey => "the owner's key",
            Self::ReserveKey => "the reserve's key",
            Self::Tokens => "the tokens and the seller's keys",
            Self::Authority => "the certificate authority",
            Self::NodeKey => "the node's key",
        }
    }
}

impl State for Stages {}

impl Stages {
    fn open(folder: &Folder) -> Result<StateFile<Self>, Error> {
        StateFile::open(folder.path().join("renewal.toml"))
    }

    fn stage(&self, secret: Secret) -> Option<Stage> {
        self.secrets.get(&secret).copied()
    }

    fn in_stage(&self, stage: Stage) -> Vec<Secret> {
        self.secrets.keys().copied().filter(|secret| self.stage(*secret) == Some(stage)).collect()
    }

    fn drop_created(&mut self) {
        self.id.clear();
        self.secrets.retain(|_, stage| *stage != Stage::Created);
    }

    fn confirm(&mut self) {
        for secret in self.in_stage(Stage::Created) {
            // Neither the ledger nor a member has to accept these secrets first.
            let is_local = matches!(secret, Secret::Tokens | Secret::Authority);
            self.secrets.insert(secret, if is_local { Stage::Due } else { Stage::Confirmed });
        }
    }
}

impl Renewal {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        Ok(Self {
            file: Stages::open(folder)?,
            obstacle: watch::Sender::default(),
            turn: Mutex::default(),
            started: Instant::now(),
        })
    }

    pub(crate) fn progress(&self) -> Progress {
        let stages = self.file.get();
        let mut open = Vec::from_iter(stages.secrets.keys().copied());
        open.retain(|secret| stages.stage(*secret) != Some(Stage::Created));
        let obstacle = self.obstacle.borrow();
        let describe = |error: &Error| match error.next_step() {
            Some(step) => format!("{}; {step}", error.cause()),
            None => error.cause().to_owned(),
        };
        let is_for_people = obstacle.as_ref().is_some_and(|it| it.code() == Some(NEEDS_PEOPLE));
        Progress {
            needs_people: is_for_people && open == [Secret::NodeKey],
            open,
            lost: stages.lost.clone(),
            obstacle: obstacle.as_ref().map(describe),
        }
    }

    /// The id of the newest keys, once the owner has confirmed them.
    pub(crate) fn confirmed_id(&self) -> Option<String> {
        let stages = self.file.get();
        let is_confirmed = !stages.id.is_empty() && stages.in_stage(Stage::Created).is_empty();
        is_confirmed.then(|| stages.id.clone())
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let Progress { open, obstacle, .. } = self.progress();
        let names = Vec::from_iter(open.iter().map(|secret| secret.name())).join(", ");
        obstacle.map(|obstacle| format!("the renewal of {names} waits: {obstacle}"))
    }

    /// Lets the created keys take effect. The caller has checked a backup with them.
    pub(crate) async fn confirm(&self, keys: &CreatedKeys) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        self.file.update(|stages| {
            if stages.id.is_empty() || stages.id != keys.id {
                return Err(Error::new(ErrorKind::Refused, "these keys are not the newest ones")
                    .next("nothing was renewed; repeat `weft renew`, one command at a time"));
            }
            stages.confirm();
            Ok(())
        })
    }

    fn set_stage(&self, secret: Secret, stage: Stage) -> Result<(), Error> {
        self.file.update(|stages| Ok(stages.secrets.insert(secret, stage))).map(drop)
    }
}

/// Creates the new keys, which the site does not use yet. A confirmed key stays.
pub(crate) async fn create_keys(site: &Site, request: &Request) -> Result<CreatedKeys, Error> {
    let renewal = &site.renewal;
    let _turn = renewal.turn.lock().await;
    let secrets = plan(site, request).await?.renews;
    // First in the file, so that neither a kill nor a backup has an id with other keys.
    renewal.file.update(|stages| {
        stages.drop_created();
        Ok(())
    })?;
    for secret in &secrets {
        files::create(site, *secret, request)?;
    }
    let id = new_secret()?.as_str().to_owned();
    let present = [files::key_id(&site.plan.owner_key)?, files::key_id(&site.plan.gateway_key)?];
    let present = present.map(|key| key.to_string());
    renewal.file.update(|stages| {
        stages.earlier.retain(|keys| *keys != present);
        stages.earlier.insert(0, present);
        stages.earlier.truncate(EARLIER_MAX);
        stages.id.clone_from(&id);
        stages.lost.clear();
        stages.secrets.extend(secrets.iter().map(|secret| (*secret, Stage::Created)));
        Ok(CreatedKeys { id })
    })
}

/// Takes the confirmed steps. Returns when the site must start again.
pub(crate) async fn run(site: &Site) {
    let renewal = &site.renewal;
    let mut changes = renewal.file.changes();
    loop {
        changes.mark_unchanged();
        let result = advance(site).await;
        renewal.obstacle.send_replace(result.as_ref().err().cloned());
        if matches!(result, Ok(Next::Restart))
            || !renewal.file.get().in_stage(Stage::Due).is_empty()
        {
            return;
        }
        let pause = if renewal.progress().open.is_empty() { Duration::MAX } else { STEP_PAUSE };
        // A timeout begins the next attempt, too.
        let _ = timeout(pause, changes.changed()).await;
    }
}

async fn advance(site: &Site) -> Result<Next, Error> {
    let stages = site.renewal.file.get();
    let node_stage = stages.stage(Secret::NodeKey).filter(|stage| *stage != Stage::Created);
    if let Some(other) = node_stage.and_then(|it| node_key::other_stage_after_restore(site, it)) {
        site.renewal.set_stage(Secret::NodeKey, other)?;
        return Ok(Next::Restart);
    }
    let mut accounts = stages.in_stage(Stage::Confirmed);
    accounts.retain(|secret| *secret != Secret::NodeKey);
    // The failure of one account does not hold up the others.
    let mut result = Ok(Next::Continue);
    for account in &accounts {
        result = result.and(accounts::renew(site, *account).await.map(|()| Next::Continue));
    }
    // The card with the new node key needs the keys of owner and gateway that stay in force.
    let needs_card = |secret: &Secret| matches!(secret, Secret::OwnerKey | Secret::GatewayKey);
    if let Some(stage) = node_stage
        && (stage != Stage::Confirmed || !accounts.iter().any(needs_card))
        && site.renewal.file.get().in_stage(Stage::Due).is_empty()
    {
        return node_key::advance(site, stage).await.and_then(|next| match next {
            Next::Continue => result,
            Next::Restart => Ok(next),
        });
    }
    result
}

/// Fails unless the node has the newest state of the ledger, and can change it.
async fn require_current(site: &Site) -> Result<(), Error> {
    site.require_progress().map_err(|error| error.next("see `weft doctor`"))?;
    if site.access.get().is_behind || site.node_client().status().await?.syncing {
        return Err(Error::new(ErrorKind::Refused, "the site has not caught up with the ledger")
            .next("`weft doctor` shows what the site waits for"));
    }
    Ok(())
}

fn needs_people(cause: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Refused, cause).with_code(NEEDS_PEOPLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_sample_is_read() {
        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/files");
        let stages = Stages::open(&Folder::at(samples.as_ref()).unwrap()).unwrap().get();
        assert_eq!(stages.in_stage(Stage::Due), [Secret::OwnerKey, Secret::Tokens]);
        assert_eq!(stages.stage(Secret::NodeKey), Some(Stage::Announced));
        assert_eq!(stages.lost, [Secret::GatewayKey]);
        assert_eq!(stages.earlier.len(), 1);
    }
}
