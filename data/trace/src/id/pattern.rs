//! Patterns of the `MATCH_` filters. A pattern matches each spelling of an identifier.

use super::{Id, IdError, gs1};

#[derive(Clone, Debug)]
pub(crate) enum Pattern {
    Exact(Id),
    /// All identifiers whose normal form begins with this text.
    Prefix(String),
    /// All GS1 keys of one kind that have `digits` after their `leading` digits.
    Company {
        ai: &'static str,
        leading: usize,
        digits: String,
    },
}

impl Pattern {
    /// Parses an identifier, an EPC pattern, or an identifier that ends with `*`.
    pub(crate) fn parse(text: &str) -> Result<Self, IdError> {
        let id = Id::parse(text)?;
        let epc = id.key.strip_prefix(gs1::PATTERN).and_then(|rest| rest.split_once(':'));
        let Some((scheme, fields)) = epc else {
            let is_prefix = id.is_product() || text.ends_with('*');
            let start = id.key.trim_end_matches('*').trim_end_matches("%2A").to_owned();
            return Ok(if is_prefix { Self::Prefix(start) } else { Self::Exact(id) });
        };
        let Some((fixed, _)) = fields.split_once('*') else {
            return Id::parse(&format!("urn:epc:id:{scheme}:{fields}")).map(Self::Exact);
        };
        Ok(match gs1::KEYS.iter().find(|key| key.scheme == scheme) {
            Some(&gs1::Key { ai, leading, .. }) => {
                Self::Company { ai, leading, digits: fixed.replace('.', "") }
            }
            None => Self::Prefix(format!("urn:epc:id:{scheme}:{fixed}")),
        })
    }

    pub(crate) fn matches(&self, id: &Id) -> bool {
        match self {
            Self::Exact(exact) => exact == id,
            Self::Prefix(start) => id.key.starts_with(start),
            Self::Company { ai, leading, digits } => {
                let value = id.element(ai).and_then(|value| value.get(*leading..));
                value.is_some_and(|value| value.starts_with(digits))
            }
        }
    }
}
