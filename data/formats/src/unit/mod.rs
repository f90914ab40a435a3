//! Units: finds the unit of a number in its name or beside the number, and converts between units.
//!
//! Invariant: decoding never converts. A consumer that needs a unit calls [`convert`].

mod siblings;
mod table;

pub(crate) use self::siblings::assign;
use self::table::Quantity;

/// Maximum length of a unit outside of SenML, in bytes. Longer text is a remark.
const UNIT_BYTES_MAX: usize = 32;

/// Units that can end a name such as `energy_kwh`. The `a` of `voltage_a` is a phase.
const SUFFIXES: [&str; 20] = [
    "degC",
    "degF",
    "celsius",
    "fahrenheit",
    "kelvin",
    "Wh",
    "kWh",
    "kW",
    "watts",
    "volts",
    "hPa",
    "kPa",
    "mbar",
    "psi",
    "ppm",
    "m3",
    "kg",
    "mph",
    "Hz",
    "dBm",
];

/// Words after which a unit is only the end of another unit, as in `Kilowatt hours`.
const FIRST_HALVES: [&str; 7] = ["kilo", "mega", "milli", "watt", "kilowatt", "amp", "ampere"];

/// Numerators of prices, as in `ct / kWh`.
const CURRENCIES: [&str; 8] = ["price", "cost", "eur", "usd", "ct", "cent", "€", "$"];

/// Two units that have no conversion.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot convert the unit {from:?} to {to:?}{}", self.advice())]
pub struct UnitError {
    from: String,
    to: String,
}

impl UnitError {
    fn advice(&self) -> &'static str {
        let has_gallon = is_ambiguous(&self.from) || is_ambiguous(&self.to);
        if has_gallon { ": a gallon is either gal_us or gal_imp" } else { "" }
    }
}

/// Whether `text` names a gallon without its country, which [`convert`] refuses.
pub fn is_ambiguous(text: &str) -> bool {
    ["gal", "gallon", "gallons"].iter().any(|name| name.eq_ignore_ascii_case(text))
}

/// Whether `text` is a spelling of a known unit.
pub fn is_known(text: &str) -> bool {
    table::find(text).is_some()
}

/// The first spelling of a convertible unit, and its quantity in English, such as `temperature`.
pub fn describe(text: &str) -> Option<(&'static str, Option<&'static str>)> {
    let unit = table::find(text)?;
    let quantity = match unit.quantity {
        Quantity::Temperature => Some("temperature"),
        Quantity::Energy => Some("energy"),
        Quantity::Power => Some("power"),
        Quantity::Voltage => Some("voltage"),
        Quantity::Current => Some("current"),
        Quantity::Pressure => Some("pressure"),
        Quantity::Volume => Some("volume"),
        Quantity::Flow => Some("flow"),
        Quantity::Speed => Some("speed"),
        Quantity::Mass => Some("mass"),
        Quantity::Frequency => Some("frequency"),
        _ => None,
    };
    let name = unit.spellings.split(' ').next().filter(|_| unit.quantity != Quantity::Other);
    Some((name?, quantity))
}

/// Converts a number. The result is rounded, so that 46.4 °F is exactly 8 °C.
pub fn convert(value: f64, from: &str, to: &str) -> Result<f64, UnitError> {
    if from == to {
        return Ok(value);
    }
    let converted = || {
        let from = table::find_convertible(from)?;
        let to = table::find_convertible(to)?;
        let result = (value - from.zero) * from.size / to.size + to.zero;
        let rounded = match from.quantity {
            quantity if quantity != to.quantity || quantity == Quantity::Other => return None,
            Quantity::Temperature => format!("{result:.10}"),
            _ => format!("{result:.14e}"),
        };
        rounded.parse().ok().filter(|result: &f64| result.is_finite())
    };
    converted().ok_or_else(|| UnitError { from: from.to_owned(), to: to.to_owned() })
}

