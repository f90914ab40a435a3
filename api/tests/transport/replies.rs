//! Replies of a scripted node, which the tests of `weft-trade` use too.

use serde_json::json;
use weft_core::{
    digest::TxId,
    keys::{HostKey, Scheme, Sign as _},
};

use crate::scripted::Reply;

pub(crate) fn tips(tips: &[u8]) -> Reply {
    let tips: Vec<String> = tips.iter().map(|byte| TxId([*byte; 32]).to_string()).collect();
    let genesis = "abcdef01".repeat(8);
    Reply::Json(
        200,
        json!({ "tips": tips, "anchor": "00".repeat(32), "work_bits": 4, "network": "abcdef01",
            "genesis": genesis, "prefix": "tweft", "schemes": ["ml-dsa-44"],
            "version": env!("CARGO_PKG_VERSION") }),
    )
}

/// An account whose key is that of the posters in these tests.
pub(crate) fn account_with(
    next: u64,
    consumed: u64,
    gaps: &serde_json::Value,
) -> serde_json::Value {
    let key = HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap().public_key().id();
    json!({ "address": "tweft1x", "next": next, "registered": next > 0, "exists": consumed > 0,
        "balance": "0", "consumed": consumed, "gaps": gaps, "key": key.to_string(),
        "admitted": true, "commit": 0 })
}

pub(crate) fn problem(status: u16, code: &str, retry_after_ms: u64) -> Reply {
    let detail = format!("{code} happened; do something");
    Reply::Json(
        status,
        json!({ "type": format!("/problems/{code}"), "title": code, "status": status,
            "detail": detail, "code": code, "retry_after_ms": retry_after_ms }),
    )
}

pub(crate) fn described(route: &str, fate: &serde_json::Value) -> Reply {
    let id = route.rsplit('/').next().unwrap();
    let zero = "00".repeat(32);
    let content = json!({ "kind": "data", "stream": "hall", "content_type": 0 });
    let mut value = json!({ "id": "ab".repeat(32), "body": id, "position": "3", "parents": [],
        "anchor": zero, "issuer": "tweft1x", "sequence": 1, "time": 0, "expires": 0,
        "size": 2_600, "content": content, "key": zero, "scheme": "ml-dsa-44", "nonce": "1",
        "authentic": true });
    value.as_object_mut().unwrap().extend(fate.as_object().unwrap().clone());
    Reply::Json(200, value)
}
