//! Versions of points: tells a correction from a repeated request, for a device whose points merge.
//!
//! The values 30, 45 and 30 for one time are three versions, while a retry adds none. So the lines
//! that a request has for a point are a repeat only if the last write of that point had the same.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicU32, Ordering},
};

use weft_core::time::Time;
use weft_formats::line_protocol::Point;
use weft_registry::DeviceName;

use crate::upload::{Delivery, PointVersion, delivery_key};

/// Points of a request whose lines are compared together. Each further line is a write of its own.
const POINTS_MAX: usize = 1 << 16;

const MILLISECOND_NS: u32 = 1_000_000;

/// Gives different times to the requests of one millisecond.
static REQUESTS: AtomicU32 = AtomicU32::new(0);

/// The lines of one request, by their point.
pub(super) struct PointVersions<'a> {
    device: &'a DeviceName,
    /// `None` while the gateway's clock is not set.
    arrival_ns: Option<i64>,
    points: HashMap<[u8; 32], PointLines>,
}

#[derive(Default)]
struct PointLines {
    digest: [u8; 32],
    count: u32,
    identified: u32,
}

impl<'a> PointVersions<'a> {
    pub(super) fn new(device: &'a DeviceName, now: Option<Time>) -> Self {
        let rest_ns = REQUESTS.fetch_add(1, Ordering::Relaxed) % MILLISECOND_NS;
        let arrival_ns = now.and_then(|now| {
            let start_ns = i128::from(now.as_millis()) * i128::from(MILLISECOND_NS);
            i64::try_from(start_ns + i128::from(rest_ns)).ok()
        });
        Self { device, arrival_ns, points: HashMap::new() }
    }

    /// Notes a line. All lines are added before the first is identified.
    pub(super) fn add(&mut self, point: &Point<'_>) {
        let key = self.key(point);
        if self.points.len() < POINTS_MAX || self.points.contains_key(&key) {
            self.points.entry(key).or_default().add(point);
        }
    }

    /// Returns the delivery of the next line. Several lines of one series without a time get the
    /// same time, as in InfluxDB. A single one is dated like any reading, which survives a step of
    /// the clock, unless a string such as `"5"` needs the mark to stay a text.
    pub(super) fn identify(&mut self, point: &mut Point<'_>) -> Delivery {
        let key = self.key(point);
        let mut alone = PointLines::default();
        let lines = self.points.get_mut(&key).unwrap_or_else(|| {
            alone.add(point);
            &mut alone
        });
        if point.time_ns.is_none() {
            if (lines.count == 1 && !has_quoted_number(point)) || self.arrival_ns.is_none() {
                return Delivery::Untracked;
            }
            point.time_ns = self.arrival_ns;
        }
        lines.identified += 1;
        let PointLines { digest, identified, .. } = *lines;
        Delivery::Version(PointVersion::new(self.key(point), digest, identified))
    }

    /// The order of the tags has no effect.
    fn key(&self, point: &Point<'_>) -> [u8; 32] {
        let time = point.time_ns.unwrap_or(i64::MIN).to_le_bytes();
        let mut tags = Vec::from_iter(&point.tags);
        tags.sort_unstable();
        let device = self.device.as_str().as_bytes();
        let mut parts = vec![b"point".as_slice(), device, point.measurement.as_bytes(), &time];
        parts.extend(tags.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]));
        delivery_key(&parts)
    }
}

impl PointLines {
    fn add(&mut self, point: &Point<'_>) {
        self.digest = delivery_key(&[&self.digest, point.to_line().as_bytes()]);
        self.count += 1;
    }
}

fn has_quoted_number(point: &Point<'_>) -> bool {
    let numbers = point.fields.iter().filter(|field| field.value.is_some());
    let mut digits = numbers.filter_map(|field| field.text.as_ref());
    digits.any(|digits| point.line.contains(&format!("=\"{digits}\"")))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use weft_formats::line_protocol;

    use super::*;

    /// The deliveries of a request, each with the time of its point.
    fn identify(text: &str) -> Vec<(Delivery, Option<i64>)> {
        let device = "a".parse().unwrap();
        let mut versions = PointVersions::new(&device, Some(Time::from_millis(7)));
        let mut points = line_protocol::detect(text).unwrap();
        points.iter().for_each(|point| versions.add(point));
        points.iter_mut().map(|point| (versions.identify(point), point.time_ns)).collect()
    }

    #[test]
    fn lines_of_a_series_without_a_time_get_that_of_their_request() {
        let [first, second] = ["m v=1\nm w=2\nother v=1"; 2].map(identify);
        assert_eq!(first[0].1, first[1].1);
        assert_ne!(first[0].1, second[0].1);
        assert_eq!(first[2], (Delivery::Untracked, None));
        let strings = identify("a v=\"5\"\nb v=\"on\",w=1.10");
        assert_matches!(*strings, [(_, Some(_)), (_, None)]);
    }

    proptest! {
        #[test]
        fn accepted_request_ends_the_stored_lines_despite_earlier_refusals(
            requests in prop::collection::vec(("[12]{1,3}", 0..6_usize), 1..40),
        ) {
            let mut last = None;
            let mut stored = String::new();
            for (values, refused) in requests {
                let lines = Vec::from_iter(values.chars().map(|value| format!("m v={value} 9")));
                let deliveries = identify(&lines.join("\n")).into_iter().zip(values.chars());
                for (number, ((delivery, _), value)) in deliveries.enumerate() {
                    let Delivery::Version(version) = delivery else { panic!("no version") };
                    if number != refused && !last.is_some_and(|last| version.is_repeat(last)) {
                        last = Some(version.content_after(last));
                        stored.push(value);
                    }
                }
                prop_assert!(refused < values.len() || stored.ends_with(&values));
            }
        }
    }
}
