//! Ports and child processes, for tests and benchmarks.

mod ports;
mod process;

pub use self::{
    ports::{base_port, reserve_address},
    process::ChildProcess,
};
