//! `weft agree watch`: follows final steps, prints them, and delivers them to a webhook.
//!
//! ```text
//! node -> step -> webhook, until it is accepted -> output -> cursor
//! ```
//! Invariant: the cursor on disk never passes a step that the receiver has not accepted.

mod alerts;
mod cursor;
mod narrator;

use std::{path::PathBuf, pin::pin, time::Duration};

use clap::ArgGroup;
use futures_util::TryStreamExt as _;
use tokio::time::sleep;
use weft_client::host::{
    ClientError, NodeClient,
    agreements::{FinalStep, StepCursor},
    codes,
};
use weft_core::digest::BodyId;
use weft_sdk::{
    agreements::step_text::missing_text,
    devices::Ledger,
    ids::prefix::{parse_prefix, short},
};

use self::{
    alerts::{AlertWatcher, Subject},
    cursor::{Cursor, Position},
    narrator::{Narrator, brief},
};
use super::session::{connect, find};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    signals::shutdown_signal,
    webhook::{Message, Webhook},
};

/// Duration of one long poll.
const POLL: Duration = Duration::from_secs(20);

/// Pause after a failed request to the node.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("subject").required(true).args(["id", "account"]))]
pub(super) struct Args {
    /// Id of the agreement; the command ends with the agreement
    #[arg(value_parser = parse_prefix)]
    id: Option<String>,
    /// Follow all agreements that name this account. Any account can propose such an agreement
    #[arg(long, value_name = "ADDRESS")]
    account: Option<String>,
    /// Deliver each step to this URL as a Standard Webhook, at least once and in order
    #[arg(long, value_name = "URL")]
    post: Option<String>,
    /// File with the secret that signs the webhooks [default: the variable WEFT_WEBHOOK_SECRET]
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
    /// Also deliver alerts, such as an open gap, to the webhook, with the type agreement.alert
    #[arg(long, requires = "post")]
    alerts: bool,
    /// File with the position at which a restart continues [default with --post: weft-ID.cursor]
    #[arg(long, value_name = "FILE")]
    cursor: Option<PathBuf>,
}

struct Watcher {
    node: NodeClient,
    webhook: Option<Webhook>,
    narrator: Narrator,
    cursor: Cursor,
    output: Output,
}

/// Reason why steps stop arriving.
enum Interruption {
    Node(ClientError),
    Failed(Failure),
}

impl From<ClientError> for Interruption {
    fn from(error: ClientError) -> Self {
        Self::Node(error)
    }
}

impl From<Failure> for Interruption {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let open = |url| Webhook::open(url, args.secret_file.as_deref(), signer.authorities()?, output);
    let webhook = args.post.as_deref().map(open).transpose()?;
    let ledger = connect(signer, output).await?;
    let (start, name) = start(args, signer, &ledger).await?;
    let subject = match &start {
        Position::Agreement { id, .. } => Subject::Agreement(id.parse().map_err(Failure::failed)?),
        Position::Account { account, .. } => Subject::Account(ledger.address(account)?),
    };
    let alert_hook = args.post.as_deref().filter(|_| args.alerts).map(open).transpose()?;
    let alerts = AlertWatcher::new(subject, ledger.clone(), alert_hook, output);
    let default = || webhook.is_some().then(|| format!("weft-{name}.cursor").into());
    let cursor = Cursor::open(args.cursor.clone().or_else(default), start)?;
    let node = ledger.node;
    let narrator = Narrator::default();
    let mut watcher = Watcher { node, webhook, narrator, cursor, output };
    let ended = tokio::select! {
        biased;
        stopped = shutdown_signal() => stopped,
        ended = watcher.follow() => ended,
        failure = Box::pin(alerts.run()) => Err(failure),
    };
    ended.and(watcher.cursor.store())
}

/// The position before the first step, and a short name of the subject.
async fn start(
    args: &Args,
    signer: &SignerArgs,
    ledger: &Ledger,
) -> Result<(Position, String), Failure> {
    if let Some(id) = &args.id {
        // The steps of an agreement can outlast its object.
        let id = match id.parse::<BodyId>() {
            Ok(id) => id,
            Err(_) => find(id, signer, ledger).await?.id,
        };
        return Ok((Position::Agreement { id: id.to_string(), next: 0, ended: false }, short(id)));
    }
    let address = ledger.address(args.account.as_deref().unwrap_or_default())?;
    let account = address.text(ledger.kind);
    let after = StepCursor::START;
    Ok((Position::Account { account, after }, short(address.first_key())))
}

fn message(step: &FinalStep) -> Message {
    Message {
        id: format!("step_{}_{}", step.agreement, step.number),
        name: format!("step {}", step.number),
        kind: "agreement.step",
        time_ms: step.step.time.as_millis(),
        data: step.json.clone(),
    }
}

