//! Texts of watched steps. A text needs the module, and the agreement before the step.
//!
//! Invariant: a missing text never stops a watcher. The step then has one line with its number.

use std::collections::{HashMap, hash_map::Entry};

use weft_client::host::{NodeClient, agreements::FinalStep};
use weft_core::{
    agreement::Agreement,
    digest::{BodyId, ModuleId},
};
use weft_sdk::agreements::{
    rules::Rules,
    session::{fetch, fetch_proposal, replay},
    step_text::StepLine,
};

use crate::failure::Failure;

/// Cached agreements and modules. A full cache is emptied.
const AGREEMENTS_MAX: usize = 16_384;
const MODULES_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Narrator {
    /// Each open agreement after its last watched step.
    agreements: HashMap<BodyId, Agreement>,
    modules: HashMap<ModuleId, Rules>,
}

impl Narrator {
    pub(super) async fn lines(&mut self, step: &FinalStep, node: &NodeClient) -> Vec<StepLine> {
        self.describe(step, node).await.unwrap_or_else(|failure| {
            vec![brief(step, &format!(", without details: {}", failure.cause()))]
        })
    }

    /// Whether the lines of `step` need no earlier steps from the node.
    pub(super) fn knows(&self, step: &FinalStep) -> bool {
        step.number == 0 || self.agreements.contains_key(&step.agreement)
    }

    async fn describe(
        &mut self,
        FinalStep { agreement: id, number, ends, step, .. }: &FinalStep,
        node: &NodeClient,
    ) -> Result<Vec<StepLine>, Failure> {
        let mut agreement = match self.agreements.remove(id).or_else(|| Agreement::proposed(step)) {
            Some(known) => known,
            None if node.next_stored_step(id, 0).await? > 0 => {
                let current = fetch(node, id).await?;
                let rules = self.rules(current.spec.module, node).await?;
                return Ok(rules.lines_without_replay(step, &current, *ends));
            }
            None => fetch_proposal(node, id).await?.0,
        };
        replay(node, &mut agreement, *number, &mut |_, _, _| Ok(())).await?;
        let effects = if *number == 0 { Ok(Vec::new()) } else { agreement.apply(step) };
        let effects = effects.map_err(Failure::failed)?;
        let rules = self.rules(agreement.spec.module, node).await?;
        let lines = rules.lines(step, &effects, &agreement);
        if self.agreements.len() >= AGREEMENTS_MAX {
            self.agreements.clear();
        }
        if !agreement.has_ended() {
            self.agreements.insert(*id, agreement);
        }
        Ok(lines)
    }

    async fn rules(&mut self, module: ModuleId, node: &NodeClient) -> Result<&Rules, Failure> {
        if self.modules.len() > MODULES_MAX {
            self.modules.clear();
        }
        Ok(match self.modules.entry(module) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Rules::fetch(node, &module).await?),
        })
    }
}

/// A line with the number of a step, and `more`.
pub(super) fn brief(step: &FinalStep, more: &str) -> StepLine {
    let text = format!("number {}{more}", step.number);
    StepLine { time: step.step.time.as_millis(), kind: "step", text }
}
