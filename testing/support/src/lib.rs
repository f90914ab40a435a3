//! Ports, folders and child processes, for tests and benchmarks.

mod folders;
mod ports;
mod process;

pub use self::{
    folders::copy_folder,
    ports::{base_port, reserve_address},
    process::ChildProcess,
};
