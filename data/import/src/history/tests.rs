//! Tests from the bytes of a file to the readings of its chunks.

use std::{collections::BTreeMap, io::Write as _};

use proptest::{collection::vec, prelude::*};
use weft_formats::line_protocol;

use super::*;

/// 2024-01-01T00:00:00Z.
const START_MS: u64 = 1_704_067_200_000;

const DUMP: &str = "# INFLUXDB EXPORT: 1677-09-21T00:12:43Z - 2262-04-11T23:47:16Z
# DDL
CREATE DATABASE shop WITH NAME autogen
# DML
# CONTEXT-DATABASE:shop
# CONTEXT-RETENTION-POLICY:autogen
# writing tsm data
air,room=cold\\ 1 h=40i 1704067200000000001
air,room=cold\\ 1 note=\"door
open\" 1704067200000000001
air,room=cold\\ 1 t=-18.5 1704067200000000001
air,room=cold\\ 1 t=-3 1704153600000000000
# CONTEXT-DATABASE:shop
# CONTEXT-RETENTION-POLICY:hourly
air t=-11 1704067200000000000
";

/// Each batch of a file with the names of its stream.
fn batches(bytes: &[u8]) -> Result<Vec<(String, Batch)>, InputError> {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    let mut names = Vec::new();
    let mut sorted = SortedReadings::new(std::env::temp_dir());
    HistoryFile::open(file, FormatOptions::default())?.read(|reading| {
        let name = match reading.origin {
            Origin::Unnamed => String::new(),
            Origin::Topic { database, topic } => format!("{database}:{topic}"),
            Origin::Stream { device, rest } => format!("{device}/{rest}"),
        };
        if !names.contains(&name) {
            names.push(name.clone());
        }
        let stream = names.iter().position(|known| *known == name).unwrap();
        sorted.push(stream, reading).map_err(InputError::failed)
    })?;
    let batches = std::iter::from_fn(|| sorted.next_batch().unwrap());
    Ok(batches.map(|batch| (names[batch.stream].clone(), batch)).collect())
}

/// Each reading as `STREAM MS CONTENT`, with the time since [`START_MS`].
fn readings(bytes: impl AsRef<[u8]>) -> Vec<String> {
    let mut all = Vec::new();
    for (name, batch) in batches(bytes.as_ref()).unwrap() {
        for JoinedReading { reading, .. } in batch.readings {
            let content = String::from_utf8_lossy(&reading.bytes);
            all.push(format!("{name} {} {content}", reading.time.as_millis() - START_MS));
        }
    }
    all
}

#[test]
fn dump_keeps_its_policies_apart_and_joins_the_fields_of_a_point() {
    let expected = [
        "shop:air 0 air,room=cold\\ 1 h=40i,note=\"door\nopen\",t=-18.5 01704067200000000001",
        "shop:rp.hourly/air 0 air t=-11 01704067200000000000",
        "shop:air 86400000 air,room=cold\\ 1 t=-3 01704153600000000000",
    ];
    assert_eq!(readings(DUMP), expected);
    assert_eq!(readings(format!("\u{feff}{}", DUMP.replace('\n', "\r\n"))), expected);
    let utf16 = format!("\u{feff}{DUMP}");
    assert_eq!(readings(Vec::from_iter(utf16.encode_utf16().flat_map(u16::to_le_bytes))), expected);
}

#[test]
fn string_keeps_its_carriage_return() {
    let expected = [":log 0 log text=\"a\r\nb\rc\" 01704067200000000000"];
    assert_eq!(readings("log n=1 1704067200\nlog text=\"a\r\nb\rc\" 1704067200\n").len(), 1);
    assert_eq!(readings("# DML\nlog text=\"a\r\nb\rc\" 1704067200000000000\n"), expected);
}

#[test]
fn rows_get_the_time_of_their_only_time_column() {
    for text in [
        "Time,t\n2024-01-01T00:00:01Z,21.5\n",
        "Logger interval=10\n\nt;Datum;Uhrzeit\n21,5;2024-01-01;00:00:01Z\n",
        "timestamp\tt\r\n1704067201\t21.5\r\n",
    ] {
        assert_eq!(readings(text), [" 1000 {\"t\":21.5}"], "{text:?}");
    }
    assert_eq!(readings("{\"ts\":1704067201,\"t\":2}\n"), [" 1000 {\"ts\":1704067201,\"t\":2}"]);
}