/// The unit that a column or field name states: `Temp (°C)`, `Temp, °F (probe 1)`, `Energy in kWh`,
/// `temp_f`. An unknown unit counts only at the end, in square brackets after a space.
pub fn of_name(name: &str) -> Option<&str> {
    let split = name.strip_suffix(']').and_then(|rest| rest.rsplit_once(" ["));
    let (start, declared) = split.filter(|(_, unit)| is_plausible(unit)).unzip();
    let parts = || start.unwrap_or(name).split(['(', ')', '[', ']', ',']).map(str::trim);
    // `min` is a minimum more often than a minute.
    let is_unit = |part: &&str| !part.eq_ignore_ascii_case("min") && is_known(part);
    declared
        .filter(is_unit)
        .or_else(|| parts().skip(1).filter(is_unit).max_by_key(|part| part.len() > 1))
        .or_else(|| parts().find_map(last_word))
        .or(declared)
        .or_else(|| whole_name(name))
}

/// The unit of a column that meters name by its unit alone. `KW` is a calendar week.
fn whole_name(name: &str) -> Option<&'static str> {
    let letters = name.bytes().filter(|byte| *byte != b' ').map(|byte| byte.to_ascii_lowercase());
    if letters.eq("kwh".bytes()) {
        return Some("kWh");
    }
    ["Wh", "MWh", "kW"].into_iter().find(|unit| *unit == name)
}

fn is_plausible(unit: &str) -> bool {
    unit.len() <= UNIT_BYTES_MAX
        && unit.contains(|one: char| !one.is_ascii_digit() && !" .-".contains(one))
}

/// The unit at the end of a name without brackets.
fn last_word(name: &str) -> Option<&str> {
    let signed = name.find(['°', 'º', '℃', '℉', '%']).map(|at| name.split_at(at));
    let spaced = name.rsplit_once(' ').filter(|(start, word)| {
        start.ends_with(" in")
            || start.ends_with('/')
            || word.len() > 1 && !word.eq_ignore_ascii_case("min") && !start.ends_with(" per")
    });
    let mut found = signed.into_iter().chain(spaced);
    let stated = found.find(|(start, unit)| is_known(unit) && !is_modified(start, unit));
    stated.map(|(_, unit)| unit).or_else(|| suffix(name)).or_else(|| temperature_suffix(name))
}

/// Whether the text before a unit changes its meaning: `0.1 °C`, `k Wh`, `km / h`.
fn is_modified(start: &str, unit: &str) -> bool {
    let start = start.trim_end();
    let before = start.trim_end_matches(['/', ' ']).rsplit([' ', '_', '-']).next().unwrap_or("");
    let is_among = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(before));
    if start.ends_with('/') {
        return is_among(&CURRENCIES) || is_known(&format!("{before}/{unit}"));
    }
    start.trim_start_matches(['x', '×']).parse::<f64>().is_ok()
        || is_among(&FIRST_HALVES)
        || (before.len() == 1 && is_known(&format!("{before}{unit}")))
}

fn suffix(name: &str) -> Option<&'static str> {
    let (start, word) = name.rsplit_once(['_', '-'])?;
    // In `price_per_kwh` and `pm10_ug_m3`, the word is a denominator.
    let before = start.rsplit(['_', '-', '.']).next()?;
    let is_rate = ["per", "price", "cost", "eur", "usd", "ct", "g", "mg", "ug", "kg"]
        .iter()
        .any(|one| one.eq_ignore_ascii_case(before));
    let unit = SUFFIXES.into_iter().find(|unit| unit.eq_ignore_ascii_case(word))?;
    (!is_rate && !is_modified(start, unit)).then_some(unit)
}

/// Reads the last letter of `tempf`, `temp2f`, `Temperature_C` and `temperature.tF`.
fn temperature_suffix(name: &str) -> Option<&'static str> {
    let unit = if name.ends_with(['c', 'C']) { "°C" } else { "°F" };
    let stem = name.strip_suffix(['c', 'C', 'f', 'F'])?.to_ascii_lowercase();
    let stem = stem.trim_end_matches(['_', ' ', '-']).trim_end_matches(char::is_numeric);
    let words = ["temp", "tempin", "temperature", "dewpt", "dewpoint", "windchill"];
    let is_short = matches!(name.rsplit('.').next(), Some("tC" | "tF"));
    (is_short || words.iter().any(|word| stem.ends_with(word))).then_some(unit)
}
