//! Argument `--once` of the commands that move money.

use weft_sdk::{confirm_unpaid, session::once::track};

use crate::failure::Failure;

/// The arguments `A` of a command, with the id of its call.
#[derive(Debug, clap::Args)]
pub(crate) struct Once<A: clap::Args> {
    #[command(flatten)]
    pub(crate) args: A,
    /// Your own id for this operation, such as an invoice number, of at most 64 bytes. A repeat
    /// with the same id and key or site moves no money again, and reports the first result
    #[arg(long, global = true, value_name = "ID")]
    once: Option<String>,
    /// Confirm that the id of --once is not paid yet. A restored site asks for this if a payment
    /// after its backup has the same receiver and amount
    #[arg(long, global = true)]
    confirm_unpaid: bool,
}

impl<A: clap::Args> Once<A> {
    /// Runs the command under the id.
    pub(crate) async fn run(
        self,
        command: impl AsyncFnOnce(A) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let call = Box::pin(run_as(self.once.as_deref(), command(self.args)));
        if self.confirm_unpaid { confirm_unpaid(call).await } else { call.await }
    }
}

/// Runs a command that needs no id, because a repeat moves no money again. A failure after its
/// transaction gets the result of that transaction.
pub(crate) async fn tracked(
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    run_as(None, command).await
}

async fn run_as(
    id: Option<&str>,
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    Ok(track(id, async { command.await.map_err(|failure| failure.0) }).await?)
}
