//! Event subscriber: replays the store, then follows the live feed.

use std::{collections::VecDeque, pin::pin, sync::Arc};

use axum::response::sse::Event;
use futures_util::future;
use tokio::{
    sync::{
        OwnedSemaphorePermit,
        broadcast::{
            self,
            error::{RecvError, TryRecvError},
        },
        watch,
    },
    time::sleep,
};
use weft_core::{
    tx::BodyReading,
    units::{CommitIndex, Position},
};

use super::{
    Filter, Kinds,
    commits::{CommitEvents, CommitKind, CommitPage, LeafStart},
    resume::{CommitProgress, Resume},
    takeover::is_ordered_by,
};
use crate::{
    api::{
        context::SharedApi,
        http::{ClientProtocol, params::Cursor},
        routes::readings::followed::NAMES_PATIENCE,
        services::authenticity::{OUTCOME_POLL, Undecided, stored_body},
        views::Reading,
    },
    pipeline::feed::{Attachment, FinalityProgress},
    stop::StopSignal,
};

/// Log entries per read during the replay, and readings after which a read takes no further entry.
/// Bounds the memory of a subscriber.
const REPLAY_PAGE: usize = 64;

/// Commits without events that one read skips.
const COMMITS_PER_READ: usize = 64;

pub(super) enum Phase {
    /// Reading the store until its end.
    Replay,
    /// Following the feed. `has_received`: whether an event has arrived since then.
    Live { has_received: bool },
    /// Told to resume later, and about to be disconnected.
    Cut,
}

/// One subscriber.
pub(super) struct Subscriber {
    pub(super) api: SharedApi,
    pub(super) filter: Filter,
    /// Commit whose readings, and all earlier ones, the client received from another node.
    pub(super) floor: Option<CommitIndex>,
    pub(super) kinds: Kinds,
    pub(super) live: broadcast::Receiver<Arc<Attachment>>,
    pub(super) reached: watch::Receiver<FinalityProgress>,
    /// The first position that was not sent.
    pub(super) next: Position,
    /// The event id with which the stream began, which can be inside of a bundle.
    pub(super) resumed: Option<Resume>,
    /// Progress in the commits.
    pub(super) shown: CommitProgress,
    /// The start of the next read in the commit after `shown`.
    pub(super) unread: LeafStart,
    pub(super) protocol: ClientProtocol,
    /// The last commit that was reported as certified.
    pub(super) certified: CommitIndex,
    /// The last epoch that was reported.
    pub(super) epoch: Option<u32>,
    pub(super) phase: Phase,
    pub(super) ready: VecDeque<Event>,
    pub(super) stop: StopSignal,
    pub(super) _slot: OwnedSemaphorePermit,
}

