//! Template of an agreement: the names and limits that a known module gives to its numbers.

use serde::Serialize;
use weft_core::{
    agreement::{Agreement, RESULT_NOT_ACCEPTED, Status},
    machine::Archive,
};
use weft_templates::{Outcome, Template};

use super::proposed_spec;

/// Template of a module that ships with Weft, in this or an earlier release.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct TemplateView {
    /// Name, as in `weft agree new`.
    name: &'static str,
    /// Roles of the first parties, in their order.
    roles: Vec<&'static str>,
    /// The result in words; null before the end, and for a result of the ledger.
    result: Option<String>,
    /// Lowest reading that breaks no limit; null without one, or if the terms are pruned.
    min: Option<f64>,
    /// Highest such reading.
    max: Option<f64>,
}

impl TemplateView {
    pub(super) fn of(agreement: &Agreement, archive: Archive<'_>) -> Option<Self> {
        let template = Template::from_module(agreement.spec.module.as_bytes())?;
        let (result, (min, max)) = match agreement.status {
            Status::Ended { result, .. } => {
                // The ledger drops the terms at the end.
                let limits =
                    proposed_spec(archive, &agreement.id).map(|spec| template.limits(&spec.terms));
                (result_text(template, result), limits.unwrap_or_default())
            }
            Status::Proposed | Status::Active => (None, template.limits(&agreement.spec.terms)),
        };
        let [min, max] = [min, max].map(|limit| Some(limit? as f64 / 1000.0));
        Some(Self { name: template.name, roles: template.roles.to_vec(), result, min, max })
    }
}

fn result_text(template: &Template, code: u16) -> Option<String> {
    match (template.name, code) {
        (_, RESULT_NOT_ACCEPTED..) => None,
        ("ballot", 0) => Some("tie".to_owned()),
        ("ballot", option) => Some(format!("option {option} wins")),
        _ => Outcome::from_code(code).map(|outcome| outcome.text().to_owned()),
    }
}
