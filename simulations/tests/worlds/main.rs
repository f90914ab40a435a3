//! Tests of whole networks in virtual time, one module per topic.
//!
//! All tests are in one program, because each program links the complete node.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

mod agreements;
mod attachments;
mod byzantine_peers;
mod byzantine_validators;
mod clocks;
mod disks;
mod epochs;
mod fairness;
mod faults;
mod finality;
mod full_links;
mod keys;
mod links;
mod load;
mod market;
mod meeting;
mod memory;
mod repros;
mod rest;
mod restores;
mod seeds;
mod shapes;
mod strangers;
mod sync;
mod validate;
mod witness;

use weft_core::time::Span;
use weft_sim_network::{Posting, World};

// As in the program, because nodes allocate much.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const fn secs(secs: u64) -> Span {
    Span::from_secs(secs)
}

const fn ms(ms: u64) -> Span {
    Span::from_millis(ms)
}

/// Adds a sensor at each of these nodes, which posts every `every_ms` for `span`.
fn posting(world: &mut World, nodes: &[usize], every_ms: u64, span: Span) {
    let plan = Posting { every: ms(every_ms), ..Posting::default() };
    for node in nodes {
        world.add_poster(*node, plan, span);
    }
}
