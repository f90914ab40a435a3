//! Start errors: the causes for which a gateway does not start.

use std::net::SocketAddr;

use weft_api::ClientError;
use weft_core::keys::BackendError;
use weft_registry::RegistryError;

use crate::files::FilesError;

/// Error of a gateway that did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The device registry cannot be read.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// A file that the gateway has used before is missing.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// The file that names the account of the key cannot be read.
    #[error(transparent)]
    Account(BackendError),
    /// The URL of the node is invalid, or its network is not that of the queue.
    #[error(transparent)]
    Node(#[from] ClientError),
    /// The certificate or its key cannot be used.
    #[error("{0}")]
    Tls(String),
    /// The queue cannot be opened, because its disk failed or another gateway uses it.
    #[error("cannot open the queue in {dir}: {cause}")]
    Queue {
        /// Directory of the queue.
        dir: String,
        /// Cause.
        cause: String,
    },
    /// The address is in use or does not belong to this machine.
    #[error("cannot listen on {address} for {what}: {cause}")]
    Listen {
        /// Protocol of the listener.
        what: &'static str,
        /// Requested address.
        address: SocketAddr,
        /// Cause.
        cause: std::io::Error,
    },
    /// The operating system started no thread.
    #[error("cannot start the thread of the queue: {0}")]
    Thread(std::io::Error),
}
