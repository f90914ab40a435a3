//! `weft get`: prints a transaction, found by its id or by the id of its body.

use std::{fs, path::PathBuf};

use serde::Serialize;
use weft_api::{
    BodyView, ClientError, NodeClient, ReadingView, TxDetails, codes,
    content::{Decoded, decode, foreign},
};
use weft_core::{
    digest::{BodyId, TxId},
    tx::{Body, BodyReading, ContentType, Data},
};
use weft_sdk::ids::IdKind;
use weft_text::{
    format::{date, values},
    ids::ShortId,
    labels::labelled,
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::describe::{OtherPayload, market_operation},
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of a transaction or of its signed content (body); the first digits suffice for a final
    /// transaction
    id: ShortId,
    /// Write the binary transaction to FILE, for a member its whole bundle; `-` = standard output
    #[arg(long, value_name = "FILE")]
    raw: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// A transaction as the command prints it in JSON.
#[derive(Serialize)]
struct DecodedTx<'a> {
    #[serde(flatten)]
    tx: &'a TxDetails,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    decoded: &'a [Decoded],
    #[serde(flatten)]
    other: OtherPayload,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<Member>,
}

/// A member of a bundle.
#[derive(Serialize)]
struct Member {
    id: String,
    body: String,
    stream: String,
    decoded: Vec<Decoded>,
}

impl Member {
    fn all_of(tx: &TxDetails, body: &Body) -> Vec<Self> {
        let member = |BodyReading { member, time, data, .. }: BodyReading<'_>| {
            let Data { stream, content_type, bytes } = data;
            Self {
                id: tx.id.member(member).to_string(),
                body: tx.body.member(member).to_string(),
                stream: stream.to_string(),
                decoded: decode(stream.as_str(), *content_type, bytes, time.as_millis()),
            }
        };
        body.readings().map(member).collect()
    }

    fn line(&self) -> String {
        let content = Vec::from_iter(self.decoded.iter().map(values)).join("; ");
        format!("{}  {}  {content}", self.id, foreign::line(&self.stream))
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(None, output)?;
    let node = client.node();
    let described = find(node, IdKind::Transaction.resolve(&args.id, node).await?).await?;
    if described.issuer.is_empty() {
        let cause = format!("{} withholds the content of {}", node.url(), args.id);
        let next = "set WEFT_TOKEN to a token of `weft token new NAME --all`";
        return Err(Failure::new(Exit::Refused, cause).next(next));
    }
    let Some(file) = args.raw else {
        let decoded = match &described.content {
            BodyView::Data(content) => content.raw.decoded(described.time),
            _ => Vec::new(),
        };
        let fetched = OtherPayload::fetch_with_body(node, described.id, &described.content).await;
        let (other, members) = fetched
            .map(|(other, body)| (other, Member::all_of(&described, &body)))
            .unwrap_or_default();
        let shown = DecodedTx { tx: &described, decoded: &decoded, other, members };
        return output.show(&shown, || text(&shown));
    };
    let bytes = node.transaction_bytes(described.id).await?;
    if file.as_os_str() == "-" {
        return output.bytes(&bytes);
    }
    let name = file.display();
    fs::write(&file, &bytes)
        .map_err(|error| Failure::failed(format!("cannot write {name}: {error}")))?;
    output.note(&format!("wrote {} bytes to {name}", bytes.len()));
    Ok(())
}

/// Looks for a transaction with this id, then for a body: both ids have the same form.
async fn find(node: &NodeClient, id: TxId) -> Result<TxDetails, Failure> {
    let is_unknown =
        |error: &ClientError| error.problem().is_some_and(|problem| problem.status == 404);
    match node.transaction(id).await {
        Err(error) if is_unknown(&error) => {}
        found => return Ok(found?),
    }
    match node.body(BodyId(id.0)).await {
        Err(error) if error.has_code(codes::PRUNED) => {
            let detail = error.problem().map(|problem| problem.detail.clone());
            let detail = detail.unwrap_or_default();
            Err(Failure::new(Exit::NotFound, format!("{}: {detail}", node.url())))
        }
        Err(error) if is_unknown(&error) => {
            let cause = format!("{} has no transaction and no body with the id {id}", node.url());
            Err(Failure::new(Exit::NotFound, cause)
                .next("check the id; a transaction posted to another node arrives after a moment"))
        }
        found => Ok(found?),
    }
}

