//! `list`: the shipped scenarios.

use crate::{
    cli::exit::{Failure, say},
    scenario::{config::Engine, heading, read, shipped},
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {}

pub(super) fn run(_: &Args) -> Result<(), Failure> {
    for (name, _) in shipped::SHIPPED {
        let scenario = read::open(name)?;
        let engine = match scenario.scenario.engine {
            Engine::Node => "node",
            Engine::Tangle => "tangle",
        };
        let purpose = heading::purpose(&scenario);
        say(format!("{name:<20} {engine:<7} {:<6} {purpose}", scenario.scenario.runtime));
    }
    Ok(())
}
