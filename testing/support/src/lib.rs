//! Ports, folders, child processes, waits and an HTTP client, for tests and benchmarks.

mod folders;
#[cfg(feature = "http")]
mod http;
mod ports;
mod process;
mod request;
mod wait;

#[cfg(feature = "http")]
pub use self::http::http_client;
pub use self::{
    folders::copy_folder,
    ports::{base_port, reserve_address, reserve_node_ports},
    process::ChildProcess,
    request::http_request,
    wait::{DEADLINE, WAIT, Wait},
};
