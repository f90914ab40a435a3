//! Labels of a series: the origin of its readings, and one label per tag.
//!
//! Invariant: any account chooses its tags, so no tag replaces a label such as `issuer`.

use std::collections::BTreeMap;

use prometheus_remote_write::{LABEL_NAME, Label};

/// Labels that the connector sets.
const OWN: [&str; 6] = [LABEL_NAME, "field", "issuer", "name", "stream", "unit"];

/// Returns valid and distinct labels, sorted by name. `own` has the values of [`OWN`].
pub(super) fn of_series<'a>(
    own: [&'a str; 6],
    tags: impl Iterator<Item = (&'a str, &'a str)>,
) -> Vec<Label> {
    let mut labels = BTreeMap::from_iter(OWN.map(str::to_owned).into_iter().zip(own));
    for (tag, value) in tags {
        let mut name = label_name(tag);
        while labels.contains_key(&name) {
            name.push('_');
        }
        labels.insert(name, value);
    }
    let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
    labels.map(|(name, value)| Label { name, value: value.to_owned() }).collect()
}

/// A name has ASCII letters, digits and `_`. No name begins with a digit or the reserved `__`.
fn label_name(tag: &str) -> String {
    let mut name = String::new();
    for character in tag.chars() {
        match character {
            _ if character.is_ascii_alphanumeric() => name.push(character),
            _ if character.is_ascii() => name.push('_'),
            _ => name.push_str(&format!("_{:x}_", u32::from(character))),
        }
    }
    let is_free = name.starts_with(char::is_alphabetic) && !OWN.contains(&name.as_str());
    if is_free { name } else { format!("tag_{name}") }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::btree_map, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn each_tag_has_a_valid_label_of_its_own(
            tags in btree_map("issuer|field|unit|tag_unit|__name__|[a1_.ö]{1,3}", "[xy]", 0..12),
        ) {
            let pairs = tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let labels = of_series(["metric", "", "account", "t", "hall", ""], pairs);
            assert_eq!(labels.len(), 4 + tags.len());
            assert!(labels.is_sorted_by(|one, next| one.name < next.name));
            for Label { name, value } in labels {
                let is_tag = tags.values().any(|tag| *tag == value);
                assert_eq!(is_tag, !OWN.contains(&name.as_str()), "{name}");
                assert!(!is_tag || name.starts_with(char::is_alphabetic), "{name}");
                assert!(name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
            }
        }
    }
}
