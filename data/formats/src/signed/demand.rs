//! Demands on signatures: what a reader requires, what an offer promises, and why readings fail.

use std::str::FromStr;

use weft_core::address::{Address, NetworkKind};

use super::Mark;
use crate::offer::Sensor;

/// The signatures that a reader requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand {
    /// `None` accepts each key.
    sensor: Option<Address>,
    /// Whether [`Mark::Undated`] suffices.
    accepts_undated: bool,
    /// The form in which the user has written `sensor`.
    kind: NetworkKind,
}

/// Reason to refuse readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.text())]
pub enum SignatureFault {
    /// The record cannot be read, or names readings that the chunk lacks.
    Malformed,
    /// The signature does not match the readings.
    Changed,
    /// The signature is valid for another stream.
    OtherStream,
    /// Another key than the required one signs.
    OtherSensor,
    /// A demand meets [`Mark::Undated`].
    Undated,
    /// A demand meets [`Mark::Unsigned`].
    Unsigned,
    /// A demand meets [`Mark::Cut`].
    Cut,
    /// A demand meets an offer without a sensor.
    NotOffered,
}

impl Demand {
    /// The demand of a user: value and time of each reading are signed, by `sensor` if it is given.
    pub const fn signed_by(sensor: Option<Address>) -> Self {
        Self { sensor, accepts_undated: false, kind: NetworkKind::Public }
    }

    /// The promise of an offer with the sensor `named`. Fails if the offer rules out `wanted`.
    ///
    /// An offer that promises signatures is held to them without being asked. Otherwise its seller
    /// could change a value, and leave the signature out.
    pub fn of_purchase(
        named: Option<&Sensor>,
        wanted: Option<Self>,
    ) -> Result<Option<Self>, SignatureFault> {
        let Some(named) = named else {
            return wanted.map_or(Ok(None), |_| Err(SignatureFault::NotOffered));
        };
        if named.partial {
            return Ok(None);
        }
        let sensor = parse_address(&named.address).ok_or(SignatureFault::Malformed)?;
        if let Some(wanted) = wanted {
            wanted.check(Mark::Signed(sensor))?;
        }
        Ok(Some(Self { accepts_undated: true, ..Self::signed_by(Some(sensor)) }))
    }

    /// Whether a reading with this mark ends a purchase. An undated one is only left out, because
    /// an honest sensor can have a wrong clock.
    pub fn ends_purchase(self, mark: Mark) -> bool {
        Self { accepts_undated: true, ..self }.check(mark).is_err()
    }

    /// Fails unless a reading with this mark meets the demand.
    pub fn check(self, mark: Mark) -> Result<(), SignatureFault> {
        match mark {
            Mark::Unsigned => Err(SignatureFault::Unsigned),
            Mark::Cut => Err(SignatureFault::Cut),
            Mark::Undated(_) if !self.accepts_undated => Err(SignatureFault::Undated),
            Mark::Signed(sensor) | Mark::Undated(sensor) => match self.sensor {
                Some(required) if required != sensor => Err(SignatureFault::OtherSensor),
                _ => Ok(()),
            },
        }
    }

    /// The `fault` in words. Names both sensors if `signer` is not the required one.
    pub fn explain(self, fault: SignatureFault, signer: Option<Address>) -> String {
        match (fault, signer, self.sensor) {
            (SignatureFault::OtherSensor, Some(signer), Some(required)) => {
                format!(
                    "{fault}: {} instead of {}",
                    signer.text(self.kind),
                    required.text(self.kind)
                )
            }
            _ => fault.to_string(),
        }
    }
}

impl FromStr for Demand {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("any") {
            return Ok(Self::signed_by(None));
        }
        let sensor = parse_address(text).ok_or("expected the address of a sensor, or any")?;
        let is_test = Address::parse(text, NetworkKind::Test).is_ok();
        let kind = if is_test { NetworkKind::Test } else { NetworkKind::Public };
        Ok(Self { kind, ..Self::signed_by(Some(sensor)) })
    }
}

/// A key is the same on each kind of network.
pub(crate) fn parse_address(text: &str) -> Option<Address> {
    let mut kinds = [NetworkKind::Public, NetworkKind::Test].into_iter();
    kinds.find_map(|kind| Address::parse(text, kind).ok())
}

impl SignatureFault {
    /// Code of the error in each client.
    pub const CODE: &str = "sensor_signature";

    /// The reason in words.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Malformed => "the sensor's signatures are damaged, or belong to other readings",
            Self::Changed => "a value or its time differs from what the sensor has signed",
            Self::OtherStream => "the sensor has signed a reading for another stream",
            Self::OtherSensor => "another sensor signs than the required one",
            Self::Undated => "the sensor has signed a value, but not its time",
            Self::Unsigned => "a reading lacks the signature of its sensor",
            Self::Cut => {
                "a signature cannot be shown, because it covers erased or unshared readings"
            }
            Self::NotOffered => "the offer names no sensor that signs its readings",
        }
    }
}
