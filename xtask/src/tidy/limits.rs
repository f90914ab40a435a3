//! The language limits of each package, read from `style.toml`.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::Repo;

pub(super) const FILE: &str = "xtask/src/tidy/style.toml";

/// Words to avoid with their replacements, and the old places that each package may keep.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Style {
    /// First words of a doc line that hide its subject.
    pub(super) openings: Vec<String>,
    /// Phrases that no text may contain.
    pub(super) phrases: BTreeMap<String, String>,
    /// Words that must not be the whole name of an item.
    pub(super) names: BTreeMap<String, String>,
    /// Words that must not be a part of a name either.
    pub(super) name_parts: BTreeMap<String, String>,
    pub(super) packages: BTreeMap<String, Limits>,
}

/// Old places that a package may keep. Each value may only shrink.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) openings: usize,
    pub(super) phrases: usize,
    pub(super) names: Vec<String>,
}

static NONE: Limits = Limits { openings: 0, phrases: 0, names: Vec::new() };

impl Style {
    /// Reads the file; an empty style where the repository has none.
    pub(super) fn of(repo: &Repo) -> Result<Self, String> {
        repo.texts.get(FILE).map_or_else(|| Ok(Self::default()), |text| Self::parse(text))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let file: Table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
        let mut packages = BTreeMap::new();
        for (name, limits) in &table(&file, "packages")? {
            let limits = limits.as_table().ok_or_else(|| format!("{name} is not a table"))?;
            let limits = Limits {
                openings: count(limits, "openings")?,
                phrases: count(limits, "phrases")?,
                names: list(limits, "names")?,
            };
            packages.insert(name.clone(), limits);
        }
        Ok(Self {
            openings: list(&file, "openings")?,
            phrases: replacements(&file, "phrases")?,
            names: replacements(&file, "names")?,
            name_parts: replacements(&file, "name_parts")?,
            packages,
        })
    }

    pub(super) fn limits(&self, package: &str) -> &Limits {
        self.packages.get(package).unwrap_or(&NONE)
    }

    /// The text of the file with these limits; everything before them stays as in `old`.
    pub(super) fn text(&self, old: &str) -> String {
        let end = old.find("\n[packages.").unwrap_or(old.len());
        let mut text = format!("{}\n", old.get(..end).unwrap_or_default().trim_end());
        for (package, Limits { openings, phrases, names }) in &self.packages {
            let counts = [("openings", openings), ("phrases", phrases)];
            let mut lines: Vec<String> = counts
                .iter()
                .filter(|(_, count)| **count > 0)
                .map(|(key, count)| format!("{key} = {count}\n"))
                .collect();
            if !names.is_empty() {
                let names: String = names.iter().map(|name| format!("    \"{name}\",\n")).collect();
                lines.push(format!("names = [\n{names}]\n"));
            }
            if !lines.is_empty() {
                text.push_str(&format!("\n[packages.{package}]\n{}", lines.concat()));
            }
        }
        text
    }
}

fn table(file: &Table, key: &str) -> Result<Table, String> {
    match file.get(key) {
        None => Ok(Table::new()),
        Some(value) => value.as_table().cloned().ok_or_else(|| format!("{key} is not a table")),
    }
}

fn replacements(file: &Table, key: &str) -> Result<BTreeMap<String, String>, String> {
    let text = |(word, term): (String, Value)| {
        let term = term.as_str().ok_or_else(|| format!("{word} is not a text"))?.to_owned();
        Ok((word, term))
    };
    table(file, key)?.into_iter().map(text).collect()
}

fn count(table: &Table, key: &str) -> Result<usize, String> {
    let number = table.get(key).map_or(Some(0), Value::as_integer);
    number.and_then(|n| usize::try_from(n).ok()).ok_or_else(|| format!("{key} is not a count"))
}

fn list(table: &Table, key: &str) -> Result<Vec<String>, String> {
    let Some(values) = table.get(key) else {
        return Ok(Vec::new());
    };
    let texts = values.as_array().map(|all| all.iter().map(|one| one.as_str().map(str::to_owned)));
    texts.and_then(Iterator::collect).ok_or_else(|| format!("{key} is not a list of texts"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_without_a_section_has_no_exceptions() -> Result<(), String> {
        let text = "openings = [\"It\"]\n[phrases]\n\"so to say\" = \"nothing\"\n\
                    [packages.core]\nopenings = 3\nnames = [\"Old\"]\n";
        let style = Style::parse(text)?;
        let core = Limits { openings: 3, phrases: 0, names: vec!["Old".to_owned()] };
        assert_eq!(style.limits("core"), &core);
        assert_eq!(style.limits("new"), &Limits::default());
        assert_eq!(style.phrases.get("so to say").map(String::as_str), Some("nothing"));
        assert_eq!(Style::parse(&style.text(text))?, style, "what is written is read");
        Ok(())
    }

    #[test]
    fn wrong_values_are_named() {
        let wrong =
            ["openings = 1", "phrases = 1", "[packages.core]\nopenings = -1", "[names]\na = 1"];
        for text in wrong {
            assert!(Style::parse(text).is_err(), "{text}");
        }
    }
}
