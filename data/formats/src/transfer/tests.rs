//! Each format is read back without loss, and its points follow the rules of InfluxDB.

use proptest::prelude::*;

use super::*;
use crate::{NamedValue, decode, line_protocol};

const STREAM: &str = "shop/air";
const TIME: u64 = 1_704_067_200_123;

/// Characters with a meaning in one of the formats.
const WORD: &str = "[a-c=,;\"'\\\\ #@\n\tä-]{0,6}";

fn point() -> impl Strategy<Value = String> {
    let name = "time|air|[a-b]([a-b\"]|\\\\[ ,=a]){0,3}";
    let literal = prop_oneof![
        "[+-]?[0-9]{1,19}[iu]?|-?[0-9]?\\.[0-9](e-?[0-9])?|t|FALSE",
        WORD.prop_map(|text| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))),
    ];
    let tags = prop::collection::vec((name, name).prop_map(|(k, v)| format!(",{k}={v}")), 0..3);
    let fields = prop::collection::vec((name, literal).prop_map(|(k, v)| format!("{k}={v}")), 1..4);
    ("air|other", tags, fields, "| 0?17040672001[0-9]{8}").prop_map(|(name, tags, fields, time)| {
        format!("{name}{} {}{time}", tags.concat(), fields.join(","))
    })
}

fn content() -> impl Strategy<Value = (ContentType, Vec<u8>)> {
    let scalar = || {
        prop_oneof![
            "true|null|-?[1-9][0-9]{0,20}(\\.50)?|\"12\"",
            WORD.prop_map(|text| crate::json::quote(&text))
        ]
    };
    let object = (WORD, scalar(), scalar()).prop_map(|(name, one, other)| {
        format!(r#"{{"room":"a b",{}:{one},"in":{{"list":[{other}]}}}}"#, crate::json::quote(&name))
    });
    let senml = r#"[{"n":"t","u":"Cel","v":1.50,"t":1704067200.123456789},{"n":"on","vb":true}]"#;
    let json = prop_oneof![scalar(), object, Just(senml.to_owned())];
    let typed = |content_type| move |text: String| (content_type, text.into_bytes());
    prop_oneof![
        point().prop_map(typed(ContentType::TEXT)),
        WORD.prop_map(typed(ContentType::TEXT)),
        (json, prop::sample::select(&[ContentType::JSON, ContentType::TEXT]))
            .prop_map(|(text, content_type)| (content_type, text.into_bytes())),
        Just(senml.to_owned()).prop_map(typed(ContentType::SENML_JSON)),
        any::<Vec<u8>>().prop_map(|bytes| (ContentType::RAW, bytes)),
    ]
}

/// The parts of a reading that a user can see.
fn essence(row: &Decoded) -> (u64, &Option<String>, &Option<String>, &[NamedValue]) {
    (row.time, &row.text, &row.data, &row.values)
}

fn assert_same(portable: &Portable, row: &Decoded) {
    assert_eq!(portable.stream, STREAM);
    let time = portable.time.as_ref().map_or(0, |time| time.parse().unwrap());
    let again = decode(STREAM, portable.content_type, &portable.bytes, time);
    assert_eq!(Vec::from_iter(again.iter().map(essence)), [essence(row)]);
}

fn lines_of(writer: &mut LineWriter, content_type: ContentType, text: &str) -> String {
    let rows = decode(STREAM, content_type, text.as_bytes(), TIME);
    rows.iter().map(|row| writer.write(STREAM, row, || row.time.to_string())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_024))]

    #[test]
    fn each_format_gives_the_reading_back((content_type, bytes) in content()) {
        let mut writer = LineWriter::default();
        for row in decode(STREAM, content_type, &bytes, TIME) {
            let time = row.time.to_string();

            let members = serde_json::to_string(&JsonContent::of(&row).unwrap()).unwrap();
            let line = format!(r#"{{"time":"{time}","stream":"{STREAM}",{}"#, &members[1..]);
            assert_same(&Portable::from_json(&line).unwrap(), &row);

            let cells = cells(&time, STREAM, &row);
            prop_assert!(cells.iter().all(|cell| foreign::cell(cell) == *cell));
            assert_same(&Portable::from_cells(cells.each_ref().map(|it| &**it)).unwrap(), &row);

            let lines = writer.write(STREAM, &row, || time.clone());
            let points = Vec::from_iter(line_protocol::parse(&lines, None).map(Result::unwrap));
            prop_assert_eq!(points.len(), 1);
            prop_assert_eq!(points[0].time().unwrap().as_millis(), row.time);
            let file = format!("{LINES_HEAD}{lines}{LINES_END}\n").replace('\n', "\r\n");
            let mut reader = LineReader::default();
            let read = Vec::from_iter(file.lines().filter_map(|line| reader.read(line).unwrap()));
            prop_assert_eq!((read.len(), reader.finish()), (1, Ok(())));
            assert_same(&read[0], &row);
        }
    }
}

#[test]
fn points_follow_the_rules_of_influxdb() {
    let mut writer = LineWriter::default();
    let sent = "air,room=a\\ b t=3i,on=t,s=\"5\" 1704067200000000001";
    assert_eq!(lines_of(&mut writer, ContentType::TEXT, sent), format!("shop/{sent}\n"));
    for (content_type, sent, point) in [
        (ContentType::TEXT, "air t=3.5,n=7u,p=+1", r" t\ (float)=3.5,n=7i,p=1"),
        (ContentType::TEXT, "air,a=1,a=2,time=3 time=4", r",a=1,time\ (tag)=3 time\ (field)=4"),
        (ContentType::TEXT, "21.50", " air=21.5"),
        (ContentType::TEXT, "not\navailable", r#" air\ (string)="not\navailable""#),
        (ContentType::JSON, r#"{"room":"a\\","in":{"h":4},"x":null}"#, ",room=a_ in.h=4"),
        (ContentType::JSON, r#"[{"n":"t","u":"Cel","v":1}]"#, r" t\ (Cel)=1"),
        (ContentType::JSON, r#"{"x":null}"#, r#" content="{\"x\":null}""#),
        (ContentType::RAW, "\x01", r#" data\ (hex)="01""#),
    ] {
        let lines = lines_of(&mut writer, content_type, sent);
        let (comment, line) = lines.split_once('\n').unwrap();
        assert!(comment.starts_with("# reading [") && !comment.contains('='), "{comment}");
        assert_eq!(line, format!("{STREAM}{point} {TIME}000000\n"));
    }
}

#[test]
fn a_cut_file_is_refused() {
    let mut reader = LineReader::default();
    for line in LINES_HEAD.lines().chain(["shop/air t=1 1704067200000000000"]) {
        reader.read(line).unwrap();
        assert!(reader.finish().is_err());
    }
    assert_eq!(LINES_HEAD.lines().next(), Some(LINES_START));
}
