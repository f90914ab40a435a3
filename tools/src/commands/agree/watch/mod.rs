//! `weft agree watch`: follows final steps, prints them, and delivers them to a webhook.
//!
//! ```text
//! node -> step -> webhook, until it is accepted -> output -> cursor
//! ```
//! Invariant: the cursor on disk never passes a step that the receiver has not accepted.
//!
//! Invariant: a missing text never stops a watcher. The step then has one line with its number.
//!
//! Invariant: with `--json`, the output has only steps, and an alert is a note.

mod cursor;

use std::{
    collections::{BTreeSet, HashMap, hash_map::Entry},
    path::PathBuf,
    pin::pin,
    time::Duration,
};

use clap::ArgGroup;
use futures_util::TryStreamExt as _;
use serde_json::json;
use tokio::time::sleep;
use weft_api::{
    ClientError, NodeClient,
    agreements::{FinalStep, StepCursor},
    codes,
};
use weft_core::{
    address::Address,
    agreement::{Agreement, Member, Status},
    digest::{BodyId, ModuleId},
    time::Time,
};
use weft_sdk::{
    Alert, StepLine,
    agreements::{
        alerts::current as current_alerts,
        rules::Rules,
        session::{AGREEMENTS, fetch, fetch_proposal, find, replay},
    },
    devices::Ledger,
};
use weft_text::{
    clock::clock_correction,
    format::missing_text,
    ids::{parse_prefix, short},
};

use self::cursor::{Cursor, Position};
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

/// Cached agreements and modules. A full cache is emptied.
const AGREEMENTS_MAX: usize = 16_384;
const MODULES_MAX: usize = 64;

/// Checks within the shortest permitted gap, so that one falls into its last quarter.
const CHECKS_PER_GAP: u64 = 8;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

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
    let ledger = signer.connect(AGREEMENTS, None, output).await?;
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
            Err(_) => find(id, signer.key.as_deref(), ledger).await?.id,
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

#[derive(Default)]
struct Narrator {
    /// Each open agreement after its last watched step.
    agreements: HashMap<BodyId, Agreement>,
    modules: HashMap<ModuleId, Rules>,
}

impl Narrator {
    async fn lines(&mut self, step: &FinalStep, node: &NodeClient) -> Vec<StepLine> {
        self.describe(step, node).await.unwrap_or_else(|failure| {
            vec![brief(step, &format!(", without details: {}", failure.cause()))]
        })
    }

    /// Whether the lines of `step` need no earlier steps from the node.
    fn knows(&self, step: &FinalStep) -> bool {
        step.number == 0 || self.agreements.contains_key(&step.agreement)
    }

    async fn describe(
        &mut self,
        FinalStep { agreement: id, number, ends, step, .. }: &FinalStep,
        node: &NodeClient,
    ) -> Result<Vec<StepLine>, Failure> {
        let mut agreement = match self.agreements.remove(id).or_else(|| Agreement::proposed(step)) {
            Some(known) => known,
            None if node.next_stored_step(id, 0).await? > 0 => {
                let current = fetch(node, id).await?;
                let rules = self.rules(current.spec.module, node).await?;
                return Ok(rules.lines_without_replay(step, &current, *ends));
            }
            None => fetch_proposal(node, id).await?.0,
        };
        replay(node, &mut agreement, *number, &mut |_, _, _| Ok(())).await?;
        let effects = if *number == 0 { Ok(Vec::new()) } else { agreement.apply(step) };
        let effects = effects.map_err(Failure::failed)?;
        let rules = self.rules(agreement.spec.module, node).await?;
        let lines = rules.lines(step, &effects, &agreement);
        if self.agreements.len() >= AGREEMENTS_MAX {
            self.agreements.clear();
        }
        if !agreement.has_ended() {
            self.agreements.insert(*id, agreement);
        }
        Ok(lines)
    }

    async fn rules(&mut self, module: ModuleId, node: &NodeClient) -> Result<&Rules, Failure> {
        if self.modules.len() > MODULES_MAX {
            self.modules.clear();
        }
        Ok(match self.modules.entry(module) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Rules::fetch(node, &module).await?),
        })
    }
}

/// A line with the number of a step, and `more`.
fn brief(step: &FinalStep, more: &str) -> StepLine {
    let text = format!("number {}{more}", step.number);
    StepLine { time: step.step.time.as_millis(), kind: "step", text }
}

