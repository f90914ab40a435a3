//! Amounts of a lot: sums and differences of quantities with one unit.

use crate::epcis::Line;

/// Quantity with its unit. Pieces have no unit.
#[derive(Clone, Debug)]
pub(super) struct Amount {
    pub(super) quantity: f64,
    pub(super) unit: Option<String>,
}

impl Amount {
    /// The amount of a line. A serial is 1 piece.
    pub(super) fn of(line: &Line) -> Option<Self> {
        let quantity = line.quantity.or(line.is_serial().then_some(1.0))?;
        Some(Self { quantity, unit: line.unit.clone() })
    }

    /// The sum. `None` without amounts, if one is unknown, or if their units differ.
    pub(super) fn total(amounts: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        amounts.into_iter().reduce(|sum, next| Self::combine(sum, next, |sum, next| sum + next))?
    }

    /// Applies `operation` to two known amounts of one unit.
    pub(super) fn combine(
        left: Option<Self>,
        right: Option<Self>,
        operation: fn(f64, f64) -> f64,
    ) -> Option<Self> {
        /// Results have 6 decimal places, so that 0.1 + 0.2 - 0.3 is 0.
        const SCALE: f64 = 1e6;
        let (left, right) = left.zip(right).filter(|(left, right)| left.code() == right.code())?;
        let quantity = (operation(left.quantity, right.quantity) * SCALE).round() / SCALE;
        quantity.is_finite().then_some(Self { quantity, unit: left.unit })
    }

    /// One code for all spellings of the unit; `None` for pieces.
    pub(super) fn code(&self) -> Option<&str> {
        match self.unit.as_deref()? {
            "H87" | "EA" | "C62" => None,
            // Recommendation 20 of UN/ECE puts an X before each kind of package.
            "XCS" => Some("CS"),
            "XBX" => Some("BX"),
            "XCT" => Some("CT"),
            "XCR" => Some("CR"),
            "XBG" => Some("BG"),
            other => Some(other),
        }
    }
}

impl PartialEq for Amount {
    fn eq(&self, other: &Self) -> bool {
        (self.quantity, self.code()) == (other.quantity, other.code())
    }
}
