//! C7 for quiet accounts: each account can act at each node, without supplying its key again.

use std::collections::BTreeSet;

use weft_core::{
    address::Address,
    machine::{Archive, Reads as _},
    time::Span,
};

use super::{Rule, Violation, expect};
use crate::world::{Node, World};

/// Interval of the check while nodes fetch keys.
const CHECK_EVERY: Span = Span::from_secs(1);

impl World {
    /// Runs until each account can act at each honest node.
    ///
    /// # Errors
    /// A node still lacks a key after `patience`.
    pub fn run_until_accounts_can_act(&mut self, patience: Span) -> Result<(), Violation> {
        let until = self.now + patience;
        loop {
            match self.check_accounts() {
                Err(_) if self.now < until => self.run(CHECK_EVERY)?,
                result => return result.map_err(|broken| self.located(&broken)),
            }
        }
    }

    fn check_accounts(&self) -> Result<(), Violation> {
        let bodies = self.nodes().flat_map(|node| node.events().bodies.values());
        let accounts: BTreeSet<Address> = bodies.map(|body| body.issuer).collect();
        let mut pairs = self.live().flat_map(|node| accounts.iter().map(move |one| (node, one)));
        pairs.try_for_each(|(node, account)| self.can_act(node, account))
    }

    /// The node has the key in force. If no honest node has it, the node takes it from a client.
    fn can_act(&self, node: &Node, address: &Address) -> Result<(), Violation> {
        let archive = Archive::new(node.store());
        let Some(account) = archive.account(address).filter(|it| !it.next().registers()) else {
            return Ok(());
        };
        let key = account.key_in_force(address);
        let has_key = |node: &Node| node.store().key(&key).is_some();
        let is_lost = || !self.live().any(has_key) && archive.refers_to_key(address, &key);
        // The account of a disabled device has no key.
        expect(Rule::C7Liveness, key.is_zero() || has_key(node) || is_lost(), || {
            format!("{address:?} cannot act at {}, which lacks key {key}", node.address())
        })
    }
}
