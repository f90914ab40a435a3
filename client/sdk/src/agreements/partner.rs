//! Proposal for a partner: the second party checks the terms, and the first party signs them.
//!
//! Invariant: the result has addresses in place of labels and device names, so it means the same
//! on each machine.

use weft_core::agreement::Member;

use super::{
    draft::Draft,
    propose::{Proposal, addresses},
    summary::AgreementSummary,
    view::Overview,
};
use crate::{Error, argument::TO, devices::Session};

impl Proposal {
    /// Checks `draft` with the account as the second party. Returns the proposal that the only
    /// account in [`Self::to`] must sign, and its overview.
    pub(crate) async fn for_partner(
        &self,
        mut draft: Draft,
        session: &Session,
    ) -> Result<(Self, AgreementSummary), Error> {
        let ledger = &session.ledger;
        let own = session.account.address();
        let role = draft.rules.role(Member::Party(0));
        let [partner] = *addresses(&self.to, ledger)? else {
            return Err(Error::usage(format!("the terms need one {role}"))
                .next(format!("name the {role} with {TO}")));
        };
        if draft.door_code.is_some() {
            return Err(Error::usage("only the landlord has the door code")
                .next("ask the landlord to propose"));
        }
        let checked = self.check(&mut draft, vec![partner, own], session).await?;
        let spec = &checked.proposal.spec;
        let sources = &checked.sources;
        let mut theirs = Self {
            to: vec![own.text(ledger.kind)],
            arbiters: spec.arbiters.iter().map(|one| one.text(ledger.kind)).collect(),
            devices: spec.devices.iter().map(|one| one.device.text(ledger.kind)).collect(),
            sensors: Vec::new(),
            tags: Vec::new(),
            ..self.clone()
        };
        for source in sources {
            let account = source.account.text(ledger.kind);
            let origin = source.origin(ledger).await?;
            theirs.sensors.push(format!("{account}/{origin}"));
        }
        let fields = Vec::from_iter(sources.iter().filter_map(|one| Some(one.derived()?.field)));
        if fields.len() == sources.len() {
            theirs.fields = fields.iter().map(|field| field.path.clone()).collect();
            theirs.tags = fields.iter().map(|field| field.tags.to_string()).collect();
            theirs.tags.retain(|_| fields.iter().any(|field| !field.tags.is_empty()));
        } else {
            let names = sources
                .iter()
                .map(|one| format!("{}/{}", one.account.text(ledger.kind), one.stream));
            theirs.sensors = names.collect();
        }
        let overview = Overview::fetch(&draft.rules, &checked.proposal, sources.clone(), ledger);
        let mut summary = overview.await?.summary();
        summary.warnings.extend(checked.warnings);
        Ok((theirs, summary))
    }
}
