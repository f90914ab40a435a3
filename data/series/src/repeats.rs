//! Repeats: finds the points and imported readings that a stream has already.
//!
//! Points with the merge mark are versions. Such a point is a repeat if each of its
//! fields has that value already, so 30, 45 and 30 are three versions. Several versions that are
//! written together are repeats if the stored versions end with them, so a retry adds none.
//!
//! Other readings replace nothing, and equal ones can be separate events. The n-th equal reading of
//! a write is a repeat if the stream has n of them.
//!
//! Invariant: after a write, each field has the value that it would have with the repeats.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    hash::{BuildHasher as _, Hash, RandomState},
    sync::LazyLock,
};

use weft_core::tx::ContentType;
use weft_formats::{
    Decoded, NamedValue,
    line_protocol::{self, Point},
};

use crate::mark;

/// From this size on, different integers can have the same binary64.
const EXACT_BELOW: f64 = (1_u64 << 53) as f64;

/// Has a secret key, so that no sender can choose readings with equal hashes.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// A reading, reduced to the hashes that a comparison needs. They are valid only in this process.
#[derive(Clone, Debug)]
pub struct Version {
    time_ms: u64,
    series: u64,
    /// Series and exact time.
    point: u64,
    /// Sorted by name.
    fields: Vec<Field>,
    merges: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Field {
    name: u64,
    value: u64,
}

impl Version {
    /// Reduces any reading. Content other than a point is compared as a whole.
    pub fn of(decoded: &Decoded) -> Self {
        let time_ms = decoded.time;
        if decoded.content_type == ContentType::TEXT.0
            && let Some(line) = &decoded.text
            && let Some([point]) = line_protocol::detect(line).as_deref()
        {
            return Self::at(time_ms, point, mark::is_marked(line));
        }
        let content = Field { name: 0, value: hash((&decoded.text, &decoded.data)) };
        Self { time_ms, series: 0, point: hash(time_ms), fields: vec![content], merges: false }
    }

    /// Reduces a point that will be stored with the merge mark or without. `None` without a time.
    pub fn of_point(point: &Point<'_>, merges: bool) -> Option<Self> {
        Some(Self::at(point.time()?.as_millis(), point, merges))
    }

    fn at(time_ms: u64, point: &Point<'_>, merges: bool) -> Self {
        // A sum, because the order of the tags has no effect.
        let series = point.tags.iter().map(hash).fold(hash(&point.measurement), u64::wrapping_add);
        let time_ns = point.time_ns.map_or(i128::from(time_ms) * 1_000_000, i128::from);
        let mut fields = Vec::from_iter(point.fields.iter().map(|it| Field::of(it, point.line)));
        fields.sort_by_key(|field| field.name);
        Self { time_ms, series, point: hash((series, time_ns)), fields, merges }
    }

    /// The time of the reading, in ms since the Unix epoch.
    pub const fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns a key for each field, which all readings of that field in this series share.
    pub fn field_keys(&self) -> impl Iterator<Item = u64> {
        self.fields.iter().map(|field| field.name ^ self.series)
    }
}

impl Field {
    /// Numbers count by their value, because an export writes the `21.0` of a sensor as `21`.
    fn of(field: &NamedValue, line: &str) -> Self {
        let is_string = |text: &String| line.contains(&format!("=\"{text}\""));
        let value = match field.value {
            Some(number)
                if number.abs() < EXACT_BELOW && !field.text.as_ref().is_some_and(is_string) =>
            {
                hash(number.to_bits())
            }
            _ => hash(field.to_string()),
        };
        Self { name: hash(&field.name), value }
    }
}

/// Compares one write to a stream with the stored readings. Keeps only those that share series and
/// time with a new one.
#[derive(Debug)]
pub struct RepeatFinder {
    new: Vec<Version>,
    times: HashSet<u64>,
    points: HashMap<u64, PointHistory>,
}

/// The readings of one series and time.
#[derive(Debug, Default)]
struct PointHistory {
    stored: Vec<Version>,
    /// Places in [`RepeatFinder::new`], ascending.
    new: Vec<usize>,
}

impl RepeatFinder {
    /// Takes the readings of a write, in the order in which they would be stored.
    pub fn new(new: Vec<Version>) -> Self {
        let mut points = HashMap::<_, PointHistory>::with_capacity(new.len());
        for (place, version) in new.iter().enumerate() {
            points.entry(version.point).or_default().new.push(place);
        }
        Self { times: new.iter().map(Version::time_ms).collect(), new, points }
    }

