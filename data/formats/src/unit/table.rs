//! Known units: their spellings, and their sizes relative to other units of the same quantity.
//!
//! The spellings decide which names state a unit, so a change needs a new version of the rules.

use std::{collections::BTreeMap, sync::LazyLock};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantity {
    Temperature,
    Energy,
    Power,
    Voltage,
    Current,
    Pressure,
    Volume,
    Flow,
    Length,
    Speed,
    Mass,
    Duration,
    Frequency,
    Ratio,
    Density,
    Illuminance,
    Irradiance,
    /// Units without a conversion.
    Other,
}

pub(super) struct Unit {
    pub(super) quantity: Quantity,
    pub(super) size: f64,
    /// The number in this unit at the common zero of the quantity.
    pub(super) zero: f64,
    pub(super) spellings: &'static str,
}

/// Finds a unit. Spaces have no meaning. Neither has case, except in single letters and in the
/// prefixes milli and mega.
pub(super) fn find(spelling: &str) -> Option<&'static Unit> {
    static BY_KEY: LazyLock<BTreeMap<String, &Unit>> = LazyLock::new(|| {
        let keys = |unit: &'static Unit| unit.spellings.split(' ').map(move |one| (key(one), unit));
        UNITS.iter().flat_map(keys).collect()
    });
    BY_KEY.get(&key(spelling)).copied()
}

/// As [`find`], and also finds the units that only a conversion knows.
pub(super) fn find_convertible(spelling: &str) -> Option<&'static Unit> {
    let is_named = |unit: &&Unit| unit.spellings.split(' ').any(|one| key(one) == key(spelling));
    find(spelling).or_else(|| STATED_UNITS.iter().find(is_named))
}

fn key(spelling: &str) -> String {
    let spelling = spelling.replace(' ', "");
    let lower = spelling.to_ascii_lowercase();
    let has_case = lower.len() == 1
        || ["mw", "mwh", "mj", "mv", "ma", "ml", "ms", "mhz", "of", "oc"].contains(&lower.as_str());
    if has_case { spelling } else { lower }
}

const fn unit(quantity: Quantity, size: f64, spellings: &'static str) -> Unit {
    Unit { quantity, size, zero: 0.0, spellings }
}

/// Units that no name states, so that they are no part of the decoding rules. A barrel is that of
/// petroleum, with 42 US gallons.
const STATED_UNITS: &[Unit] = &[
    unit(Quantity::Volume, 158.987_294_928, "bbl barrel barrels"),
    unit(Quantity::Volume, 3.785_411_784, "gal_us USgal galUS"),
    unit(Quantity::Volume, 4.546_09, "gal_imp gal_uk impgal UKgal galUK"),
    unit(Quantity::Volume, 764.554_857_984, "yd3"),
    unit(Quantity::Mass, 1e3, "t tonne tonnes"),
    unit(Quantity::Mass, 907.184_74, "ton_us"),
];

