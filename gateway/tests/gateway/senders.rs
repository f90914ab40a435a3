//! Senders that cannot be changed: fixed topics and URLs, own times, and clients of InfluxDB.

use std::io::Read as _;

use flate2::{Compression, bufread::GzEncoder};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use weft_api::content::decode;
use weft_core::tx::ContentType;

use crate::{
    support::{TestNetwork, get, post, readings, texts, unreachable_node},
    transports::read,
    wire::{accepted, link, puback, publish},
};

const INPUTS: &str = r#"
[devices.a]
time_field = "ts"
reply = "[]"
topics = ["tele/{name}/SENSOR"]
ignore = ["tasmota/discovery/#"]
"#;

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_messages_reach_the_ledger_with_their_times_and_without_secrets() {
    let network = TestNetwork::new();
    let token = network.device("a");
    std::fs::write(network.path("inputs.toml"), INPUTS).unwrap();
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let mut device = link(&gateway, "a", &token).await;
    let in_ms = r#"[{"n":"t","v":1,"t":1700000000000}]"#;
    for (topic, payload) in [
        ("tasmota/discovery/4F/config", "{}"),
        ("home/z2m/bridge/response/backup", r#"{"data":{"zip":"UEsDBA=="}}"#),
        ("up/a/bridge/logging", r#"{"message":"UNLOCK"}"#),
        ("tele/plug/SENSOR", r#"{"ts":1700000000}"#),
        ("up/a/tele/plug/SENSOR", r#"{"ts":"soon"}"#),
        ("spBv1.0/g/NDATA/e", "text\0"),
        (&format!("v1/{token}"), &format!(r#"{{"key":"{token}"}}"#)),
        ("up/a/pack", in_ms),
    ] {
        device.write_all(&publish(topic, 1, payload.as_bytes())).await.unwrap();
        assert_eq!(read(&mut device).await, puback(1));
    }
    assert_eq!(accepted(&gateway).await, "5", "all but the ignored topic and those of the bridge");
    assert_eq!(readings(&client, "a/plug", 2).await[0].time, 1_700_000_000_000);
    let sparkplug = readings(&client, "a/spBv1.0/g/NDATA/e", 1).await;
    assert_eq!(sparkplug[0].content.bytes().unwrap(), b"text\0");
    let mask = "x".repeat(token.len());
    let masked = readings(&client, &format!("a/v1/{mask}"), 1).await;
    assert_eq!(texts(&masked), [format!(r#"{{"key":"{mask}"}}"#)]);

    let url = format!("/up/a/air?PASSWORD={token}&t=1");
    assert_eq!(get(&gateway, &url, "").await, (200, "[]".to_owned()));
    for body in ["", "PASSKEY=0A1B&t=1"] {
        let unknown = [("content-type", "text/html")];
        assert_eq!(post(&gateway, &url, "", &unknown, body).await, (200, json!([])));
    }
    assert_eq!(texts(&readings(&client, "a/air", 3).await), ["t=1"; 3]);
    for (media_type, body, hint) in [
        ("", in_ms, "milliseconds"),
        ("application/json", in_ms, "milliseconds"),
        ("", "ts=soon", "Unix time"),
    ] {
        let (status, answer) =
            post(&gateway, &url, "", &[("content-type", media_type)], body).await;
        assert!(status == 400 && answer.to_string().contains(hint), "{answer}");
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_valid_point_is_stored_once_with_its_time() {
    let network = TestNetwork::new();
    let (token, off) = (network.device("a"), network.device_with("b", |it| it.enabled = false));
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let seconds = 1_700_000_000..1_700_000_256_u64;
    let lines = |zeros| {
        String::from_iter(seconds.clone().map(|s| format!("cpu,host=x\\ y idle=9i {s}{zeros}\n")))
    };
    let mut packed = Vec::new();
    GzEncoder::new(lines("").as_bytes(), Compression::fast()).read_to_end(&mut packed).unwrap();
    let (v2, gzip) = ("/api/v2/write?org=o&bucket=b&precision=s", [("content-encoding", "gzip")]);
    assert_eq!(post(&gateway, v2, &token, &gzip, packed).await.0, 204);
    let v1 = format!("/write?db=d&u=any&p={token}&precision=ms");
    assert_eq!(post(&gateway, &v1, "", &[], lines("000")).await.0, 204);
    assert_eq!(accepted(&gateway).await, "256", "the same points in another precision");
    let mut times = Vec::new();
    for count in 1.. {
        let reading = &readings(&client, "a/cpu", count).await[count - 1];
        let content_type = ContentType(reading.content.content_type);
        let rows = decode("a/cpu", content_type, &reading.content.bytes().unwrap(), reading.time);
        assert!(rows.iter().all(|row| row.find("idle").unwrap().value == Some(9.0)));
        times.extend(rows.iter().map(|row| row.time));
        if times.len() >= 256 {
            assert!(count < 256, "a bulk write is batched");
            break;
        }
    }
    assert_eq!(times, Vec::from_iter(seconds.map(|s| s * 1_000)));

    for (path, token, body, status, message) in [
        ("/write", token.as_str(), "m v=1\nm v=NaN\nm v=1", 400, "partial write: 1 dropped"),
        ("/write", &token, "m v=1 1700000000", 400, "looks like seconds"),
        ("/write", &token, "m v=1 5", 400, "before the year 2000"),
        (v2, &token, "m v=1 1700000000000", 400, "precision"),
        ("/write?precision=days", &token, "m v=1", 400, "unknown precision"),
        (v2, &off, "m v=1", 401, "authentication"),
        (v2, "a:wrong", "m v=1", 401, "authentication"),
    ] {
        let (actual, answer) = post(&gateway, path, token, &[], body).await;
        assert_eq!(actual, status, "{answer}");
        assert!(answer["message"].as_str().unwrap().contains(message), "{answer}");
    }
    assert_eq!(accepted(&gateway).await, "258", "equal points without a time are two readings");
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_version_of_the_write_api_has_the_answers_that_its_clients_expect() {
    let network = TestNetwork::new();
    let token = network.device_with("a", |device| device.quota.messages_per_day = 3);
    let gateway = network.gateway(&unreachable_node()).await;
    let (status, health) = get(&gateway, "/health", "").await;
    assert!(status == 200 && health.contains(r#""status":"pass""#), "{health}");
    for (path, body, status, count) in [
        ("/api/v3/write_lp?db=d", "m v=1 1700000000\nm v=2 1700000000001", 204, "2"),
        ("/api/v3/write_lp?precision=nanosecond", "m v=1 1700000000000000000", 204, "2"),
        ("/api/v3/write_lp?accept_partial=false", "m v=3\nm v=", 400, "2"),
        ("/api/v3/write_lp?precision=auto", "m v=3\nm v=", 400, "3"),
        ("/api/v3/write_lp", "m v=4", 429, "3"),
        ("/api/v2/write", "m v=4", 429, "3"),
        ("/write", "m v=4", 503, "3"),
    ] {
        let (actual, answer) = post(&gateway, path, &token, &[], body).await;
        assert_eq!((actual, accepted(&gateway).await.as_str()), (status, count), "{path} {answer}");
    }
    gateway.shutdown().await;
}