    /// The readings of the write.
    pub fn versions(&self) -> &[Version] {
        &self.new
    }

    /// Whether a stored reading with this time can matter.
    pub fn needs(&self, time_ms: u64) -> bool {
        self.times.contains(&time_ms)
    }

    /// Adds a stored reading. Those of one time must come in the order in which they were stored.
    pub fn add_stored(&mut self, decoded: &Decoded) {
        if self.needs(decoded.time) {
            self.add_stored_version(Version::of(decoded));
        }
    }

    /// As [`Self::add_stored`], for a reading that is reduced already.
    pub fn add_stored_version(&mut self, version: Version) {
        if let Some(history) = self.points.get_mut(&version.point) {
            history.stored.push(version);
        }
    }

    /// Returns for each reading of the write whether it is a repeat.
    pub fn finish(self) -> Vec<bool> {
        let mut verdicts = vec![false; self.new.len()];
        for PointHistory { stored, new } in self.points.values() {
            if stored.is_empty() && new.len() == 1 {
                continue;
            }
            let numbered = new.iter().filter_map(|place| Some((*place, self.new.get(*place)?)));
            let (versions, events): (Vec<_>, Vec<_>) = numbered.partition(|(_, it)| it.merges);
            let repeats = repeated_versions(stored, &versions);
            for place in repeats.into_iter().chain(repeated_events(stored, &events)) {
                *verdicts.get_mut(place).expect("the place is of a new reading") = true;
            }
        }
        verdicts
    }
}

/// Returns the places of the repeats among the `new` versions of one point.
fn repeated_versions(stored: &[Version], new: &[(usize, &Version)]) -> Vec<usize> {
    let mut known = FieldValues::default();
    stored.iter().for_each(|version| known.add(version));
    let mut written = FieldValues::default();
    new.iter().for_each(|(_, version)| written.add(version));
    let is_retry = known.ends_with(&written);
    let mut repeats = Vec::new();
    for (place, version) in new {
        if is_retry || known.is_newest(version) {
            repeats.push(*place);
        } else {
            known.add(version);
        }
    }
    repeats
}

/// Returns the places of the repeats among the `new` readings of one time that do not merge.
fn repeated_events(stored: &[Version], new: &[(usize, &Version)]) -> Vec<usize> {
    let mut unmatched = HashMap::<&[Field], usize>::new();
    for version in stored {
        *unmatched.entry(&version.fields).or_default() += 1;
    }
    let mut repeats = Vec::new();
    for (place, version) in new {
        if let Some(count @ 1..) = unmatched.get_mut(version.fields.as_slice()) {
            *count -= 1;
            repeats.push(*place);
        }
    }
    repeats
}

/// For each field of one point, its successive values. Neighbours differ.
#[derive(Default)]
struct FieldValues(BTreeMap<u64, Vec<u64>>);

impl FieldValues {
    fn add(&mut self, version: &Version) {
        for Field { name, value } in &version.fields {
            let values = self.0.entry(*name).or_default();
            if values.last() != Some(value) {
                values.push(*value);
            }
        }
    }

    fn of(&self, name: u64) -> &[u64] {
        self.0.get(&name).map_or(&[], Vec::as_slice)
    }

    fn is_newest(&self, version: &Version) -> bool {
        version.fields.iter().all(|field| self.of(field.name).last() == Some(&field.value))
    }

