//! Sensor signatures for all readers: the errors and notes for readings that fail a demand.

use weft_api::content::signed::{Demand, Mark, SignatureFault};
use weft_core::address::{Address, NetworkKind};
use weft_text::{Error, ErrorKind, argument::SENSOR_SIGNATURE};

/// The error for readings of `stream` that a reader refuses.
pub fn refusal(stream: &str, fault: SignatureFault) -> Error {
    described_refusal(stream, fault, fault.text())
}

/// The error for readings that fail `demand`. `signer` has signed them.
pub fn unmet(
    demand: Demand,
    stream: &str,
    fault: SignatureFault,
    signer: Option<Address>,
) -> Error {
    described_refusal(stream, fault, &demand.explain(fault, signer))
}

fn described_refusal(stream: &str, fault: SignatureFault, reason: &str) -> Error {
    let next = match fault {
        SignatureFault::Malformed | SignatureFault::Changed | SignatureFault::OtherStream => {
            "do not rely on these readings, and tell their owner".to_owned()
        }
        SignatureFault::OtherSensor => {
            "ask the owner for the address of the sensor, which `weft device show` names".to_owned()
        }
        _ => format!("select another period, or omit {SENSOR_SIGNATURE}"),
    };
    let cause = format!("{stream:?} is refused: {reason}");
    Error::new(ErrorKind::NotProven, cause).with_code(SignatureFault::CODE).next(next)
}

/// Fails unless a reading of `stream` with this mark meets `demand`.
pub fn require(demand: Option<Demand>, stream: &str, mark: Mark) -> Result<(), Error> {
    let Some(demand) = demand else { return Ok(()) };
    demand.check(mark).map_err(|fault| unmet(demand, stream, fault, mark.sensor()))
}

/// The note of a purchase about the readings with these `marks` that it does not pass on.
pub fn describe_left_out(
    demand: Option<Demand>,
    marks: impl Iterator<Item = Mark>,
) -> Option<String> {
    let demand = demand?;
    let mut faults = marks.filter_map(|mark| demand.check(mark).err());
    let first = faults.next()?;
    Some(match faults.count() {
        0 => format!("1 reading is left out: {first}"),
        further => format!("{} readings are left out, the first because {first}", further + 1),
    })
}

/// The address of the sensor that has signed a reading.
pub fn sensor_text(mark: Mark, kind: NetworkKind) -> Option<String> {
    mark.sensor().map(|sensor| sensor.text(kind))
}
