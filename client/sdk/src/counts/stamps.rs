//! Time stamps of a report: selects those that its period needs, and checks them for an auditor.

use std::path::PathBuf;

use futures_util::future::BoxFuture;
use weft_api::{StreamCount, content::foreign};
use weft_core::codec::Encode as _;
use weft_report::{
    Period, Report,
    file::Draft,
    stamp_list::{STAMPS_MAX, StampList},
    text::{counted, duration},
};
use weft_site_api::{SiteClient, stamps::StampSearch};
use weft_stamp::{CountHistory, StampError, TrustedAuthorities};
use weft_text::format::date;

use crate::{Error, ErrorKind};

/// Longest time by which a stamp moves the cut-off, in ms. A later stamp is of little use, and the
/// proof would reveal all entries up to it.
const CUT_OFF_DELAY_MS_MAX: u64 = 24 * 3_600_000;

/// Longest time before a period to which a proof goes back for its stamps, in ms.
const LOOK_BACK_MS: u64 = 31 * 24 * 3_600_000;

/// A site that stores stamps.
pub trait StampSource: Sync {
    fn search(&self, search: StampSearch) -> BoxFuture<'_, Result<StampList, Error>>;
}

impl StampSource for SiteClient {
    fn search(&self, search: StampSearch) -> BoxFuture<'_, Result<StampList, Error>> {
        Box::pin(self.stamps(search))
    }
}

/// The stamps that a site has on the count of a report.
#[derive(Default)]
pub(super) struct OfferedStamps {
    list: StampList,
    /// The place of the first stamp on the whole period.
    last_needed: Option<usize>,
}

/// The requirements of an auditor.
#[derive(Clone, Debug, Default)]
pub struct StampCheck {
    /// Files with trusted certificates. Without one, anybody can be the signer.
    pub authorities: Vec<PathBuf>,
    /// The longest time that a moment or a reading may have waited for its stamp.
    pub within_ms: Option<u64>,
    /// The time up to which moments need a stamp, if that is after the period.
    pub until: Option<u64>,
}

impl OfferedStamps {
    /// `committed` is the ledger time of the last entry with a reading of `period`.
    pub(super) async fn fetch(
        source: &dyn StampSource,
        count: &StreamCount,
        period: Period,
        committed: u64,
    ) -> Result<Self, Error> {
        let count = count.id.to_string();
        let since = period.from.saturating_sub(LOOK_BACK_MS);
        let search = StampSearch { count, since, until: period.to, committed };
        let list = source.search(search.clone()).await?;
        let last_needed = list.stamps.iter().position(|stamp| search.ends_with(stamp));
        Ok(Self { list, last_needed })
    }

    /// The ledger time at which a proof must begin instead of after `omitted` leaves: at the last
    /// stamp from before `from`, or else at `counted_since`. `None` if that is not needed, or is of
    /// no use because the start of the period has no timely stamp.
    pub(super) fn earlier_start(&self, from: u64, omitted: u64, counted_since: u64) -> Option<u64> {
        let stamps = &self.list.stamps;
        let first = stamps.iter().find(|stamp| !stamp.precedes(from))?;
        let (leaves, start) = match stamps.iter().rfind(|stamp| stamp.precedes(from)) {
            Some(anchor) => (anchor.leaves, anchor.committed),
            None if from.saturating_sub(counted_since) <= LOOK_BACK_MS => (0, counted_since),
            None => return None,
        };
        let is_timely = first.time.saturating_sub(from) <= LOOK_BACK_MS;
        (is_timely && leaves < omitted).then_some(start)
    }

    /// The cut-off from `earliest` on with which a proof has the tallies of the needed stamps.
    pub(super) fn cut_off(&self, earliest: u64) -> u64 {
        let needed = self.list.stamps.iter().take(self.last_needed.map_or(usize::MAX, |it| it + 1));
        let latest = earliest.saturating_add(CUT_OFF_DELAY_MS_MAX);
        let times = needed.map(|stamp| stamp.committed).filter(|time| *time < latest);
        times.map(|time| time + 1).fold(earliest, u64::max)
    }

