//! Tests with files in the forms of real loggers and portals, decoded as a node does.

use std::io::{Seek as _, Write as _};

use jiff::{Timestamp, tz::TimeZone};
use proptest::{collection::vec, prelude::*, sample::select};
use weft_core::tx::ContentType;
use weft_formats::{Decoded, NamedValue, decode};
use weft_input::timestamp::{TimeFormat, parse_zone};
use weft_sdk::{Error, content::Destination};

use super::{
    file::{self, Form, ReadingFile},
    known_rows::KnownRows,
    options::FormatOptions,
};

/// 2025-01-15T13:00:00Z.
const START_MS: u64 = 1_736_946_000_000;

fn timed(name: &str, zone: &str) -> FormatOptions {
    FormatOptions {
        time: vec![name.to_owned()],
        zone: parse_zone(zone).ok(),
        ..FormatOptions::default()
    }
}

fn import(text: &str, options: &FormatOptions) -> Result<Vec<Decoded>, Error> {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(text.as_bytes()).and_then(|()| file.rewind()).unwrap();
    let form = if text.starts_with(['{', '[']) { Form::Lines(None) } else { Form::Table };
    let destination = Destination {
        stream: "s",
        content_type: None,
        clock: weft_text::clock::CorrectedClock::default(),
        declaration: Default::default(),
    };
    let (file, _) = ReadingFile::open(file, form, options, |item| destination.check(item))?;
    let readings = file.items()?.map(|item| destination.reading(&item.unwrap(), destination.now()));
    Ok(readings
        .flat_map(|one| decode("s", one.content_type, &one.bytes, one.time.as_millis()))
        .collect())
}

/// The values of a column with their units; texts are in quotes.
fn column(text: &str, name: &str) -> String {
    let rows = import(text, &FormatOptions::default())
        .unwrap_or_else(|failure| panic!("{text:?}: {failure:?}"));
    let show = |row: &Decoded| match row.find(name) {
        Some(NamedValue { value: Some(number), unit, .. }) => {
            format!("{number}{}", unit.as_deref().unwrap_or_default())
        }
        Some(value) => format!("'{value}'"),
        None => format!("{:?}", row.text),
    };
    rows.iter().map(show).collect::<Vec<_>>().join(" ")
}

fn times(text: &str, options: &FormatOptions) -> Vec<u64> {
    let rows = import(text, options).unwrap_or_else(|failure| panic!("{text:?}: {failure:?}"));
    rows.iter().map(|row| row.time).collect()
}

#[test]
fn lines_around_a_table_become_neither_names_nor_readings() {
    for text in [
        "Customer,SHOP,\nContract,0042,\n,,\nFrom,v,Note\n1/15/2025 0:00,1,a\n1/15/2025 0:15,2,a",
        "Customer,SHOP\nMeter,7781\nDate,v\n2025-01-15,1\n2025-01-16,2",
        "Zähler;1ESY116\nZeitraum;15.01.2025;16.01.2025\n\nDatum;v\n15.01.2025;1\n16.01.2025;2",
        "Since,2025-01-15\n\nTYPE,DATE,v\nGas,2025-01-15,1\nGas,2025-01-16,2",
        "latitude,longitude,zone\n52.5,13.4,GMT\n\ntime,v\n2025-01-15T00:00,1\n2025-01-15T01:00,2",
        "Model,TL-30\nSerial,5512\n\nn,v\n1,1\n2,2",
        "Model,TL-30,\nSerial,5512,\nts,v,w\n1736946000,1,5\n1736946060,2,5",
        "time,v\n7:00,1\n\u{feff}time,v\n8:00,2",
        "day,00:30,01:00,v\n2025-01-15,5,6,1\n2025-01-16,5,6,2",
        "Time;Temp, °C;v\n7:00;21,4;1\n8:00;21,5;2",
        ",v\n2025-01-15,1\n2025-01-16,2",
        "t,v\n,-\n7:00,1\n8:00,2",
    ] {
        assert_eq!(column(text, "v"), "1 2", "{text:?}");
    }
    assert_eq!(column("host,v\na,timeout\nb,1", "v"), "'timeout' 1");
    assert_eq!(column("host,v\na,never\nb,7:00", "v"), "'never' '7:00'");
    assert_eq!(column("room,1,2\nhall,5,6", "2"), "6");
    assert_eq!(column("room,v\n\nhall,off\nattic,1", "v"), "'off' 1");
    assert_eq!(column("v,w\nNaN,NaN\n1,2", "v"), "'NaN' 1");
}

