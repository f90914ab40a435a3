//! Text of entries: their details for people, and their rows in a CSV file.

use std::collections::BTreeSet;

use serde_json::Value;
use weft_api::content::table::CellStyle;
use weft_text::format::date;

use super::{Entry, ListedEntry};

pub(crate) const CSV_COLUMNS: [&str; 13] = [
    "time", "by", "kind", "action", "subject", "device", "old", "new", "note", "file", "sha256",
    "proved", "id",
];

/// One line for each value of an entry, such as `enabled: true → false`.
pub fn details(entry: &Entry) -> Vec<String> {
    let sides = [&entry.old, &entry.new].map(Option::as_ref);
    let objects = sides.iter().flatten().filter_map(|side| side.as_object());
    let names = BTreeSet::from_iter(objects.flat_map(|object| object.keys()));
    let is_change = sides.iter().all(Option::is_some);
    let line = |name: &str, [old, new]: [Option<&Value>; 2]| {
        let values = if is_change {
            format!("{} → {}", shown(name, old), shown(name, new))
        } else {
            shown(name, old.or(new))
        };
        if name.is_empty() { values } else { format!("{}: {values}", name.replace('_', " ")) }
    };
    let members = |name: &str| sides.map(|side| side?.get(name));
    let mut lines = Vec::from_iter(names.iter().map(|name| line(name, members(name))));
    if sides.iter().flatten().any(|side| !side.is_object()) {
        lines.push(line("", sides));
    }
    lines.extend(entry.file.iter().map(|file| format!("{}, SHA-256 {}", file.name, file.sha256)));
    lines
}

/// The cells under [`CSV_COLUMNS`]. A spreadsheet takes none of them for a formula.
pub(crate) fn csv_row(listed: &ListedEntry, time: &str) -> [String; 13] {
    let Entry { id, by, kind, action, subject, device, old, new, note, file, .. } = &listed.entry;
    let [old, new] = [old, new].map(|side| side.as_ref().map(Value::to_string));
    let cells = [
        Some(time),
        by.as_deref(),
        Some(kind),
        Some(action),
        Some(subject),
        device.as_deref(),
        old.as_deref(),
        new.as_deref(),
        note.as_deref(),
        file.as_ref().map(|file| file.name.as_str()),
        file.as_ref().map(|file| file.sha256.as_str()),
        Some(if listed.proved { "true" } else { "false" }),
        Some(id),
    ];
    cells.map(|cell| CellStyle::Guarded.text(cell.unwrap_or_default()))
}

fn shown(name: &str, value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "none".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(Value::Number(number))
            if let (
                "since" | "until" | "start" | "end" | "paused_until" | "backup_time",
                Some(ms),
            ) = (name, number.as_u64()) =>
        {
            date(ms)
        }
        Some(Value::Array(items)) if !items.is_empty() => {
            Vec::from_iter(items.iter().map(|item| shown("", Some(item)))).join(", ")
        }
        Some(other) => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_shows_both_values_and_an_addition_one() {
        let new = Some(json!({ "enabled": false, "shown_name": "Hall", "streams": ["a", "b"] }));
        let added = Entry { new, ..Entry::default() };
        assert_eq!(details(&added), ["enabled: false", "shown name: Hall", "streams: a, b"]);
        let changed = Entry { old: Some(json!({ "enabled": true })), ..added };
        assert_eq!(details(&changed)[..2], ["enabled: true → false", "shown name: none → Hall"]);
        let zone = Entry { old: Some(json!("UTC")), new: Some(json!("CET")), ..Entry::default() };
        assert_eq!(details(&zone), ["UTC → CET"]);
    }

    #[test]
    fn a_note_is_no_formula() {
        let entry = Entry { note: Some("=1+1".to_owned()), ..Entry::default() };
        let row = csv_row(&ListedEntry { entry, proved: true }, "");
        assert!(row[8].ends_with("=1+1") && !row[8].starts_with('='));
    }
}
