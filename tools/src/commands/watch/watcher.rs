//! Watcher: passes inputs to the alarms, stores their reports, and then prints and delivers them.
//!
//! Invariant: a report is on disk before anybody sees it, and stays there until it is printed and
//! accepted. So a crash loses no report, and a repeated report has the same id.

use std::{pin::pin, time::Duration};

use futures_util::future::{Fuse, FusedFuture as _, FutureExt as _};
use tokio::{
    sync::mpsc::Receiver,
    time::{Instant, MissedTickBehavior, interval},
};
use weft_watch::{Input, webhook::Content};

use super::{
    feed::Feed,
    state::{Place, State, Store},
};
use crate::{
    failure::Failure,
    output::Output,
    signals::shutdown_signal,
    time::ms,
    webhook::{Message, Webhook},
};

/// Interval at which new reports are stored and released.
const TICK: Duration = Duration::from_secs(1);

/// Interval at which a state without new or delivered reports is stored.
const SAVE_EVERY: Duration = Duration::from_secs(10);

/// Number of waiting reports at which the watcher reads no further input.
const OUTBOX_MAX: usize = 10_000;

pub(super) struct Watcher {
    state: State,
    store: Store,
    output: Output,
    /// Whether the outbox has changed since the state was stored.
    is_changed: bool,
    saved_at: Instant,
    /// Whether the user knows that the outbox is full.
    has_warned: bool,
}

impl Watcher {
    pub(super) fn new(state: State, store: Store, output: Output) -> Self {
        Self { state, store, output, is_changed: true, saved_at: Instant::now(), has_warned: false }
    }

    /// Runs until a signal or a failure.
    pub(super) async fn run(
        mut self,
        feed: Feed,
        inputs: Receiver<(Input, Place)>,
        webhook: Option<&Webhook>,
    ) -> Result<(), Failure> {
        let ended = tokio::select! {
            biased;
            stopped = shutdown_signal() => stopped,
            failure = self.serve(inputs, webhook) => failure,
            failure = feed.run() => Err(failure),
        };
        ended.and(self.finish())
    }

    /// Releases the reports since the last tick.
    fn finish(&mut self) -> Result<(), Failure> {
        self.store.save(&self.state)?;
        self.print()?;
        self.store.save(&self.state)
    }

    async fn serve(
        &mut self,
        mut inputs: Receiver<(Input, Place)>,
        webhook: Option<&Webhook>,
    ) -> Result<(), Failure> {
        let mut timer = interval(TICK);
        // A suspended process has not waited for the node.
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut delivery = pin!(Fuse::terminated());
        loop {
            if let Some(webhook) = webhook.filter(|_| delivery.is_terminated())
                && let Some(message) = self.next_message()
            {
                delivery.set(webhook.deliver(message).fuse());
            }
            let has_room = self.state.outbox.len() < OUTBOX_MAX;
            tokio::select! {
                biased;
                _ = timer.tick() => self.handle_tick(has_room)?,
                delivered = &mut delivery => {
                    delivered?;
                    self.state.outbox.pop_front();
                    self.is_changed = true;
                }
                Some((input, place)) = inputs.recv(), if has_room => {
                    self.state.handle(&input, self.output);
                    match place {
                        Place::Ledger(position) => self.state.position = Some(position),
                        Place::Site(position) => self.state.site_position = Some(position),
                    }
                }
            }
        }
    }

    /// The oldest report, if it is stored and printed.
    fn next_message(&self) -> Option<Message> {
        let state = &self.state;
        let (number, report) = state.outbox.front().filter(|(one, _)| *one < state.printed)?;
        let Content { kind, time_ms, data } = state.content(*number, report);
        Some(Message {
            id: state.report_id(*number),
            name: format!("report {number}"),
            kind,
            time_ms,
            data,
        })
    }

    fn handle_tick(&mut self, has_room: bool) -> Result<(), Failure> {
        if has_room {
            self.state.handle(&Input::Wait(ms(TICK)), self.output);
        } else if self.state.definition.has_webhook && !self.has_warned {
            self.output.note(&format!(
                "warning: {OUTBOX_MAX} reports wait for the webhook; further readings wait too"
            ));
        }
        self.has_warned = !has_room;
        let has_news = self.state.printed < self.state.reported;
        if has_news || self.is_changed || self.saved_at.elapsed() >= SAVE_EVERY {
            self.store.save(&self.state)?;
            // The first position is stored at once, so that a restart continues from there.
            self.is_changed = has_news || self.state.position.is_none();
            self.saved_at = Instant::now();
        }
        self.print()
    }

    fn print(&mut self) -> Result<(), Failure> {
        let state = &self.state;
        let subject = self.state.definition.subject();
        for (number, report) in state.outbox.iter().filter(|(one, _)| *one >= state.printed) {
            self.output.show(&state.content(*number, report).data, || report.line(&subject))?;
        }
        self.state.printed = self.state.reported;
        if !self.state.definition.has_webhook {
            self.state.outbox.clear();
        }
        Ok(())
    }
}
