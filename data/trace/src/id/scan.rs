//! Scanner text: an element string without parentheses, as a barcode of GS1 contains it.

use super::{Id, gs1};

/// Ends a value of variable length.
const SEPARATOR: char = '\u{1d}';

impl Id {
    /// The identifier in the text of a scanner, which can begin with a symbology such as `]C1`.
    pub(crate) fn of_scan(text: &str) -> Option<Self> {
        let data = text.strip_prefix(']').map_or(Some(text), |rest| rest.get(2..))?;
        let mut elements = Vec::new();
        for mut rest in data.split(SEPARATOR) {
            while !rest.is_empty() {
                let length = fixed_length(rest.get(..2)?.parse().ok()?).unwrap_or(rest.len());
                let (element, next) = rest.split_at_checked(length)?;
                // Only the application identifiers with two digits name goods.
                elements.push(element.split_at(2));
                rest = next;
            }
        }
        elements.retain(|(ai, _)| ["00", "01", "10", "21"].contains(ai));
        gs1::from_elements(elements)?.ok()
    }
}

/// The length of an element that needs no separator, by its first two digits.
const fn fixed_length(start: u8) -> Option<usize> {
    match start {
        0 => Some(20),
        1..=3 | 41 => Some(16),
        11..=19 => Some(8),
        20 => Some(4),
        31..=36 => Some(10),
        _ => None,
    }
}
