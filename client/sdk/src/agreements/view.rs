//! Overview of an agreement, as text and as JSON: parties, sources, terms, state and warnings.

use weft_api::derived::DerivedStream;
use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Agreement, Member, Status, Topic},
    device::Device,
    time::Time,
};
use weft_templates::{Needs, UnknownTime};
use weft_text::{
    clock::UNLESS_HALTED,
    format::{columns, grouped, minute, padded, span},
    labels::labelled,
};

use super::{
    rules::{Rules, clean},
    source::{DefinedSource, GatewaySensor},
    summary::{
        AgreementParty, AgreementResult, AgreementSource, AgreementStatus, AgreementSummary,
        PledgedDevice,
    },
};
use crate::{Error, devices::Ledger};

/// An agreement with the texts of its module.
pub struct Overview<'a> {
    pub rules: &'a Rules,
    pub agreement: &'a Agreement,
    /// A state of the agreement that has the terms.
    pub proposal: Option<&'a Agreement>,
    pub sources: Vec<DefinedSource>,
    /// The Device of each source's account. Empty without a node.
    pub devices: Vec<Option<Device>>,
    /// The device of each source that a gateway signs. Empty without a node.
    pub sensors: Vec<Option<GatewaySensor>>,
    pub kind: NetworkKind,
    pub now: Time,
    /// Whether the network is known to be below protocol 8.
    pub is_early_protocol: bool,
}

impl<'a> Overview<'a> {
    /// Looks up the devices of the sources.
    pub async fn fetch(
        rules: &'a Rules,
        agreement: &'a Agreement,
        sources: Vec<DefinedSource>,
        ledger: &Ledger,
    ) -> Result<Self, Error> {
        let mut devices = Vec::new();
        let mut sensors = Vec::new();
        for source in &sources {
            devices.push(ledger.claimed_device(&source.account).await?);
            sensors.push(GatewaySensor::find(source, agreement, ledger).await);
        }
        let proposal = Some(agreement).filter(|agreement| !agreement.has_ended());
        Ok(Self {
            rules,
            agreement,
            proposal,
            sources,
            devices,
            sensors,
            kind: ledger.kind,
            now: ledger.time,
            is_early_protocol: !ledger.rules().sole_party_cannot_settle,
        })
    }

    pub fn summary(&self) -> AgreementSummary {
        let agreement @ Agreement { spec, .. } = self.agreement;
        let text = |address: &Address| address.text(self.kind);
        let parties = (0..).zip(&spec.parties).zip(&agreement.deposits);
        let parties = parties.map(|((index, party), remaining)| AgreementParty {
            role: self.rules.role(Member::Party(index)),
            address: text(&party.address),
            accepted: remaining.is_some(),
            deposit: party.deposit.0,
            remaining: remaining.unwrap_or_default().0,
        });
        let sources = self.sources.iter().enumerate();
        let devices = spec.devices.iter();
        AgreementSummary {
            id: agreement.id,
            module: spec.module.to_string(),
            template: self.rules.template.map(|template| template.name),
            status: AgreementStatus::of(agreement),
            result: AgreementResult::of(self.rules, agreement),
            deadline: spec.deadline.as_millis(),
            start: agreement.start.map(Time::as_millis),
            end: agreement.end_in_force().as_millis(),
            steps: agreement.steps,
            timers: spec.timers,
            timers_left: agreement.timers_left,
            bond: agreement.bond.0,
            parties: parties.collect(),
            sources: sources.map(|(index, source)| self.source_summary(index, source)).collect(),
            devices: devices
                .map(|one| PledgedDevice { address: text(&one.device), party: one.party })
                .collect(),
            arbiters: spec.arbiters.iter().map(text).collect(),
            arbiters_required: spec.arbiters_required,
            votes: self.voters(),
            terms: self.terms(),
            module_state: self.state(),
            warnings: self.warnings(),
            known_faults: self.known_faults().iter().map(|&fault| fault.to_owned()).collect(),
            payment: self.payment(),
            trust: self.trust(),
            alerts: Vec::new(),
            readings: None,
            text: self.text(),
        }
    }

    fn source_summary(&self, index: usize, source: &DefinedSource) -> AgreementSource {
        let text = |address: &Address| address.text(self.kind);
        let device = self.devices.get(index).map(Option::as_ref);
        let origin = device.flatten().and_then(|device| device.origin.as_ref());
        let holder = device.map(|device| key_holder(source, device));
        let sensor = self.sensors.get(index).and_then(Option::as_ref);
        let owner = sensor.map_or(device.flatten(), |sensor| sensor.device.as_ref());
        AgreementSource {
            account: text(&source.account),
            stream: source.stream.to_string(),
            definition: source.definition.clone(),
            key_holder: holder.as_ref().map(text),
            key_holder_role: holder.and_then(|holder| match self.agreement.spec.member(&holder) {
                Member::Other => None,
                member => Some(self.rules.role(member)),
            }),
            owner: owner.map(|device| text(&device.owner)),
            is_owner_confirmed: owner.is_some() && sensor.is_none_or(|sensor| sensor.is_confirmed),
            manufacturer: origin.map(|origin| text(&origin.manufacturer)),
            model: origin.map(|origin| origin.model.as_str().to_owned()),
        }
    }

