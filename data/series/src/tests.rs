//! Blocks and intervals against the plain readings.

use std::collections::BTreeMap;

use proptest::prelude::*;
use weft_core::tx::ContentType;
use weft_formats::Decoded;

use super::*;

/// 2026-10-25 00:00 UTC. An hour later, Berlin sets its clocks back.
const AUTUMN: u64 = 1_792_886_400_000;
const HOUR: u64 = 3_600_000;

fn decode(text: &str, time: u64) -> Decoded {
    weft_formats::decode("air", ContentType::TEXT, text.as_bytes(), time).remove(0)
}

fn intervals(every: &str, zone: &str) -> Intervals {
    Intervals::new(every.parse().unwrap(), Intervals::parse_zone(zone).unwrap())
}

fn readings() -> impl Strategy<Value = Vec<(String, u64)>> {
    let number = prop_oneof![
        (-9_999..9_999).prop_map(|digits| format!("{:.2}", f64::from(digits) / 100.0)),
        prop::num::f64::NORMAL.prop_map(|number| format!("{number:e}")),
        Just("-0.0".to_owned()),
    ];
    let text = (number, 0..5).prop_map(|(number, form)| match form {
        0 => number,
        1 => format!(r#"{{"t":{number},"t":null,"state":"é"}}"#),
        2 => format!(r#"{{"list":[{{"name":"t","v":{number}}}]}}"#),
        _ => format!("air,room=r{form} t={number}"),
    });
    prop::collection::vec((text, 0..40 * HOUR), 1..80)
}

#[test]
fn a_row_has_the_cells_of_a_wide_table() {
    let style = weft_formats::table::CellStyle::Raw;
    let names = "t list.t list.t.v list.0.v time value km/h km/h.value km/h.h h room out.t";
    for (stream, text) in [
        ("air", r#"{"time":1,"list":[{"name":"t","v":2}]}"#),
        ("air", r#"{"t":1,"list":[{"name":"t","v":2}]}"#),
        ("air", r#"{"out":[{"name":"t","v":1}],"list":[{"name":"t","v":2}]}"#),
        ("home/km/h", "km/h,room=a value=1,h=2"),
    ] {
        let decoded = weft_formats::decode(stream, ContentType::TEXT, text.as_bytes(), 0).remove(0);
        let (_, row) = Row::of(&decoded, 0, 0);
        assert!(!row.is_partial);
        for name in names.split(' ') {
            let cell = row.wide_cell(stream, name);
            let cell = cell.map(|cell| style.value(cell.value, cell.text.as_deref()));
            let expected = style.wide_rows(&decoded, &[name.to_owned()])[0].remove(name);
            assert_eq!(cell, expected, "{name} of {text}");
        }
    }
}

#[test]
fn days_weeks_and_months_follow_the_zone() {
    let hours = |every, zone| {
        let interval = intervals(every, zone).around(AUTUMN + 2 * HOUR);
        [interval.start, interval.end].map(|it| (it as f64 - AUTUMN as f64) / HOUR as f64)
    };
    assert_eq!(hours("day", "Europe/Berlin"), [-2.0, 23.0]);
    assert_eq!(hours("1h", "Europe/Berlin"), [2.0, 3.0]);
    assert_eq!(hours("3600000", "Asia/Kolkata"), [1.5, 2.5]);
    assert_eq!(hours("1w", "UTC"), [-144.0, 24.0]);
    assert_eq!(hours("1mo", " 02:00"), [-578.0, 166.0]);
    for text in ["0", "-1h", "1mo 1d", "11y", "often", ""] {
        assert!(text.parse::<Every>().is_err(), "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_time_is_in_one_interval(
        every in prop::sample::select(vec!["7m", "1h", "61m", "150m", "6h", "1d", "2w", "5mo"]),
        zone in prop::sample::select(vec!["Europe/Berlin", "Australia/Lord_Howe", "Pacific/Apia"]),
        time in prop_oneof![AUTUMN - 3 * HOUR..AUTUMN + 3 * HOUR, 0..2 * AUTUMN, 0..u64::MAX],
    ) {
        let intervals = intervals(every, zone);
        let interval = intervals.around(time);
        prop_assert!(interval.contains(&time));
        prop_assert_eq!(&intervals.around(interval.start), &interval);
        prop_assert_eq!(&intervals.around(interval.end - 1), &interval);
    }

    #[test]
    fn packing_keeps_rows_and_summaries(readings in readings(), cut: prop::sample::Index) {
        let decoded = readings.iter().map(|(text, time)| decode(text, *time));
        let rows = decoded.zip(0..).map(|(decoded, at)| Row::of(&decoded, at, at).1);
        let block = Block::new(rows.collect()).unwrap();
        let bytes = block.to_bytes();
        let packed = Block::from_bytes(&bytes).unwrap();
        let summaries = |block: &Block| format!("{:?}", BTreeMap::from_iter(block.summaries()));
        prop_assert_eq!(summaries(&packed), summaries(&block));
        // The text tells 0 from -0.
        let rows = |block: Option<Block>| format!("{:?}", block.map(Block::into_rows));
        prop_assert_eq!(rows(Some(packed.clone())), rows(Some(block.clone())));
        let from = cut.index(readings.len()) as u64;
        let all = Visible::during(&(0..u64::MAX));
        for visible in [
            Visible::during(&(from * HOUR..30 * HOUR)),
            Visible { positions: from..from + 40, ..all.clone() },
            Visible { committed_from: from, ..all },
        ] {
            let [one, other] = [&packed, &block].map(|it| it.clone().restrict(&visible).unwrap());
            prop_assert_eq!(rows(one), rows(other));
        }
        // Damage gives an error or other rows, and no panic.
        let mut damaged = bytes;
        let place = cut.index(damaged.len());
        damaged[place] ^= 0x81;
        drop(Block::from_bytes(&damaged).and_then(Block::into_rows));
    }

    #[test]
    fn running_series_give_the_page_of_a_source(readings in readings()) {
        let intervals = Some(intervals("6h", "+05:30"));
        let query = SeriesQuery::new(Selector::default(), HOUR..40 * HOUR, intervals);
        let mut source = MemorySource::default();
        let mut running = RunningSeries::new(query.clone(), "air");
        for ((text, time), position) in readings.iter().zip(0..) {
            source.add("air", &decode(text, *time), position);
            running.add(&decode(text, *time)).unwrap();
        }
        // The order of the additions changes the rounding of a sum.
        let without_sums = |mut page: SeriesPage| {
            for interval in page.series.iter_mut().flat_map(|series| &mut series.intervals) {
                (interval.sum, interval.mean) = (None, None);
            }
            page.series
        };
        let expected = query.page(&source, &["air".to_owned()]).unwrap();
        prop_assert_eq!(without_sums(running.finish()), without_sums(expected));
    }

    #[test]
    fn intervals_have_the_extremes_of_their_readings(readings in readings()) {
        let mut source = MemorySource::default();
        let mut expected = BTreeMap::<_, Vec<_>>::new();
        for ((text, time), position) in readings.iter().zip(0..) {
            let decoded = decode(text, *time);
            source.add("air", &decoded, position);
            let series = decoded.series();
            for field in series.fields.iter().filter(|it| ["t", "list.t.v"].contains(&&*it.name)) {
                let key = (series.tags.clone(), field.name.clone(), time / (6 * HOUR) * 6 * HOUR);
                expected.entry(key).or_default().extend(field.value.value.map(|it| (*time, it)));
            }
        }
        let selector = Selector::new(Tags::default(), vec!["t".to_owned()]);
        let query = SeriesQuery::new(selector, 0..u64::MAX, Some(intervals("6h", "UTC")));
        for series in query.page(&source, &["air".to_owned()]).unwrap().series {
            for found in series.intervals {
                let key = (series.tags.clone(), series.field.clone(), found.time);
                let mut values = expected.remove(&key).unwrap();
                values.sort_by_key(|(time, _)| *time);
                let numbers = || values.iter().map(|(_, number)| *number);
                prop_assert_eq!(
                    (found.count, found.min, found.max, (found.last_time, found.last)),
                    (
                        values.len() as u64,
                        numbers().fold(f64::MAX, f64::min),
                        numbers().fold(f64::MIN, f64::max),
                        values[values.len() - 1],
                    )
                );
            }
        }
        prop_assert!(expected.is_empty());
    }
}
