//! Rows, series and the feed of the local readings obey the same rights.

use weft_api::{ReadRights, SeriesParams, StreamOrigin, StreamPattern};
use weft_gateway::{local::LocalReadings, shared::SharedCopies};

use super::*;

/// In the order of their names, and of their messages.
const STREAMS: [&str; 3] = ["hall/air", "hall/door", "hall/last"];

fn token(patterns: &[&str], covers: fn(&str) -> bool) -> ReadRights {
    let patterns = patterns.iter().map(|text| text.parse::<StreamPattern>().unwrap());
    ReadRights::of_token(Vec::from_iter(patterns), covers)
}

async fn with_rows(local: &LocalReadings) -> Vec<String> {
    let mut names = Vec::new();
    for stream in local.streams(&"#".parse().unwrap()).await.unwrap() {
        assert_eq!(local.read(&stream, LiveQuery::default()).await.unwrap().rows.len(), 1);
        names.push(stream.name().to_owned());
    }
    names
}

async fn with_series(local: &LocalReadings) -> Vec<String> {
    let params: SeriesParams = serde_json::from_str(r##"{ "stream": "#" }"##).unwrap();
    let query = params.query(machine_time(), &[]).unwrap();
    let page = local.series_page(&"#".parse().unwrap(), None, query).await.unwrap();
    page.series.into_iter().map(|series| series.stream).collect()
}

async fn followed(local: &LocalReadings) -> Vec<String> {
    let end = local.follow(StreamOrigin::Own, None, |_| true).await.unwrap().position();
    let mut follower = local.follow(StreamOrigin::Own, Some(0), |_| true).await.unwrap();
    let mut names = Vec::new();
    while follower.position() < end {
        let message = timeout(DEADLINE, follower.next()).await.unwrap().unwrap();
        names.extend(message.map(|message| message.stream().to_owned()));
    }
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn each_way_of_reading_gives_the_streams_of_the_rights() {
    let network = TestNetwork::new();
    let device_token = private_device(&network);
    let gateway = site(&network, None).await;
    for stream in STREAMS {
        send(&gateway, stream, &device_token, "1").await;
    }
    for (reader, rights, expected) in [
        ("nobody", ReadRights::default(), &[][..]),
        ("login", ReadRights::LOGIN, &STREAMS[..]),
        ("token for all", token(&["*"], |_| true), &STREAMS[..]),
        ("two patterns", token(&["*/air", "hall/d*"], |_| true), &STREAMS[..2]),
        ("token older than the device", token(&["*"], |_| false), &[][..]),
    ] {
        let local = LocalReadings::new(gateway.live(), SharedCopies::default(), rights);
        assert_eq!(with_rows(&local).await, expected, "rows for {reader}");
        assert_eq!(with_series(&local).await, expected, "series for {reader}");
        assert_eq!(followed(&local).await, expected, "feed for {reader}");
    }
    gateway.shutdown().await;
}