    /// All lines below the line with the id.
    pub fn text(&self) -> String {
        let agreement @ Agreement { spec, .. } = self.agreement;
        let rules = self.rules;
        let name = rules.template.map_or("no template", |template| template.name);
        let mut lines = vec![("module".to_owned(), format!("{name}, {}", spec.module))];
        lines.push(("status".to_owned(), self.status()));
        for ((index, party), remaining) in (0..).zip(&spec.parties).zip(&agreement.deposits) {
            let mut text = self.named(&party.address);
            if party.deposit.0 > 0 {
                text += &format!(", deposit {}", grouped(party.deposit));
            }
            match *remaining {
                None => text += ", not accepted",
                Some(left) if left == party.deposit || agreement.has_ended() => {}
                Some(left) => text += &format!(", remaining {}", grouped(left)),
            }
            lines.push((rules.role(Member::Party(index)), text));
        }
        lines.extend(self.payment().map(|payment| ("payment".to_owned(), payment)));
        for (index, arbiter) in (0..).zip(&spec.arbiters) {
            let required = spec.arbiters_required;
            let count = spec.arbiters.len();
            let text = format!("{}, {required} of {count} can settle", self.named(arbiter));
            lines.push((rules.role(Member::Arbiter(index)), text));
        }
        for (index, pledge) in spec.devices.iter().enumerate() {
            let owner = rules.role(Member::Party(pledge.party));
            let text = format!("{}, pledged by {owner}", self.named(&pledge.device));
            lines.push((format!("device {index}"), text));
        }
        let sources = self.sources.iter().enumerate();
        lines.extend(sources.map(|(index, one)| ("source".to_owned(), self.source(index, one))));
        lines.extend(self.trust().into_iter().map(|text| ("trust".to_owned(), text)));
        if rules.template.is_none() && !agreement.has_ended() {
            let text = format!("{} of {} events left", agreement.timers_left, spec.timers);
            lines.push(("timers".to_owned(), text));
        }
        let is_returned = agreement.start.is_none() && agreement.kept_until.is_some();
        let when = if is_returned { "" } else { " 30 days after the end" };
        lines.push(("bond".to_owned(), format!("{}, returned{when}", grouped(agreement.bond))));
        lines.extend(self.voters().into_iter().map(|voter| ("vote by".to_owned(), voter)));
        let line = |(name, text): &(String, String)| format!("{name:<10} {text}\n");
        let warnings = self.warnings().into_iter().map(|text| format!("warning    {text}\n"));
        let faults = Vec::from_iter(self.known_faults().iter().map(|&one| vec![one.to_owned()]));
        let tables = [
            table("terms", &self.terms()),
            table("state", &self.state()),
            table("known faults of this module of an earlier release", &faults),
        ];
        lines.iter().map(line).chain(tables).chain(warnings).collect()
    }

    fn status(&self) -> String {
        let Agreement { spec, status, .. } = self.agreement;
        match (status, self.rules.result(self.agreement)) {
            (Status::Ended { at, .. }, Some((_, result))) => {
                format!("ended {}: {result}", minute(*at))
            }
            (Status::Proposed, _) => {
                let deadline = minute(spec.deadline);
                let end = minute(spec.end);
                format!("proposed, accept by {deadline}; ends by {end} {UNLESS_HALTED}")
            }
            _ => {
                let end = self.agreement.end_in_force();
                let cause = if end > spec.end { "; extended by halts so far" } else { "" };
                format!("active; ends by {} {UNLESS_HALTED}{cause}", minute(end))
            }
        }
    }

