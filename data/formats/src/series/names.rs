//! Names of fields: the short forms that a user can write, and the aliases of a value.

use super::{Field, sender::is_one_of};
use crate::{Decoded, NamedValue};

/// Members that have the value of their record.
const VALUE_MEMBERS: [&str; 4] = ["v", "val", "value", "measurementvalue"];

/// Whether `name` is the field, the field without ` (UNIT)`, or the object whose value the field
/// is. The name of that object can omit its path.
pub(super) fn is_name_of(name: &str, field: &str) -> bool {
    let is_unit = |rest: &str| rest.is_empty() || (rest.starts_with(" (") && rest.ends_with(')'));
    let is_path = |start: &str| start.is_empty() || start.ends_with('.');
    field.strip_prefix(name).is_some_and(is_unit)
        || field.rsplit_once('.').is_some_and(|(object, member)| {
            object.strip_suffix(name).is_some_and(is_path) && is_one_of(member, &VALUE_MEMBERS)
        })
}

/// Finds the field with exactly this name, or else the only field of which `name` is a
/// [short form](super::Selector::matches_field).
pub fn find_field<'a, T>(name: &str, fields: impl IntoIterator<Item = (&'a str, T)>) -> Option<T> {
    let mut found = None;
    let mut count = 0;
    for (field, item) in fields {
        if field == name {
            return Some(item);
        }
        if is_name_of(name, field) {
            found = Some(item);
            count += 1;
        }
    }
    found.filter(|_| count == 1)
}

/// The values of a reading that have a second name, under that name.
pub(crate) struct Aliases<'a>(Vec<Field<'a>>);

impl<'a> Aliases<'a> {
    pub(crate) fn find(&self, name: &str) -> Option<&'a NamedValue> {
        find_field(name, self.0.iter().map(|field| (field.name.as_str(), field.value)))
    }
}

impl Decoded {
    /// The own names of records, and the names such as `km/h.value` that rules 2 gave to fields.
    pub(crate) fn aliases(&self) -> Aliases<'_> {
        let Some((point, fields)) = self.point() else { return Aliases(self.record_fields()) };
        let renamed = fields
            .iter()
            .zip(&point.fields)
            .filter(|(value, sent)| point.measurement.contains('/') && value.name == sent.name);
        let name = |value: &NamedValue| format!("{}.{}", point.measurement, value.name);
        Aliases(renamed.map(|(value, _)| Field { name: name(value), value }).collect())
    }
}