    /// The attachment, with the stamps up to the cut-off. It is empty if none fits the proof.
    /// `period` includes the later time that a tolerance needs.
    pub(super) fn attachment(&self, draft: &Draft, period: Period) -> Result<Vec<u8>, Error> {
        let Draft { evidence, log, .. } = draft;
        if self.list.stamps.is_empty() {
            return Ok(Vec::new());
        }
        if self.list.stamps.len() == STAMPS_MAX && self.last_needed.is_none() {
            let cause = format!("the period has more than {STAMPS_MAX} time stamps");
            return Err(Error::usage(cause).next("make a report for each year"));
        }
        let entries = log.entries.iter().enumerate();
        let wanted = entries.filter(|(_, entry)| log.has_reading_before(entry, period.to));
        let wanted = Vec::from_iter(wanted.map(|(place, _)| place));
        let moments = Period { to: period.to.max(log.span.to), ..period };
        let list = CountHistory::new(evidence, log).select(&self.list, moments, &wanted);
        Ok(if list.stamps.is_empty() { Vec::new() } else { list.to_bytes() })
    }
}

impl StampCheck {
    /// Checks each stamp of a verified report, and then the requirements.
    pub fn check(&self, report: &Report) -> Result<(), Error> {
        let trusted = self.trusted()?;
        let list = &report.stamps.list;
        if list.stamps.is_empty() && trusted.is_none() && self.within_ms.is_none() {
            return Ok(());
        }
        let history = CountHistory::new(&report.evidence, report.log());
        history.check(list, trusted.as_ref()).map_err(|(time, error)| {
            let next = match error {
                StampError::Untrusted => {
                    "pass the root certificate of each authority that you trust"
                }
                _ => "do not rely on the report",
            };
            not_proven(format!("the time stamp of {} is refused: {error}", date(time))).next(next)
        })?;
        let Some(until) = report.stamps.until else {
            return Err(not_proven("the report has no time stamp".to_owned())
                .next("ask for a report of a site that has used `weft stamp` in this period"));
        };
        self.within_ms.map_or(Ok(()), |within_ms| self.require_within(report, until, within_ms))
    }

    fn require_within(&self, report: &Report, until: u64, within_ms: u64) -> Result<(), Error> {
        let Report { stamps, settings, review, .. } = report;
        let redated = review.as_ref().map_or(0, |review| review.redated.readings);
        let to = stamps.needed_until.max(self.until.unwrap_or(0));
        let moment_wait_ms = stamps.longest_wait_ms(Period { to, ..settings.period });
        let readings = |count| counted(count, "reading", "readings");
        let changeable = "so the operator could have changed the record later than you accept";
        let cause = if !report.complete {
            "the evidence is incomplete, so the report can omit stamped readings".to_owned()
        } else if stamps.early_readings > 0 {
            format!("the stamp on {} precedes the stated time", readings(stamps.early_readings))
        } else if redated > 0 {
            format!(
                "the stated time of {} is far after its commit: a clock was ahead, or the proof \
                 omits a halt of the ledger, which no stamp covers",
                readings(redated)
            )
        } else if moment_wait_ms > within_ms {
            let wait = duration(moment_wait_ms);
            format!("a part of the period had no time stamp for {wait}, {changeable}")
        } else if stamps.reading_wait_ms > within_ms {
            let wait = duration(stamps.reading_wait_ms);
            format!("a reading had no time stamp for {wait}, {changeable}")
        } else if until < to {
            let cause = format!("the time stamps cover only the time up to {}", date(until));
            return Err(not_proven(cause)
                .next("ask for a report that ends by then, or for one with a later cut-off"));
        } else if stamps.unstamped_readings > 0 {
            format!("no time stamp covers {}", readings(stamps.unstamped_readings))
        } else if !stamps.is_anchored {
            let cause = "the proof reaches back neither to a time stamp from before the period nor \
                         to the first reading, so it can omit stamped readings";
            return Err(not_proven(cause.to_owned()).next(format!(
                "if the stamps began or resumed only then, ask for a report that begins after {}",
                first_stamp(report)
            )));
        } else {
            return Ok(());
        };
        Err(not_proven(cause).next("ask the author for the cause, and for other evidence"))
    }

