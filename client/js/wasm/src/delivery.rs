//! The delivery machine for TypeScript. Each request has all answers so far, so no state stays.

use data_encoding::{BASE64, HEXLOWER};
use serde_json::Value;
use weft_core::{
    codec::Decode as _,
    digest::Hasher,
    outcome::Outcome,
    replay::SequenceRestart,
    time::Span,
    tx::SealedBody,
    units::{CommitIndex, Sequence},
};
use weft_delivery::{
    AccountView, Answer as NodeAnswer, BodyStatus, Consumer, Delivery, LastCommit, Origin,
    Question, SequenceState, Verdict, parse_outcome,
};

use crate::{
    Answer,
    json::{Argument, object},
};

/// Returns the verdict about a body, or the next question.
pub(crate) fn examine(request: Argument<'_>) -> Answer {
    let origin = match request.field("ageMs").optional() {
        Some(age) => Origin::Call { age: Span::from_millis(age.number()?) },
        None => Origin::Journal,
    };
    let sequence = Sequence(request.field("sequence").number()?);
    let mut delivery = Delivery::new(sequence, request.field("expires").time()?, origin);
    let mut answers = request.field("answers").items()?;
    let kind = loop {
        match (delivery.next_verdict(), answers.next()) {
            (Err(question), Some(answer)) => delivery.handle(read(question, answer, request)?),
            (Err(Question::LastCommit), None) => break "lastCommit",
            (Err(Question::Account), None) => break "account",
            (Err(Question::Body), None) => break "body",
            (Err(_), None) => break "consumer",
            (Ok(Verdict::Refused(outcome)), _) => return Ok(refusal(outcome)),
            (Ok(Verdict::Applied), _) => break "applied",
            (Ok(Verdict::Pruned), _) => break "pruned",
            (Ok(Verdict::Obstructed), _) => break "obstructed",
            (Ok(_), _) => break "open",
        }
    };
    Ok(object(vec![("kind", kind.into())]))
}

/// Returns all that the status of a body shows without a further question.
pub(crate) fn describe(status: Argument<'_>) -> Answer {
    let status = read_status(status)?;
    Ok(object(vec![
        ("needsAttachment", status.needs_attachment().into()),
        ("isSettled", status.settled().is_some().into()),
        ("isRevocable", status.settled().is_some_and(Outcome::is_revocable).into()),
        ("isConclusive", status.verdict().is_some().into()),
        ("isApplied", (status.verdict() == Some(Verdict::Applied)).into()),
        ("lacksChannel", (status.settled() == Some(Outcome::NoChannel)).into()),
    ]))
}

pub(crate) fn next_sequence(request: Argument<'_>) -> Answer {
    let next = Sequence(request.field("next").number()?);
    let counter = Sequence(request.field("counter").number()?);
    Ok(weft_delivery::next_sequence(next, counter, request.has("restart")).0.into())
}

/// Returns the hash from which `weft-sdk` takes the file names of unanswered calls.
pub(crate) fn digest_call(text: Argument<'_>) -> Answer {
    let hash = Hasher::personal(b"weft.una").chain(text.text()?.as_bytes()).finish();
    Ok(HEXLOWER.encode(&hash).into())
}

fn refusal(outcome: Outcome) -> Value {
    let code = outcome.code().into();
    object(vec![("kind", "refused".into()), ("code", code), ("detail", outcome.to_string().into())])
}

fn read(question: Question, answer: Argument<'_>, request: Argument<'_>) -> Answer<NodeAnswer> {
    Ok(match question {
        Question::LastCommit => NodeAnswer::LastCommit(LastCommit {
            index: CommitIndex(answer.field("committed").number()?),
            time: answer.field("time").time()?,
        }),
        Question::Account => NodeAnswer::Account(read_account(answer, request)?),
        Question::Body => NodeAnswer::Body(read_status(answer)?),
        // This package has no queue, so the machine has no other question.
        _ => NodeAnswer::Consumer(match read_status(answer)?.settled() {
            Some(outcome) => Consumer::Own(outcome),
            None if answer.has("isOther") => Consumer::Other,
            None if answer.has("isWithheld") => Consumer::Withheld,
            None => Consumer::Missing,
        }),
    })
}

fn read_account(account: Argument<'_>, request: Argument<'_>) -> Answer<AccountView> {
    let mut restart = None;
    if let Some(bytes) = account.field("restart").field("bytes").optional() {
        restart = Some(SequenceRestart::from_bytes(&BASE64.decode(bytes.text()?.as_bytes())?)?);
    }
    let is_used = account.has("isUsed");
    let own = Sequence(request.field("sequence").number()?);
    let sequence = match request.field("sealed").optional() {
        Some(bytes) => {
            SequenceState::of(is_used, restart.as_ref(), &bytes.decode::<SealedBody>()?.body)
        }
        None => SequenceState::without_body(is_used, restart.as_ref(), own),
    };
    Ok(AccountView {
        commit: CommitIndex(account.field("commit").number()?),
        next: Sequence(account.field("next").number()?),
        sequence,
    })
}

fn read_status(status: Argument<'_>) -> Answer<BodyStatus> {
    Ok(match status.field("outcome").optional() {
        Some(outcome) => BodyStatus::Ordered {
            outcome: parse_outcome(outcome.field("code").text()?),
            commit: CommitIndex(status.field("commit").optional().map_or(Ok(0), Argument::number)?),
            has_winner: status.has("winner"),
        },
        None if status.has("stale") => BodyStatus::Stale,
        None if status.has("id") => BodyStatus::Pending,
        None if status.has("isPruned") => BodyStatus::Pruned,
        None => BodyStatus::Missing,
    })
}