#[test]
fn refuses_a_file_that_would_read_back_differently() {
    let plain = FormatOptions::default();
    let by_time = timed("t", "UTC");
    for (text, options, cause) in [
        ("2025-01-15 07:00,4.1,OK\n2025-01-15 07:10,4.2,OK", &plain, "no row with column names"),
        ("Logger 7\n15.01.2025;4,1;\n16.01.2025;4,2;Alarm", &plain, "no row with column names"),
        ("hall,21.4\nattic,19.0", &plain, "no row with column names"),
        ("1736946000,hall,21\n1736946060,hall,22", &plain, "no row with column names"),
        ("t,v\n7:00,1\n8:00,2\n9:00,2\nMinimum,1\nMaximum,2", &plain, "line 5"),
        ("t,Temp (°C)\n,°F\n7:00,40", &plain, "line 2 gives"),
        ("t,v\n2025-01-15,1\n1970-01-01 00:00:12,2", &by_time, "line 3: the time is before"),
        ("t,v\n2165-01-01,1", &by_time, "line 2: the time is more than 1 h"),
        ("t,v\n2025-01-15 07:00 CST,1", &by_time, "CST"),
        (r#"{"t":4294967295}"#, &by_time, "line 1: the time is more than 1 h"),
        (r#"[{"n":"a","t":1736946000000,"v":1}]"#, &plain, "milliseconds"),
        (r#"[{"n":"a","t":1736946000, "v":1}]"#, &by_time, "SenML"),
    ] {
        let failure = import(text, options).expect_err(text);
        assert!(failure.cause().contains(cause), "{text:?}: {failure:?}");
    }
}

#[test]
fn the_column_decides_between_number_and_identifier() {
    for (cells, expected) in [
        ("70312e45 8841E002", "'70312e45' '8841E002'"),
        ("1e10 a4c138", "'1e10' 'a4c138'"),
        ("1E2 1A2 1F2", "'1E2' '1A2' '1F2'"),
        ("1e5 2e5", "100000 200000"),
        ("12E2 1.5", "1200 1.5"),
        ("007 -02", "7 -2"),
        ("21 E01 22", "21 'E01' 22"),
    ] {
        assert_eq!(column(&format!("v\n{}", cells.replace(' ', "\n")), "v"), expected);
    }
}

#[test]
fn units_reach_their_numbers() {
    for (text, name, expected) in [
        ("t,v\n,°F\n7:00,40", "v", "40°F"),
        ("t;v\n[hh:mm];[kWh]\n7:00;0,5", "v", "0.5kWh"),
        ("t,v\n(s),(1/min)\n1,900", "v", "9001/min"),
        ("time,v,room\nUTC,degree_C,-\n7:00,4,hall\n8:00,ERR,hall", "v", "4degree_C 'ERR'"),
        ("Time,v\nlocal time,hPa\n7:00,990", "v", "990hPa"),
        ("TOA5,Mast,CR300,41\nTIMESTAMP,RECORD,v\nTS,RN,Deg C\n,,Avg\n7:00,0,4", "v", "4Deg C"),
        ("t,v\n,V\n7:00,1\nt,v\n,V\n8:00,2", "v", "1V 2V"),
        ("v\n°C\n4", "v", "4°C"),
        ("t,a,Unit,v,Unit\n7:00,48,%RH,40,°F\n8:00,48,%RH,4,°C", "v", "40°F 4°C"),
        ("Start,Usage,Units\n7:00,2,kWh", "Usage", "2kWh"),
        ("t,\"Temp, °F (probe 2)\"\n7:00,40", "Temp, °F (probe 2)", "40°F"),
    ] {
        assert_eq!(column(text, name), expected, "{text:?}");
    }
    let pipe = file::live("t,v\n,°F\n7:00,40\n".as_bytes(), Form::Table, &FormatOptions::default());
    let rows: Vec<_> = pipe.unwrap().0.map(|item| item.unwrap().bytes).collect();
    assert_eq!(rows, [r#"{"t":"7:00","v":40,"v_unit":"°F"}"#.as_bytes()]);
}

#[test]
fn placeholders_in_the_first_row_are_no_units() {
    for first in ["ERR", "E01", "OVER", "Fehler", "no data", "timeout", "OPEN", "inf"] {
        for second in [first, "SHORT", "", "---"] {
            let row = format!("{first},{second}");
            assert_eq!(column(&format!("v,w\n{row}\n1,2\n3,4"), "v"), format!("'{first}' 1 3"));
            for time in ["", first] {
                assert_eq!(column(&format!("t,v,w\n{time},{row}\n7:00,1,2"), "v"), "1", "{row}");
            }
        }
    }
    assert_eq!(column("v,w\nwarming,up\n1,2", "v"), "'warming' 1");
    assert_eq!(column("t,v,w\n,ERR,°C\n7:00,1,2", "v"), "1");
    assert_eq!(column("t,v,note\n,ERR,°C\n7:00,1,ok", "v"), "1");
    for text in ["v,w\n[ticks],[clicks]\n1,2", "v,w\nticks,V\n1,2", "t,v\nTS,ticks\n7:00,1"] {
        assert_eq!(column(text, "v"), "1ticks", "{text:?}");
    }
}

#[test]
fn finds_the_time_by_its_path() {
    for (line, path) in [
        (
            r#"{"uplink_message":{"received_at":"2025-01-15T13:00:00.0001Z"}}"#,
            "uplink_message.received_at",
        ),
        (r#"{"rxInfo":[{"gwTime":"2025-01-15T13:00:00+00:00"}]}"#, "rxInfo.0.gwTime"),
        (r#"{"rxInfo":[{},{"time":"2025-01-15T13:00:00Z"}]}"#, "$.rxInfo[1].time"),
        (r#"{"StatusSNS":{"Time":"2025-01-15T14:00:00"}}"#, "/StatusSNS/Time"),
        (r#"{"params":{"ts":1736946000.00}}"#, "params.ts"),
        (r#"{"ts":{"$date":{"$numberLong":"1736946000000"}}}"#, "ts.$date.$numberLong"),
        (r#"{"event.time":1736946000000000000}"#, "event.time"),
        (r#"{"@timestamp":1.736946E9}"#, "@timestamp"),
        (r#"{"value":[1736946000,"21.4"]}"#, ".value[0]"),
        ("[1736946000000,21.4]", "0"),
    ] {
        assert_eq!(times(line, &timed(path, "Europe/Berlin")), [START_MS], "{line}");
    }
}

#[test]
fn reads_zones_and_clocks_as_people_write_them() {
    for (time, zone) in [
        ("2025-01-15 08:00", "UTC-5"),
        ("2025-01-15 08:00", "GMT-05:00"),
        ("2025-01-15 18:30", "utc +5:30"),
        ("2025-01-15 24:00", "+11"),
        ("2025-01-15 14:00 CET", ""),
        ("15.01.2025 14:00 MEZ", "UTC"),
        ("1/15/2025 7:00 AM CST", "America/Chicago"),
        ("2025-01-15 21:00 CST", "Asia/Shanghai"),
        ("2025-01-15 08:00 UTC-5", ""),
        ("2025-01-15 18:30:00 +0530 IST", ""),
        ("2025-01-15T14:00+01:00[Europe/Berlin]", ""),
        ("Wed Jan 15 2025 14:00:00 GMT+0100 (Central European Standard Time)", ""),
        ("Wed Jan 15 13:00:00 UTC 2025", ""),
        ("15.1.2025 15.00.00", "Europe/Helsinki"),
        ("15.01.2025 14:00 Uhr", "CET"),
        ("2025-01-15_13:00:00", "Z"),
    ] {
        assert_eq!(times(&format!("t,v\n{time},1"), &timed("t", zone)), [START_MS], "{time}");
    }
    assert_eq!(times("t (GMT-5),v\n2025-01-15 08:00,1", &timed("t (GMT-5)", "")), [START_MS]);
    let hours = FormatOptions { time_format: Some(TimeFormat::YearFirst), ..timed("t", "UTC") };
    assert_eq!(times("t,v\n2025011513,1", &hours), [START_MS]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The rows cross the hour that Berlin had twice, once per sensor.
    #[test]
    fn a_table_reads_back_in_each_form(
        (separator, mark) in select(&[(",", "."), (";", ","), ("\t", ","), ("|", ".")][..]),
        format in select(&["%F %T", "%d.%m.%Y %R", "%m/%d/%Y %I:%M %p", "%F %R %Z"][..]),
        above in select(&["", "Report\n\n", "Customer~SHOP~\nMeter~0042~\n~~\n"][..]),
        unit in select(&["°F", "kWh", "µg/m³", "counts"][..]),
        step_minutes in select(&[10_usize, 15, 30, 60][..]),
        (sensors, is_newest_first, id) in (1..3_usize, any::<bool>(), "[1-9]{4}e[0-9]{2}"),
    ) {
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let minutes: Vec<i32> = (0..240).step_by(step_minutes).collect();
        let mut minutes = minutes.repeat(sensors);
        if is_newest_first {
            minutes.reverse();
        }
        let time = |minute| Timestamp::from_second(1_761_433_200 + i64::from(minute) * 60).unwrap();
        let mut text = format!("{above}time~id~v\n~~{unit}\n");
        for minute in &minutes {
            let period = zone.to_offset_info(time(*minute));
            let format = format.replace("%Z", period.abbreviation());
            let local = period.offset().to_datetime(time(*minute)).strftime(&format).to_string();
            text += &format!("{local}~{id}~{minute}{mark}5\n");
        }
        let rows = import(&text.replace('~', separator), &timed("time", "Europe/Berlin")).unwrap();
        prop_assert_eq!(rows.len(), minutes.len());
        for (row, minute) in rows.iter().zip(minutes) {
            let (number, name) = (row.find("v").unwrap(), row.find("id").unwrap());
            prop_assert_eq!(row.time.cast_signed(), time(minute).as_millisecond());
            prop_assert_eq!(number.value, Some(f64::from(minute) + 0.5));
            prop_assert_eq!(number.unit.as_deref(), Some(unit));
            prop_assert_eq!((name.value, name.text.as_ref()), (None, Some(&id)));
        }
    }

    #[test]
    fn a_time_is_found_at_any_depth_and_offset(
        path in vec("[a-m]{2}|0", 0..5),
        quarters in -48..56_i32,
    ) {
        let offset = jiff::tz::Offset::from_seconds(quarters * 900).unwrap();
        let start = Timestamp::from_millisecond(START_MS.cast_signed()).unwrap();
        let local = offset.to_datetime(start);
        let path = [&["top".to_owned()], &*path].concat();
        let line = path.iter().rfold(format!("\"{local}\""), |inner, name| match name.as_str() {
            "0" => format!("[{inner}]"),
            _ => format!("{{\"{name}\":{inner}}}"),
        });
        prop_assert_eq!(times(&line, &timed(&path.join("."), &format!("GMT{offset}"))), [START_MS]);
    }

    #[test]
    fn a_second_export_adds_only_its_new_rows(
        first in vec((0..4_u64, 0..3_u8), 0..12),
        second in vec((0..4_u64, 0..3_u8), 0..12),
    ) {
        let row = |time, json: String| {
            decode("s", ContentType::JSON, json.as_bytes(), time).remove(0)
        };
        let mut known = KnownRows::new(vec!["t".to_owned()]);
        for (time, value) in &first {
            known.insert(&row(*time, format!(r##"{{"#":1,"t":"0:0{time}","v":{value}.50}}"##)));
        }
        let mut stream = first.clone();
        stream.extend(second.iter().filter(|(time, value)| {
            !known.take(&row(*time, format!(r##"{{"v":{value}.5,"t":{time},"#":2}}"##)))
        }));
        for one in first.iter().chain(&second) {
            let count = |rows: &[(u64, u8)]| rows.iter().filter(|row| *row == one).count();
            prop_assert_eq!(count(&stream), count(&first).max(count(&second)));
        }
    }
}
