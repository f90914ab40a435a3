//! Offline verification of a range proof: its statement, its figures and its decoded readings.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use weft_api::{
    content::{Decoded, foreign},
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{
    codec::Decode as _,
    count::{ProvenRange, RangeError, RangeProof},
    epoch::Trust,
    keys::HostVerifier,
    time::Time,
};
use weft_readings::signatures::{refusal, unmet};
use weft_report::{
    Figures, Report, ReportError, Signatures,
    log::{Log, Row, check_halts},
};
use weft_text::{
    argument::{Argument, COMMITTEE, SINCE, UNTIL},
    format::date,
};
use weft_views::RangeFigures;

use super::StampCheck;
use crate::{
    Error, ErrorKind, devices::names::resolve_offline, files::committee_file,
    signatures::parse_demand,
};

/// The trusted committee, and the statement that a range proof must make.
///
/// A file is also valid for a shorter span, or for the same stream name of another account. So a
/// program sets each field that it does not compare itself.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RangeCheck {
    /// A genesis or committee file. The default is that of `weft committee trust`.
    pub committee: Option<PathBuf>,
    /// The span must begin at or before this time, which has a form of
    /// [`ReadOptions`](crate::ReadOptions).
    pub since: Option<String>,
    /// The span must end at or after this time.
    pub until: Option<String>,
    /// The address or label of the account that must be the issuer.
    pub issuer: Option<String>,
    /// The name that the stream must have.
    pub stream: Option<String>,
    /// Requires that a sensor has signed each reading itself: `any`, or its address.
    pub sensor_signature: Option<String>,
    /// The time zone of `since` and `until`. The default is UTC.
    #[doc(hidden)]
    #[serde(skip)]
    pub zone: Option<TimeZone>,
    /// For a report: the address or label of the account that must own the device.
    #[doc(hidden)]
    #[serde(skip)]
    pub owner: Option<String>,
    /// The requirements on the time stamps of a report.
    #[doc(hidden)]
    #[serde(skip)]
    pub stamps: StampCheck,
}

/// A verified statement: the file has all that `issuer` committed to `stream` in the span.
///
/// The issuer can still have dropped or delayed a reading before it committed the reading, which
/// the figures can reveal. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct VerifiedRange {
    /// The address of the account that posted the readings.
    pub issuer: String,
    /// The stream name.
    pub stream: String,
    /// The first ledger time of the span.
    pub since: u64,
    /// The first ledger time after the span.
    pub until: u64,
    /// The number of readings in the file, as [`Self::readings`] returns them.
    pub count: u64,
    /// The number of sealed batches without their plaintext. Gaps inside of them are unknown.
    pub unopened: u64,
    /// The longest part of the span without a reading, by the clock of the device.
    pub longest_gap: Period,
    /// The longest time between two readings, also if their times lie outside of the span, as
    /// those of an import do. `None` with fewer than two readings.
    pub longest_pause: Option<Period>,
    /// The longest time from a reading to its commit, in ms.
    pub largest_delay_ms: u64,
    /// The halts of the ledger that overlap the span.
    pub halts: Vec<Period>,
    /// The ledger time from which the ledger lists all halts.
    pub halts_since: u64,
    /// The number of readings and batches that the issuer committed after the span, up to `commit`.
    pub later: u64,
    /// The commit whose state the file proves.
    pub commit: u64,
    /// The ledger time of that commit.
    pub commit_time: u64,
    /// The addresses of the sensors that have signed readings themselves.
    pub sensors: Vec<String>,
    /// The number of readings that no sensor has signed.
    pub unsigned: u64,
    #[serde(skip)]
    signatures: Signatures,
    #[serde(skip)]
    log: Log,
}

/// The time from `from` to `to`, in ms since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Period {
    /// The start.
    pub from: u64,
    /// The end.
    pub to: u64,
}

/// A decoded reading of a range proof.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct RangeReading {
    /// Time, content and values.
    #[serde(flatten)]
    pub decoded: Decoded,
    /// The ledger time of the commit, in ms since the Unix epoch.
    pub committed: u64,
}

/// The statement of a valid file, which a [`RangeCheck`] compares.
struct Claim<'a> {
    issuer: &'a str,
    stream: &'a str,
    since: u64,
    until: u64,
}

