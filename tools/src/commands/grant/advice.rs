//! Advice for a Grant to read: a warning if its pattern matches nothing, and the reader's command.
//!
//! Invariant: advice never fails a command.

use std::path::Path;

use weft_client::host::{DEFAULT_NODES, StreamSummary};
use weft_core::{
    address::Address,
    device::{Actions, Rights, Scope},
    digest::BodyId,
};
use weft_gateway::device::DeviceName;
use weft_sdk::{
    devices::Ledger,
    private::{access::known_gateway, share::Share},
};

/// Warns if `scope` matches no stream of `device`. The device may post such a stream later.
pub(super) async fn warn_of_no_match(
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
    let (pattern, mut after) = (scope.as_str().parse().ok(), None);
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
            format!("at a gateway, the names begin with the device: --read '{prefix}#'")
        }
        _ => "`weft streams` lists the names".to_owned(),
    };
    ledger.notes.note(&format!("warning: {scope} matches no stream of the device yet; {advice}"));
}

/// The command with which the receiver of `grant` reads; `None` unless the device is private.
pub(super) async fn reader_line(
    ledger: &Ledger,
    registry: &Path,
    grant: BodyId,
    rights: &Rights,
) -> Option<String> {
    let scope = rights.actions.includes(Actions::READ).then_some(&rights.scope)?;
    let name = match rights.device {
        Some(device) => name_of(ledger, Some(device.address)).await?,
        None => scope.as_str().split_once('/')?.0.parse().ok()?,
    };
    let prefix = format!("{name}/");
    let streams = if scope.matches(&prefix) { format!("{prefix}*") } else { scope.to_string() };
    let gateway = known_gateway(registry, &name).ok()?.filter(|_| streams.starts_with(&prefix))?;
    let share = Share { grant: format!("{:.16}", grant.to_string()).parse().ok(), gateway };
    let mut line = format!("weft read '{}' --share {share}", streams.replace('\'', r"'\''"));
    let node = without_login(ledger.node.url());
    if !DEFAULT_NODES.split(',').any(|default| default == node) {
        line += &format!(" --node {node}");
    }
    Some(line)
}

/// Removes user name and password from a normalized URL.
fn without_login(url: &str) -> String {
    let parts = url.splitn(4, '/').enumerate().map(|(index, part)| match part.rsplit_once('@') {
        Some((_, host)) if index == 2 => host,
        _ => part,
    });
    Vec::from_iter(parts).join("/")
}

async fn name_of(ledger: &Ledger, device: Option<Address>) -> Option<DeviceName> {
    Some(ledger.resolver().sensor_at(&device?).await.ok()??.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_for_a_receiver_has_no_password() {
        assert_eq!(without_login("https://user:secret@node.example"), "https://node.example");
        assert_eq!(without_login("http://node.example/a@b/c"), "http://node.example/a@b/c");
    }
}
