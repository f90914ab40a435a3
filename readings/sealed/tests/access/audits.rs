//! Audits of gateways whose receipts were removed, altered or restored from a copy.

use futures_util::future::join_all;

use super::*;

/// Reads the stream `count` times at once. Each session leaves one receipt.
async fn read(gateway: &Gateway, count: usize) {
    let request = signed(READER, Query::Chunks(whole_stream()));
    join_all((0..count).map(|_| gateway.responses(&request))).await;
}

/// A gateway with the receipts 0 to 2 and 3 to 4 under posted roots, and 5 to 6 without a root.
async fn gateway() -> (Gateway, Mutex<Vec<ReceiptRoot>>) {
    let (gateway, posted) = (Gateway::with_chunks(1).await, Mutex::default());
    for count in [3, 2] {
        read(&gateway, count).await;
        gateway.post_roots(&posted).await.unwrap();
    }
    read(&gateway, 2).await;
    assert_eq!(gateway.audit(&posted).await, (5, Vec::new()));
    (gateway, posted)
}

fn overwrite(gateway: &Gateway, key: &[u8], value: Option<Vec<u8>>) {
    let mut writes = WriteBatch::default();
    match value {
        Some(value) => writes.put(Table::Single, key, value),
        None => writes.remove(Table::Single, key),
    }
    gateway.disk.write(&writes).unwrap();
}

#[tokio::test]
async fn each_removed_receipt_is_reported_and_the_others_stay_proved() {
    let (gateway, posted) = gateway().await;
    for (key, receipt) in gateway.receipts() {
        overwrite(&gateway, &key, None);
        let (number, proved) = (receipt.number, if receipt.number < 5 { 4 } else { 5 });
        let missing = Finding::Missing(number..number + 1);
        assert_eq!(missing.to_string(), format!("receipt {number} is missing"));
        assert_eq!(gateway.audit(&posted).await, (proved, vec![missing]));
        overwrite(&gateway, &key, Some(receipt.to_bytes()));
    }
}

#[tokio::test]
async fn an_altered_receipt_is_reported() {
    let (gateway, posted) = gateway().await;
    let (key, receipt) = gateway.receipts().remove(3);
    overwrite(&gateway, &key, Some(Receipt { reader: address(OWNER), ..receipt }.to_bytes()));
    let findings = vec![Finding::Altered(3), Finding::Missing(3..4)];
    assert_eq!(gateway.audit(&posted).await, (4, findings));
}

#[tokio::test]
async fn a_log_that_begins_anew_is_reported_by_the_roots_on_the_ledger() {
    let (_, posted) = gateway().await;
    let restored = Gateway::with_chunks(1).await;
    let findings = vec![Finding::Conflict(0), Finding::Missing(0..5)];
    assert_eq!(restored.audit(&posted).await, (0, findings));
    read(&restored, 6).await;
    restored.post_roots(&posted).await.unwrap();
    assert_eq!(restored.audit(&posted).await.1, [Finding::Conflict(0)]);
}

#[tokio::test]
async fn a_root_that_was_not_posted_is_repeated_and_a_long_log_gets_several_roots() {
    let (gateway, posted) = (Gateway::with_chunks(1).await, Mutex::default());
    read(&gateway, 2).await;
    gateway.store.post_roots(|_| std::future::ready(false)).await.unwrap();
    for _ in 0..5 {
        read(&gateway, 205).await;
    }
    gateway.post_roots(&posted).await.unwrap();
    gateway.post_roots(&posted).await.unwrap();
    let ranges = Vec::from_iter(posted.lock().unwrap().iter().map(|root| root.first..root.end()));
    assert_eq!(ranges, [0..2, 2..1_026, 1_026..1_027]);
    assert_eq!(gateway.audit(&posted).await, (1_027, Vec::new()));
}