enum Subject {
    Agreement(BodyId),
    Account(Address),
}

/// An alert without its text, which changes with the time.
type AlertKey = (BodyId, &'static str, Option<usize>);

struct AlertWatcher {
    subject: Subject,
    ledger: Ledger,
    webhook: Option<Webhook>,
    output: Output,
    announced: BTreeSet<AlertKey>,
    /// The modules of the last check.
    modules: HashMap<ModuleId, Rules>,
}

impl AlertWatcher {
    fn new(subject: Subject, ledger: Ledger, webhook: Option<Webhook>, output: Output) -> Self {
        Self {
            subject,
            ledger,
            webhook,
            output,
            announced: BTreeSet::new(),
            modules: HashMap::new(),
        }
    }

    /// Runs until the output or the webhook fails. The follower of the steps reports outages.
    async fn run(mut self) -> Failure {
        let clock = clock_correction(&self.ledger.node, self.ledger.notes).await;
        let mut pause = PAUSE_MIN;
        loop {
            sleep(pause).await;
            let now = clock.now();
            let Ok((found, next_pause)) = self.check(now).await else { continue };
            let key = |(id, alert): &(BodyId, Alert)| (*id, alert.kind, alert.source);
            for (id, alert) in found.iter().filter(|one| !self.announced.contains(&key(one))) {
                if let Err(failure) = self.announce(id, alert, now).await {
                    return failure;
                }
            }
            self.announced = found.iter().map(key).collect();
            pause = next_pause;
        }
    }

    /// Returns the alerts, and the pause until the next check.
    async fn check(&mut self, now: Time) -> Result<(Vec<(BodyId, Alert)>, Duration), Failure> {
        let agreements = self.agreements().await?;
        self.modules.retain(|id, _| agreements.iter().any(|one| one.spec.module == *id));
        let mut found = Vec::new();
        let mut pause = PAUSE_MAX;
        for agreement @ Agreement { id, spec, .. } in &agreements {
            let rules = match self.modules.entry(spec.module) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    new.insert(Rules::fetch(&self.ledger.node, &spec.module).await?)
                }
            };
            if let Some(gap_ms) = rules.template.and_then(|it| it.gap_max_ms(&spec.terms, 0)) {
                pause = pause.min(Duration::from_millis(gap_ms / CHECKS_PER_GAP));
            }
            if agreement.status == Status::Active {
                let current = current_alerts(rules, agreement, now, &self.ledger).await?;
                found.extend(current.into_iter().map(|alert| (*id, alert)));
            }
        }
        Ok((found, pause.max(PAUSE_MIN)))
    }

    /// Any account can name another one, so only the agreements that it has accepted are checked.
    async fn agreements(&self) -> Result<Vec<Agreement>, Failure> {
        let node = &self.ledger.node;
        let account = match &self.subject {
            Subject::Agreement(id) => return Ok(Vec::from_iter(node.agreement(id).await?)),
            Subject::Account(account) => account,
        };
        let mut all = node.agreements_of(account).await?;
        all.retain(|one| {
            !one.has_ended()
                && matches!(one.spec.member(account), Member::Party(it) if one.has_accepted(it))
        });
        Ok(all)
    }

    async fn announce(&self, id: &BodyId, alert: &Alert, now: Time) -> Result<(), Failure> {
        let time_ms = now.as_millis();
        let line = StepLine { time: time_ms, kind: "alert", text: alert.text.clone() }.dated();
        let line = match self.subject {
            Subject::Agreement(_) => line,
            Subject::Account(_) => format!("{}  {line}", short(id)),
        };
        if self.output.is_json() {
            self.output.note(&line);
        } else {
            self.output.line(&line)?;
        }
        let Some(webhook) = &self.webhook else { return Ok(()) };
        let Alert { kind, source, text, .. } = alert;
        let agreement = id.to_string();
        let message = Message {
            id: format!("alert_{id}_{kind}_{}_{time_ms}", source.unwrap_or(0)),
            name: format!("alert {kind}"),
            kind: "agreement.alert",
            time_ms,
            data: json!({ "agreement": agreement, "kind": kind, "source": source, "text": text }),
        };
        webhook.deliver(message).await
    }
}
