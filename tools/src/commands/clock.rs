//! `weft clock`: shows the time of a site or node, and confirms its system clock.
//!
//! Invariant: a node accepts only the system time that the operator has seen.

use std::path::PathBuf;

use serde_json::json;
use weft_api::network::{AcceptClock, NodeClocks};
use weft_core::time::Time;
use weft_node::Config;
use weft_text::format::{date, span};

use crate::{
    args::environment,
    failure::Failure,
    governance::operator::node_key,
    output::Output,
    target::{Target, local_client},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    /// Configuration of the node on this machine; selects its key, and its API instead of --node
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Confirm that the system clock of a site or node is right; the ledger time never goes back
    Accept {
        /// Key file of the node [default: from the configuration; a site needs none]
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let config = args.config.as_deref().map(|file| Config::load(Some(file), environment(), &[]));
    let config = config.transpose()?;
    let node = config.as_ref().map_or_else(|| args.target.client(), local_client)?;
    let mut clocks = node.clocks().await?;
    if let Some(Action::Accept { key, yes }) = args.action {
        let key = key.or(config.map(|one| one.node.key_file));
        let client = args.target.library(None, output)?;
        // At a site, the owner's login takes the place of the node's key.
        let key = match key {
            None if client.internal().site().is_some() => None,
            key => Some(node_key(key, &node).await?),
        };
        let seen = AcceptClock(Time::from_millis(clocks.system_time));
        let effect = "the ledger time follows for good, and all that ends before it expires";
        output.note(&format!("system     {}\neffect     {effect}", date(clocks.system_time)));
        if !yes && !output.confirm("Is this system time right?") {
            return Err(Failure::usage("the time was not confirmed; nothing was sent")
                .next("answer y, or add --yes"));
        }
        clocks = match key {
            Some(key) => node.accept_clock(&*key, seen).await?,
            None => {
                // The site trusts its clock if this time agrees.
                let request = json!({ "time": seen.0.as_millis() });
                client.internal().require_site()?.post(&["clock"], &request).await?
            }
        };
    }
    let NodeClocks { time, system_time, refused_step_ms, in_doubt, .. } = clocks;
    let command = if args.config.is_some() { " --config FILE" } else { "" };
    let next = format!(
        "next:      correct the system clock, or confirm it with `weft clock accept{command}`"
    );
    output.show(&clocks, || match refused_step_ms {
        0 if in_doubt => format!("time       {}, in doubt since the start\n{next}", date(time)),
        0 => format!("time       {}, as the system clock", date(time)),
        step => format!(
            "time       {}\nsystem     {}, {} ahead\n{next}",
            date(time),
            date(system_time),
            span(step)
        ),
    })
}
