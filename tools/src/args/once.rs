//! Arguments `--once` and `--again` of the commands that move money.

use weft_sdk::{
    Client, Error, again, confirm_unpaid,
    session::{once::track, unanswered},
};

use crate::{failure::Failure, output::Output};

/// The arguments `A` of a command, with the id of its call.
#[derive(Debug, clap::Args)]
pub(crate) struct Once<A: clap::Args> {
    #[command(flatten)]
    pub(crate) args: A,
    /// Your own id for this operation, such as an invoice number, of at most 64 bytes. A repeat
    /// with the same id and key or site moves no money again, and reports the first result
    #[arg(long, global = true, value_name = "ID")]
    once: Option<String>,
    /// Make this a new operation. Without it, a command continues an equal one whose result never
    /// arrived
    #[arg(long, global = true, conflicts_with = "once")]
    again: bool,
    /// Confirm that the id of --once is not paid yet. A restored site asks for this if a payment
    /// after its backup may have had that id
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
        if self.again {
            return again(call).await;
        }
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

/// Runs a command that can fail for lack of a node before it calls the library.
pub(crate) async fn repeatable<T>(
    client: &Client,
    arguments: &str,
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let call = async { command.await.map_err(|failure| failure.0) };
    Ok(unanswered::repeatable(client.settings().key.as_deref(), arguments, call).await?)
}

async fn run_as(
    id: Option<&str>,
    command: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let call = async {
        command.await.map_err(|failure| failure.0)?;
        // A success would end the call, and the repeat of a caller that has left would pay again.
        if id.is_none() && Output::is_unread() {
            return Err(Error::failed("standard output is closed"));
        }
        Ok(())
    };
    Ok(track(id, call).await?)
}
