//! Options of a query by time.

use std::path::PathBuf;

use weft_api::series::Selector;
use weft_readings::private::Share;

/// The issuer that stands for all accounts that post to a stream.
pub const ALL_ISSUERS: &str = "all";

/// The readings that a query selects. The default selects all stored readings of one sensor.
///
/// A time is a date such as `2026-12-15 14:00`, a time in RFC 3339, or a span before now such as
/// `2h`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReadOptions {
    /// Selects the newest reading at or before this time.
    pub at: Option<String>,
    /// The start of the range, inclusive.
    pub since: Option<String>,
    /// The end of the range, exclusive.
    pub until: Option<String>,
    /// Selects only this many newest readings of each stream.
    pub last: Option<u32>,
    /// An address, a label, a device, or [`ALL_ISSUERS`].
    pub issuer: Option<String>,
    /// Opens a private stream of another machine. One query with the share is enough.
    pub share: Option<Share>,
    /// Selects the sealed batches of a private or paid stream, in place of their readings.
    pub sealed: bool,
    /// Reads the name as a pattern, even if a stream of the caller has exactly this name.
    pub pattern: bool,
    /// Reads times in the time zone of this machine, in place of UTC.
    pub local: bool,
    /// The time zone of times and intervals, such as `Europe/Berlin`. Overrides `local`.
    pub zone: Option<String>,
    /// Selects only the readings of these series.
    pub series: Selector,
    /// Applies `last` and `at` to each set of tags, in place of each stream.
    pub per_series: bool,
    /// The directory of purchases, whose bought readings a query opens. The default is those
    /// of the user's accounts.
    pub market_directory: Option<PathBuf>,
    /// Requires that a sensor has signed each private or bought reading itself: `any`, or its
    /// address. The query fails with the code `sensor_signature` at another reading.
    pub sensor_signature: Option<String>,
}

impl ReadOptions {
    /// Selects the `count` newest readings.
    pub fn last(count: u32) -> Self {
        Self { last: Some(count), ..Self::default() }
    }

    /// Selects the readings from `time` on.
    pub fn since(time: &str) -> Self {
        Self { since: Some(time.to_owned()), ..Self::default() }
    }
}
