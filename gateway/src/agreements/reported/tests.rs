//! Tests of reported streams: the stored file, restarts and sales.

use std::sync::Arc;

use weft_core::{
    digest::KeyId,
    market::batch::Reading,
    tx::{ContentType, StreamName},
    units::Amount,
};

use super::*;
use crate::{agreements::Deriver, upload::MessageId};

#[test]
fn the_sample_of_version_1_is_read() {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
    let reports = load_accepted(&samples.join(ACCEPTED_FILE)).unwrap();
    let ActiveReport { agreement, since, end, .. } = reports["van-4/air#temp@Cel"];
    assert!(agreement.to_string().starts_with("6b27e873"));
    assert_eq!([since, end].map(Time::as_millis), [1_798_410_843_250, 1_799_966_042_454]);
}

#[test]
fn the_sample_of_a_stopped_report_is_read() {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
    let account = "tweft1stpfqxejuutqy7p66e55f8hmcy0cv7wm8g59pdjw3han2fhwzdss7aeaq8";
    let listed = load(&samples.join("devices.toml"), parse_address(account).unwrap()).unwrap();
    let (definition, report) = listed.first_key_value().unwrap();
    assert!(report.is_stop() && report.since.as_millis() == 1_798_728_412_702);
    // The name that the ledger had for this source.
    let stream = "series-cdbd2b03cfaea9cd43d3de133454766c47fd75d0d4abca2b3c04f6364";
    assert_eq!(stream_of(definition).unwrap().as_str(), stream);
}

fn config(dir: &Path, seal: SealMode) -> Config {
    let mut config = Config::default();
    config.gateway.devices_file = dir.join("devices.toml");
    config.gateway.data_dir = dir.into();
    config.queue.seal = seal;
    config
}

fn reading(stream: &str, text: &str) -> Content {
    let (content_type, time) = (ContentType::TEXT, Time::ZERO);
    Content::Reading { stream: stream.into(), content_type, time, bytes: text.into() }
}

fn derive(reported: ReportedStreams, content: Content, now: Time) -> Vec<Content> {
    let mut deriver = Deriver::new(Arc::new(reported));
    deriver.refresh();
    let device = "box".parse().unwrap();
    deriver.derive(&Entry { id: MessageId(0), device, received: now, content }, now)
}

#[tokio::test]
async fn an_accepted_report_derives_readings_after_a_restart_until_it_stops() {
    let (dir, now) = (tempfile::tempdir().unwrap(), Time::from_millis(5));
    let account = Address::of(KeyId([1; 32]));
    let restart = || ReportedStreams::open(&config(dir.path(), SealMode::Device), account).unwrap();
    let (name, text) = ("box/env#temp", r#"{"temp":3.5,"hum":61}"#);
    let private = |stream| Content::Private {
        device: Device::new(account, account, KeyId([2; 32]), now, Amount::ZERO).reference(),
        stream: StreamName::parse(stream).unwrap(),
        reading: Reading { time: Time::ZERO, content_type: ContentType::TEXT, bytes: text.into() },
    };
    let report = ActiveReport::new(BodyId::ZERO, now, now);
    let listing = |report| {
        let reported = restart();
        reported.current().listed.insert(name.into(), report);
        reported
    };
    restart().accept(vec![(name.into(), report)], Time::ZERO).await;
    assert_eq!(derive(restart(), private("box/env"), now), [reading(name, "3.5")]);
    assert_eq!(derive(restart(), private("box/env"), Time::from_millis(6)), []);
    assert_eq!(derive(restart(), private("box/door"), now), []);
    let stop = |since| listing(ActiveReport::new(BodyId([1; 32]), since, Time::ZERO));
    assert_eq!(derive(stop(now), private("box/env"), now), []);
    assert_eq!(derive(stop(Time::from_millis(4)), private("box/env"), now).len(), 1);
    restart().stop(BodyId::ZERO, None).await;
    assert_eq!(derive(restart(), private("box/env"), now), []);

    assert_eq!(derive(listing(report), reading("box/env", text), now), [reading(name, "3.5")]);
    assert_eq!(derive(listing(report), private("box/env"), now), []);
}

#[tokio::test]
async fn a_sealed_fleet_begins_no_report_of_whole_readings() {
    let (dir, now) = (tempfile::tempdir().unwrap(), Time::from_millis(5));
    let open = |seal| ReportedStreams::open(&config(dir.path(), seal), Address::of(KeyId([1; 32])));
    let streams = ["box/running", "box/whole", "box/whole#temp"];
    let reports = streams.map(|it| (it.to_owned(), ActiveReport::new(BodyId::ZERO, now, now)));
    open(SealMode::Device).unwrap().accept(reports[..1].to_vec(), Time::ZERO).await;
    let sealed = open(SealMode::Fleet).unwrap();
    sealed.accept(reports.into(), Time::from_millis(6)).await;
    assert_eq!(streams.map(|stream| sealed.contains(stream, now)), [true, false, true]);
}

#[tokio::test]
async fn a_sale_stops_only_the_earlier_reports_of_its_device() {
    let (dir, account) = (tempfile::tempdir().unwrap(), Address::of(KeyId([1; 32])));
    let reported = ReportedStreams::open(&config(dir.path(), SealMode::Device), account).unwrap();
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
