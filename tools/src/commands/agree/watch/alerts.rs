//! Alerts of watched agreements: checks them periodically, and announces each new one.
//!
//! Invariant: with `--json`, the output has only steps, and an alert is a note.

use std::{
    collections::{BTreeSet, HashMap, hash_map::Entry},
    time::Duration,
};

use serde_json::json;
use tokio::time::sleep;
use weft_core::{
    address::Address,
    agreement::{Agreement, Member, Status},
    digest::{BodyId, ModuleId},
    time::Time,
};
use weft_sdk::{
    Alert,
    agreements::{alerts, rules::Rules, step_text::StepLine},
    clock::clock_correction,
    devices::Ledger,
    ids::prefix::short,
};

use crate::{
    failure::Failure,
    output::Output,
    webhook::{Message, Webhook},
};

/// Checks within the shortest permitted gap, so that one falls into its last quarter.
const CHECKS_PER_GAP: u64 = 8;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(super) enum Subject {
    Agreement(BodyId),
    Account(Address),
}

/// An alert without its text, which changes with the time.
type AlertKey = (BodyId, &'static str, Option<usize>);

pub(super) struct AlertWatcher {
    subject: Subject,
    ledger: Ledger,
    webhook: Option<Webhook>,
    output: Output,
    announced: BTreeSet<AlertKey>,
    /// The modules of the last check.
    modules: HashMap<ModuleId, Rules>,
}

impl AlertWatcher {
    pub(super) fn new(
        subject: Subject,
        ledger: Ledger,
        webhook: Option<Webhook>,
        output: Output,
    ) -> Self {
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
    pub(super) async fn run(mut self) -> Failure {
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
                let current = alerts::current(rules, agreement, now, &self.ledger).await?;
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