    /// The ledger cannot detect a false reading, so users must know who controls the key.
    fn source(&self, index: usize, source: &DefinedSource) -> String {
        let role = self.needs().and_then(|needs| needs.sources.get(index));
        let role = role.map_or_else(|| index.to_string(), |role| (*role).to_owned());
        let stream = clean(&source.definition);
        let account = self.named(&source.account);
        let mut text = format!("{role}: {stream} of {account}");
        if let Some(DerivedStream { field, .. }) = DerivedStream::parse(&stream) {
            let path = if field.path.is_empty() { "the plain value" } else { &field.path };
            text += &format!("\n           counts only {path}");
            if !field.tags.is_empty() {
                text += &format!(" of the sensor {}", clean(&field.tags.to_string()));
            }
            text.extend(field.unit.map(|unit| format!(", in {unit}")));
            text.extend(field.sent_unit.map(|unit| format!(", sent in {unit}")));
        }
        let Some(device) = self.devices.get(index).map(Option::as_ref) else { return text };
        let holder = key_holder(source, device);
        if let Some(Some(sensor)) = self.sensors.get(index) {
            return format!("{text}\n           {}", self.gateway_line(&holder, sensor));
        }
        let holder = match (self.agreement.spec.member(&holder), device) {
            (Member::Other, None) => "this account, no claimed device".to_owned(),
            _ => self.member(&holder),
        };
        let origin = device.and_then(|device| device.origin.as_ref());
        let manufacturer = origin.map_or("not proved".to_owned(), |origin| {
            format!("{}, model {}", self.named(&origin.manufacturer), clean(origin.model.as_str()))
        });
        format!("{text}\n           key holder: {holder}; manufacturer: {manufacturer}")
    }

    /// A name never hides the role of the signer, and an unconfirmed owner is marked.
    fn gateway_line(&self, holder: &Address, sensor: &GatewaySensor) -> String {
        let role = match self.agreement.spec.member(holder) {
            // A site signs with another account than its owner, so this is no sign of neutrality.
            Member::Other => "another account, which a party may control".to_owned(),
            member => self.rules.role(member),
        };
        let owner = match &sensor.device {
            None => "not claimed".to_owned(),
            Some(device) if sensor.is_confirmed => self.member(&device.owner),
            Some(device) => {
                format!("{} by its own claim, not confirmed", self.member(&device.owner))
            }
        };
        format!("key holder: {role}, as the gateway of {}; owner: {owner}", sensor.name)
    }

    fn terms(&self) -> Vec<Vec<String>> {
        let describe = |proposal| self.rules.describe(proposal, self.now, Topic::Terms);
        self.proposal.map(describe).unwrap_or_default()
    }

    fn state(&self) -> Vec<Vec<String>> {
        if self.agreement.status != Status::Active {
            return Vec::new();
        }
        let mut rows = self.rules.describe(self.agreement, self.now, Topic::State);
        // The module states the unknown time of its last event.
        let [closed, total] = [Time::ZERO, self.now].map(|now| self.unknown_time(now));
        if let Some(total) = total.filter(|_| total != closed)
            && let Some([_, text]) = rows
                .iter_mut()
                .map(Vec::as_mut_slice)
                .find(|row| row.first().is_some_and(|name| name == "unknown time"))
        {
            *text = format!("{}, with the open gap", span(total.total_ms));
        }
        rows
    }

    /// The time without data of a shipment that needs live readings.
    pub(super) fn unknown_time(&self, now: Time) -> Option<UnknownTime> {
        let template = self.rules.template?;
        let Agreement { spec, state, .. } = self.agreement;
        template.gap_max_ms(&spec.terms, 0)?;
        template.unknown_time(spec.module.as_bytes(), &spec.terms, state, now.as_millis())
    }

    fn voters(&self) -> Vec<String> {
        self.agreement.voters(self.now).map(|voter| self.rules.role(voter)).collect()
    }

    pub(super) fn needs(&self) -> Option<Needs> {
        let start = self.agreement.start.unwrap_or(self.now);
        (self.rules.template?.needs)(&self.proposal?.spec.terms, start.as_millis()).ok()
    }

    fn known_faults(&self) -> &'static [&'static str] {
        self.rules.template.map_or(&[], |template| template.known_faults(self.rules.id.as_bytes()))
    }

    /// The role of an account, or its name.
    pub(super) fn member(&self, address: &Address) -> String {
        match self.agreement.spec.member(address) {
            Member::Other => self.named(address),
            member => self.rules.role(member),
        }
    }

    fn named(&self, address: &Address) -> String {
        labelled(&address.text(self.kind))
    }
}

/// The owner of a claimed device can replace its key.
pub(super) fn key_holder(source: &DefinedSource, device: Option<&Device>) -> Address {
    device.map_or(source.account, |device| device.owner)
}

/// Aligns the lines of a module below a title. The indentation marks them as the module's.
pub fn table(title: &str, rows: &[Vec<String>]) -> String {
    let first_width = |row: &Vec<String>| match row.as_slice() {
        [first, _] => columns(first),
        _ => 0,
    };
    let width = rows.iter().map(first_width).max().unwrap_or(0).min(60);
    let lines = rows.iter().map(|row| match row.as_slice() {
        [first, second] => format!("  {}  {second}\n", padded(first, width)),
        other => format!("  {}\n", other.concat()),
    });
    if rows.is_empty() { String::new() } else { format!("{title}\n{}", String::from_iter(lines)) }
}
