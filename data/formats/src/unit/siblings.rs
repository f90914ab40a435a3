//! Units beside their numbers: `{"v":21.4,"u":"Cel"}` and `{"temp":70.5,"temp_unit":"F"}`.

use std::collections::BTreeMap;

use super::{
    is_plausible, of_name,
    table::{self, Quantity},
};
use crate::{NamedValue, Rules};

/// Names of the member that has the unit of an object.
const UNIT_NAMES: [&str; 5] = ["u", "unit", "units", "uom", "unit_of_measurement"];

/// Names of the member to which the unit of an object belongs.
const VALUE_NAMES: [&str; 8] =
    ["v", "val", "value", "state", "reading", "usage", "consumption", "quantity"];

/// Names of numbers that are not measurements.
const LABEL_NAMES: [&str; 6] = ["t", "ts", "time", "timestamp", "id", "seq"];

/// Sets the unit of each number whose name or siblings state a unit.
pub(crate) fn assign(rules: Rules, values: &mut [NamedValue]) {
    let siblings = Siblings::new(rules, values);
    for value in values.iter_mut().filter(|value| value.value.is_some()) {
        let name = &value.name;
        let own = siblings.as_ref().and_then(|it| it.of_member.get(name)).map(String::as_str);
        let unit = own.or_else(|| of_name(name)).or_else(|| siblings.as_ref()?.shared_unit(name));
        value.unit = unit.map(str::to_owned);
    }
}

/// Stated units of a reading. Paths of objects are in lower case.
#[derive(Default)]
struct Siblings {
    of_member: BTreeMap<String, String>,
    of_object: BTreeMap<String, String>,
    /// Number of measurements in each object.
    measurements: BTreeMap<String, usize>,
}

impl Siblings {
    /// `None` if no value states a unit.
    fn new(rules: Rules, values: &[NamedValue]) -> Option<Self> {
        let mut found = Self::default();
        for value in values.iter().filter(|value| value.value.is_none()) {
            let Some(unit) = value.text.as_ref().filter(|text| is_plausible(text)) else {
                continue;
            };
            let path = value.name.to_ascii_lowercase();
            let (object, member) = split(&path);
            if rules >= Rules::V3 && member == "unit" && is_machine(unit) {
                continue;
            }
            if UNIT_NAMES.contains(&member) {
                found.of_object.insert(object.to_owned(), unit.clone());
            } else if let Some(owner) =
                path.strip_suffix("unit").and_then(|it| value.name.get(..it.len()))
            {
                found
                    .of_member
                    .insert(owner.trim_end_matches(['_', '-', ' ']).to_owned(), unit.clone());
            }
        }
        if found.of_member.is_empty() && found.of_object.is_empty() {
            return None;
        }
        // A null counts, so that the unit of a failed measurement does not pass to another number.
        for value in values.iter().filter(|value| value.value.is_some() || value.text.is_none()) {
            let path = value.name.to_ascii_lowercase();
            let (object, member) = split(&path);
            *found.measurements.entry(object.to_owned()).or_default() +=
                usize::from(!LABEL_NAMES.contains(&member));
        }
        Some(found)
    }

    fn shared_unit(&self, name: &str) -> Option<&str> {
        let path = name.to_ascii_lowercase();
        let (object, member) = split(&path);
        let is_temperature = member.starts_with("temp") || member.ends_with("temperature");
        let is_only = self.measurements.get(object) == Some(&1) && !LABEL_NAMES.contains(&member);
        let belongs = |unit: &&String| {
            VALUE_NAMES.contains(&member)
                || table::find(unit).is_some_and(|known| {
                    // A single letter can name a flat or a machine.
                    is_only && unit.len() > 1
                        || is_temperature && known.quantity == Quantity::Temperature
                })
        };
        let unit = self.of_object.get(object).filter(belongs);
        // Tasmota states one `TempUnit` for all sensors of a message.
        unit.or_else(|| {
            ["Temp", "temp"]
                .iter()
                .find_map(|it| self.of_member.get(*it))
                .filter(|_| is_temperature)
        })
        .map(String::as_str)
    }
}

/// Whether a member `unit` names a service or a machine, as `nginx.service` and `pump-3` do. Other
/// unknown texts, such as `pieces` and `cm3`, are units.
fn is_machine(text: &str) -> bool {
    let is_word = |part: &str| part.bytes().filter(u8::is_ascii_alphabetic).count() >= 3;
    let has_suffix = text.rsplit_once('.').is_some_and(|(_, suffix)| is_word(suffix));
    let is_numbered = is_word(text) && text.ends_with(|last: char| last.is_ascii_digit());
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@:".contains(&byte));
    is_name && (has_suffix || is_numbered) && table::find(text).is_none()
}

fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('.').unwrap_or(("", path))
}
