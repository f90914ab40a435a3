//! Check of the links to peers for `weft doctor`: names each link that limits the node.

use weft_api::{
    NodeClient,
    status::{Peer, PeerLink},
};
use weft_text::ids::short;

use super::Finding;

pub(super) const NAME: &str = "links";

/// Checks the links of a running node. A node that hides its peers gets no finding.
pub(super) async fn look(node: &NodeClient) -> Vec<Finding> {
    findings(&node.peers().await.unwrap_or_default())
}

fn findings(peers: &[Peer]) -> Vec<Finding> {
    let links: Vec<_> = peers.iter().filter_map(|peer| Some((peer, peer.link.as_ref()?))).collect();
    let warnings: Vec<_> = links.iter().filter_map(|(peer, link)| warning(peer, link)).collect();
    if warnings.is_empty() && !links.is_empty() {
        return vec![Finding::fine(NAME, "no link to a peer limits this node")];
    }
    warnings
}

/// A limit is a warning and no failure, because a state sync or a burst fills any link.
fn warning(peer: &Peer, link: &PeerLink) -> Option<Finding> {
    let limit = link.limit.as_ref()?;
    let loss = link.loss_ratio * 100.0;
    let waiting = link.waiting_ratio * 100.0;
    let mbit = limit.bytes_per_second / 125_000.0;
    // A full link with a short queue drops packets without delay, as a radio link does.
    let (cause, next) = if limit.cause == "loss" {
        (
            format!("loses {loss:.0} % of the data and carries {mbit:.2} Mbit/s"),
            "find the hop that drops UDP packets, for example with `mtr --udp`; if it drops none \
             while the node is idle, the link is full and needs more bandwidth; packets that \
             arrive out of order count as lost too",
        )
    } else {
        (
            format!("is full at {mbit:.2} Mbit/s, with {loss:.1} % loss"),
            "wait if the peer is syncing; otherwise give the link more bandwidth, or lower the \
             load, for example with larger batches at the gateways",
        )
    };
    let remote = &peer.remote;
    let id = short(peer.id);
    let detail =
        format!("the link to {id} at {remote} {cause}; data waits {waiting:.0} % of the time");
    Some(Finding { next: Some(next.into()), ..Finding::fine(NAME, detail) })
}

#[cfg(test)]
mod tests {
    use weft_api::status::LinkLimit;
    use weft_core::digest::NodeId;

    use super::{super::text, *};

    fn report(links: &[Option<PeerLink>]) -> String {
        let peer = |link: &Option<PeerLink>| Peer {
            id: NodeId([0xab; 32]),
            remote: "192.0.2.1:4810".to_owned(),
            link: link.clone(),
            ..Peer::default()
        };
        text(&findings(&Vec::from_iter(links.iter().map(peer))))
    }

    #[test]
    fn names_the_peer_the_cause_and_the_next_step() {
        let free = Some(PeerLink { loss_ratio: 0.02, waiting_ratio: 0.1, ..PeerLink::default() });
        let limited = |cause: &str, loss_ratio| {
            let limit = Some(LinkLimit { cause: cause.to_owned(), bytes_per_second: 240_000.0 });
            Some(PeerLink { loss_ratio, waiting_ratio: 0.9, limit, ..PeerLink::default() })
        };
        let found = report(&[limited("bandwidth", 0.01), free.clone(), limited("loss", 0.2)]);
        let link = "WARN   links      the link to abababab at 192.0.2.1:4810";
        for part in [
            &format!("{link} is full at 1.92 Mbit/s, with 1.0 % loss; data waits 90 % of the time"),
            &format!("{link} loses 20 % of the data and carries 1.92 Mbit/s"),
            "more bandwidth",
            "drops UDP packets",
        ] {
            assert!(found.contains(part), "{found}");
        }
        assert_eq!(found.lines().count(), 4, "{found}");
        assert!(report(&[free]).starts_with("ok     links      no link"));
        assert_eq!(report(&[None]), "", "a peer without figures");
    }
}
