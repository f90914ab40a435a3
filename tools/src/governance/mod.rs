//! Governance for `weft committee`, `weft network` and `weft dev`: proposals, approvals, progress.
//!
//! Invariant: a command posts nothing before it has checked the proposal with the rules of the
//! ledger, shown effect and obstacles, and received a confirmation.

pub(crate) mod operator;
mod outcome;
pub(crate) mod overview;
mod session;

use std::{path::PathBuf, time::Duration};

use weft_api::{
    machine_time,
    time_text::{self, TimeTextError, TimeZone},
};
use weft_core::time::Time;

use crate::{failure::Failure, output::Output};

pub(crate) use self::{outcome::ProposalResult, session::GovernorSession};

/// Default time to wait for a new epoch, in seconds.
const PATIENCE_S: u32 = 60;

// The arguments are global, so that they can follow the subcommands of `weft network set`.

/// Arguments of a command that makes a proposal.
#[derive(Debug, clap::Args)]
pub(crate) struct ProposalArgs {
    /// Time until which all active validators must be ready, such as 2d, now or a date in UTC;
    /// later a quorum is enough [default: 7d for an upgrade, else 0]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_deadline)]
    deadline: Option<Time>,
    #[command(flatten)]
    governor: GovernorArgs,
}

/// Arguments of a command that signs as one or several governors.
#[derive(Debug, clap::Args)]
pub(crate) struct GovernorArgs {
    /// Key file of a governor, such as the node.key of a validator; repeat the option to approve
    /// with several keys [default: the keys of your site, or ~/.config/weft/key]
    #[arg(long, global = true, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) dialog: DialogArgs,
}

/// Arguments for confirmation and waiting.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct DialogArgs {
    /// Do not ask for confirmation
    #[arg(long, global = true)]
    yes: bool,
    /// Do not wait for the new epoch
    #[arg(long, global = true)]
    pub(crate) no_wait: bool,
    /// How long to wait for the validators
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = PATIENCE_S)]
    patience: u32,
}

fn parse_deadline(text: &str) -> Result<Time, TimeTextError> {
    time_text::parse_future(text, machine_time(), &TimeZone::UTC)
}

impl DialogArgs {
    /// Asks nothing, and waits for the new epoch.
    pub(crate) const CONFIRMED: Self = Self { yes: true, no_wait: false, patience: PATIENCE_S };

    pub(crate) fn patience(self) -> Duration {
        Duration::from_secs(self.patience.into())
    }

    /// Shows `preview`, and fails unless the user confirms.
    pub(crate) fn confirm(
        self,
        preview: &str,
        question: &str,
        output: Output,
    ) -> Result<(), Failure> {
        output.require_consent(self.yes, preview, question)
    }
}
