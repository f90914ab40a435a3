//! Grants: gives, lists and revokes access rights to devices.
//!
//! A Grant to read comes with advice: the reader's share, a warning if its pattern matches nothing,
//! and a warning that the Grant, or its end, does not protect public readings.
//!
//! Invariant: a Grant opens no reading from before its start, which is now unless the user names
//! one. Where a Grant cannot have that start, the call fails.
//!
//! Invariant: advice never fails a call.

use std::collections::BTreeSet;

use weft_api::{Readers, StreamSummary, TimeQuery, devices::GrantInfo, names::PublishedName};
use weft_core::{
    address::{Address, NetworkKind},
    device::{Actions, Grant, Purpose, Receiver, Rights, Scope},
    digest::BodyId,
    time::Time,
    tx::{GrantIssuance, GrantUpdate, Payload},
};
use weft_registry::{DeviceName, DeviceRecord};
use weft_sealed::access::FLEET_STREAM;
use weft_text::{
    argument::{READ, SINCE, SINCE_ALL},
    clock::clock_correction,
    format::date,
    ids::ShortId,
};
use weft_views::ReadScope;

use crate::{
    Applied, Error, Notes, Settings, Share,
    advertise::Advertiser,
    devices::{Ledger, PAGE, Session, for_each, registry::RegistryAccess, resolver::Sensor},
    ids::IdKind,
    private::access::known_gateway,
    query::is_sealed,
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
pub(crate) struct GrantDraft {
    /// An account, or the word `anyone`.
    pub(crate) to: String,
    /// `None` for all devices of the owner.
    pub(crate) device: Option<String>,
    pub(crate) actions: Actions,
    pub(crate) scope: Scope,
    pub(crate) purpose: Option<Purpose>,
    pub(crate) terms: Option<[u8; 32]>,
    /// The earliest reading time; `None` for now, and [`Time::ZERO`] for all history.
    pub(crate) since: Option<Time>,
    pub(crate) until: Option<Time>,
    pub(crate) may_delegate: bool,
    pub(crate) parent: Option<ShortId>,
}

impl GrantDraft {
    /// Posts the Grant, and waits until it took effect.
    pub(crate) async fn give(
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
        warn_of_no_match(ledger, device, self.actions, &rights.scope).await;
        rights.parent = IdKind::Grant.resolve_some(self.parent.as_ref(), &ledger.node).await?;
        let mut expiry = self.until;
        let mut fixed = None;
        if let Some(parent) = rights.parent {
            let parent = ledger.node.grant(parent).await?;
            rights.purpose = parent.decoded().rights.purpose;
            expiry = expiry.or(parent.decoded().expiry);
            fixed = inherited_start(&parent.decoded().rights.scope);
        }
        let mut since = select_start(ledger, device, self.actions, self.since).await?;
        if let (Some(fixed), Some(wanted)) = (fixed, since) {
            let cause = "a derived grant has the start of its parent";
            require_start(fixed, wanted, cause, "ask the owner for a grant with a later start")?;
            since = Some(fixed);
        }
        rights.scope = limit_scope(self.actions, rights.scope, since)?;
        rights.purpose = self.purpose.unwrap_or(rights.purpose);
        rights.terms = self.terms.unwrap_or_default();
        rights.may_delegate = self.may_delegate;
        let issuance = GrantIssuance::New { rights: rights.clone(), expiry };
        let applied = session.apply(Payload::GrantIssuance(issuance.into())).await?;
        // The first call had an earlier start and expiry.
        if applied.is_repeat
            && let Ok(first) = session.ledger.node.grant(applied.body).await
        {
            rights = first.decoded().rights.clone();
            expiry = first.decoded().expiry;
        }
        note_history(&session.ledger, &rights);
        warn_of_public(&session.ledger, settings, &rights, GrantEvent::Given).await;
        let shared =
            shared_streams(&session.ledger, settings, advertiser, applied.body, &rights).await;
        Ok(GivenGrant { id: applied.body, expiry, shared, applied })
    }
}

/// The time of the network, because a clock that is behind would open the past.
pub(crate) async fn network_time(ledger: &Ledger) -> Time {
    clock_correction(&ledger.node, Notes::NONE).await.now()
}

/// The start of a new Grant or request: `named`, or else now for one to read.
pub(crate) async fn select_start(
    ledger: &Ledger,
    device: Option<Address>,
    actions: Actions,
    named: Option<Time>,
) -> Result<Option<Time>, Error> {
    if named.is_some() || !actions.includes(Actions::READ) {
        return Ok(named);
    }
    if let Some(device) = device
        && ledger.resolver().sensor_at(&device).await?.is_none_or(|it| it.gateway.is_none())
    {
        let cause = format!(
            "{} has no gateway, and a device that checks a grant itself knows no start",
            ledger.named(&device)
        );
        return Err(Error::usage(cause).next(format!(
            "add {SINCE_ALL:#} to open its history too; a start such as now in {SINCE} works only \
             for tokens at a node"
        )));
    }
    Ok(Some(network_time(ledger).await))
}

/// Fails if a start that `cause` has `fixed` opens readings from before `wanted`.
pub(crate) fn require_start(
    fixed: Time,
    wanted: Time,
    cause: &str,
    alternative: &str,
) -> Result<(), Error> {
    if fixed >= wanted {
        return Ok(());
    }
    let past = if fixed == Time::ZERO {
        "all history".to_owned()
    } else {
        format!("the readings from {} on", date(fixed.as_millis()))
    };
    Err(Error::usage(format!("{cause}, which opens {past}"))
        .next(format!("add {SINCE_ALL:#} to accept that, or {alternative}")))
}

/// The scope that opens `streams` from `since` on. [`Time::ZERO`] opens all history.
pub fn limit_scope(actions: Actions, streams: Scope, since: Option<Time>) -> Result<Scope, Error> {
    if since.is_some() && !actions.includes(Actions::READ) {
        return Err(Error::usage(format!("{SINCE} limits only a grant to read"))
            .next(format!("add {READ}, or omit {SINCE}")));
    }
    ReadScope::new(streams, since.filter(|since| *since > Time::ZERO)).to_scope().map_err(|_| {
        Error::usage("the pattern of a grant with a start has at most 44 bytes")
            .next(format!("shorten it with a final *, or open all history with {SINCE_ALL:#}"))
    })
}

/// The start that each Grant derived from one with the scope `parent` has; `None` if it can have
/// its own. The ledger accepts only a scope whose text begins like that of the parent.
fn inherited_start(parent: &Scope) -> Option<Time> {
    (*parent != Scope::all()).then(|| ReadScope::of(parent).since.unwrap_or(Time::ZERO))
}

/// The earliest reading time that a Grant opens; `None` for all history, and for other actions.
pub fn start_of(rights: &Rights) -> Option<Time> {
    ReadScope::of(&rights.scope).since.filter(|_| rights.actions.includes(Actions::READ))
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
pub(crate) fn select_actions(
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
pub(crate) async fn list(ledger: &Ledger, own: Address) -> Result<Vec<GrantInfo>, Error> {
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
pub(crate) async fn find_all(
    ledger: &Ledger,
    grants: &[ShortId],
) -> Result<BTreeSet<BodyId>, Error> {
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

/// Warns if `scope` matches no stream of `device`. The device may post such a stream later.
pub(crate) async fn warn_of_no_match(
    ledger: &Ledger,
    device: Option<Address>,
    actions: Actions,
    scope: &Scope,
) {
    if !actions.includes(Actions::READ) {
        return;
    }
    let prefix = name_of(ledger, device).await.map(|name| format!("{name}/"));
    let address = device.map(|device| device.text(ledger.kind));
    let is_of_device = |stream: &StreamSummary| {
        prefix.as_ref().is_some_and(|prefix| stream.name.starts_with(prefix))
            || address
                .as_ref()
                .is_none_or(|own| stream.issuers.iter().any(|one| one.issuer == *own))
    };
    let pattern = scope.as_str().parse().ok();
    let mut after = None;
    loop {
        let Ok(page) = ledger.node.streams(pattern.as_ref(), after.as_deref()).await else {
            return;
        };
        if page.streams.iter().any(|stream| scope.matches(&stream.name) && is_of_device(stream)) {
            return;
        }
        if !page.more {
            break;
        }
        after = Some(page.next);
    }
    let advice = match prefix {
        _ if scope.as_str().split('/').any(|level| level == "+") => {
            "a grant has no wildcard +; end the pattern with /#".to_owned()
        }
        Some(prefix) if !scope.as_str().starts_with(&prefix) && !scope.matches(&prefix) => {
            format!("at a gateway, the names begin with the device: {READ} '{prefix}#'")
        }
        _ => "`weft streams` lists the names".to_owned(),
    };
    ledger.notes.note(&format!("warning: {scope} matches no stream of the device yet; {advice}"));
}

/// Tells the giver of a Grant to read how much history the Grant opens.
pub(crate) fn note_history(ledger: &Ledger, rights: &Rights) {
    if !rights.actions.includes(Actions::READ) {
        return;
    }
    ledger.notes.note(&match start_of(rights) {
        Some(since) => {
            format!("note: the grant opens the readings from {} on", date(since.as_millis()))
        }
        None => "note: the grant opens all history".to_owned(),
    });
}

/// The share with which the receiver of `grant` reads; `None` unless the device is private.
/// `settings` select the gateway.
pub(crate) async fn shared_streams(
    ledger: &Ledger,
    settings: &Settings,
    advertiser: &Advertiser,
    grant: BodyId,
    rights: &Rights,
) -> Option<SharedStreams> {
    let scope =
        rights.actions.includes(Actions::READ).then(|| ReadScope::of(&rights.scope))?.streams;
    let name = match rights.device {
        Some(device) => name_of(ledger, Some(device.address)).await?,
        None => scope.as_str().split_once('/')?.0.parse().ok()?,
    };
    let prefix = format!("{name}/");
    let streams = if scope.matches(&prefix) { format!("{prefix}*") } else { scope.to_string() };
    if !streams.starts_with(&prefix) {
        return None;
    }
    let warn = |error| ledger.notes.note(&format!("warning: the share is unknown: {error}"));
    let registry = RegistryAccess::open(settings, ledger.notes).map_err(warn).ok()?;
    let gateway = known_gateway(&registry, &name, advertiser).await.map_err(warn).ok()??;
    let share = Share { grant: format!("{:.16}", grant.to_string()).parse().ok(), gateway };
    Some(SharedStreams { streams, share, kind: ledger.kind })
}

/// The change of a Grant.
#[derive(Clone, Copy)]
pub(crate) enum GrantEvent {
    Given,
    Revoked,
}

/// Warns if `rights` cover readings that are on the ledger. Returns whether it has warned.
pub(crate) async fn warn_of_public(
    ledger: &Ledger,
    settings: &Settings,
    rights: &Rights,
    event: GrantEvent,
) -> bool {
    if !rights.actions.includes(Actions::READ) {
        return false;
    }
    let scope = ReadScope::of(&rights.scope).streams;
    let Some(sensor) = find_sensor(ledger, rights, &scope).await else { return false };
    let name = &sensor.name;
    let record = own_record(ledger, settings, &sensor).await;
    if let Some(record) = record.as_ref().filter(|record| record.private) {
        if record.was_public {
            let note = format!("note: the readings from before {name} became private stay public");
            ledger.notes.note(&note);
        }
        return record.was_public;
    }
    let is_public = match has_public_streams(ledger, &sensor, &scope).await {
        Some(is_public) => is_public || record.is_some_and(|record| record.was_private),
        None if sensor.gateway.is_none() => sensor.owner.is_some(),
        None => record.is_some() && !seals_fleet(ledger, &sensor).await,
    };
    if !is_public {
        return false;
    }
    let is_open = match ledger.node.access().await {
        Ok(access) => access.readers == Readers::Open,
        Err(error) => error.problem().is_none_or(|problem| problem.status != 401),
    };
    let effect = match (is_open, event) {
        (true, GrantEvent::Given) => "this grant has no effect on them: anybody can read them",
        (true, GrantEvent::Revoked) => "the receiver can still read them, as anybody can",
        (false, _) => {
            "a grant decides only at nodes that require tokens; each node of the network has \
             them, and its operator can read them"
        }
    };
    let remedy = match sensor.gateway {
        Some(_) => format!("For later readings, run `weft device set {name} --private`"),
        None => "A device that is the issuer of its own readings is always public".to_owned(),
    };
    ledger
        .notes
        .note(&format!("warning: the readings of {name} are public, so {effect}. {remedy}"));
    true
}

async fn name_of(ledger: &Ledger, device: Option<Address>) -> Option<DeviceName> {
    Some(ledger.resolver().sensor_at(&device?).await.ok()??.name)
}

/// The device of the Grant; for a Grant on all devices, the device that its pattern names.
async fn find_sensor(ledger: &Ledger, rights: &Rights, scope: &Scope) -> Option<Sensor> {
    let resolver = ledger.resolver();
    if let Some(device) = rights.device {
        return resolver.sensor_at(&device.address).await.ok()?;
    }
    let name: DeviceName = scope.as_str().split_once('/')?.0.parse().ok()?;
    resolver.find(&name).await.ok()?
}

/// The record of `sensor`, if it is a device of the user's gateway.
async fn own_record(ledger: &Ledger, settings: &Settings, sensor: &Sensor) -> Option<DeviceRecord> {
    let registry = RegistryAccess::open(settings, Notes::NONE).ok()?;
    let record = registry.record(&sensor.name).await.ok()??;
    let address = sensor.device.map(|device| device.address.text(ledger.kind));
    (record.claim.as_ref().map(|claim| &claim.address) == address.as_ref()).then_some(record)
}

/// Whether the newest reading of a stream in `scope` is public; `None` if the node shows none.
async fn has_public_streams(ledger: &Ledger, sensor: &Sensor, scope: &Scope) -> Option<bool> {
    let signer = sensor.gateway.or(sensor.device.map(|device| device.address))?.text(ledger.kind);
    let pattern = format!("{}/*", sensor.name).parse().ok();
    let page = ledger.node.streams(pattern.as_ref(), None).await.ok()?;
    let is_covered =
        |stream: &&StreamSummary| stream.issuer == signer && scope.matches(&stream.name);
    let newest = page.streams.iter().filter(is_covered).filter_map(|stream| stream.last.as_ref());
    newest.map(|reading| !is_sealed(&reading.decoded)).max()
}

/// Whether the gateway keeps the readings of public devices in fleet chunks.
async fn seals_fleet(ledger: &Ledger, sensor: &Sensor) -> bool {
    let issuer = sensor.gateway.map(|gateway| gateway.text(ledger.kind));
    let query = TimeQuery { issuer, last: Some(1), ..TimeQuery::default() };
    let page = ledger.node.readings_by_time(FLEET_STREAM, &query).await;
    page.is_ok_and(|page| !page.readings.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time::from_millis(1_800_000_000_000);

    fn scope(text: &str) -> Scope {
        Scope::parse(text).unwrap()
    }

    #[test]
    fn a_fixed_start_opens_nothing_before_the_wanted_one() {
        let times = [Time::ZERO, Time::from_millis(5), NOW];
        for (fixed, wanted) in times.into_iter().flat_map(|one| times.map(|other| (one, other))) {
            match require_start(fixed, wanted, "a cause", "give up") {
                Ok(()) => assert!(fixed >= wanted),
                Err(error) => {
                    assert!(fixed < wanted);
                    assert!(error.next_step().unwrap().contains(r#"since="all""#), "{error}");
                }
            }
        }
    }

    #[test]
    fn only_a_parent_for_all_streams_and_times_leaves_the_start_open() {
        assert_eq!(inherited_start(&Scope::all()), None);
        assert_eq!(inherited_start(&scope("lab/*")), Some(Time::ZERO));
        assert_eq!(inherited_start(&scope("since:5 *")), Some(Time::from_millis(5)));
    }

    #[test]
    fn a_pattern_keeps_its_start_or_is_refused() {
        for length in 1..=64 {
            let streams = scope(&"a".repeat(length));
            let limit = |since| limit_scope(Actions::READ, streams.clone(), Some(since));
            assert_eq!(limit(Time::ZERO).unwrap(), streams);
            let start = limit(NOW).ok().map(|limited| ReadScope::of(&limited).since);
            assert_eq!(start, (length <= 44).then_some(Some(NOW)));
        }
    }
}
