//! Payloads in the shapes of real senders: each number is found, and keeps its unit and time.

use proptest::prelude::*;
use serde_json::{Value, json};
use weft_core::{time::Time, tx::ContentType};

use crate::{
    Decoded, NamedValue, Rules, decode, form,
    line_protocol::{self, Precision},
    table::{self, CellStyle},
    unit, without_final_nul,
};

const NOW: u64 = 1_760_000_000_000;

fn rows(text: &str) -> Vec<Decoded> {
    decode("hall/env", ContentType::TEXT, text.as_bytes(), NOW)
}

fn find(text: &str, path: &str) -> NamedValue {
    rows(text)[0].find(path).unwrap_or_else(|| panic!("no {path} in {text}")).clone()
}

#[test]
fn numbers_of_real_senders_are_found() {
    for (sender, payload, path, expected) in [
        ("Tasmota", r#"{"ENERGY":{"Power":[12,340],"Total":1.5}}"#, "ENERGY.Power.1", 340.0),
        ("Shelly 3EM", r#"{"emeters":[{"power":-80.2}]}"#, "$.emeters[0].power", -80.2),
        ("ChirpStack", r#"{"rxInfo":[{"rssi":-57},{"rssi":-110}]}"#, "/rxInfo/1/rssi", -110.0),
        ("Tempest", r#"{"obs":[[1760000000,0.18,null,1017.57]]}"#, "obs.0.3", 1_017.57),
        ("ThingsBoard", r#"[{"ts":1,"values":{"rpm":900}}]"#, "0.values.rpm", 900.0),
        ("airRohr", r#"{"sensordatavalues":[{"value":"7.30"}]}"#, "sensordatavalues.0", 7.3),
        ("P1 meter", r#"{"import":"000812.044"}"#, "import", 812.044),
        ("dtostrf", r#"{"t":"  -3.5"}"#, "t", -3.5),
        ("Node-RED", r#""21.4""#, "env", 21.4),
        ("json.dumps", r#"{"s":"a\\\":nan,","t": NaN, "h": 48, "l":[-inf]}"#, "h", 48.0),
        ("sizeof", "{\"t\":[4.5]}\0", "t.0", 4.5),
        ("Ecowitt", "dateutc=2026-01-02+03:04:05&uv=&rain=0.012&", "rain", 0.012),
        ("ThingSpeak", "field1=%2D7.5", "field1", -7.5),
        ("PHP", "t%5B0%5D=3&t%5B1%5D=4", "t[1]", 4.0),
        ("serial port", "T=21.5, H=48\r\n", "H", 48.0),
        ("logfmt", "level=info env=3", "env", 3.0),
        ("Telegraf", r"disk,path=C:\data free=18u,ok=T 1760000000", "disk.free", 18.0),
        ("RuuviBridge", "env,mac=C7:1A temp=-1.2e1\r\n", "temp", -12.0),
        ("Home Assistant", "°C,entity_id=x name=\"a, \\\"b\\\"\nc\",value=19", "value", 19.0),
    ] {
        assert_eq!(find(payload, path).value, Some(expected), "{sender}");
    }
}

#[test]
fn identifiers_sentences_and_bytes_stay_as_they_are() {
    for text in ["007", "3E8", "0x1f", "+4930123456", "8949000000000000001", "1,5", "1.2.3", "-"] {
        let value = find(&json!({ "a": [text] }).to_string(), "a.0");
        assert_eq!((value.value, value.text.as_deref()), (None, Some(text)));
    }
    for text in ["YWI=", "YQ==", "x = 1", "t=21,5", "http://a/?b=1&c=2", "set mode=eco", "R&D"] {
        assert_eq!(rows(text), Rules::V1.decode("env", ContentType::TEXT, text.as_bytes(), NOW));
    }
    assert_eq!(find(r#"{"s":"\":nan,","t":nan}"#, "s").to_string(), "\":nan,");
    // [h'12', "13", (_ h'14', h'15'), 7]
    let cbor = decode("s", ContentType::CBOR, b"\x84\x41\x12\x6213\x5f\x41\x14\x41\x15\xff\x07", 0);
    assert!(cbor[0].leaves().map(|value| value.value).eq([None, Some(13.0), None, Some(7.0)]));
    for binary in [&b"1\0"[..], b"k@!\0", b"21.5\0\0", b"\x01\x67ab\0", b"\xff123\0"] {
        assert_eq!(without_final_nul(binary), binary);
    }
    assert!(crate::check::check_content(ContentType::JSON, b"[1]\0", Time::ZERO).is_ok());
    assert_eq!(rows("\x01g\0")[0].text.as_deref(), Some("\x01g\0"));
    for text in ["ON", "42", "open\r\n", "21 °C"] {
        assert_eq!(without_final_nul(format!("{text}\0").as_bytes()), text.as_bytes());
    }
}

#[test]
fn largest_payload_has_all_values_and_long_paths_do_not_multiply_it() {
    let samples = json!(vec![1; 8_000]);
    assert_eq!(rows(&json!({ "x": samples }).to_string())[0].leaves().count(), 8_000);
    let deep = format!("{}1{}", "[".repeat(4_000), "]".repeat(4_000));
    let long = format!("{} {}b=1", "m".repeat(8_000), "a=1,".repeat(2_000));
    for text in [json!({ "x".repeat(120): samples }).to_string(), deep, long] {
        assert!(rows(&text)[0].memory_bytes() < 4 * text.len());
    }
}

#[test]
fn invalid_points_name_their_line_and_spare_the_others() {
    let text =
        "# a\n\nm s=\"x\ny\"\nm v=NaN\nm,t v=1\nm v=1 w=2\nm v=1 1760000000000\nm v=\"\nm v=2 7";
    let parsed = line_protocol::parse(text, "s".parse().ok());
    let lines = parsed.map(|point| point.map(|point| point.time_ns).map_err(|error| error.line));
    let expected = [Ok(None), Err(5), Err(6), Err(7), Err(8), Err(9), Ok(Some(7_000_000_000))];
    assert_eq!(Vec::from_iter(lines), expected);
}

#[test]
fn a_point_has_a_limited_number_of_tags_and_fields() {
    let parts = ",a=1".repeat(70_000);
    let text = format!("m{parts} v=1\nm v=1{parts}\nm v=1");
    let are_valid = Vec::from_iter(line_protocol::parse(&text, None).map(|point| point.is_ok()));
    assert_eq!(are_valid, [false, false, true]);
}

#[test]
fn units_of_real_names_and_siblings_are_found() {
    for (name, expected) in [
        ("Temp, °F (LGR S/N: 7, SEN S/N: 7)", Some("°F")),
        ("Celsius(°C)", Some("°C")),
        ("Temperature_Fahrenheit", Some("fahrenheit")),
        ("Temperature℉", Some("℉")),
        ("AirTC_Avg [Deg C]", Some("Deg C")),
        ("Verbrauch in kWh", Some("kWh")),
        ("Humidity(%rh)", Some("%rh")),
        ("PAR [µmol/m²/s]", Some("µmol/m²/s")),
        ("Probe (A), °F", Some("°F")),
        ("U / V", Some("V")),
        ("temperature_F", Some("°F")),
        ("soiltemp2f", Some("°F")),
        ("temperature:0.tC", Some("°C")),
        ("total_power_import_kwh", Some("kWh")),
        ("kWh", Some("kWh")),
        ("K Wh", Some("kWh")),
        ("Meter 2 kWh", Some("kWh")),
        ("Type K °C", Some("°C")),
        ("Temp [0.1 °C]", Some("0.1 °C")),
        ("KW", None),
        ("Energy k Wh", None),
        ("energy_k_wh", None),
        ("Kilowatt hours", None),
        ("Energy (x10 Wh)", None),
        ("Soil (10 cm)", None),
        ("Wind km / h", None),
        ("Tariff (ct / kWh)", None),
        ("price_per_kwh", None),
        ("Price per kWh", None),
        ("voltage_a", None),
        ("Phase C", None),
        ("temp_adc", None),
        ("Temp (min)", None),
        ("Power [1]", None),
    ] {
        assert_eq!(unit::of_name(name), expected, "{name}");
    }
    for (payload, path, expected) in [
        (r#"{"t":{"u":"Cel","v":4}}"#, "t", Some("Cel")),
        (r#"{"m":[{"Value":"3.5","Unit":"m^3","id":2}]}"#, "m.0.Value", Some("m^3")),
        (r#"{"DS18B20":{"Temperature":70.1},"TempUnit":"F"}"#, "DS18B20.Temperature", Some("F")),
        (r#"{"ts":1,"USAGE":0.4,"UNITS":"kWh","COST":0.1}"#, "USAGE", Some("kWh")),
        (r#"{"ts":1,"USAGE":0.4,"UNITS":"kWh","COST":0.1}"#, "COST", None),
        (r#"{"level":3,"unit":"cm"}"#, "level", Some("cm")),
        (r#"{"temp":70,"hum":40,"unit":"F"}"#, "hum", None),
        (r#"{"floor":3,"unit":"A"}"#, "floor", None),
        ("temp=70&hum=40&unit=%C2%B0F", "temp", Some("°F")),
        ("tank,unit=l value=7", "tank.value", Some("l")),
    ] {
        assert_eq!(find(payload, path).unit.as_deref(), expected, "{payload}");
    }
}

#[test]
fn conversion_is_exact_for_decimals_and_refuses_other_quantities() {
    for (value, from, to, expected) in [
        (46.4, "°F", "Cel", Some(8.0)),
        (32.18, "deg F", "℃", Some(0.1)),
        (275.15, "K", "Cel", Some(2.0)),
        (123_456_789.123, "Wh", "KWH", Some(123_456.789_123)),
        (1.0, "MWh", "mWh", Some(1e9)),
        (1.0, "bbl", "gal_us", Some(42.0)),
        (1_000.0, "barrels", "m3", Some(158.987_294_928)),
        (100.0, "gal_imp", "l", Some(454.609)),
        (24_500.0, "kg", "t", Some(24.5)),
        (1.0, "ton_us", "lb", Some(2_000.0)),
        (1.0, "ton", "kg", None),
        (1.0, "gal", "l", None),
        (1.0, "bbl", "gallons", None),
        (1.0, "mwh", "kWh", None),
        (1.0, "kW", "kWh", None),
        (1.0, "dBm", "rpm", None),
        (1.0, "pieces", "pieces", Some(1.0)),
    ] {
        assert_eq!(unit::convert(value, from, to).ok(), expected, "{from} to {to}");
    }
}

#[test]
fn spreadsheet_cells_keep_texts_and_numbers() {
    let cell = |style: CellStyle, text: &str| {
        style.wide_rows(&rows(&json!({ "a": text }).to_string())[0], &[])[0]["a"].clone()
    };
    for text in [
        "01067",
        "7E10",
        "356938035643809",
        "+4930123456",
        "1-2",
        "3/4",
        "12:30",
        "SEP2",
        "TRUE",
        "5%",
        "=A1",
    ] {
        assert_eq!(cell(CellStyle::Spreadsheet, text), format!("=\"{text}\""));
    }
    for text in ["-1.250", " -3.5", "+0.5", "Tür"] {
        assert_eq!(
            [CellStyle::Guarded, CellStyle::Spreadsheet].map(|it| cell(it, text)),
            [text; 2]
        );
    }
    assert_eq!(table::parse_columns(r#"2" pipe, "T, °F",a"#), ["2\" pipe", "T, °F", "a"]);
}

fn documents() -> impl Strategy<Value = Value> {
    let number = (-99_999..99_999).prop_map(|number| f64::from(number) / 8.0);
    let leaf = prop_oneof![
        number.clone().prop_map(Value::from),
        number.prop_map(|number| format!("{number:.3}").into()),
        Just("kWh".into()),
    ];
    leaf.prop_recursive(6, 40, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[auv]|temp_f", inner, 0..4).prop_map(Value::from_iter),
        ]
    })
}

/// Encodes `document` as CBOR, and collects its numbers with their JSON Pointers.
fn walk(
    document: &Value,
    path: &str,
    cbor: &mut minicbor::Encoder<Vec<u8>>,
    numbers: &mut Vec<(String, f64)>,
) {
    match document {
        Value::Array(items) => {
            cbor.array(items.len() as u64).unwrap();
            for (index, item) in items.iter().enumerate() {
                walk(item, &format!("{path}/{index}"), cbor, numbers);
            }
        }
        Value::Object(members) => {
            cbor.map(members.len() as u64).unwrap();
            for (name, member) in members {
                walk(member, &format!("{path}/{name}"), cbor.str(name).unwrap(), numbers);
            }
        }
        Value::String(text) => {
            cbor.str(text).unwrap();
            numbers.extend(text.parse().map(|number| (path.to_owned(), number)));
        }
        number => {
            cbor.f64(number.as_f64().unwrap()).unwrap();
            numbers.extend(number.as_f64().map(|number| (path.to_owned(), number)));
        }
    }
}

proptest! {
    #[test]
    fn each_number_has_a_path_and_the_columns_of_rules_1_stay(document in documents()) {
        let (mut cbor, mut numbers) = (minicbor::Encoder::new(Vec::new()), Vec::new());
        walk(&document, if document.is_object() { "" } else { "/s" }, &mut cbor, &mut numbers);
        for (content_type, bytes) in [
            (ContentType::JSON, document.to_string().into_bytes()),
            (ContentType::TEXT, format!("{document:#}\n").into_bytes()),
            (ContentType::CBOR, cbor.into_writer()),
        ] {
            let decode = |rules: Rules| rules.decode("s", content_type, &bytes, NOW).remove(0);
            let (old, new) = (decode(Rules::V1), decode(Rules::V2));
            for (path, number) in &numbers {
                prop_assert_eq!(new.find(path).and_then(|found| found.value), Some(*number));
            }
            let cells = |row: &Decoded| {
                Vec::from_iter(row.values.iter().map(|it| (row.label(it), it.to_string())))
            };
            prop_assert!(cells(&new).starts_with(&cells(&old)));
        }
    }

    #[test]
    fn points_keep_tags_fields_and_times_in_each_precision(
        points in prop::collection::vec(
            ("[ü ,=\"]{1,5}", "[a ,\"\\\\\n]{0,5}", any::<i32>(), 1_000_000_000..4_000_000_000_u64),
            1..5,
        ),
        (unit, zeros) in prop::sample::select(&[("s", 0), ("ms", 3), ("us", 6), ("ns", 9)]),
    ) {
        let line = |(name, text, number, seconds): &(String, String, i32, u64)| {
            let name = name.replace(' ', "\\ ").replace(',', "\\,").replace('=', "\\=");
            let text = text.replace('\\', "\\\\").replace('"', "\\\"");
            format!("m,t={name} {name}={number}i,s=\"{text}\" {seconds}{}", "0".repeat(zeros))
        };
        let sent = Vec::from_iter(points.iter().map(line)).join("\r\n");
        let parsed = line_protocol::parse(&sent, Some(unit.parse::<Precision>().unwrap()));
        let stored = Vec::from_iter(parsed.map(|point| point.unwrap().to_line())).join("\n");
        for decoded in [rows(&sent), rows(&stored)] {
            prop_assert_eq!(decoded.len(), points.len());
            for ((row, (name, text, number, seconds)), at) in decoded.iter().zip(&points).zip(0..) {
                prop_assert_eq!((row.time, row.part), (seconds * 1_000, at * 4));
                let values = Vec::from_iter(row.leaves().map(|it| format!("{}={it}", it.name)));
                prop_assert_eq!(values.join("|"), format!("t={name}|m.{name}={number}|m.s={text}"));
            }
        }
    }

    #[test]
    fn forms_keep_their_fields(pairs in prop::collection::vec(("[aü &=]{1,4}", ".{1,6}"), 1..5)) {
        let sent = form_urlencoded::Serializer::new(String::new()).extend_pairs(&pairs).finish();
        let fields = form::parse(&sent).unwrap().into_iter();
        prop_assert!(fields.map(|it| (it.name.into_owned(), it.value.into_owned())).eq(pairs));
    }

    #[test]
    fn a_stated_unit_reaches_the_export(name in "[A-Z][a-z]{0,5}", unit in "[°µ%kWhCF/]{1,4}") {
        let (time, committed) = Default::default();
        let origin = table::Origin { time, committed, stream: "s", issuer: "", commit: 1, leaf: 0 };
        for document in [
            json!({ format!("{name} [{unit}]"): 7 }),
            json!({ "T": 7, "T_unit": unit, "t": 1, "t_unit": "s" }),
            json!({ &name: [{ "v": "7", "u": unit }] }),
            json!([{ "n": name, "v": 7, "u": unit }]),
        ] {
            let decoded = decode("s", ContentType::JSON, document.to_string().as_bytes(), NOW);
            let rows = CellStyle::Guarded.long_rows(&decoded[0], &origin);
            prop_assert!(rows.iter().any(|row| row[5] == "7" && row[6] == unit), "{document}");
        }
    }

    #[test]
    fn any_text_decodes_to_cells_that_are_constants(text in "[m1ü°=,&\" \\\\\n\\[\\]@;-]{0,12}") {
        let cells = |row| CellStyle::Spreadsheet.wide_rows(&row, &[]);
        for (_, cell) in rows(&text).into_iter().flat_map(cells).flatten() {
            let is_constant = match cell.strip_prefix("=\"").and_then(|it| it.strip_suffix('"')) {
                Some(string) => !string.contains(['"', '\\']),
                None => crate::foreign::cell(cell.trim()) == cell.trim(),
            };
            prop_assert!(is_constant, "{cell}");
        }
    }
}