impl Watcher {
    /// Follows the steps until the agreement ends, across outages of the node.
    async fn follow(&mut self) -> Result<(), Failure> {
        if matches!(self.cursor.position(), Position::Agreement { ended: true, .. }) {
            self.output.note("the agreement has ended, and no step is left after the cursor");
        }
        let mut failed_at = None;
        loop {
            let followed = match self.cursor.position().clone() {
                Position::Agreement { ended: true, .. } => return Ok(()),
                Position::Agreement { id, next, .. } => self.read_page(&id, next).await,
                Position::Account { account, after } => self.read_events(account, after).await,
            };
            self.cursor.store()?;
            if followed.is_err() {
                self.cursor.distrust_node();
            }
            match followed {
                Ok(()) => {}
                Err(Interruption::Node(error)) if error.is_transient() => {
                    let position = self.cursor.position();
                    if failed_at.replace(position.clone()).as_ref() != Some(position) {
                        self.output.note(&format!("note: {error}; retrying"));
                    }
                    sleep(PAUSE).await;
                }
                Err(Interruption::Node(error)) => return Err(error.into()),
                Err(Interruption::Failed(failure)) => return Err(failure),
            }
        }
    }

    async fn check_history(&mut self) -> Result<(), Interruption> {
        let Some(mark) = self.cursor.find_conflict(&self.node, self.output).await? else {
            return Ok(());
        };
        let next = "select a node with the earlier history, or begin again without the cursor file";
        Err(Failure::usage(mark.describe_conflict()).next(next).into())
    }

    async fn read_page(&mut self, id: &str, from: u64) -> Result<(), Interruption> {
        self.check_history().await?;
        let agreement = id.parse().map_err(Failure::failed)?;
        let page = match self.node.final_steps(&agreement, from, Some(POLL)).await {
            Err(error) if error.has_code(codes::PRUNED) => return self.skip(agreement, from).await,
            page => page?,
        };
        for step in page {
            self.check_history().await?;
            let id = id.to_owned();
            let next = step.number + 1;
            let ended = step.ends;
            self.handle(Some(&step), Position::Agreement { id, next, ended }).await?;
        }
        Ok(())
    }

    /// Continues after the pruned steps from `from` on. A webhook that has received steps must not
    /// miss later ones without a decision of the user.
    async fn skip(&mut self, id: BodyId, from: u64) -> Result<(), Interruption> {
        let next = self.node.next_stored_step(&id, from.saturating_add(1)).await?;
        let cause = format!("{} at this node", missing_text(&(from..next)));
        if self.webhook.is_some() && from > 0 {
            let failure = Failure::new(Exit::NotFound, cause).with_code(codes::PRUNED);
            let advice = "select an archive node, or delete the cursor file to continue with a gap";
            return Err(failure.next(advice).into());
        }
        self.output.note(&format!("note: {cause}; an archive node has all steps"));
        let current = self.node.agreement(&id).await?;
        let ended = current.is_some_and(|one| one.has_ended() && one.steps <= next);
        Ok(self.cursor.advance(Position::Agreement { id: id.to_string(), next, ended })?)
    }

    async fn read_events(
        &mut self,
        account: String,
        after: StepCursor,
    ) -> Result<(), Interruption> {
        self.check_history().await?;
        let mut events = pin!(self.node.agreement_events(Some(&account), after).await?);
        while let Some(event) = events.try_next().await? {
            self.check_history().await?;
            let position = Position::Account { account: account.clone(), after: event.cursor };
            self.handle(event.step.as_ref(), position).await?;
        }
        Ok(())
    }

    /// Delivers and prints a step, and then advances to `position`.
    async fn handle(
        &mut self,
        step: Option<&FinalStep>,
        position: Position,
    ) -> Result<(), Failure> {
        if let Some(step) = step {
            if let Some(webhook) = &self.webhook {
                webhook.deliver(message(step)).await?;
            }
            if self.output.is_json() {
                self.output.value(&step.json)?;
            } else {
                let is_shared = matches!(position, Position::Account { .. });
                let name =
                    if is_shared { format!("{}  ", short(step.agreement)) } else { String::new() };
                // After a restart, the replay of each agreement would delay the webhooks.
                let lines = if is_shared && self.webhook.is_some() && !self.narrator.knows(step) {
                    vec![brief(step, ", delivered")]
                } else {
                    self.narrator.lines(step, &self.node).await
                };
                for line in lines {
                    self.output.line(&format!("{name}{}", line.dated()))?;
                }
            }
        }
        self.cursor.advance(position)
    }
}