/// Verifies a file of [`Client::range_proof`](crate::Client::range_proof), without a node.
///
/// Fails with [`ErrorKind::NotProven`] if the file was changed, or states less than `check`
/// requires.
pub fn verify_range(file: &[u8], check: &RangeCheck) -> Result<VerifiedRange, Error> {
    check.verify(file, &committee_file::require(check.committee.as_deref())?)
}

pub(super) fn verify<'a>(proof: &'a RangeProof, trust: &Trust) -> Result<ProvenRange<'a>, Error> {
    let range = proof.verify(trust, &HostVerifier).map_err(|error| invalid(error, trust))?;
    check_halts(&range.halts).map_err(|error| invalid(error, trust))?;
    Ok(range)
}

fn invalid(cause: impl std::fmt::Display, trust: &Trust) -> Error {
    Error::new(ErrorKind::NotProven, format!("invalid range proof: {cause}"))
        .next(committee_file::advice_for_invalid_proof(trust))
}

impl RangeCheck {
    /// [`verify_range`] with `trust` in the place of [`Self::committee`].
    #[doc(hidden)]
    pub fn verify(&self, file: &[u8], trust: &Trust) -> Result<VerifiedRange, Error> {
        if !file.starts_with(&RangeProof::HEADER) {
            return Err(Error::usage("the file is no range proof of version 1"));
        }
        let proof = RangeProof::from_bytes(file).map_err(|error| invalid(error, trust))?;
        let range = VerifiedRange::new(&verify(&proof, trust)?, trust)?;
        let VerifiedRange { issuer, stream, since, until, .. } = &range;
        self.compare(&Claim { issuer, stream, since: *since, until: *until })?;
        self.compare_signatures(stream, &range.signatures)?;
        Ok(range)
    }

    fn compare_signatures(&self, stream: &str, signatures: &Signatures) -> Result<(), Error> {
        let Some(demand) = parse_demand(self.sensor_signature.as_deref())? else { return Ok(()) };
        let refuse = |fault| unmet(demand, stream, fault, signatures.other_sensor(demand));
        signatures.require(demand).map_err(refuse)
    }

    /// Verifies a report. The required times are measurement times, and need complete evidence.
    #[doc(hidden)]
    pub fn verify_report(&self, file: &[u8], trust: &Trust) -> Result<Report, Error> {
        let report =
            weft_report::file::verify(file, trust, &HostVerifier).map_err(|error| {
                let next = match error {
                ReportError::Proof(RangeError::Epoch(_) | RangeError::State(_)) => format!(
                    "pass the genesis, or the committee file of the report's time, with \
                     {COMMITTEE:#}; if that fails too, do not rely on the report"
                ),
                ReportError::Overturned(_) => {
                    "do not rely on its result; ask for a report of a newer release".to_owned()
                }
                ReportError::Signature(_) => "do not rely on it, and tell its author".to_owned(),
                ReportError::Format => "verify it with a newer release".to_owned(),
                ReportError::OtherNetwork { .. } => {
                    format!("if you trust that network, pass its file with {COMMITTEE:#}")
                }
                _ => "do not rely on it; ask for the original file, which no editor or browser has \
                      saved again"
                    .to_owned(),
            };
                Error::new(ErrorKind::NotProven, foreign::line(&error.to_string())).next(next)
            })?;
        self.compare(&Claim {
            issuer: &report.evidence.issuer,
            stream: &report.evidence.stream,
            since: report.settings.period.from,
            until: report.settings.period.to,
        })
        .map_err(|error| match error.kind() {
            ErrorKind::NotProven => error.next(
                "for local dates, add --zone; for the owner of the device, use --owner; \
                     otherwise ask for the required report",
            ),
            _ => error,
        })?;
        if !report.complete && (self.since.is_some() || self.until.is_some()) {
            let cause = "the report leaves out entries that can belong to its period";
            return Err(Error::new(ErrorKind::NotProven, cause).next(format!(
                "omit {SINCE} and {UNTIL} to see which; ask for a complete report"
            )));
        }
        self.compare_owner(&report)?;
        self.compare_signatures(&report.evidence.stream, &report.signatures)?;
        self.stamps.check(&report)?;
        Ok(report)
    }

