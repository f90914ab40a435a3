//! Command with which the receiver of a Grant reads a private stream.

use weft_client::host::DEFAULT_NODES;
use weft_sdk::{devices::Ledger, grants::SharedStreams};

/// The command that reads the shared streams.
pub(super) fn reader_line(ledger: &Ledger, shared: &SharedStreams) -> String {
    let SharedStreams { streams, share, .. } = shared;
    let mut line = format!("weft read '{}' --share {share}", streams.replace('\'', r"'\''"));
    let node = without_login(ledger.node.url());
    if !DEFAULT_NODES.split(',').any(|default| default == node) {
        line += &format!(" --node {node}");
    }
    line
}

/// Removes user name and password from a normalized URL.
fn without_login(url: &str) -> String {
    let parts = url.splitn(4, '/').enumerate().map(|(index, part)| match part.rsplit_once('@') {
        Some((_, host)) if index == 2 => host,
        _ => part,
    });
    Vec::from_iter(parts).join("/")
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
