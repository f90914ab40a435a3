//! Tests of reported streams: the stored file, restarts and sales.

use weft_core::{digest::KeyId, units::Amount};

use super::*;

#[test]
fn the_sample_of_version_1_is_read() {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
    let reports = load_accepted(&samples.join(ACCEPTED_FILE)).unwrap();
    let ActiveReport { agreement, since, end, .. } = reports["van-4/air#temp@Cel"];
    assert!(agreement.to_string().starts_with("6b27e873"));
    assert_eq!([since, end].map(Time::as_millis), [1_798_410_843_250, 1_799_966_042_454]);
}

#[tokio::test]
async fn an_accepted_report_derives_readings_after_a_restart_until_it_stops() {
    let (dir, now) = (tempfile::tempdir().unwrap(), Time::from_millis(5));
    let (devices_file, data_dir) = (dir.path().join("devices.toml"), dir.path().into());
    let config = GatewayConfig { devices_file, data_dir, ..Default::default() };
    let restart = || ReportedStreams::open(&config, Address::of(KeyId([1; 32]))).unwrap();
    let reading = |stream: &str, text: &str| Content::Reading {
        stream: stream.into(),
        content_type: ContentType::TEXT,
        time: Time::ZERO,
        bytes: text.into(),
    };
    let (name, sent) = ("box/env#temp", reading("box/env", r#"{"temp":3.5,"hum":61}"#));
    let report = ActiveReport::new(BodyId::ZERO, now, now);
    restart().accept(vec![(name.into(), report)], Time::ZERO).await;
    assert_eq!(restart().derive(&sent, true, now), [reading(name, "3.5")]);
    assert_eq!(restart().derive(&sent, true, Time::from_millis(6)), []);
    assert_eq!(restart().derive(&reading("box/door", r#"{"temp":9}"#), true, now), []);
    restart().stop(BodyId::ZERO, None).await;
    assert_eq!(restart().derive(&sent, true, now), []);

    let by_operator = restart();
    by_operator.current().listed.insert(name.into(), report);
    assert_eq!(by_operator.derive(&sent, false, now), [reading(name, "3.5")]);
    assert_eq!(by_operator.derive(&sent, true, now), []);
}

#[tokio::test]
async fn a_sale_stops_only_the_earlier_reports_of_its_device() {
    let (dir, account) = (tempfile::tempdir().unwrap(), Address::of(KeyId([1; 32])));
    let (devices_file, data_dir) = (dir.path().join("devices.toml"), dir.path().into());
    let config = GatewayConfig { devices_file, data_dir, ..Default::default() };
    let reported = ReportedStreams::open(&config, account).unwrap();
    let [before, sale, now] = [1, 2, 3].map(Time::from_millis);
    let streams = [("box/old", before), ("box/new", now), ("box-2/old", before)];
    let reports =
        streams.map(|(stream, since)| (stream.into(), ActiveReport::new(BodyId::ZERO, since, now)));
    reported.accept(reports.into(), Time::ZERO).await;
    let mut device = Device::new(account, account, KeyId([2; 32]), sale, Amount::ZERO);
    for (generation, expected) in [(1, [true; 3]), (2, [false, true, true])] {
        device.generation = generation;
        reported.stop_sold(&"box".parse().unwrap(), &device).await;
        assert_eq!(streams.map(|(stream, _)| reported.contains(stream, now)), expected);
    }
}
