//! Grants: gives, lists and revokes access rights to devices.

pub(crate) mod advice;
pub(crate) mod exposure;

use std::collections::BTreeSet;

use weft_client::host::{devices::GrantInfo, names::PublishedName};
use weft_core::{
    address::{Address, NetworkKind},
    device::{Actions, Grant, GrantState, Purpose, Receiver, Rights, Scope},
    digest::BodyId,
    time::Time,
    tx::{GrantIssuance, GrantUpdate, Payload},
};
use weft_market::access::ReadScope;
use weft_text::ids::ShortId;

use self::exposure::GrantEvent;
use crate::{
    Applied, Error, Settings, Share,
    advertise::Advertiser,
    argument::{READ, SINCE},
    devices::{Ledger, PAGE, Session, for_each},
    ids::IdKind,
};

/// A Grant that took effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GivenGrant {
    /// The id of the Grant.
    pub id: BodyId,
    /// The end of the Grant; `None` if it lasts until it is revoked.
    pub expiry: Option<Time>,
    /// For a private device that this machine knows: the values to send to the receiver.
    pub shared: Option<SharedStreams>,
    /// The transaction.
    pub applied: Applied,
}

/// The values with which the receiver of a Grant reads private streams. They are no secret.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SharedStreams {
    /// The name or the pattern of the streams.
    pub streams: String,
    /// The Grant and the gateway.
    pub share: Share,
    pub(crate) kind: NetworkKind,
}

/// A Grant whose names are not resolved yet.
pub struct GrantDraft {
    /// An account, or the word `anyone`.
    pub to: String,
    /// `None` for all devices of the owner.
    pub device: Option<String>,
    pub actions: Actions,
    pub scope: Scope,
    pub purpose: Option<Purpose>,
    pub terms: Option<[u8; 32]>,
    /// The earliest reading time; `None` for all history, or for that of the parent.
    pub since: Option<Time>,
    pub until: Option<Time>,
    pub may_delegate: bool,
    pub parent: Option<ShortId>,
}

impl GrantDraft {
    /// Posts the Grant, and waits until it took effect.
    pub async fn give(
        self,
        session: &mut Session,
        settings: &Settings,
        advertiser: &Advertiser,
    ) -> Result<GivenGrant, Error> {
        let ledger = &session.ledger;
        let receiver = match self.to.as_str() {
            "anyone" => Receiver::Anyone,
            account => Receiver::Account(ledger.account_ref(account).await?),
        };
        let mut rights = Rights::new(receiver, self.actions, self.scope);
        if let Some(device) = &self.device {
            rights.device = Some(ledger.device(device).await?.reference());
        }
        let device = rights.device.map(|device| device.address);
        advice::warn_of_no_match(ledger, device, self.actions, &rights.scope).await;
        rights.parent = IdKind::Grant.resolve_some(self.parent.as_ref(), &ledger.node).await?;
        let mut expiry = self.until;
        let mut since = self.since;
        if let Some(parent) = rights.parent {
            let parent = ledger.node.grant(parent).await?;
            rights.purpose = parent.decoded().rights.purpose;
            expiry = expiry.or(parent.decoded().expiry);
            if self.actions.includes(Actions::READ) {
                since = derived_start(&parent.decoded().rights.scope, since)?;
            }
        }
        rights.scope = limit_scope(self.actions, rights.scope, since)?;
        rights.purpose = self.purpose.unwrap_or(rights.purpose);
        rights.terms = self.terms.unwrap_or_default();
        rights.may_delegate = self.may_delegate;
        let issuance = GrantIssuance::New { rights: rights.clone(), expiry };
        let applied = session.apply(Payload::GrantIssuance(issuance.into())).await?;
        advice::note_history(&session.ledger, &rights);
        exposure::warn_of_public(&session.ledger, settings, &rights, GrantEvent::Given).await;
        let shared =
            advice::shared_streams(&session.ledger, settings, advertiser, applied.body, &rights)
                .await;
        Ok(GivenGrant { id: applied.body, expiry, shared, applied })
    }
}

/// The scope that opens `streams` from `since` on.
pub fn limit_scope(actions: Actions, streams: Scope, since: Option<Time>) -> Result<Scope, Error> {
    if since.is_none() {
        return Ok(streams);
    }
    if !actions.includes(Actions::READ) {
        return Err(Error::usage(format!("{SINCE} limits only a grant to read"))
            .next(format!("add {READ}, or omit {SINCE}")));
    }
    ReadScope::new(streams, since).to_scope().map_err(|_| {
        Error::usage(format!("with {SINCE}, a pattern has at most 44 bytes"))
            .next("shorten it with a final *; the pattern * covers all streams of the device")
    })
}

