//! Shared parts of `weft device`, `grant`, `org` and `recovery`: arguments, lists and output.

pub(crate) mod address_list;
mod args;
pub(crate) mod audit;
pub(crate) mod site_list;

pub(crate) use self::args::{ManageArgs, RegistryArgs, SignerArgs};
