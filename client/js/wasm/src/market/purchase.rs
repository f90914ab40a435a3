//! Purchase machines: their goals, steps and answers in JSON. `market/steps.ts` has the types.

use std::{cell::RefCell, time::Duration};

use serde_json::Value;
use weft_core::time::Time;
use weft_market::{
    frame::PeriodQuote,
    purchase::{
        Answer as StepAnswer, Change, ChunkMark, End, Gap, GapCause, Goal, Order,
        PERIOD_READINGS_MAX, PeriodTally, PurchaseMachine, RUNS_MAX, Repeat, Selection, Step,
        is_affordable, stated_batch,
    },
};

use super::{
    amount_view,
    buyer::end_code,
    handles::Handles,
    holdings,
    record::{bound_view, counter_view, range_view, ranges_view, records},
    variant,
};
use crate::{
    Answer,
    json::{Argument, hex, object},
};

thread_local! {
    static MACHINES: RefCell<Handles<PurchaseMachine>> = const { RefCell::new(Handles::new()) };
}

/// Creates a machine, and returns its handle.
pub(super) fn start(goal: Argument<'_>) -> Answer {
    let buy = |selection| -> Answer<Goal> {
        let limit = goal.field("limit").amount()?;
        let guard =
            goal.field("guard").optional().map(Argument::decode).transpose()?.unwrap_or_default();
        Ok(Goal::Buy(Order { selection, limit, guard, readings: None, has_one_channel: true }))
    };
    let goal = match goal.field("kind").text()? {
        "hold" => Goal::Hold(holdings::take(goal)?),
        "quote" => {
            let times = goal.field("times").range()?;
            Goal::Quote(Time::from_millis(times.start)..Time::from_millis(times.end))
        }
        "live" => {
            let from = goal.field("from").optional().map(Argument::number).transpose()?;
            buy(Selection::Live { from })?
        }
        "period" => {
            let quoted = goal.field("limit").amount()?;
            buy(Selection::Period { chunks: goal.field("chunks").ranges()?, quoted })?
        }
        "refund" => Goal::Refund { only: None },
        "locate" => Goal::Locate {
            chunks: goal.field("chunks").range()?,
            since: goal.field("since").optional().map(Argument::time).transpose()?,
        },
        kind => return Err(format!("unknown goal {kind}").into()),
    };
    Ok(MACHINES.with_borrow_mut(|machines| machines.insert(PurchaseMachine::new(goal))))
}

pub(super) fn end(handle: Argument<'_>) -> Answer {
    MACHINES.with_borrow_mut(|machines| machines.remove(handle))
}

/// Passes the answer to the last step, and returns the next step.
pub(super) fn step(request: Argument<'_>) -> Answer {
    let answer = request.field("answer").optional().map(answer).transpose()?;
    let step = with_machine(request.field("handle").number()?, |machine| {
        if let Some(answer) = answer {
            machine.handle(answer);
        }
        machine.next_step()
    })?;
    step_view(step, request)
}

pub(super) fn with_machine<T>(
    handle: u64,
    work: impl FnOnce(&mut PurchaseMachine) -> T,
) -> Answer<T> {
    MACHINES.with_borrow_mut(|machines| machines.find(handle).map(work))
}

/// Returns whether `limit` covers a quoted period. Fails for a period that is too long.
pub(super) fn affords(request: Argument<'_>) -> Answer {
    let cost = request.field("cost");
    if cost.field("readings").number()? > PERIOD_READINGS_MAX {
        let cause = format!("the period has more than {PERIOD_READINGS_MAX} readings; split it");
        return Err(cause.into());
    }
    let price = cost.field("price").amount()?;
    let spent = cost.field("spent").amount()?;
    Ok(is_affordable(price, spent, request.field("limit").amount()?).into())
}

/// Returns the number of quoted readings that the `kept` chunks lack, and the gaps among those.
pub(super) fn missing(request: Argument<'_>) -> Answer {
    let cost = request.field("cost");
    let readings = cost.field("readings").number()?;
    let mut tally = PeriodTally::new(
        cost.field("chunks").ranges()?,
        readings,
        request.field("guard").decode()?,
    );
    for chunk in request.field("kept").items()? {
        let [sequence, batch, readings] = chunk.tuple()?;
        tally.admit(sequence.number()?, batch.decode()?, readings.number()?);
    }
    Ok(object(vec![("missing", tally.missing().into()), ("gaps", ranges_view(&tally.gaps()))]))
}

fn answer(answer: Argument<'_>) -> Answer<StepAnswer> {
    let [kind, value] = answer.tuple()?;
    Ok(match kind.text()? {
        "offer" => StepAnswer::Offer(value.optional().map(Argument::amount).transpose()?),
        "depositMin" => StepAnswer::DepositMin(value.amount()?),
        "deposits" => {
            StepAnswer::Deposits(value.items()?.map(Argument::decode).collect::<Answer<_>>()?)
        }
        "stock" => StepAnswer::Stock(run(value)?.chunks),
        "run" => StepAnswer::Run(run(value)?),
        "provable" => StepAnswer::Provable(value.bound()?),
        "batchOf" => {
            let file = value.optional().map(Argument::bytes).transpose()?;
            StepAnswer::Batch(file.as_deref().and_then(stated_batch))
        }
        "kept" => {
            let readings = holdings::readings(value)?;
            StepAnswer::Kept(ChunkMark::of(value.field("batch").decode()?, &readings))
        }
        "records" => StepAnswer::Records(records(value)?),
        "whether" => StepAnswer::Whether(value.is_set()),
        "sessionOver" => StepAnswer::SessionOver { lasted: Duration::from_millis(value.number()?) },
        "resumed" => StepAnswer::Resumed,
        "failed" => StepAnswer::Failed {
            cause: value.field("cause").text()?.to_owned(),
            is_transient: value.has("isTransient"),
        },
        kind => return Err(format!("unknown answer {kind}").into()),
    })
}

