//! Sensors: the keys that have signed the readings of a report, and who vouches for them.
//!
//! The signatures are a part of the chunks in the proof. An attachment adds a state proof of each
//! device whose manufacturer has published its key.

use serde::Serialize;
use weft_core::{
    address::Address,
    codec::{Decode as _, Reader},
    epoch::Trust,
    keys::Verify,
    state_proof::StateProof,
};
use weft_formats::{
    Decoded,
    signed::{self, Demand, Mark, SignatureFault},
};

use crate::{
    Finding, Period, Report, ReportError,
    evidence::verify_state,
    log::{Log, unopened},
    text::{counted, grouped},
};

/// Maximum number of devices in the attachment, and of sensors that a finding names.
pub const SENSORS_MAX: usize = 8;

/// The signatures of the readings of a period.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Signatures {
    pub sensors: Vec<Sensor>,
    /// Number of the shown readings that no sensor has signed.
    pub unsigned: usize,
    /// Whether a batch that can have readings of the period stays sealed.
    #[serde(skip)]
    has_unopened: bool,
}

/// A key that has signed readings.
#[derive(Clone, Debug, Serialize)]
pub struct Sensor {
    pub address: String,
    /// Number of its readings.
    pub readings: usize,
    /// Number of those whose time the site has set.
    pub undated: usize,
    /// The account that has published the key as that of a device which it has made.
    pub manufacturer: Option<String>,
    #[serde(skip)]
    account: Address,
}

impl Signatures {
    /// The signatures of all readings of a range proof.
    pub fn of_range(log: &Log, trust: &Trust, verify: &dyn Verify) -> Result<Self, ReportError> {
        Self::verify(log, Period { from: 0, to: u64::MAX }, &|_| true, trust, verify)
    }

    /// Verifies each signature in `log`, and counts the selected readings of `period`.
    fn verify(
        log: &Log,
        period: Period,
        selects: &dyn Fn(&Decoded) -> bool,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<Self, ReportError> {
        let mut all = Self::default();
        for entry in &log.entries {
            let marks = signed::check_entry(log.stream.as_str(), entry, verify)?;
            all.has_unopened |=
                unopened(entry).is_some_and(|it| it.from < period.to && period.from < it.to);
            for row in log.decode(entry) {
                if period.contains(row.time) && selects(&row) {
                    let mark = marks.get(usize::from(row.item)).copied();
                    all.add(mark.unwrap_or(Mark::Unsigned), trust);
                }
            }
        }
        Ok(all)
    }

    /// The signatures of a report, with the manufacturers that `attachment` proves.
    pub(crate) fn read(
        attachment: &[u8],
        report: &Report,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<Self, ReportError> {
        let selector = report.settings.choices.selector();
        let selects = |row: &Decoded| selector.matches(row);
        let mut all = Self::verify(&report.log, report.settings.period, &selects, trust, verify)?;
        let invalid = || ReportError::Attachment("sensors");
        let mut reader = Reader::new(attachment);
        for _ in 0..SENSORS_MAX {
            if reader.remaining() == 0 {
                break;
            }
            let proof = StateProof::decode(&mut reader).map_err(|_| invalid())?;
            let state = verify_state(&proof, &report.evidence.handovers, trust, verify);
            let state = state.ok_or_else(invalid)?;
            for sensor in &mut all.sensors {
                if let Some(origin) =
                    state.device(&sensor.account).and_then(|it| it.origin.as_ref())
                {
                    sensor.manufacturer = Some(origin.manufacturer.text(trust.kind));
                }
            }
        }
        reader.finish().map_err(|_| invalid())?;
        Ok(all)
    }

    /// Fails unless each reading meets `demand`.
    pub fn require(&self, demand: Demand) -> Result<(), SignatureFault> {
        if self.unsigned > 0 {
            demand.check(Mark::Unsigned)?;
        }
        if self.has_unopened {
            demand.check(Mark::Cut)?;
        }
        self.sensors.iter().try_for_each(|sensor| match sensor.undated {
            0 => demand.check(Mark::Signed(sensor.account)),
            _ => demand.check(Mark::Undated(sensor.account)),
        })
    }

    /// A sensor that has signed, and that `demand` does not accept.
    pub fn other_sensor(&self, demand: Demand) -> Option<Address> {
        let mut accounts = self.sensors.iter().map(|sensor| sensor.account);
        accounts.find(|account| demand.check(Mark::Signed(*account)).is_err())
    }

    fn add(&mut self, mark: Mark, trust: &Trust) {
        let Some(account) = mark.sensor() else {
            self.unsigned += 1;
            return;
        };
        let undated = usize::from(mark == Mark::Undated(account));
        // The readings of one key follow each other.
        match self.sensors.iter_mut().rev().find(|sensor| sensor.account == account) {
            Some(sensor) => {
                sensor.readings += 1;
                sensor.undated += undated;
            }
            None => {
                let address = account.text(trust.kind);
                let sensor = Sensor { address, readings: 1, undated, manufacturer: None, account };
                self.sensors.push(sensor);
            }
        }
    }

    /// `None` unless a sensor has signed. An unsigned reading among signed ones is a warning,
    /// because that is how a changed value would look. So is an undated one among dated ones.
    pub fn finding(&self) -> Option<Finding> {
        if self.sensors.is_empty() {
            return None;
        }
        let signed: usize = self.sensors.iter().map(|sensor| sensor.readings).sum();
        let all = counted(signed + self.unsigned, "reading", "readings");
        let mut text = String::new();
        for sensor in self.sensors.iter().take(SENSORS_MAX) {
            let own = grouped(sensor.readings);
            text += &format!("The sensor {} has signed {own} of {all} itself", sensor.address);
            if sensor.undated > 0 {
                text += &format!(", but the site has set the time of {}", grouped(sensor.undated));
            }
            text += &match &sensor.manufacturer {
                Some(address) => format!(". The manufacturer {address} vouches for its key. "),
                None => ". This proof shows no manufacturer that vouches for its key, so the \
                         owner could have chosen that key. "
                    .to_owned(),
            };
        }
        if self.sensors.len() > SENSORS_MAX {
            text += "Further keys have signed. ";
        }
        if self.unsigned > 0 {
            let unsigned = counted(self.unsigned, "reading has", "readings have");
            text += &format!("{unsigned} no signature of a sensor. ");
        }
        text += "Signatures do not prove completeness: the owner can leave messages out.";
        let undated: usize = self.sensors.iter().map(|sensor| sensor.undated).sum();
        let is_warning = self.unsigned > 0 || (1..signed).contains(&undated);
        Some(Finding { topic: "Signatures", text, is_warning })
    }
}
