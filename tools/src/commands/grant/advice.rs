//! Command with which the receiver of a Grant reads a private stream.

use weft_client::host::NodeClient;
use weft_sdk::{
    advertise::{Advertiser, quote},
    grants::SharedStreams,
};

/// The command that reads the shared streams, if there are any.
pub(super) async fn reader_line(
    node: &NodeClient,
    advertiser: &Advertiser,
    shared: Option<SharedStreams>,
) -> Option<String> {
    let SharedStreams { streams, share, .. } = shared?;
    let line = format!("weft read {} --share {}", quote(streams), quote(share));
    Some(advertiser.with_node(node, &line).await)
}