    fn ends_with(&self, other: &Self) -> bool {
        other.0.iter().all(|(name, values)| self.of(*name).ends_with(values))
    }
}

fn hash(value: impl Hash) -> u64 {
    HASHER.hash_one(value)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// A stream that stores each write without its repeats. `T` is a marked time, `U` a plain one.
    #[derive(Default)]
    struct Stream(Vec<Decoded>);

    fn decode(line: &str) -> Decoded {
        let line = line.replace('T', "0170000000000000000").replace('U', "170000000000000000");
        weft_formats::decode("a/m", ContentType::TEXT, line.as_bytes(), 7).remove(0)
    }

    /// The value of each field, by series and time, as a query shows them.
    fn merged<'a>(rows: impl IntoIterator<Item = &'a Decoded>) -> BTreeMap<String, String> {
        let mut values = BTreeMap::new();
        for row in rows {
            let parts = Vec::from_iter(row.text.as_ref().unwrap().split(' '));
            for (name, value) in parts[1].split(',').map(|field| field.split_once('=').unwrap()) {
                values.insert(format!("{} {name} {}", parts[0], parts[2]), value.to_owned());
            }
        }
        values
    }

    impl Stream {
        /// Returns the number of stored lines.
        fn write(&mut self, lines: &str) -> usize {
            let rows = Vec::from_iter(lines.lines().map(decode));
            let mut finder = RepeatFinder::new(rows.iter().map(Version::of).collect());
            self.0.iter().for_each(|row| finder.add_stored(row));
            let before = self.0.len();
            let judged = rows.into_iter().zip(finder.finish());
            self.0.extend(judged.filter(|(_, is_repeat)| !is_repeat).map(|(row, _)| row));
            self.0.len() - before
        }
    }

    #[test]
    fn each_version_is_stored_and_no_repeat() {
        let mut stream = Stream::default();
        for (lines, added) in [
            ("m,a=1,b=2 v=30 T0\nm,a=1,b=2 v=30 T0", 1),
            ("m,b=2,a=1 v=30.0 T0", 0),
            ("m,a=1,b=2 v=45 T0", 1),
            ("m,a=1,b=2 v=30i T0", 1),
            ("m,a=1,b=2 v=\"30\" T0", 1),
            ("m,a=1,b=2 v=\"30\" T1\nm,a=2,b=1 v=\"30\" T0", 2),
            ("m v=1,w=2 T0", 1),
            ("m w=2 T0", 0),
            ("m v=9007199254740992i T0\nm v=9007199254740993i T0", 2),
            ("m v=1 T2\nm v=2 T2\nm v=1 T2", 3),
            ("m v=1 T2\nm v=2 T2\nm v=1 T2", 0),
            ("m v=1 U3\nm v=1 U3\nm v=2 U3", 3),
            ("m v=1 U3\nm v=1 U3\nm v=1 U3", 1),
            ("{\"v\":1}\n{\"v\":1}", 2),
            ("{\"v\":1}\n{\"v\":2}", 1),
        ] {
            assert_eq!(stream.write(lines), added, "{lines}");
        }
    }

    proptest! {
        #[test]
        fn a_repeat_changes_no_value_and_a_retry_adds_nothing(
            writes in vec("(m(,a=1)? (v=[12]|w=[12]|v=[12],w=[12]) T[01]\n){1,6}", 1..8),
        ) {
            let mut stream = Stream::default();
            let mut sent = Vec::new();
            for lines in writes {
                sent.extend(lines.lines().map(decode));
                stream.write(&lines);
                prop_assert_eq!(merged(&stream.0), merged(&sent));
                prop_assert_eq!(stream.write(&lines), 0);
            }
        }

        #[test]
        fn single_writes_store_each_change(values in vec(0..3_u8, 1..20)) {
            let mut stream = Stream::default();
            let stored: usize = values.iter().map(|it| stream.write(&format!("m v={it} T0"))).sum();
            prop_assert_eq!(stored, values.chunk_by(PartialEq::eq).count());
        }
    }
}
