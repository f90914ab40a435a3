//! Seller: the next step for a batch whose sequence is used.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use weft_api::{Attach, Poster, status::Status};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::TxId,
    keys::{HostKey, Scheme, Sign as _},
    market::batch::{SealLevel, SealedBatch},
    time::Time,
    tx::{Attachment, CommitRef, ContentType, NetworkId, SealedBody},
    units::Sequence,
};
use weft_device::Builder;
use weft_scripted::{Reply, ScriptedNode, account_with, described, problem, tips};
use weft_trade::ledger::{HttpLedger, Ledger as _, Resumption};

#[tokio::test]
async fn a_batch_of_a_former_member_gets_a_new_sequence_once() {
    let refused = entry(&batch(1, 7), "not_member");
    let history = vec![refused.clone(), entry(&batch(2, 8), "applied")];
    assert_eq!(resume("not_member", Some(history)).await, Some(Resumption::Void));
    assert_eq!(resume("not_member", None).await, Some(Resumption::Void));
    // A newer copy of the store has posted the chunk already.
    let history = vec![refused, entry(&batch(2, 7), "applied")];
    assert_eq!(resume("not_member", Some(history)).await, None);
}

#[tokio::test]
async fn a_collision_under_one_key_stops_the_seller() {
    assert_eq!(resume("seq_used", Some(vec![entry(&batch(1, 8), "applied")])).await, None);
}

/// Resumes chunk 7 with sequence 1, which has `outcome`. A node without `history` withholds it.
async fn resume(outcome: &'static str, history: Option<Vec<Value>>) -> Option<Resumption> {
    let status = json!(Status::default());
    let account = account_with(3, 3, &json!([]));
    let other = batch(1, 8).attach(Attachment::new([TxId::ZERO; 2], CommitRef::NONE));
    let node = ScriptedNode::start(move |request, _| match request.route().as_str() {
        "GET /v1/tips" => tips(&[1]),
        "GET /v1/status" => Reply::Json(200, status.clone()),
        route if route.ends_with("/history") => match &history {
            Some(bodies) => Reply::Json(200, json!({ "bodies": bodies, "next": "3" })),
            None => problem(401, "unauthorized", 1),
        },
        route if route.contains("/accounts/") => Reply::Json(200, account.clone()),
        route if route.contains("/transactions/") => Reply::Bytes(other.to_bytes()),
        route => described(route, &json!({ "outcome": { "code": outcome, "detail": "" } })),
    })
    .await;
    let poster = Poster::open(node.client.clone(), Arc::new(key()), Attach::AtNode).await.unwrap();
    let ledger = HttpLedger::open(node.client.clone(), Arc::new(poster)).await.unwrap();
    ledger.resume(&batch(1, 7)).await.unwrap()
}

fn entry(SealedBody { body, .. }: &SealedBody, outcome: &str) -> Value {
    let data = HEXLOWER.encode(&body.payload.reading().unwrap().bytes);
    let content = json!({ "kind": "data", "stream": "hall", "data": data,
        "content_type": ContentType::SEALED_BATCH.0 });
    json!({ "sequence": body.sequence.0, "id": "ab".repeat(32), "body": body.id().to_string(),
        "time": 0, "content": content, "outcome": { "code": outcome, "detail": "" } })
}

fn batch(sequence: u64, chunk: u64) -> SealedBody {
    let batch = SealedBatch {
        level: SealLevel::Gateway,
        chunk,
        first: Time::ZERO,
        last: Time::ZERO,
        count: 1,
        plain_root: [1; 32],
        ciphertext: [2; 32],
        key_commitment: [3; 32],
    };
    let key = key();
    let builder =
        Builder::new(NetworkId([0xab, 0xcd, 0xef, 0x01]), Address::of(key.public_key().id()));
    let draft =
        builder.reading(Sequence(sequence), "hall", ContentType::SEALED_BATCH, batch.to_bytes());
    draft.unwrap().seal(&key).unwrap()
}

fn key() -> HostKey {
    HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap()
}