    fn trusted(&self) -> Result<Option<TrustedAuthorities>, Error> {
        let mut trusted = TrustedAuthorities::default();
        for path in &self.authorities {
            let file = weft_durable::read_file(path).map_err(|error| error.to_string());
            file.and_then(|file| Ok(trusted.add(&file)?)).map_err(|cause| {
                Error::usage(format!("cannot use {}: {cause}", path.display()))
                    .next("get the root certificate from the time-stamp authority, in PEM or DER")
            })?;
        }
        Ok((!self.authorities.is_empty()).then_some(trusted))
    }
}

/// The advice for the author of a report whose stamps begin too late, or end too soon.
pub(super) fn note(report: &Report) -> Option<String> {
    let Report { stamps, settings, .. } = report;
    let until = stamps.until?;
    if !stamps.is_anchored {
        return Some(format!(
            "note: the proof reaches no time stamp from before the period, so an auditor who \
             requires stamps refuses this report; begin the period after {}",
            first_stamp(report)
        ));
    }
    (until < stamps.needed_until || stamps.unstamped_readings > 0).then(|| {
        format!(
            "note: the time stamps end at {}, so an auditor who requires them refuses this report; \
             repeat it with a fixed end, after the next stamp or `weft stamp now`",
            settings.clock.time(until)
        )
    })
}

fn first_stamp(report: &Report) -> String {
    date(report.stamps.list.stamps.first().map_or(0, |stamp| stamp.time))
}

fn not_proven(cause: String) -> Error {
    Error::new(ErrorKind::NotProven, foreign::line(&cause))
}

#[cfg(test)]
mod tests {
    use weft_report::stamp_list::Stamp;

    use super::*;

    #[test]
    fn the_cut_off_moves_past_the_needed_stamps_of_one_day() {
        let times = [10, 20, 30, 30 + CUT_OFF_DELAY_MS_MAX];
        let stamps = times.map(|committed| Stamp { committed, ..Stamp::default() }).to_vec();
        let cut_off = |last_needed, earliest| {
            let list = StampList { stamps: stamps.clone(), ..StampList::default() };
            OfferedStamps { list, last_needed }.cut_off(earliest)
        };
        assert_eq!([15, 20, 25].map(|earliest| cut_off(Some(1), earliest)), [21, 21, 25]);
        assert_eq!([cut_off(Some(3), 15), cut_off(None, 15)], [31, 31]);
    }

    #[test]
    fn a_proof_goes_back_only_as_far_as_its_stamps_need() {
        let from = 2 * LOOK_BACK_MS;
        let start = |times: &[u64], omitted, counted_since| {
            let stamp = |&time| Stamp { time, leaves: 5, committed: time - 9, ..Stamp::default() };
            let list = StampList { stamps: times.iter().map(stamp).collect(), signers: Vec::new() };
            OfferedStamps { list, last_needed: None }.earlier_start(from, omitted, counted_since)
        };
        let around = [from - 9_000, from - 1_000, from];
        assert_eq!([5, 6].map(|omitted| start(&around, omitted, 0)), [None, Some(from - 1_009)]);
        assert_eq!(start(&around[..2], 6, 0), None, "the stamps have ended");
        assert_eq!(start(&[from], 6, LOOK_BACK_MS), Some(LOOK_BACK_MS));
        assert_eq!(start(&[from], 6, LOOK_BACK_MS - 1), None);
    }
}
