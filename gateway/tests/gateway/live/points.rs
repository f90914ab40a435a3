//! Points and times at a site: repeats of any age, retention policies, lists, and wrong clocks.

use std::fs;

use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use weft_api::{TimeQuery, machine_time};
use weft_core::{digest::BodyId, time::Time};
use weft_gateway::{Gateway, live::LiveQuery};
use weft_sealed::store::{Store as _, Table, WriteBatch};
use weft_testing::WAIT;

use super::{closed_store, flush, read, send, site, stream, text_reading, with_store};
use crate::{
    private::private_device,
    support::{TestNetwork, post},
    transports,
    wire::{accepted, link, puback, publish},
};

/// Writes lines whose `T` is a time of long ago, and returns the number of new messages.
async fn write(gateway: &Gateway, token: &str, query: &str, lines: &str) -> u64 {
    let count = async || accepted(gateway).await.parse::<u64>().unwrap();
    let before = count().await;
    let path = format!("/write?precision=s&{query}");
    let (status, answer) = post(gateway, &path, token, &[], lines.replace('T', "1700000000")).await;
    assert_eq!(status, 204, "{answer}");
    count().await - before
}

fn problems(gateway: &Gateway) -> String {
    Vec::from_iter(gateway.queue().device_problems().into_iter().map(|it| it.text)).join("\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_point_is_compared_with_the_queue_and_with_the_chunks() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    fs::write(network.path("inputs.toml"), "devices.hall.merge_points = true").unwrap();
    let (node, _) = network.node().await;
    let mut gateway = site(&network, Some(&node)).await;
    for (round, is_final) in [false, true].into_iter().enumerate() {
        for (query, lines, added) in [
            ("", "m,r=R v=30,w=1 T\nm,r=R v=30,w=1 T", 1),
            ("", "m,r=R w=1.0 T", 0),
            ("", "m,r=R v=45 T", 1),
            ("rp=autogen", "m,r=R v=30 T", 1),
            ("rp=hourly", "m,r=R v=30 T", 1),
            ("", "m,r=R v=30 T\nm,r=R api_key=\"0123456789abcdef\" T", 1),
            ("", "m,r=R api_key=\"0123456789abcdef\" T", 0),
        ] {
            let lines = lines.replace('R', &round.to_string());
            assert_eq!(write(&gateway, &token, query, &lines).await, added, "{lines}");
            if is_final {
                flush(&gateway).await;
            }
        }
        gateway.shutdown().await;
        gateway = site(&network, Some(&node)).await;
        assert_eq!(write(&gateway, &token, "", &format!("m,r={round} v=30,w=1 T")).await, 0);
    }
    assert_eq!(read(&gateway.live(), "hall/rp.hourly/m", LiveQuery::default()).await.len(), 2);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn numbered_probes_get_their_own_series_for_good_and_a_counter_does_not() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let newest = async |gateway: &Gateway, stream| {
        let query = LiveQuery { last: Some(1), per_series: true, ..LiveQuery::default() };
        let rows = gateway.live().read(stream, query).await.unwrap().rows;
        Vec::from_iter(rows.iter().map(|row| row.decoded.series().tags.to_string()))
    };
    let mut gateway = site(&network, None).await;
    for (count, (id, temp)) in [(1, -2), (2, -19)].repeat(4).into_iter().enumerate() {
        for (stream, id) in [("hall/probes", id), ("hall/counter", count)] {
            send(&gateway, stream, &token, &json!({"id": id, "temp": temp}).to_string()).await;
        }
    }
    assert_eq!(newest(&gateway, "hall/probes").await, ["id=1", "id=2"]);
    assert_eq!(newest(&gateway, "hall/counter").await, [""]);
    assert!(problems(&gateway).contains("several probes"));

    for (settings, id, tags) in [("", 3, "id=3"), ("devices.hall.tag_fields = []", 4, "")] {
        gateway.shutdown().await;
        fs::write(network.path("inputs.toml"), settings).unwrap();
        gateway = site(&network, None).await;
        send(&gateway, "hall/probes", &token, &json!({"id": id, "temp": 0}).to_string()).await;
        assert_eq!(newest(&gateway, "hall/probes").await.last().unwrap(), tags);
    }
    gateway.shutdown().await;
}

/// A damaged old chunk stands for an index that takes too long: both leave a read without a result.
#[tokio::test(flavor = "multi_thread")]
async fn a_retried_live_point_needs_no_index() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    site(&network, None).await.shutdown().await;
    let now = machine_time().as_millis();
    let point = |time: u64| format!("m v=1 {}", time * 1_000_000);
    let [old, proved, ahead, queued] = [now - 86_400_000, now - 5_000, now + 900_000, now - 1_000];
    with_store(&network, async |store| {
        // The queue begins with the message 0, which must not count as one of these.
        for (number, time) in (1_000..).zip([old, proved, ahead]) {
            let reading = text_reading(Time::from_millis(time), &point(time));
            // Only a large chunk has records of its own.
            let count = if time == old { 100 } else { 1 };
            store.seal(&stream("hall/m"), vec![(number, reading); count]).await.unwrap();
            store.finish(&stream("hall/m"), number, BodyId([1; 32])).await.unwrap();
        }
    })
    .await;
    let files = closed_store(&network).await;
    let (oldest, _) = files.list(Table::Chunk, &[], 1).unwrap().remove(0);
    let mut damage = WriteBatch::default();
    damage.put(Table::Ciphertext, &oldest, vec![0; 64]);
    files.write(&damage).unwrap();
    drop(files);

    let gateway = site(&network, None).await;
    assert!(gateway.live().read("hall/m", LiveQuery::default()).await.is_err());
    for (time, total) in [(queued, "1"), (queued, "1"), (proved, "1"), (ahead, "1"), (now, "2")] {
        assert_eq!(post(&gateway, "/write", &token, &[], point(time)).await.0, 204);
        assert_eq!(accepted(&gateway).await, total, "{time} at {now}");
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_public_point_is_compared_with_the_ledger() {
    let network = TestNetwork::new();
    let token = network.device("a");
    fs::write(network.path("inputs.toml"), "devices.a.merge_points = true").unwrap();
    let (node, client) = network.node().await;
    let gateway = site(&network, Some(&node)).await;
    assert_eq!(write(&gateway, &token, "", "m v=1 T").await, 1);
    assert_eq!(write(&gateway, &token, "", "m w=2 T").await, 1);
    // The delivery keys know only the last request for this point.
    assert_eq!(write(&gateway, &token, "", "m v=1 T").await, 0);
    let query = TimeQuery::default();
    let count = async || client.readings_by_time("a/m", &query).await.unwrap().readings.len();
    WAIT.until_async(async || count().await >= 2).await;
    gateway.shutdown().await;
    let gateway = site(&network, Some(&node)).await;
    assert_eq!(write(&gateway, &token, "", "m v=1 T").await, 0);
    assert_eq!(write(&gateway, &token, "", "m v=3 T").await, 1);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_has_its_own_time_or_the_owner_learns_why_not() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    fs::write(network.path("inputs.toml"), "devices.hall.time_field = 'ts'").unwrap();
    let (node, _) = network.node().await;
    let gateway = site(&network, Some(&node)).await;
    let times = async |stream: &str| {
        let page = gateway.live().read(stream, LiveQuery::default()).await.unwrap();
        Vec::from_iter(page.rows.iter().map(|row| row.decoded.time / 1_000))
    };
    let list = json!([{ "ts": 1_700_000_000, "v": 1 }, { "ts": 1_700_000_600, "v": 2 }]);
    for status in [201, 200] {
        let key = [("idempotency-key", "k")];
        assert_eq!(post(&gateway, "/up/hall/list", &token, &key, list.to_string()).await.0, status);
    }
    assert_eq!(problems(&gateway), "");
    let damaged = r#"[{"ts":1700001200},{"ts":"soon"}]"#;
    assert_eq!(post(&gateway, "/up/hall/list", &token, &[], damaged).await.0, 400);
    assert!(problems(&gateway).contains("was refused"));
    assert_eq!(times("hall/list").await, [1_700_000_000, 1_700_000_600]);

    let start = machine_time().as_millis() / 1_000;
    let ahead = start + 7_200;
    let mut device = link(&gateway, "hall", &token).await;
    for (payload, cause) in [
        (format!(r#"{{"ts":{ahead}}}"#), "ahead"),
        (r#"{"ts":"soon"}"#.to_owned(), "cannot be read"),
        (format!(r#"[{{"n":"v","v":1,"t":{ahead}}}]"#), "ahead"),
        (format!(r#"[{{"n":"v","v":1,"t":{start}000}}]"#), "cannot be read"),
        (format!("m v=1 {ahead}"), "ahead"),
    ] {
        device.write_all(&publish("up/hall/m", 1, payload.as_bytes())).await.unwrap();
        assert_eq!(transports::read(&mut device).await, puback(1));
        assert!(problems(&gateway).contains(cause), "{payload}: {}", problems(&gateway));
    }
    let queued = times("hall/m").await;
    assert!(queued.len() == 5 && queued.iter().all(|time| (start..start + 600).contains(time)));
    flush(&gateway).await;
    assert_eq!(times("hall/m").await, queued);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_quota_is_a_problem_until_it_is_raised() {
    let network = TestNetwork::new();
    let token = network.device_with("a", |device| device.quota.messages_per_day = 0);
    let gateway = site(&network, None).await;
    let (status, answer) = post(&gateway, "/up/a/t", &token, &[], "1").await;
    assert_eq!(status, 429);
    for text in [answer.to_string(), problems(&gateway)] {
        assert!(text.contains("weft device set a --messages"), "{text}");
    }
    let warning = problems(&gateway);
    gateway.shutdown().await;
    let gateway = site(&network, None).await;
    assert_eq!(problems(&gateway), warning, "a restart keeps the warning");

    let operator = fs::read_to_string(network.path("operator.token")).unwrap();
    let url = format!("http://{}/admin/devices/a", gateway.addresses().http);
    let change = json!({ "quota": { "messages_per_day": 1 } }).to_string();
    let request = weft_testing::http_client().patch(url).bearer_auth(operator.trim()).body(change);
    assert_eq!(request.send().await.unwrap().status(), 204);
    assert_eq!(problems(&gateway), "");
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "1").await.0, 201);
    gateway.shutdown().await;
    let gateway = site(&network, None).await;
    assert_eq!(problems(&gateway), "");
    gateway.shutdown().await;
}