#[test]
fn exports_keep_their_streams_and_contents() {
    let expected = ["a/door 5  open ", "b/air 7 air t=1 1704067200007000009"];
    let table = "time;stream;type;content;data\r\n\
        2024-01-01T00:00:00.005Z;a/door;text; open ;\r\n\
        2024-01-01T00:00:00.007Z;b/air;text;air t=1 1704067200007000009;\r\n";
    let json = r#"{"time":"2024-01-01T00:00:00.005Z","stream":"a/door","content":" open "}
        {"time":"2024-01-01T00:00:00.007Z","stream":"b/air","content":"air t=1 1704067200007000009"}
    "#;
    assert_eq!(readings(table), expected);
    let with_tabs = table.replace(';', "\t").replacen("time", "Export\r\n\r\nTime", 1);
    assert_eq!(readings(with_tabs), expected);
    assert_eq!(readings(json), expected);
}

#[test]
fn file_without_clear_times_is_refused_with_its_line() {
    for (text, part) in [
        ("air t=1 1704067200\nair t=2\n", "line 2 has no time"),
        ("air t=1 1704067200\nair t=\"2 1704067201\nair t=3 1704067202\n", "line 2 is no line"),
        ("Time,t\n2024-01-01T00:00Z,1\n2024-01-01T00:01Z,1\n2024-13-45T00:00Z,2\n", "line 4"),
        ("Time,t\n2024-01-01 00:00,1\n", "has no time zone"),
        ("from,to,t\n2024-01-01T00:00Z,2024-01-01T01:00Z,1\n", "which column"),
        ("a,b\n1,2\n", "which column"),
        ("{\"t\":1}\n", "which member"),
        ("time,stream,issuer,t\n2024-01-01T00:00Z,a/b,x,1\n", "lost the types"),
        ("# weft export\na/b t=1 1704067200000000000\n", "incomplete"),
        ("\n", "empty"),
    ] {
        let error = batches(text.as_bytes()).err().expect(text);
        assert!(error.cause().contains(part), "{text:?}: {error}");
    }
}

proptest! {
    #[test]
    fn batches_span_one_day_and_keep_each_version_of_each_field_in_order(
        lines in vec((0..2_usize, 0..3_usize, 0..3_u8, 0..6_u64, 0..9_u8), 1..60),
    ) {
        let mut text = String::new();
        let mut written = BTreeMap::<_, Vec<_>>::new();
        for (measurement, tags, field, half_days, value) in lines {
            let name = ["a", "b"][measurement];
            let time = START_MS + half_days * 43_200_000;
            let written_tags = ["", ",x=1,y=2", ",y=2,x=1"][tags];
            text += &format!("{name}{written_tags} f{field}={value} {time}\n");
            let series = (format!(":{name}"), tags > 0, format!("f{field}"), time);
            written.entry(series).or_default().push(f64::from(value));
        }
        let mut read = BTreeMap::<_, Vec<_>>::new();
        for (name, batch) in batches(text.as_bytes()).unwrap() {
            prop_assert_eq!(batch.times.start / 86_400_000, (batch.times.end - 1) / 86_400_000);
            for JoinedReading { reading, .. } in &batch.readings {
                let line = str::from_utf8(&reading.bytes).unwrap();
                let point = line_protocol::parse(line, None).next().unwrap().unwrap();
                let time = point.time().unwrap().as_millis();
                prop_assert!(batch.times.contains(&time) && time == reading.time.as_millis());
                for field in point.fields {
                    let series = (name.clone(), !point.tags.is_empty(), field.name, time);
                    let versions = read.entry(series).or_default();
                    versions.extend(field.value);
                    prop_assert!(versions.len() == 1 || batch.has_versions);
                }
            }
        }
        prop_assert_eq!(read, written);
    }
}
