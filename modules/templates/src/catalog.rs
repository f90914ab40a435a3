//! Catalog of the templates, with their compiled modules.

use std::sync::LazyLock;

use weft_module::{OUTPUT_BYTES_MAX, Reading, Record, TraceRules};

use crate::{
    ballot, cold_chain, haul, metered,
    proposal::{InvalidTerms, Needs, Proposal},
    rental_deposit, shock,
    tree::{module_id, parse_digest},
};

/// A function from the input of a module to the length of its output.
type Entry = fn(&[u8], &mut [u8; OUTPUT_BYTES_MAX]) -> usize;

/// A template.
#[derive(Clone, Copy, Debug)]
pub struct Template {
    /// Name in commands.
    pub name: &'static str,
    /// Purpose, in one line.
    pub summary: &'static str,
    /// Roles of the parties, in the order of the proposal. The first party proposes.
    pub roles: &'static [&'static str],
    /// The compiled module, as published.
    pub code: &'static [u8],
    /// Checks encoded terms for a start at the given time in ms, and returns their needs.
    pub needs: fn(&[u8], u64) -> Result<Needs, InvalidTerms>,
    /// The export `step`, compiled for this machine.
    pub step: Entry,
    /// The export `describe`, compiled for this machine.
    pub describe: Entry,
}

/// Rules by which a template counts the readings of one source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceRules {
    /// Unit, gaps and delays.
    pub trace: TraceRules,
    /// Latest time of a reading, in ms.
    pub until: u64,
    /// Whether readings count from the statement `loaded` on.
    pub starts_at_loading: bool,
}

macro_rules! template {
    ($module:ident, $($rest:tt)*) => {
        template!($module::{Terms, rule, describe}, $($rest)*)
    };
    (extended $module:ident, $($rest:tt)*) => {
        template!($module::{ExtendedTerms, extended_rule, describe_extended}, $($rest)*)
    };
    (
        $module:ident::{$terms:ident, $rule:ident, $describe:ident},
        $name:literal, $roles:expr, $summary:literal
    ) => {
        Template {
            name: $name,
            summary: $summary,
            roles: &$roles,
            code: include_bytes!(concat!("../compiled/", $name, ".wasm")),
            needs: |bytes, start| {
                let terms = $module::$terms::from_bytes(bytes).ok_or(WRONG_LENGTH)?;
                terms.check(start).map(|()| terms.needs())
            },
            step: |input, output| weft_module::step($module::$rule, input, output),
            describe: |input, output| {
                weft_module::describe($module::$rule, $module::$describe, input, output)
            },
        }
    };
}

const WRONG_LENGTH: InvalidTerms = InvalidTerms("the terms must have the length of this template");

const TRADERS: [&str; 2] = ["buyer", "seller"];

/// Ids of the modules of earlier releases. Their terms, roles and codes are still valid.
const SUPERSEDED: [(&str, &str); 6] = [
    ("cold-chain", "1c051781a35274e60fece4e86fd3080996ec06050648857e3d4af34dd157165b"),
    ("shock", "515431b7e790bb914887670cf764feef8c094dd29c244ef0ebd45ee5718de510"),
    ("metered", "aff7edea82c7eb617aa8907e34c0deb7b7581b5af62f7fca0e060aa46e521465"),
    ("haul", "3b25306e248f211190d8ff769f386428819626b064b11c7954b57def4f3c6e44"),
    ("rental-deposit", "3f9967b85edf972a7fb6d81150b0cbc4f7df8b1ea54f24aa77f411cbbc4f4791"),
    ("ballot", "634d38f815ae038474b6e64db5a1f2b7fab8570865098618f3f219a4a0f17e50"),
];

/// All templates.
pub static TEMPLATES: [Template; 6] = [
    template!(extended cold_chain, "cold-chain", TRADERS, "pays if the goods stayed cold"),
    template!(extended shock, "shock", TRADERS, "reduces the price for each shock"),
    template!(metered, "metered", ["customer", "supplier"], "bills by torque or by a meter"),
    template!(haul, "haul", ["customer", "hauler"], "pays loads whose two quantities match"),
    template!(rental_deposit, "rental-deposit", ["landlord", "tenant"], "pays rent for access"),
    template!(ballot, "ballot", ["organiser"], "counts one public vote per voter"),
];

impl Template {
    /// The template with this name.
    pub fn from_name(name: &str) -> Option<&'static Self> {
        TEMPLATES.iter().find(|template| template.name == name)
    }

    /// The template of the module with this id, also for the module of an earlier release.
    pub fn from_module(id: &[u8; 32]) -> Option<&'static Self> {
        static IDS: LazyLock<[[u8; 32]; 6]> =
            LazyLock::new(|| TEMPLATES.map(|template| module_id(template.code)));
        let current = TEMPLATES.iter().zip(&*IDS).find(|(_, known)| *known == id);
        current.map(|(template, _)| template).or_else(|| {
            let mut earlier = SUPERSEDED.iter();
            Self::from_name(earlier.find(|(_, hex)| parse_digest(hex.as_bytes()) == Some(*id))?.0)
        })
    }

    /// The lowest and the highest reading that breaks no limit of `terms`, in thousandths.
    pub fn limits(&self, terms: &[u8]) -> (Option<i64>, Option<i64>) {
        let limits = match self.name {
            "cold-chain" => Record::from_bytes(terms).as_ref().and_then(cold_chain::normal_range),
            "shock" => shock::ExtendedTerms::from_bytes(terms)
                .map(|terms| (terms.base.limit.checked_neg(), Some(terms.base.limit))),
            _ => None,
        };
        limits.unwrap_or_default()
    }

    /// The rules of `terms` for the source with this index; `None` if the template has no sources.
    pub fn source_rules(&self, terms: &[u8], source: usize) -> Option<SourceRules> {
        let (trace, deadlines, starts_at_loading) = match self.name {
            "cold-chain" => {
                let cold_chain::ExtendedTerms { base, options } = Record::from_bytes(terms)?;
                (base.shipment.rules, base.shipment.deadlines, options.starts_at_loading)
            }
            "shock" => {
                let shock::ExtendedTerms { base, options } = Record::from_bytes(terms)?;
                (base.shipment.rules, base.shipment.deadlines, options.starts_at_loading)
            }
            "metered" => {
                let terms = metered::Terms::from_bytes(terms)?;
                (if source == 0 { terms.rules } else { terms.hour_rules() }, terms.deadlines, false)
            }
            "haul" => haul::Terms::from_bytes(terms).map(|it| (it.rules, it.deadlines, false))?,
            _ => return None,
        };
        Some(SourceRules { trace, until: deadlines.until, starts_at_loading })
    }
}

impl SourceRules {
    /// The number that the module reads in this content, in thousandths.
    pub fn number(&self, content_type: u16, bytes: &[u8]) -> Option<i64> {
        Reading { time: 0, content_type, bytes }.thousandths_in(self.trace.unit())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cold_chain::{Profile, Terms};

    #[test]
    fn current_and_earlier_modules_have_their_template_and_limits() {
        for (template, (_, earlier)) in TEMPLATES.iter().zip(SUPERSEDED) {
            for id in [module_id(template.code), parse_digest(earlier.as_bytes()).unwrap()] {
                assert_eq!(Template::from_module(&id).unwrap().name, template.name);
            }
        }
        assert!(Template::from_module(&[0; 32]).is_none());
        let frozen = Terms::new(Profile::Frozen, 1, 1).to_bytes();
        assert_eq!(TEMPLATES[0].limits(&frozen), (None, Some(-18_000)));
    }
}
