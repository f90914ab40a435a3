//! Start and end of the nodes, gateways and sites of this process, and of the system service.

mod buyer;
pub(crate) mod chain_start;
pub(crate) mod gateway;
pub(crate) mod logs;
pub(crate) mod node;
pub(crate) mod readiness;
pub(crate) mod site;
pub(crate) mod system;
pub(crate) mod target_folder;
