//! Operator commands: the key with which the operator of a node signs them.

use std::{path::PathBuf, sync::Arc};

use weft_api::NodeClient;
use weft_core::keys::Sign as _;
use weft_keys::Key;
use weft_sdk::{
    Settings, key_source,
    network::fetch,
    site::{NODE_KEY, finder},
};
use weft_text::ids::short;

use crate::failure::{Exit, Failure};

/// Loads the key, which must be that of `node`. A site has the key of its node.
pub(crate) async fn node_key(
    file: Option<PathBuf>,
    node: &NodeClient,
) -> Result<Arc<Key>, Failure> {
    let next = "select the node with --config FILE or --node URL, and its node.key with --key FILE";
    let site = finder::selected_site(&Settings::default().with_nodes(node.url()));
    let file = file.or_else(|| site.map(|_| NODE_KEY.into()));
    let file =
        file.ok_or_else(|| Failure::usage("the command needs the key of the node").next(next))?;
    let key = key_source::open(&file)
        .map_err(|failure| key_source::next_for_file(failure, &file, next))?;
    let info =
        fetch(node).await.map_err(Failure::from).map_err(|failure| match failure.exit() {
            Exit::Unreachable => failure.next("start the node; the command needs a running node"),
            _ => failure,
        })?;
    if info.node != key.public_key().id().into() {
        let file = file.display();
        let id = short(info.node);
        let url = node.url();
        return Err(
            Failure::usage(format!("{file} is not the key of node {id} at {url}")).next(next)
        );
    }
    Ok(key)
}