fn text(DecodedTx { tx, decoded, other, members }: &DecodedTx<'_>) -> String {
    let TxDetails { id, body, issuer, sequence, scheme, key, anchor, size, position, .. } = tx;
    let list = |ids: &[TxId]| match ids {
        [] => "none".to_owned(),
        ids => ids.iter().map(TxId::to_string).collect::<Vec<_>>().join("\n             "),
    };
    let (about, text) = match other.text() {
        Some(operation) => (
            format!("operation    {operation}\n"),
            Vec::from_iter(members.iter().map(Member::line)).join("\n"),
        ),
        None => describe_payload(&tx.content, decoded),
    };
    let attachments = match tx.attachments.as_slice() {
        [] => String::new(),
        ids => format!("attachments  {}\n", list(ids)),
    };
    let issuer = if tx.authentic {
        labelled(issuer)
    } else {
        format!("UNKNOWN: the body names {issuer}, but no key of that account signed it")
    };
    let status = &tx.fate;
    let outcome = match (&status.outcome, status.commit) {
        (Some(outcome), Some(commit)) => format!("{} (commit {commit})", outcome.detail),
        _ if status.stale => {
            "none: the attachment expired; attach the transaction again".to_owned()
        }
        _ => "none yet".to_owned(),
    };
    let winner =
        status.winner.as_ref().map_or_else(String::new, |id| format!("winner       {id}\n"));
    let date_or = |time, none: &str| if time == 0 { none.to_owned() } else { date(time) };
    let state = format!("{:?}", status.state).to_lowercase();
    format!(
        "transaction  {id}\nbody         {body}\nissuer       {issuer}\nsequence     {sequence}\n\
         state        {state}\noutcome      {outcome}\n{winner}\
         time         {}\nexpires      {}\n{about}\
         parents      {}\n{attachments}anchor       {anchor}\nsigned by    {key} ({scheme})\n\
         size         {size} bytes, at position {position} on this node\n\n{text}\n",
        date_or(tx.time, "unknown"),
        date_or(tx.expires, "never"),
        list(&tx.parents),
    )
}

/// The lines about the payload, and its content.
fn describe_payload(content: &BodyView, decoded: &[Decoded]) -> (String, String) {
    let one_line = |text: &Option<String>| text.as_deref().map(|text| foreign::line(text).into());
    match content {
        BodyView::Data(content) => {
            let ReadingView { stream, content_type, content_type_name, text, data } = &content.raw;
            let name = content_type_name.as_deref().unwrap_or("unnamed");
            let about = format!("stream       {stream}\ntype         {content_type} ({name})\n");
            let line = |row: &Decoded| format!("{}  {}", date(row.time), values(row));
            let content = match ContentType(*content_type) {
                ContentType::BATCH | ContentType::SENML_CBOR | ContentType::SENML_JSON => {
                    Some(decoded.iter().map(line).collect::<Vec<_>>().join("\n"))
                }
                ContentType::CBOR => decoded.first().and_then(|row| one_line(&row.text)),
                _ => None,
            };
            (about, content.or(one_line(text)).or(data.clone()).unwrap_or_default())
        }
        BodyView::Transfer { outputs, text, data } => {
            let line = |output: &weft_api::TransferOutput| {
                format!("pays         {} to {}\n", output.amount, labelled(&output.to))
            };
            (
                outputs.iter().map(line).collect(),
                one_line(text).or(data.clone()).unwrap_or_default(),
            )
        }
        BodyView::KeyRotate { key, scheme } => {
            (format!("new key      {key} ({scheme})\n"), String::new())
        }
        market => (format!("operation    {}\n", market_operation(market)), String::new()),
    }
}
