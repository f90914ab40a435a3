//! `weft agree try`: runs an agreement on this machine, with readings of files, until its end.
//!
//! Each body is live, and posted at the time of its last reading. Timers and the expiry run as on
//! the ledger.

use std::path::PathBuf;

use serde_json::json;
use weft_api::{derived::Field, machine_time, time_text};
use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Action, Agreement, Event, Origin, STATEMENT_BYTES_MAX, Source, Status, Topic},
    digest::KeyId,
    market::batch::{Chunk, Reading},
    time::{Span, Time},
    tx::StreamName,
};
use weft_sdk::{
    StepLine, Tally,
    agreements::{
        draft::{Accounts, Draft},
        field::Selection,
        rules::{LocalStep, Rules},
        sensors::SourceKind,
        session::{AGREEMENTS, find, require_open},
        source::DefinedSource,
        view::table,
    },
};
use weft_templates::IgnoreCause;
use weft_text::ids::parse_prefix;

use super::{
    reading_file::FileFormat,
    terms::{FieldArgs, TermsArgs},
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
#[command(subcommand_value_name = "TEMPLATE", subcommand_help_heading = "Templates")]
pub(super) struct Args {
    /// Agreement on the ledger, from its current state; the first reading then counts as of now
    #[arg(value_parser = parse_prefix)]
    id: Option<String>,
    #[command(subcommand)]
    terms: Option<TermsArgs>,
    /// CSV or JSON Lines with times and values; once for each source, in their order
    #[arg(long, global = true, value_name = "FILE")]
    readings: Vec<PathBuf>,
    /// Statement of a party after the last reading, such as "buyer arrived"; or at a time after the
    /// first reading, such as "3d seller arrived"
    #[arg(long, global = true, value_name = "STATEMENT")]
    say: Vec<String>,
    /// Readings of a source in one body, as a gateway sends them after an outage: up to 100
    #[arg(long, global = true, value_name = "COUNT", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=100))]
    batch: u16,
    /// A pledged device, under any name: goods of the seller, or one of party 0 in an own module
    #[arg(long, global = true, value_name = "NAME", visible_aliases = ["goods", "lock"])]
    device: Vec<String>,
    #[command(flatten)]
    fields: FieldArgs,
    #[command(flatten)]
    format: FileFormat,
}

/// An agreement that runs on this machine.
struct Trial {
    rules: Rules,
    agreement: Agreement,
    output: Output,
    /// The cause of the rejection of the previous event.
    rejection: Option<String>,
    /// The latest printed warning of ignored readings, which is not repeated.
    ignored: Option<IgnoreCause>,
    tally: Tally,
    accepted: u64,
    rejected: u64,
    fuel_max: u32,
}

/// An event without its time.
enum Input {
    Readings(u8, Vec<Reading>),
    Statement(Event),
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let first = |files: &[Vec<Reading>]| files.iter().flatten().map(|reading| reading.time).min();
    let (rules, agreement, now, files) = match (&args.id, &args.terms) {
        (Some(_), None) if !args.device.is_empty() => {
            return Err(Failure::usage("an agreement on the ledger has its devices already")
                .next("omit --device"));
        }
        (Some(id), None) => {
            let ledger = signer.connect(AGREEMENTS, None, output).await?;
            let agreement = find(id, signer.key.as_deref(), &ledger).await?;
            let rules = Rules::fetch(&ledger.node, &agreement.spec.module).await?;
            require_open(&rules, &agreement)?;
            let sources = DefinedSource::all(&agreement.spec, &ledger.node).await?;
            let selection = |index| Selection::of(&rules, &agreement.spec, &sources, index);
            let source_kind = |index| SourceKind::of(&rules, &agreement.spec, index);
            let files = args.read(selection, source_kind, output)?;
            (rules, agreement, ledger.time, files)
        }
        (None, Some(terms)) => {
            let kind = NetworkKind::Test;
            let named = match terms {
                TermsArgs::Template(template) => Some(template.terms(kind)?),
                TermsArgs::Module(_) => None,
            };
            let field = |index| Field::new("", None, named.as_ref().and_then(|it| it.unit(index)));
            let source_kind = |index| {
                named.as_ref().map(|it| SourceKind::of_terms(it, index)).unwrap_or_default()
            };
            let selection = |index| Selection { field: field(index), origin: None };
            let files = args.read(selection, source_kind, output)?;
            let now = first(&files).unwrap_or_else(machine_time);
            let devices = args.device.len();
            let draft = match terms {
                TermsArgs::Template(_) => {
                    Draft::of_template(named.expect("a template has terms"), now, devices, kind)?
                }
                TermsArgs::Module(module) => module.load(signer, output).await?(now)?,
            };
            let (proposal, _) = draft.propose(placeholders(&draft, files.len(), devices))?;
            (draft.rules, proposal, now, files)
        }
        _ => {
            return Err(Failure::usage("expected either the id of an agreement or a template")
                .next("see `weft agree try --help`"));
        }
    };
    let mut trial = Trial {
        tally: Tally::new(&rules, &agreement.spec, agreement.start.or(Some(now))),
        rules,
        agreement,
        output,
        rejection: None,
        ignored: None,
        accepted: 0,
        rejected: 0,
        fuel_max: 0,
    };
    let first = first(&files);
    let inputs = trial.schedule(files, args, first.unwrap_or(now), now)?;
    trial.run(inputs, now)
}

impl Args {
    /// Reads the file of each source. The field flags replace the selection of the terms.
    fn read(
        &self,
        of_terms: impl Fn(usize) -> Selection,
        kind: impl Fn(usize) -> SourceKind,
        output: Output,
    ) -> Result<Vec<Vec<Reading>>, Failure> {
        let read = |(index, file): (usize, &PathBuf)| {
            let mut selection = of_terms(index);
            if self.fields.fields().is_given() {
                let unit = selection.field.unit.as_deref();
                let mut field = self.fields.fields().field(index, self.readings.len(), unit)?;
                if field.tags.is_empty() {
                    field.tags = selection.field.tags.clone();
                }
                if self.fields.field.is_empty() && self.fields.field_unit.is_empty() {
                    selection.field.tags = field.tags;
                } else {
                    selection.field = field;
                    selection.origin.get_or_insert_with(|| "value".to_owned());
                }
            }
            self.format.read(file, &selection, kind(index), output)
        };
        let files = self.readings.iter().enumerate().map(read);
        let (readings, sensors): (Vec<_>, Vec<_>) = files.collect::<Result<_, Failure>>()?;
        self.format.compare(&sensors)?;
        Ok(readings)
    }
}

/// Accounts without keys, as many as the draft needs.
fn placeholders(draft: &Draft, files: usize, devices: usize) -> Accounts {
    let address = |number: u8| Address::of(KeyId([number; 32]));
    let roles = draft.needs.map(|needs| needs.sources);
    let source = |index: u8| {
        let role = roles.and_then(|roles| roles.get(usize::from(index)));
        let name = role.map_or_else(|| format!("source {index}"), |role| (*role).to_owned());
        let stream = StreamName::parse(&name).expect("a role is a short text");
        Source { account: address(u8::MAX), stream }
    };
    let parties = draft.deposits.len().max(if roles.is_some() { 1 } else { 2 });
    let devices = devices.max(draft.needs.map_or(0, |needs| needs.devices.into()));
    Accounts {
        parties: (0..u8::MAX).take(parties).map(address).collect(),
        devices: (128..u8::MAX).take(devices).map(address).collect(),
        sources: (0..u8::MAX).take(roles.map_or(files, <[_]>::len)).map(source).collect(),
        arbiters: Vec::new(),
        arbiters_required: 0,
    }
}

impl Trial {
    /// All inputs by ledger time. The time `first` of the files becomes `now`.
    fn schedule(
        &self,
        files: Vec<Vec<Reading>>,
        args: &Args,
        first: Time,
        now: Time,
    ) -> Result<Vec<(Time, Input)>, Failure> {
        let spec = &self.agreement.spec;
        if files.len() > spec.sources.len() {
            let cause = format!("{} files for {} sources", files.len(), spec.sources.len());
            return Err(Failure::usage(cause).next("pass --readings once for each source"));
        }
        let mut inputs = Vec::new();
        for (source, readings) in (0..).zip(files) {
            let shift =
                |reading: Reading| Reading { time: now + reading.time.since(first), ..reading };
            let mut rest = readings.into_iter().map(shift);
            while let body = Vec::from_iter(rest.by_ref().take(args.batch.into()))
                && let Some(last) = body.last()
            {
                inputs.push((last.time, Input::Readings(source, body)));
            }
        }
        let mut last = inputs.iter().map(|(time, _)| *time).max().unwrap_or(now);
        for statement in &args.say {
            let (word, rest) = statement.trim().split_once(' ').unwrap_or((statement, ""));
            let (party, text) = match time_text::parse_span(word) {
                Some(span) => {
                    last = now + span;
                    rest.split_once(' ').unwrap_or((rest, ""))
                }
                None => (word, rest),
            };
            let party = spec.party(self.rules.parse_party(party, spec)?).expect("a party exists");
            if text.len() > STATEMENT_BYTES_MAX {
                return Err(Failure::usage(format!("--say has over {STATEMENT_BYTES_MAX} bytes")));
            }
            let event = self.agreement.statement(&party, text.to_owned().into());
            inputs.push((last, Input::Statement(event)));
        }
        inputs.sort_by_key(|(time, _)| *time);
        Ok(inputs)
    }

    fn run(&mut self, inputs: Vec<(Time, Input)>, now: Time) -> Result<(), Failure> {
        if !self.output.is_json() {
            let terms = self.rules.describe(&self.agreement, now, Topic::Terms);
            self.output.bytes(table("terms", &terms).as_bytes())?;
        }
        if self.agreement.status == Status::Proposed {
            self.commit(self.rules.start(&self.agreement, now)?)?;
        }
        let count = inputs.len() as u64;
        for (time, input) in inputs {
            self.advance(time)?;
            if self.agreement.has_ended() {
                break;
            }
            self.handle(time, input)?;
        }
        self.advance(self.agreement.end_in_force() + Span::from_millis(1))?;
        let Self { accepted, rejected, fuel_max, .. } = *self;
        let late = count - accepted - rejected;
        let value = json!({
            "kind": "summary", "accepted": accepted, "rejected": rejected, "late": late,
            "fuel_max": fuel_max, "result": self.rules.result_value(&self.agreement),
            "readings": self.tally,
        });
        let has_losses = self.tally.sources.iter().any(|one| !one.ignored.is_empty());
        if has_losses && !self.output.is_json() {
            self.output.bytes(self.tally.text().as_bytes())?;
        }
        self.output.show(&value, || {
            format!(
                "events: {accepted} accepted, {rejected} rejected, {late} after the end; \
                 at most {fuel_max} fuel per step"
            )
        })
    }

    fn handle(&mut self, time: Time, input: Input) -> Result<(), Failure> {
        let event = match input {
            Input::Statement(event) => event,
            Input::Readings(source, readings) => {
                let spec = &self.agreement.spec;
                let account = spec.sources.get(usize::from(source)).map(|source| source.account);
                let by = spec.member(&account.expect("each file has a source"));
                let chunk = Chunk::new(readings).map_err(Failure::usage)?;
                Event::Readings { source, origin: Origin::Live, by, posted: time, chunk }
            }
        };
        match self.rules.run(&self.agreement, time, event) {
            Ok(step) => {
                self.accepted += 1;
                self.commit(step)
            }
            Err(failure) => {
                self.rejected += 1;
                self.show_rejection(time, &failure.into())
            }
        }
    }

    /// Runs the timers and the expiry that are due before `time`.
    fn advance(&mut self, time: Time) -> Result<(), Failure> {
        while !self.agreement.has_ended() && self.agreement.due() < time {
            let now = self.agreement.due() + Span::from_millis(1);
            let timer = self.agreement.timer.map(|_| Event::Timer);
            let action = match timer.map(|timer| self.rules.run(&self.agreement, now, timer)) {
                Some(Ok(step)) => {
                    self.commit(step)?;
                    continue;
                }
                Some(Err(failure)) => {
                    self.show_rejection(now, &failure.into()).map(|()| Action::TimerFailed)?
                }
                None => Action::Expire,
            };
            self.commit(LocalStep::take(&self.agreement, now, action).map_err(Failure::failed)?)?;
        }
        Ok(())
    }

    /// Continues after a step. Readings and timers without further lines are not printed.
    fn commit(&mut self, local: LocalStep) -> Result<(), Failure> {
        let LocalStep { step, effects, after } = &local;
        let is_routine =
            matches!(step.action, Action::Run { event: Event::Readings { .. } | Event::Timer, .. });
        let mut lines = self.rules.lines(step, effects, after);
        // The tally counts a run of ignored readings, so one warning stands for that run.
        lines.retain(|line| {
            let is_ignored = line.kind == "warning" && self.rules.template.is_some();
            let ignored = IgnoreCause::parse(&line.text).filter(|_| is_ignored);
            ignored.is_none_or(|(cause, _)| self.ignored.replace(cause) != Some(cause))
        });
        self.tally.add(step);
        if !is_routine || lines.len() > 1 {
            for line in lines {
                self.output.show(&line, || line.dated())?;
            }
        }
        self.fuel_max = self.fuel_max.max(local.fuel());
        self.rejection = None;
        self.agreement = local.after;
        Ok(())
    }

    /// Prints the first of consecutive rejections with the same cause.
    fn show_rejection(&mut self, time: Time, failure: &Failure) -> Result<(), Failure> {
        let text = failure.cause().to_owned();
        if self.rejection.replace(text.clone()).as_ref() == Some(&text) {
            return Ok(());
        }
        let line = StepLine { time: time.as_millis(), kind: "rejected", text };
        self.output.show(&line, || line.dated())
    }
}