const UNITS: &[Unit] = &[
    unit(Quantity::Temperature, 1.0, "Cel °C ºC ℃ C degC deg_C degreesC celsius oC *C"),
    Unit {
        zero: 32.0,
        ..unit(Quantity::Temperature, 5.0 / 9.0, "°F ºF ℉ F degF deg_F degreesF fahrenheit oF *F")
    },
    Unit { zero: 273.15, ..unit(Quantity::Temperature, 1.0, "K °K kelvin") },
    unit(Quantity::Energy, 1.0, "J Ws"),
    unit(Quantity::Energy, 1e3, "kJ"),
    unit(Quantity::Energy, 1e6, "MJ"),
    unit(Quantity::Energy, 1e9, "GJ"),
    unit(Quantity::Energy, 60.0, "Wmin"),
    unit(Quantity::Energy, 3.6, "mWh"),
    unit(Quantity::Energy, 3.6e3, "Wh"),
    unit(Quantity::Energy, 3.6e6, "kWh"),
    unit(Quantity::Energy, 3.6e9, "MWh"),
    unit(Quantity::Power, 1e-3, "mW"),
    unit(Quantity::Power, 1.0, "W watt watts"),
    unit(Quantity::Power, 1e3, "kW"),
    unit(Quantity::Power, 1e6, "MW"),
    unit(Quantity::Voltage, 1e-3, "mV"),
    unit(Quantity::Voltage, 1.0, "V volt volts"),
    unit(Quantity::Voltage, 1e3, "kV"),
    unit(Quantity::Current, 1e-3, "mA"),
    unit(Quantity::Current, 1.0, "A amps"),
    unit(Quantity::Pressure, 1.0, "Pa"),
    unit(Quantity::Pressure, 100.0, "hPa mbar"),
    unit(Quantity::Pressure, 1e3, "kPa"),
    unit(Quantity::Pressure, 1e5, "bar"),
    unit(Quantity::Pressure, 6_894.757_293_168, "psi"),
    unit(Quantity::Pressure, 3_386.389, "inHg"),
    unit(Quantity::Pressure, 133.322_387_415, "mmHg"),
    unit(Quantity::Volume, 1e-3, "ml mL"),
    unit(Quantity::Volume, 1.0, "l L liter litre liters litres"),
    unit(Quantity::Volume, 1e3, "m3 m³ m^3"),
    unit(Quantity::Volume, 28.316_846_592, "ft3 ft³"),
    unit(Quantity::Flow, 1.0, "l/h"),
    unit(Quantity::Flow, 60.0, "l/min"),
    unit(Quantity::Flow, 3.6e3, "l/s"),
    unit(Quantity::Flow, 1e3, "m3/h m³/h"),
    unit(Quantity::Flow, 3.6e6, "m3/s m³/s"),
    unit(Quantity::Length, 1e-3, "mm"),
    unit(Quantity::Length, 1e-2, "cm"),
    unit(Quantity::Length, 1.0, "m"),
    unit(Quantity::Length, 1e3, "km"),
    unit(Quantity::Length, 0.0254, "inch"),
    unit(Quantity::Length, 0.3048, "ft"),
    unit(Quantity::Length, 1_609.344, "mi"),
    unit(Quantity::Speed, 3.6, "m/s"),
    unit(Quantity::Speed, 1.0, "km/h kmh kph"),
    unit(Quantity::Speed, 1.609_344, "mph"),
    unit(Quantity::Speed, 1.852, "knots"),
    unit(Quantity::Mass, 1e-3, "g"),
    unit(Quantity::Mass, 1.0, "kg"),
    unit(Quantity::Mass, 0.453_592_37, "lb lbs"),
    unit(Quantity::Duration, 1e-3, "ms"),
    unit(Quantity::Duration, 1.0, "s sec seconds"),
    unit(Quantity::Duration, 60.0, "min minutes"),
    unit(Quantity::Duration, 3.6e3, "h hours"),
    unit(Quantity::Frequency, 1.0, "Hz"),
    unit(Quantity::Frequency, 1e3, "kHz"),
    unit(Quantity::Frequency, 1e6, "MHz"),
    unit(Quantity::Ratio, 1e4, "% %RH RH% %rF %EL /100 percent pct"),
    unit(Quantity::Ratio, 1.0, "ppm"),
    unit(Quantity::Ratio, 1e-3, "ppb"),
    unit(Quantity::Density, 1.0, "ug/m3 µg/m³ μg/m³ µg/m3"),
    unit(Quantity::Density, 1e3, "mg/m3 mg/m³"),
    unit(Quantity::Density, 1e6, "mg/l"),
    unit(Quantity::Illuminance, 1.0, "lx lux"),
    unit(Quantity::Irradiance, 1.0, "W/m2 W/m² W/m^2"),
    unit(Quantity::Other, 1.0, "VA kVA var kvar varh kvarh Ah mAh dB dBA dBm rpm ° deg pH"),
    unit(Quantity::Other, 1.0, "gal gpm therms ccf mm/h in/h Ohm Ω µS/cm uS/cm mS/cm NTU"),
];
