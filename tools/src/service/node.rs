//! Start of a node, and the exit codes and next steps for one that does not start, or stops.

use weft_core::epoch::PROTOCOL_NEWEST;
use weft_node::{Config, Node, StartError, StopCause};

use super::buyer;
use crate::failure::{CANNOT_LISTEN, Failure};

/// Starts a node with its buyer.
pub(crate) async fn open(config: Config) -> Result<Node, Failure> {
    Node::open(config, Some(buyer::open)).await.map_err(|error| not_started(&error))
}

/// Maps a start error to an exit code: invalid settings, or a failure of this machine.
pub(crate) fn not_started(error: &StartError) -> Failure {
    if let StartError::Key(error) = error
        && let Some(error) = error.backend()
    {
        return error.clone().into();
    }
    match error {
        StartError::Config(_)
        | StartError::Key(_)
        | StartError::Scheme { .. }
        | StartError::Identity(_)
        | StartError::Genesis(_) => Failure::usage(error).next(
            "find the problem with `weft doctor --config FILE`; `weft init` creates a network",
        ),
        StartError::Api { .. } => Failure::failed(error)
            .with_code(CANNOT_LISTEN)
            .next("stop the program that uses it, or select another address with --api"),
        StartError::Net(_) if error.is_peer_port() => Failure::failed(error)
            .with_code(CANNOT_LISTEN)
            .next("find the problem with `weft doctor --config FILE`"),
        StartError::Store(_)
        | StartError::Net(_)
        | StartError::System { .. }
        | StartError::Panic { .. } => {
            Failure::failed(error).next("find the problem with `weft doctor --config FILE`")
        }
    }
}

/// Maps the end of a node to an exit code. A restart does not help a node that is too old.
pub(crate) fn gone(cause: &StopCause) -> Failure {
    if let StopCause::Unsupported { protocol, .. } = cause {
        return Failure::usage(cause).next(if *protocol > PROTOCOL_NEWEST {
            "install a newer weft and start the node again".to_owned()
        } else {
            format!("set machine.protocol_max to {protocol} and start the node again")
        });
    }
    Failure::failed(format!("the node stopped: {cause}"))
}