impl Subscriber {
    /// Returns the next event, or `None` at the end of the stream.
    pub(super) async fn next_event(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Some(event);
            }
            match self.phase {
                _ if self.stop.is_set() => return None,
                Phase::Cut => return None,
                Phase::Replay => self.replay().await?,
                Phase::Live { has_received } => self.listen(has_received).await?,
            }
        }
    }

    /// The event id after all sent events.
    fn resume(&self) -> Resume {
        let cursor = Cursor::newest(self.next);
        let shown = self.kinds.shown(self.shown, self.certified);
        Resume { cursor, members: self.passed_members(cursor), shown }
    }

    /// Members of the bundle after `cursor` that the client passed in its previous stream.
    fn passed_members(&self, cursor: Cursor) -> u16 {
        self.resumed.filter(|resumed| resumed.cursor == cursor).map_or(0, |it| it.members)
    }

    /// Reads one page from the store. A failed read ends the stream.
    async fn replay(&mut self) -> Option<()> {
        self.filter.follow_name(&self.api).await.ok()?;
        let filter = self.filter.clone();
        let next = self.next;
        let kind = self.api.genesis.kind;
        let floor = self.floor;
        let lists = self.api.lists.clone();
        let status = self.api.status.borrow().clone();
        let page = self.api.read(move |store| {
            let (entries, end) = match &filter.stream {
                Some(stream) => {
                    let after = next.0.checked_sub(1).map(Position);
                    let entries = store.readings(&stream.id(), after, REPLAY_PAGE);
                    let end = entries.len() < REPLAY_PAGE;
                    (entries, end)
                }
                None => {
                    let entries = store.log(next, REPLAY_PAGE);
                    let end = entries.len() < REPLAY_PAGE;
                    (entries, end)
                }
            };
            let mut bodies = Vec::<(Position, Vec<Reading>)>::new();
            let mut last = None;
            for entry in entries {
                if bodies.iter().map(|(_, readings)| readings.len()).sum::<usize>() >= REPLAY_PAGE {
                    return (bodies, last, Ok(false));
                }
                // Further attachments carry no new data; the stream index excludes them.
                let first = filter.stream.is_some()
                    || store.attachments(&entry.body).first() == Some(&entry.id);
                let is_known = floor.is_some_and(|floor| is_ordered_by(store, &entry.body, floor));
                let sealed = if first && !is_known { stored_body(store, &entry) } else { None };
                let committed = filter.sensor.commit_time(store, &entry.body);
                if let Some(sealed) = sealed
                    && sealed.body.payload.has_readings()
                    && filter.matches(&sealed.body, committed)
                {
                    let Ok(body) = lists.check(store, &status, &entry, &sealed.body) else {
                        return (bodies, last, Err(Undecided));
                    };
                    let selects =
                        |one: &BodyReading<'_>| filter.selects(&sealed.body, one, committed);
                    let readings = body.map(|body| Reading::stored(&entry, body, kind, selects));
                    bodies.extend(readings.map(|readings| (entry.position, readings)));
                }
                last = Some(entry.position);
            }
            (bodies, last, Ok(end))
        });
        let (bodies, last, end) = page.await.ok()?;
        for (position, readings) in &bodies {
            self.attached(*position, readings);
        }
        if let Some(last) = last {
            self.next = Cursor::of(last).begin();
        }
        match end {
            Ok(true) => self.phase = Phase::Live { has_received: false },
            Ok(false) => {}
            Err(Undecided) => sleep(OUTCOME_POLL).await,
        }
        Some(())
    }

    /// Takes an available event or waits for one. Attached transactions come before commits, so the
    /// feed is read first, and commits only up to the progress before that.
    async fn listen(&mut self, has_received: bool) -> Option<()> {
        let reached = *self.reached.borrow_and_update();
        if self.kinds.attached {
            match self.live.try_recv() {
                Ok(attachment) => return self.take_attachment(&attachment).await,
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Lagged(_)) => {
                    self.lagged(has_received);
                    return Some(());
                }
                Err(TryRecvError::Closed) => return None,
            }
        }
        let last = self.kinds.last_commit(reached);
        if let Some(kind) = self.kinds.commits.filter(|_| last > self.shown.commit) {
            return self.show_commit(kind, last).await;
        }
        if self.kinds.certified && reached.certified > self.certified {
            self.certified = reached.certified;
            let event = Event::default().event("certified").id(self.resume().to_string());
            self.ready.push_back(event.data(format!("{{\"commit\":{}}}", self.certified)));
            return Some(());
        }
        if self.kinds.epochs && self.epoch.replace(reached.epoch) != Some(reached.epoch) {
            let event = Event::default().event("epochs").id(self.resume().to_string());
            self.ready.push_back(event.data(format!("{{\"epoch\":{}}}", reached.epoch)));
            return Some(());
        }
        let Self { live, reached, kinds, stop, .. } = self;
        let attached =
            async { if kinds.attached { live.recv().await } else { future::pending().await } };
        let finality = async {
            if kinds.of_finality() { reached.changed().await } else { future::pending().await }
        };
        let received = tokio::select! {
            biased;
            () = stop.wait() => return None,
            received = pin!(attached) => Some(received),
            changed = pin!(finality) => changed.ok().map(|()| None)?,
        };
        match received {
            Some(Ok(attachment)) => self.take_attachment(&attachment).await?,
            Some(Err(RecvError::Lagged(_))) => self.lagged(has_received),
            Some(Err(RecvError::Closed)) => return None,
            None => {}
        }
        Some(())
    }

    /// A name that cannot be resolved ends the stream, and the client resumes it.
    async fn take_attachment(&mut self, attachment: &Attachment) -> Option<()> {
        if self.filter.names_stream_of(&attachment.tx.transaction().body) {
            self.filter.follow_name(&self.api).await.ok()?;
        }
        self.handle_attachment(attachment);
        Some(())
    }

    fn handle_attachment(&mut self, attachment: &Attachment) {
        self.phase = Phase::Live { has_received: true };
        if attachment.position < self.next {
            return;
        }
        let body = &attachment.tx.transaction().body;
        let is_selected = attachment.first_of_body
            && body.payload.has_readings()
            && self.filter.matches(body, None);
        if is_selected && !(attachment.is_authentic && attachment.is_admitted) {
            // The replay waits for the outcome, and then sends or skips the reading.
            self.next = attachment.position;
            self.phase = Phase::Replay;
            return;
        }
        self.next = Cursor::of(attachment.position).begin();
        if is_selected {
            let selects = |one: &BodyReading<'_>| self.filter.selects(body, one, None);
            let readings = Reading::live(attachment, self.api.genesis.kind, selects);
            self.attached(attachment.position, &readings);
        }
    }

    /// A subscriber that missed events during the replay continues to read the store. One that
    /// misses events later is too slow and is disconnected.
    fn lagged(&mut self, has_received: bool) {
        if !has_received {
            self.phase = Phase::Replay;
            return;
        }
        let data = format!("{{\"resume\":\"{}\"}}", self.resume());
        self.ready.push_back(Event::default().event("lagged").data(data));
        self.phase = Phase::Cut;
    }

    /// Sends the selected readings of one transaction. Only the id of the last one passes the
    /// transaction. Encoding cannot fail: the data has no line breaks.
    fn attached(&mut self, position: Position, readings: &[Reading]) {
        let before = Cursor::newest(position);
        let passed = self.passed_members(before);
        let is_new = |reading: &&Reading| reading.member.is_none_or(|member| member >= passed);
        let mut readings = readings.iter().filter(is_new).peekable();
        while let Some(reading) = readings.next() {
            let id = match reading.member.filter(|_| readings.peek().is_some()) {
                Some(member) => Resume { cursor: before, members: member + 1, ..self.resume() },
                None => Resume { cursor: Cursor::of(position), members: 0, ..self.resume() },
            };
            let event = Event::default().event("attached").id(id.to_string()).json_data(reading);
            self.ready.extend(event.ok());
        }
    }

    /// Sends the events of the next commit up to `last` that has any. A failed read ends the
    /// stream, and so do pruned steps and readings.
    async fn show_commit(&mut self, kind: CommitKind, last: CommitIndex) -> Option<()> {
        self.filter.follow_name(&self.api).await.ok()?;
        let filter = self.filter.clone();
        let from = self.shown;
        let network = self.api.genesis.kind;
        let next = from.commit.0.saturating_add(1);
        let skips_pruned = !self.kinds.is_gapless();
        // Archive nodes have the pruned commits.
        let start = if skips_pruned { next.max(self.api.status.borrow().lowest.0) } else { next };
        if filter.sensor.device.is_some() {
            // These commits can name a new signer.
            let coverage =
                self.api.index.times.wait_for(|it| it.examined >= last, NAMES_PATIENCE).await;
            coverage.ok().filter(|it| it.examined >= last)?;
        }
        let now = self.api.wall.now();
        let Self { kinds, protocol, unread, .. } = *self;
        let read = self.api.read(move |store| {
            let mut found = (CommitIndex(start), CommitPage::default());
            for index in (start..=last.0.max(start)).take(COMMITS_PER_READ).map(CommitIndex) {
                let is_begun = index.0 == next;
                let events = CommitEvents {
                    store,
                    filter: &filter,
                    kinds,
                    protocol,
                    index,
                    start: if is_begun { unread } else { LeafStart::default() },
                    first: if is_begun { from.leaves } else { 0 },
                    network,
                    now,
                };
                found =
                    (index, events.read(kind).or_else(|| skips_pruned.then(CommitPage::default))?);
                if !found.1.events.is_empty() {
                    break;
                }
            }
            Some(found)
        });
        let (index, CommitPage { events, unread }) = read.await.ok()??;
        let count = events.len();
        let is_complete = unread.is_none();
        self.unread = unread.unwrap_or_default();
        for (at, (number, json)) in events.into_iter().enumerate() {
            // The id of the last event marks the commit as complete.
            let commit = CommitIndex(index.0 - 1);
            let leaves = number.saturating_add(1);
            self.shown = if is_complete && at + 1 == count {
                CommitProgress::all_of(index)
            } else {
                CommitProgress { commit, leaves }
            };
            let event = Event::default().event(kind.name()).id(self.resume().to_string());
            self.ready.push_back(event.data(json));
        }
        if is_complete {
            self.shown = CommitProgress::all_of(index);
        }
        Some(())
    }
}