fn run(period: Argument<'_>) -> Answer<PeriodQuote> {
    Ok(PeriodQuote {
        chunks: period.field("first").number()?..period.field("end").number()?,
        readings: period.field("readings").number()?,
        ticks: period.field("ticks").number()?,
        first: Time::from_millis(period.field("earliest").bound()?),
        last: Time::from_millis(period.field("latest").bound()?),
    })
}

/// The records have one channel, so no step names it.
fn step_view(step: Step, request: Argument<'_>) -> Answer {
    let plain = |kind| variant(kind, Vec::new());
    Ok(match step {
        Step::Offer => plain("offer"),
        Step::DepositMin => plain("depositMin"),
        Step::Deposits => plain("deposits"),
        Step::Stock => plain("stock"),
        Step::Run { times, chunks } => {
            let times = range_view(&(times.start.as_millis()..times.end.as_millis()));
            variant("run", vec![("times", times), ("chunks", range_view(&chunks))])
        }
        Step::Provable(from) => variant("provable", vec![("from", bound_view(from))]),
        Step::IsRecorded(chunk) => variant("isRecorded", vec![("chunk", bound_view(chunk))]),
        Step::BatchOf(chunk) => variant("batchOf", vec![("chunk", bound_view(chunk))]),
        Step::Kept { offer, sequence } => {
            variant("kept", vec![("offer", offer.into()), ("sequence", bound_view(sequence))])
        }
        Step::Write(Change::Pass { chunk, .. }) => {
            variant("pass", vec![("chunk", bound_view(chunk))])
        }
        Step::Survey => plain("survey"),
        Step::Read => plain("read"),
        Step::Write(Change::Skip { to, .. }) => variant("skip", vec![("to", bound_view(to))]),
        Step::Write(Change::Move { first, is_live, .. }) => {
            variant("move", vec![("first", bound_view(first)), ("isLive", is_live.into())])
        }
        Step::Open { deposit, first } => {
            variant("open", vec![("deposit", amount_view(deposit)), ("first", bound_view(first))])
        }
        Step::Extend(_) => plain("extend"),
        Step::Close(_) => plain("close"),
        Step::AwaitClose(_) => plain("awaitClose"),
        Step::Report(_) => plain("report"),
        Step::Session(plan) => {
            let fields = vec![
                ("counter", counter_view(&plan.counter, plan.released)),
                ("spendMax", amount_view(plan.spend_max)),
                ("end", plan.stop_before.map(bound_view).into()),
            ];
            variant("session", vec![("plan", object(fields))])
        }
        Step::Pause { time, cause } => {
            let time_ms = u64::try_from(time.as_millis())?;
            variant("pause", vec![("timeMs", time_ms.into()), ("cause", cause.into())])
        }
        Step::End(end) => end_view(end, request)?,
        // The records always have a live start.
        Step::Write(Change::KeepPosition) => {
            return Err("the purchase needs a step that this client lacks".into());
        }
    })
}

fn gap_view(gap: &Gap) -> Value {
    let time_view = |time: Option<Time>| time.map(|time| bound_view(time.as_millis())).into();
    object(vec![
        ("chunks", range_view(&gap.chunks)),
        ("since", time_view(gap.since)),
        ("until", time_view(gap.until)),
        ("cause", gap.cause.map(|cause| cause.to_string()).into()),
        ("isUnwanted", (gap.cause == Some(GapCause::BeforeStart)).into()),
    ])
}

fn end_view(end: End, request: Argument<'_>) -> Answer {
    let done = |result| variant("done", vec![("result", result)]);
    let ended =
        |code: &str, text: String| done(object(vec![("code", code.into()), ("text", text.into())]));
    Ok(match end {
        End::Held(held) => {
            let first = request.field("first").optional().map(Argument::bound).transpose()?;
            done(holdings::held_view(&held, first))
        }
        End::Repeated(repeat) => ended(Repeat::CODE, format!("{repeat}; bought() has them once")),
        End::Quoted(cost) => done(object(vec![
            ("chunks", ranges_view(&cost.chunks)),
            ("readings", bound_view(cost.readings)),
            ("newReadings", bound_view(cost.new_readings)),
            ("prunedReadings", bound_view(cost.pruned_readings)),
            ("prunedUntil", bound_view(cost.pruned_until.as_millis())),
            ("bordersGap", cost.borders_gap.into()),
            ("price", amount_view(cost.price)),
            ("spent", amount_view(cost.spent)),
            ("limit", amount_view(cost.limit())),
        ])),
        End::Located(gaps) => done(gaps.iter().map(gap_view).collect()),
        End::Bought(reason) => ended(end_code(&reason), reason.to_string()),
        End::Refunded(channels) => {
            done(channels.iter().filter(|(_, is_closed)| !is_closed).map(|it| hex(&it.0)).collect())
        }
        End::Exhausted { .. } | End::SmallDeposit { .. } => {
            ended("spending_limit", "the rest of the limit opens no channel".to_owned())
        }
        End::Locked(channel) => {
            ended("locked", format!("the seller has not closed channel {channel}"))
        }
        End::Scattered => {
            let cause = format!("the period lies in more than {RUNS_MAX} runs of chunks; split it");
            return Err(cause.into());
        }
        End::NoOffer | End::Failed => variant("failed", Vec::new()),
    })
}