/// The start of a Grant that derives from one with the scope `parent`. The ledger accepts only a
/// scope whose text begins like that of the parent.
fn derived_start(parent: &Scope, wanted: Option<Time>) -> Result<Option<Time>, Error> {
    let start = ReadScope::of(parent).since;
    if wanted.is_none() || wanted == start || *parent == Scope::all() {
        return Ok(wanted.or(start));
    }
    Err(Error::usage("a derived grant has the start of its parent")
        .next(format!("omit {SINCE}, or ask the owner for a grant with this start")))
}

/// The earliest reading time that a Grant opens; `None` for all history, and for other actions.
pub fn start_of(rights: &Rights) -> Option<Time> {
    ReadScope::of(&rights.scope).since.filter(|_| rights.actions.includes(Actions::READ))
}

/// Whether a Grant gives its rights at `now`.
pub fn is_in_force(info: &GrantInfo, now: Time) -> bool {
    let grant = info.decoded();
    let has_expired = grant.expiry.is_some_and(|expiry| expiry <= now);
    !has_expired && !info.void && grant.state != GrantState::Requested
}

/// Whether a Grant opens readings or commands to its receiver.
pub fn is_share(grant: &Grant) -> bool {
    let actions = grant.rights.actions;
    let is_name = PublishedName::of(grant).is_some();
    !is_name && (actions.includes(Actions::READ) || actions.includes(Actions::COMMAND))
}

/// The streams that a Grant to read opens, without its start.
pub fn streams_of(rights: &Rights) -> Scope {
    ReadScope::of(&rights.scope).streams
}

/// The actions and the one scope of a Grant.
pub fn select_actions(
    read: Option<Scope>,
    command: Option<Scope>,
    disable: bool,
    manage: bool,
) -> Result<(Actions, Scope), Error> {
    if read.is_some() && command.is_some() {
        return Err(Error::usage("a grant has one pattern, for streams or for commands")
            .next("give two grants"));
    }
    let chosen = [
        (read.is_some(), Actions::READ),
        (command.is_some(), Actions::COMMAND),
        (disable, Actions::DISABLE),
        (manage, Actions::MANAGE),
    ];
    let actions = chosen.into_iter().filter_map(|(is_set, action)| is_set.then_some(action));
    let actions = actions.reduce(|all, one| all | one).ok_or_else(|| {
        Error::usage("the grant allows nothing").next("select read, command, disable or manage")
    })?;
    Ok((actions, read.or(command).unwrap_or_default()))
}

/// The Grants and requests from `own`, then those to it. Published names are left out.
pub async fn list(ledger: &Ledger, own: Address) -> Result<Vec<GrantInfo>, Error> {
    let node = &ledger.node;
    let address = &own.text(ledger.kind);
    let mut grants = Vec::new();
    let given = async |after: Option<String>| node.grants_by(address, after.as_deref(), PAGE).await;
    for_each(given, |info| {
        grants.extend(PublishedName::of(info.decoded()).is_none().then_some(info));
        Ok(())
    })
    .await?;
    let received =
        async |after: Option<String>| node.grants_to(address, after.as_deref(), PAGE).await;
    for_each(received, |info| {
        grants.extend((info.decoded().giver != own).then_some(info));
        Ok(())
    })
    .await?;
    Ok(grants)
}

/// The whole ids of existing Grants. The ledger skips an unknown id, which would hide a typing
/// error.
pub async fn find_all(ledger: &Ledger, grants: &[ShortId]) -> Result<BTreeSet<BodyId>, Error> {
    let mut ids = BTreeSet::new();
    for id in grants {
        let id = IdKind::Grant.resolve(id, &ledger.node).await?;
        ledger.node.grant(id).await?;
        ids.insert(id);
    }
    Ok(ids)
}

/// Revokes Grants with as few bodies as possible, and passes each ended one to `visit`.
pub async fn revoke<E: From<Error>>(
    session: &mut Session,
    grants: BTreeSet<BodyId>,
    mut visit: impl FnMut(&Applied, BodyId) -> Result<(), E>,
) -> Result<(), E> {
    for ids in Vec::from_iter(grants).chunks(GrantUpdate::GRANTS_MAX) {
        let applied = session.apply(Payload::GrantUpdate(GrantUpdate::Revoke(ids.into()))).await?;
        ids.iter().try_for_each(|id| visit(&applied, *id))?;
    }
    Ok(())
}
