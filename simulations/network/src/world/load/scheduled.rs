//! Posters of scenarios: closed-loop issuers with a stated rate, and gateways.
//!
//! Invariant: a body that is due while the previous one is unacknowledged leaves after the
//! acknowledgement, so waiting lowers the rate only if the node cannot follow.

use weft_core::time::{Span, Time};

use super::{
    gateway::{Gateway, Sensors},
    schedule::{Arrivals, Interval, Schedule},
};
use crate::{
    kernel::random::Dice,
    world::{
        World, WorldEvent,
        measure::Issuer,
        posters::{Poster, Posting, Waiting},
    },
};

/// Time between two looks at a body that is not acknowledged.
const RETRY_INTERVAL: Span = Span::from_millis(100);

/// Origin of the bodies of a poster.
#[derive(Debug)]
enum Source {
    /// Readings of this many bytes.
    Readings(Schedule, usize),
    Gateway(Gateway),
}

/// State of a poster whose bodies have due times.
#[derive(Debug)]
pub(crate) struct Scheduled {
    source: Source,
    /// Time of the next step. Events for other times are outdated.
    planned: Option<Time>,
}

impl Scheduled {
    pub(crate) const fn is_planned(&self) -> bool {
        self.planned.is_some()
    }
}

impl World {
    /// Adds a poster of readings of exactly `bytes` bytes, for the time `span`.
    pub fn add_scheduled_poster(
        &mut self,
        home: usize,
        interval: Interval,
        bytes: usize,
        span: Span,
    ) -> Issuer {
        self.add_source(home, span, |times, dice| {
            Source::Readings(Schedule::new(Arrivals::Slotted, interval, times, dice), bytes)
        })
    }

    /// Adds a gateway whose sensors publish for the time `span`.
    pub fn add_gateway(&mut self, home: usize, sensors: Sensors, span: Span) -> Issuer {
        self.add_source(home, span, |times, dice| {
            Source::Gateway(Gateway::new(sensors, times, dice))
        })
    }

    fn add_source(
        &mut self,
        home: usize,
        span: Span,
        source: impl FnOnce([Time; 2], &mut Dice) -> Source,
    ) -> Issuer {
        let mut poster = self.new_poster(home, Posting::default(), span);
        let source = source([self.now, self.now + span], &mut poster.dice);
        poster.scheduled = Some(Scheduled { source, planned: None });
        self.posters.push(poster);
        let number = self.posters.len() - 1;
        self.plan_scheduled(number);
        Issuer::Poster(number)
    }

    /// Schedules the next step of a poster, if its bodies have due times.
    pub(crate) fn plan_scheduled(&mut self, number: usize) {
        let now = self.now;
        let Some(Poster { scheduled: Some(scheduled), waiting, .. }) = self.posters.get_mut(number)
        else {
            return;
        };
        scheduled.planned = match (waiting, &scheduled.source) {
            (Some(_), _) => Some(now + RETRY_INTERVAL),
            (None, Source::Readings(schedule, _)) => schedule.next(now),
            (None, Source::Gateway(gateway)) => gateway.next(now),
        };
        if let Some(at) = scheduled.planned {
            self.put(at, WorldEvent::Post { poster: number });
        }
    }

    /// Creates the body that is due, and submits the body that waits.
    pub(crate) fn post_scheduled(&mut self, number: usize) {
        let now = self.now;
        let Some(poster) = self.posters.get_mut(number) else { return };
        let Poster { scheduled: Some(scheduled), waiting, device, dice, .. } = poster else {
            return;
        };
        if scheduled.planned != Some(now) {
            return;
        }
        if waiting.is_none() {
            let sealed = match &mut scheduled.source {
                Source::Readings(schedule, bytes) => {
                    schedule.take(now, dice).then(|| device.body(dice.bytes(*bytes), now))
                }
                Source::Gateway(gateway) => gateway.take(now, device, dice),
            };
            *waiting = sealed.map(|sealed| Waiting { sealed, again: now });
        }
        self.plan_scheduled(number);
        let at = self.choose_node(number);
        self.submit_if_due(number, at);
    }

    fn sources(&self) -> impl Iterator<Item = &Source> {
        self.posters.iter().filter_map(|poster| Some(&poster.scheduled.as_ref()?.source))
    }

    /// All gateways.
    pub fn gateways(&self) -> impl Iterator<Item = &Gateway> {
        self.sources().filter_map(|source| match source {
            Source::Gateway(gateway) => Some(gateway),
            Source::Readings(..) => None,
        })
    }

    /// Number of bodies that issuers with a stated rate created within `window`.
    pub fn offered(&self, window: [Time; 2]) -> usize {
        let closed = self.sources().filter_map(|source| match source {
            Source::Readings(schedule, _) => Some(schedule),
            Source::Gateway(_) => None,
        });
        let open = self.streams.iter().map(|stream| &stream.schedule);
        closed.chain(open).map(|schedule| schedule.taken_within(window)).sum()
    }
}
