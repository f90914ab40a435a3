//! Names of values: the corrections of rules 3, their aliases, and the own names of records.

use proptest::prelude::*;
use serde_json::json;
use weft_core::tx::ContentType;

use crate::{
    Decoded, Rules, decode,
    table::{CellStyle, Origin},
};

const NOW: u64 = 1_760_000_000_000;

fn under(rules: Rules, stream: &str, text: &str) -> Vec<Decoded> {
    rules.decode(stream, ContentType::TEXT, text.as_bytes(), NOW)
}

fn cell(decoded: &Decoded, name: &str) -> Option<String> {
    CellStyle::Raw.wide_rows(decoded, &[name.to_owned()])[0].remove(name)
}

#[test]
fn a_name_of_a_machine_is_no_unit() {
    let unit = |rules, text: &str| under(rules, "m", text)[0].find("value").unwrap().unit.clone();
    for (texts, is_unit) in [
        (&["nginx.service", "getty@tty1.service", "pump-3"][..], false),
        (&["l", "pieces", "cm3", "ug/m3", "fl.oz", "cubic_meters"], true),
    ] {
        for text in texts {
            let json = json!({ "unit": text, "value": 7 }).to_string();
            for sent in [format!("m,unit={text} value=7"), json] {
                assert_eq!(unit(Rules::V2, &sent).as_deref(), Some(*text));
                assert_eq!(unit(Rules::V3, &sent).is_some(), is_unit, "{sent}");
            }
        }
    }
}

#[test]
fn forms_and_logs_are_no_points() {
    for text in ["a=b v=1", "[INFO] t=21", "a=1&b=2 c=3 17"] {
        let decoded = under(Rules::V3, "hall/env", text);
        assert_eq!(decoded, under(Rules::V2, "hall/env", text));
        assert!(decoded[0].series().fields.iter().map(|it| it.value).eq(decoded[0].leaves()));
    }
    let mapped = under(Rules::V3, "hall/env", "[a] v=1 1760000000000000000");
    assert_eq!(mapped[0].find("[a].v").unwrap().value, Some(1.0));
}

#[test]
fn an_ambiguous_short_name_finds_nothing() {
    let text = r#"{"in":[{"name":"t","v":21}],"out":[{"name":"t","v":4}]}"#;
    let decoded = &under(Rules::V3, "s", text)[0];
    assert_eq!((decoded.find("t"), cell(decoded, "t")), (None, None));
    assert_eq!(cell(decoded, "out.t").as_deref(), Some("4"));
}

proptest! {
    #[test]
    fn each_measurement_has_its_fields_and_tags(
        measurement in r"[akmh°/=\[\]{ ,]{1,5}",
        time in prop::sample::select(&["", " 1760000000000000000"]),
    ) {
        let escaped = measurement.replace(' ', "\\ ").replace(',', "\\,");
        let line = format!("{escaped},room=x value=12.5{time}");
        let stream = format!("home/{measurement}");
        let [old, new] = [Rules::V2, Rules::V3].map(|it| under(it, &stream, &line).remove(0));
        let series = new.series();
        prop_assert_eq!(series.tags.to_string(), "room=x");
        prop_assert!(series.fields.iter().map(|it| it.name.as_str()).eq(["value"]));
        let released = old.values.iter().filter(|value| value.value == Some(12.5));
        for name in released.map(|value| value.name.as_str()).chain(["value"]) {
            prop_assert_eq!(new.find(name).and_then(|it| it.value), Some(12.5), "{}", name);
            prop_assert_eq!(cell(&new, name), Some("12.5".to_owned()));
        }
    }

    #[test]
    fn rules_3_have_the_row_keys_of_rules_2(
        text in r"((a|a=b|\[a\]|k/h)(,t=1)? v=1( 175000000[0-9])?\n?){1,3}",
        stream in "d/(a|a=b|k/h)",
    ) {
        let key = |row: &Decoded| (row.time, row.item, row.part);
        let keys = |rules| Vec::from_iter(under(rules, &stream, &text).iter().map(key));
        prop_assert_eq!(keys(Rules::V3), keys(Rules::V2));
    }

    #[test]
    fn a_record_has_its_own_name_and_its_position_in_each_lookup(
        names in prop::sample::subsequence(vec!["P1", "pm2.5", "temperature", "1-0:1.8.0"], 1..=4)
            .prop_shuffle(),
    ) {
        let records = names.iter().zip(10..).map(|(name, n)| json!({ "name": name, "value": n }));
        let text = json!({ "list": Vec::from_iter(records) }).to_string();
        let decoded = &decode("s", ContentType::JSON, text.as_bytes(), NOW)[0];
        let (time, committed) = Default::default();
        let origin = Origin { time, committed, stream: "s", issuer: "", commit: 1, leaf: 0 };
        let long = CellStyle::Raw.long_rows(decoded, &origin);
        prop_assert!(long.iter().zip(0..).all(|(row, part)| row[13] == part.to_string()));
        for (at, name) in names.iter().enumerate() {
            let expected = Some((at + 10).to_string());
            let whole = [format!("list.{at}.value"), format!("list.{name}.value")];
            for path in whole.iter().cloned().chain([format!("list.{name}"), name.to_string()]) {
                prop_assert_eq!(&decoded.find(&path).map(ToString::to_string), &expected);
                prop_assert_eq!(&cell(decoded, &path), &expected);
            }
            for path in whole {
                let cells = long.iter().filter(|row| row[4] == path).map(|row| &row[5]);
                prop_assert!(cells.eq(&expected));
            }
        }
    }
}
