//! Address book: local names for addresses, in `labels.toml` beside the default key.
//!
//! Invariant: a label never looks like an address, so no label can redirect a payment to a written
//! address. JSON output contains no labels.

use std::{
    collections::BTreeMap,
    sync::{LazyLock, OnceLock},
};

use weft_core::address::NetworkKind;

use crate::{Error, files::SettingsFile};

const FILE: SettingsFile = SettingsFile {
    name: "labels",
    remedy: "correct or remove the file; each line is NAME = \"ADDRESS\"",
};

/// Maximum length of a label. Addresses are longer.
const NAME_BYTES_MAX: usize = 32;

/// The value of `--issuer` that selects all issuers.
const RESERVED: &str = "all";

/// The next step after an address of the other form.
pub const OTHER_FORM: &str = "ask the owner for the output of `weft address --node URL` with a \
    node of this network; weft1 belongs to public networks, and tweft1 to test networks";

static SOURCE: OnceLock<fn() -> Labels> = OnceLock::new();

/// Addresses by label.
pub type Labels = BTreeMap<String, String>;

/// Replaces a label by its address. Other text stays unchanged, and the caller validates it.
pub fn resolve(text: &str) -> Result<String, Error> {
    let mut labels = if parse_name(text).is_ok() { load()? } else { Labels::new() };
    if labels.is_empty() {
        return Ok(text.to_owned());
    }
    labels.remove(text).ok_or_else(|| {
        Error::usage(format!("{text:?} is neither an address nor a label"))
            .next("list the labels with `weft label list`, and a site's members with `weft invite`")
    })
}

/// Whether `text` begins like an address of any network.
fn is_like_address(text: &str) -> bool {
    let begins =
        |kind: NetworkKind| text.to_lowercase().starts_with(&format!("{}1", kind.prefix()));
    begins(NetworkKind::Test) || begins(NetworkKind::Public)
}

/// The address that `text` is, or that it stands for as a label. The caller validates the address.
pub fn find(text: &str) -> Result<Option<String>, Error> {
    if is_like_address(text) && text.len() > NAME_BYTES_MAX && !text.contains('/') {
        return Ok(Some(text.to_owned()));
    }
    Ok(if parse_name(text).is_ok() { load()?.remove(text) } else { None })
}

/// An address for people: `ann (tweft1..)` if the address has a label.
pub fn labelled(address: &str) -> String {
    // A damaged address book must not hide the result of a command.
    static LABELS: LazyLock<Labels> = LazyLock::new(|| load().unwrap_or_default());
    let found = LABELS.iter().find(|(_, known)| *known == address);
    found.map_or_else(|| address.to_owned(), |(name, _)| format!("{name} ({address})"))
}

/// Validates the name of a label.
pub fn parse_name(text: &str) -> Result<String, String> {
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if !is_plain || text.len() > NAME_BYTES_MAX {
        return Err(format!(
            "expected at most {NAME_BYTES_MAX} characters: a letter, then letters, digits or ._-"
        ));
    }
    if text == RESERVED || is_like_address(text) {
        return Err(format!("{RESERVED:?} and names that begin like an address are reserved"));
    }
    Ok(text.to_owned())
}

/// Reads the address book. A user without a home folder has no labels.
pub fn load() -> Result<Labels, Error> {
    static ADDED: LazyLock<Labels> =
        LazyLock::new(|| SOURCE.get().map_or(Labels::new(), |it| it()));
    let mut labels = stored()?;
    if SOURCE.get().is_some() {
        // The owner of a site expects its partner, whatever an old label of that name says.
        labels.extend(ADDED.clone());
    }
    Ok(labels)
}

/// Reads the address book without the labels of [`add_source`].
pub fn stored() -> Result<Labels, Error> {
    FILE.load()
}

/// Adds the labels of `source`, which is called at most once: the partners of a site.
pub fn add_source(source: fn() -> Labels) {
    SOURCE.get_or_init(|| source);
}

/// Applies `change` to the address book atomically. Concurrent changes wait for each other.
pub fn update<T, E: From<Error>>(change: impl FnOnce(&mut Labels) -> Result<T, E>) -> Result<T, E> {
    FILE.update(change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_be_mistaken_for_addresses_or_options() {
        for name in ["ann", "Plant-5.gateway_2", "weft", &"a".repeat(NAME_BYTES_MAX)] {
            assert_eq!(parse_name(name).as_deref(), Ok(name));
        }
        let long = "a".repeat(NAME_BYTES_MAX + 1);
        for name in ["", "all", "5000", "-x", "a b", "tweft1ann", "WEFT1Q", "\u{430}nn", &long] {
            assert!(parse_name(name).is_err(), "{name:?}");
        }
    }
}