    fn compare_owner(&self, report: &Report) -> Result<(), Error> {
        let Some(required) = &self.owner else { return Ok(()) };
        let required = resolve_offline(required)?;
        let cause = match &report.owner {
            None => "the report does not prove the owner of its device".to_owned(),
            Some(owner) if !owner.address.eq_ignore_ascii_case(&required) => {
                format!("the device has another owner: {}", owner.address)
            }
            Some(owner) if !owner.owns_all_readings => {
                "the report has readings from before the owner had the device".to_owned()
            }
            Some(_) => return Ok(()),
        };
        Err(Error::new(ErrorKind::NotProven, cause).next("ask for the required report"))
    }

    fn compare(&self, range: &Claim<'_>) -> Result<(), Error> {
        let now = machine_time();
        let zone = self.zone.clone().unwrap_or(TimeZone::UTC);
        let parse = |argument: Argument, text: &Option<String>| {
            let time = text.as_ref().map(|text| time_text::parse_past(text, now, &zone));
            let time = time.transpose().map_err(|error| Error::usage(error).during(argument))?;
            Ok::<_, Error>(time.map(Time::as_millis))
        };
        let since = parse(SINCE, &self.since)?;
        let until = parse(UNTIL, &self.until)?;
        let issuer = self.issuer.as_deref().map(resolve_offline).transpose()?;
        let cause = if issuer.is_some_and(|issuer| !issuer.eq_ignore_ascii_case(range.issuer)) {
            format!(
                "the proof is of another issuer: {}; a gateway signs for its sensors",
                range.issuer
            )
        } else if self.stream.as_ref().is_some_and(|stream| *stream != range.stream) {
            format!("the proof is of another stream: \"{}\"", foreign::name(range.stream))
        } else if since.is_some_and(|since| !(range.since..range.until).contains(&since))
            || until.is_some_and(|until| until <= range.since || until > range.until)
        {
            format!("the proof covers only {} until {}", date(range.since), date(range.until))
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::NotProven, cause)
            .next("ask for a proof of the required issuer, stream and span"))
    }
}

impl VerifiedRange {
    pub(super) fn new(range: &ProvenRange<'_>, trust: &Trust) -> Result<Self, Error> {
        let log = Log::new(range);
        let signatures =
            Signatures::of_range(&log, trust, &HostVerifier).map_err(|error| match error {
                ReportError::Signature(fault) => refusal(range.stream.as_str(), fault),
                error => invalid(error, trust),
            })?;
        let times =
            log.rows().map(|row| [row.decoded.time, row.committed].map(Time::from_millis).into());
        let summary = RangeFigures::new(range, times);
        let period =
            |(from, to): (Time, Time)| Period { from: from.as_millis(), to: to.as_millis() };
        Ok(Self {
            issuer: range.issuer.text(trust.kind),
            stream: range.stream.to_string(),
            since: range.since.as_millis(),
            until: range.until.as_millis(),
            count: summary.readings,
            unopened: summary.unopened,
            longest_gap: period(summary.longest_gap),
            longest_pause: summary.longest_pause.map(period),
            largest_delay_ms: summary.largest_delay.as_millis(),
            halts: range.halts.iter().map(|halt| period((halt.from, halt.to))).collect(),
            halts_since: range.halts_since.as_millis(),
            later: range.later,
            commit: range.commit.0,
            commit_time: range.time.as_millis(),
            sensors: signatures.sensors.iter().map(|sensor| sensor.address.clone()).collect(),
            unsigned: signatures.unsigned as u64,
            signatures,
            log,
        })
    }

    /// Decodes the readings, in ledger order, as a query by time would. A SenML pack gives one
    /// result per time, and a sealed batch without its plaintext gives none.
    pub fn readings(&self) -> impl Iterator<Item = RangeReading> {
        self.log.rows().map(|Row { decoded, committed }| RangeReading { decoded, committed })
    }

    /// The sentences about the sensors that have signed, if any has.
    #[doc(hidden)]
    pub fn describe_signatures(&self) -> Option<String> {
        self.signatures.finding().map(|finding| finding.text)
    }

    /// The figures that a report of all readings shows.
    #[doc(hidden)]
    pub fn figures(&self) -> Figures {
        Figures::of_whole(&self.log)
    }
}
