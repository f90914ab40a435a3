//! Re-exports in the JSON of rustdoc: copies the items of other packages into a library.
//!
//! A type that moved to another package is then compared with its released form.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// Distance between the ids of two packages in one description.
const ID_SPACE: u64 = 10_000_000;

/// Members whose numbers are ids of items.
const ID_MEMBERS: [&str; 7] =
    ["fields", "id", "implementations", "impls", "items", "tuple", "variants"];

/// The ids of the items of a package, by their path and kind.
type Ids = BTreeMap<(String, String), u64>;

/// Lets each public `use` of `library` point to an item of its own, if `load` knows the package.
pub(super) fn inline(library: &mut Value, load: impl Fn(&str) -> Option<Value>) {
    let mut packages = BTreeMap::<String, Ids>::new();
    loop {
        // An added package can have re-exports too.
        let known = packages.len();
        for (item, package, target) in foreign_uses(library) {
            let offset = (packages.len() as u64 + 1) * ID_SPACE;
            let ids = packages.entry(package).or_insert_with_key(|package| {
                load(package).map(|other| add(library, other, offset)).unwrap_or_default()
            });
            let place = library.pointer_mut(&format!("/index/{item}/inner/use/id"));
            if let Some((place, id)) = place.zip(ids.get(&target)) {
                *place = (*id).into();
            }
        }
        if packages.len() == known {
            return;
        }
    }
}

/// Each public `use` of an item of another package: its id, that package, and the item.
fn foreign_uses(library: &Value) -> Vec<(String, String, (String, String))> {
    let foreign = |(id, item): (&String, &Value)| {
        let target = item.pointer("/inner/use/id").filter(|_| item["visibility"] == "public")?;
        let summary = library.pointer(&format!("/paths/{target}"))?;
        let package = summary.pointer("/path/0")?.as_str()?;
        (summary["crate_id"] != 0).then(|| (id.clone(), package.to_owned(), path_and_kind(summary)))
    };
    members(library, "index").filter_map(foreign).collect()
}

/// Adds all items of `other` to `library`, with ids from `offset` on.
fn add(library: &mut Value, mut other: Value, offset: u64) -> Ids {
    shift(&mut other, offset, false);
    let shifted = |id: &str| id.parse().unwrap_or(0) + offset;
    for table in ["index", "paths", "external_crates"] {
        let added = members(&other, table).map(|(id, it)| (shifted(id).to_string(), it.clone()));
        if let Some(Value::Object(entries)) = library.get_mut(table) {
            entries.extend(added);
        }
    }
    let own = members(&other, "paths").filter(|(_, summary)| summary["crate_id"] == 0);
    own.map(|(id, summary)| (path_and_kind(summary), shifted(id))).collect()
}

/// Adds `offset` to each id of an item or of another package.
fn shift(value: &mut Value, offset: u64, is_id: bool) {
    match value {
        Value::Number(id) if is_id => *id = (id.as_u64().unwrap_or(0) + offset).into(),
        Value::Array(all) => all.iter_mut().for_each(|one| shift(one, offset, is_id)),
        Value::Object(all) => {
            for (name, one) in all {
                match (name.as_str(), one) {
                    ("is_crate", one) => *one = false.into(),
                    ("crate_id", one) if *one != 0 => shift(one, offset, true),
                    ("links", Value::Object(links)) => {
                        links.values_mut().for_each(|id| shift(id, offset, true));
                    }
                    (name, one) => shift(one, offset, ID_MEMBERS.contains(&name)),
                }
            }
        }
        _ => {}
    }
}

fn members<'a>(
    library: &'a Value,
    table: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    library[table].as_object().into_iter().flat_map(Map::iter)
}

fn path_and_kind(summary: &Value) -> (String, String) {
    (summary["path"].to_string(), summary["kind"].to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_moved_type_is_found_with_its_fields() {
        let path = |crate_id| json!({ "crate_id": crate_id, "path": ["b", "T"], "kind": "struct" });
        let mut library = json!({
            "index": { "1": { "visibility": "public", "inner": { "use": { "id": 2 } } } },
            "paths": { "2": path(5) },
        });
        let other = json!({
            "index": { "1": { "id": 1, "fields": [2] }, "2": { "id": 2, "name": "field" } },
            "paths": { "1": path(0) },
        });
        inline(&mut library, |name| (name == "b").then(|| other.clone()));
        let item = |id: &Value| &library["index"][id.to_string()];
        let moved = item(&item(&json!(1))["inner"]["use"]["id"]);
        assert_eq!(item(&moved["fields"][0])["name"], "field");
    }
}
