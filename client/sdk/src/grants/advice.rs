//! Advice for a Grant to read: a warning if its pattern matches nothing, and the reader's share.
//!
//! Invariant: advice never fails a call.

use weft_client::host::StreamSummary;
use weft_core::{
    address::Address,
    device::{Actions, Rights, Scope},
    digest::BodyId,
};
use weft_market::access::ReadScope;
use weft_registry::DeviceName;
use weft_text::format::date;

use super::SharedStreams;
use crate::{
    Settings, Share,
    advertise::Advertiser,
    argument::{READ, SINCE},
    devices::{Ledger, registry::RegistryAccess},
    private::access::known_gateway,
};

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
    ledger.notes.note(&match super::start_of(rights) {
        Some(since) => {
            format!("note: the grant opens the readings from {} on", date(since.as_millis()))
        }
        None => {
            format!("note: the grant opens all history; {SINCE} limits a grant to later readings")
        }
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

async fn name_of(ledger: &Ledger, device: Option<Address>) -> Option<DeviceName> {
    Some(ledger.resolver().sensor_at(&device?).await.ok()??.name)
}
