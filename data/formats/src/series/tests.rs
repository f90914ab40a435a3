//! Tags, record names and selectors.

use proptest::prelude::*;

use super::*;

fn decode(content_type: ContentType, text: &str) -> Decoded {
    crate::decode("shop/air", content_type, text.as_bytes(), 1_795_154_400_000).remove(0)
}

/// The tags, and the names of the fields.
fn describe(decoded: &Decoded) -> String {
    let series = decoded.series();
    let fields = Vec::from_iter(series.fields.into_iter().map(|field| field.name));
    format!("{} | {}", series.tags, fields.join(" "))
}

#[test]
fn senders_are_tags_and_measurements_are_fields() {
    let text = [
        ("21.5", " | air"),
        ("air,room=a\\ b,id=7 t=1,h=2i 1795154400", "id=7,room=a b | t h"),
        ("air air=1", " | air"),
        ("cpu,core=0 idle=3", "core=0 | cpu.idle"),
        ("device=pump-1&t=3", "device=pump-1 | t"),
    ];
    let json = [
        (r#"{"deviceId":17,"t":1}"#, "deviceId=17 | t"),
        (r#"{"sensor":512,"meter":"41.5","id":9}"#, " | sensor meter id"),
        (r#"{"model":"Nexus-TH","id":9,"channel":2,"t":1}"#, "channel=2,id=9,model=Nexus-TH | t"),
        (r#"{"id":"04700011","m3":41}"#, "id=04700011 | m3"),
        (r#"{"id":"0b7e2f0c-5d1a-4c3e-9f47-2a6b8c1d9e03"}"#, " | id"),
        (r#"{"ids":{"dev_eui":"A1"},"wifi":{"mac":"B2"}}"#, "ids.dev_eui=A1 | wifi.mac"),
        (r#"{"tags":{"site":"x"},"fields":{"t":1}}"#, "tags.site=x | fields.t"),
        (r#"{"via":[{"node_id":4}],"serial":null}"#, " | serial via.0.node_id"),
    ];
    let senml = [(r#"[{"n":"t","u":"Cel","v":1}]"#, " | t (Cel)")];
    let all = [
        (ContentType::TEXT, &text[..]),
        (ContentType::JSON, &json),
        (ContentType::SENML_JSON, &senml),
    ];
    for (content_type, cases) in all {
        for (content, expected) in cases {
            assert_eq!(describe(&decode(content_type, content)), *expected, "{content}");
        }
    }
}

#[test]
fn real_senders_have_one_series_per_sensor_and_quantity() {
    for (sender, payload, expected) in [
        (
            "Telegraf",
            r#"{"fields":{"used":1},"name":"swap","tags":{"host":"a","cpu":"0"}}"#,
            "name=swap,tags.cpu=0,tags.host=a | fields.used",
        ),
        ("PLC", r#"{"tags":{"rpm":900,"t":21.0}}"#, " | tags.rpm tags.t"),
        ("Shelly", r#"{"serial":17,"mac":"A4CF","uptime":9}"#, "mac=A4CF | serial uptime"),
        ("Shelly", r#"{"id":0,"apower":3.5}"#, " | id apower"),
        ("Tasmota", r#"{"DS18B20":{"Id":"01F4","T":4}}"#, " | DS18B20.Id DS18B20.T"),
        ("Zigbee2MQTT", r#"{"t":4,"device":{"ieeeAddr":"0x1"}}"#, "device.ieeeAddr=0x1 | t"),
        (
            "wmbusmeters",
            r#"{"meter":"iperl","name":"flat","id":"12345678","device":"rtlwmbus[1]","m3":4}"#,
            "id=12345678,meter=iperl,name=flat | device m3",
        ),
        ("TTN", r#"{"rx":[{"gateway_ids":{"gateway_id":"barn"},"snr":6}]}"#, " | rx.barn.snr"),
        ("ChirpStack", r#"{"rxInfo":[{"gatewayId":"00a1","rssi":-57}]}"#, " | rxInfo.00a1.rssi"),
        ("Sensor.Community", r#"{"id":7731,"sensor":{"id":5},"t":1}"#, "sensor.id=5 | id t"),
        ("one quantity", r#"{"type":"rain","value":3}"#, "type=rain | value"),
        ("ULID", r#"{"id":"01JG3Z7Q0M8N5T2W4X6Y9B1C3D","model":"x"}"#, "model=x | id"),
        (
            "hub",
            r#"[{"sensor_id":3,"type":"t","v":1},{"sensor_id":3,"type":"h","v":2}]"#,
            " | air.sensor_id=3.t.v air.sensor_id=3.h.v",
        ),
        (
            "equal names",
            r#"{"l":[{"type":"t","v":1},{"type":"t","v":2}]}"#,
            " | l.0.type l.0.v l.1.type l.1.v",
        ),
        ("SenML", r#"[{"n":"serial","vs":"a"},{"n":"t","v":1}]"#, " | serial t"),
    ] {
        assert_eq!(describe(&decode(ContentType::JSON, payload)), expected, "{sender}");
    }
    let bare = crate::decode("hall/sensor", ContentType::TEXT, b"open", 0);
    assert_eq!(describe(&bare[0]), " | sensor");
    let uplink = decode(ContentType::JSON, r#"{"end_device_ids":{"device_id":"a"},"t":1}"#);
    assert!(Selector::new("device_id=a".parse().unwrap(), Vec::new()).matches(&uplink));
}

#[test]
fn a_record_keeps_its_name_at_each_position() {
    let record = |name: &str| format!(r#"{{"type":"x","value_type":"{name}","value":"4.30"}}"#);
    let selector = Selector::new(Tags::default(), vec!["list.temperature".to_owned()]);
    for names in [&["dust", "temperature"][..], &["temperature"], &["dust"]] {
        let records = Vec::from_iter(names.iter().map(|name| record(name))).join(",");
        let decoded = decode(ContentType::JSON, &format!(r#"{{"list":[{records}]}}"#));
        let fields = names.iter().map(|name| format!(" list.{name}.type list.{name}.value"));
        assert_eq!(describe(&decoded), format!(" |{}", String::from_iter(fields)));
        assert_eq!(selector.matches(&decoded), names.contains(&"temperature"));
    }
}

#[test]
fn a_selector_needs_each_of_its_tags() {
    let decoded = decode(ContentType::TEXT, "air,room=freezer,floor=1 t=-18");
    let matches = |tags: &str| Selector::new(tags.parse().unwrap(), Vec::new()).matches(&decoded);
    assert!(["", "room=freezer", "room=freezer, floor=1", "site="].into_iter().all(matches));
    assert!(!["room=kitchen", "room=freezer,floor=2", "room="].into_iter().any(matches));
    for text in ["room", "=a", "a=1,", "a=1,a=2"] {
        assert!(text.parse::<Tags>().is_err(), "{text}");
    }
}

/// Marks `bytes`. The paths are separated by spaces.
fn mark(
    tags: &str,
    names: &str,
    content_type: ContentType,
    bytes: &mut Vec<u8>,
) -> Result<Vec<Decoded>, DeclarationError> {
    let paths = |list: &str| Vec::from_iter(list.split_whitespace().map(str::to_owned));
    let declaration = Declaration { tags: &paths(tags), names: &paths(names) };
    declaration.mark("shop/air", content_type, bytes, 400)?;
    Ok(crate::decode("shop/air", content_type, bytes, 0))
}

#[test]
fn stored_marks_keep_their_bytes_and_their_meaning() {
    let stored = include_str!("../../../../testing/compat/files/series-marks.txt");
    let expected = [
        "Message.ID=7 | Message.kWh",
        " | all.E.phase=1.v all.E.v",
        " | air.E.v",
        "ID=7,room=a | t",
        "ID=7 | t",
        "ID=7 | t",
    ];
    assert_eq!(stored.lines().count(), expected.len());
    for (line, expected) in stored.lines().zip(expected) {
        let content_type = crate::detect_content_type(line.as_bytes());
        let decoded = decode(content_type, line);
        assert_eq!(describe(&decoded), expected);
        let mut sent = decoded.unmarked_text().unwrap().into_bytes();
        for _ in 0..2 {
            mark("ID", "kind phase", content_type, &mut sent).unwrap();
            assert_eq!(str::from_utf8(&sent), Ok(line));
        }
    }
}

#[test]
fn any_member_can_be_declared() {
    for (tags, names, sent, expected) in [
        ("/a/b", "", r#"{"a":{"b":1.5},"room":"x","t":nan}"#, "a.b=1.5,room=x | t"),
        ("a", "", r#"{"a":null,"t":1}"#, " | a t"),
        ("rx[0].mac", "", r#"{"rx":[{"mac":"A","snr":6}]}"#, "rx.0.mac=A | rx.0.snr"),
        ("", "k", r#"{"l":[{"type":"float","k":"t","v":1}]}"#, " | l.t.type l.t.v"),
        ("", "b a", r#"{"l":[{"a":"x","b":"y","v":1}]}"#, " | l.y.x.v"),
        ("", "l[*].k", r#"{"l":[{"k":"t","v":1}],"m":[{"k":"h"}]}"#, " | l.t.v m.0.k"),
        ("", "a k", r#"{"l":[{"a":4,"m":[{"k":"t","v":1}]}]}"#, " | l.a=4.m.t.v"),
        ("", "0", r#"{"l":[["t",1],["h",2]]}"#, " | l.t.1 l.h.1"),
        (
            "n",
            "",
            "air n=1,t=2\nair t=3\r\ncpu n=4,t=5 1795154400\n",
            "n=1 | t; | t;cpu.n=4 | cpu.t",
        ),
        ("no", "", r#"{"l":[{"name":"no","v":5}],"t":1}"#, "l.no.v=5 | t"),
        ("n", "", "air n=1", " | n"),
        ("n", "", "online", " | air"),
    ] {
        let content_type = crate::detect_content_type(sent.as_bytes());
        let readings = mark(tags, names, content_type, &mut sent.into()).unwrap();
        assert_eq!(Vec::from_iter(readings.iter().map(describe)).join(";"), expected, "{sent}");
    }
    for (sent, expected) in [
        (&b"\xa2\x61k\x07\x61t\x01"[..], "k=7 | t"),
        (b"\xd9\xd9\xf7\xbf\x61k\x07\x61t\x01\xff", "k=7 | t"),
        (b"\x81\xa2\x61k\x07\x61t\x01", " | air.k=7.t"),
    ] {
        let readings = mark("k", "k", ContentType::CBOR, &mut sent.into()).unwrap();
        assert_eq!(describe(&readings[0]), expected);
    }
}

#[test]
fn a_declaration_without_its_effect_names_the_cause() {
    let frame = |tags| {
        mark(tags, "k", ContentType::JSON, &mut r#"[2,{"c":1,"l":[{"k":"t","v":1}]}]"#.into())
    };
    assert_eq!(frame("c"), Err(DeclarationError::TagInList));
    assert_eq!(describe(&frame("1.c").unwrap()[0]), "air.1.c=1 | air.0 air.1.l.t.v");
    for (sent, expected) in [
        (r#"{"K":1,"t":2}"#, DeclarationError::Absent),
        (r#"{"l":[{"k":"a","v":1},{"k":"a","v":2}]}"#, DeclarationError::UnnamedRecords),
        (r#"{"k":1,"t":2,"_weft":"tag:t"}"#, DeclarationError::Conflict),
        (r#"[{"n":"k","v":1},{"n":"t","v":2}]"#, DeclarationError::Format),
        (&format!(r#"{{"k":1,"t":"{:380}"}}"#, ""), DeclarationError::TooLong),
    ] {
        let mut bytes = sent.into();
        assert_eq!(mark("k", "k", ContentType::JSON, &mut bytes), Err(expected));
        assert_eq!(bytes == sent.as_bytes(), expected != DeclarationError::UnnamedRecords);
    }
}

proptest! {
    #[test]
    fn a_mark_changes_no_value(
        sent in prop_oneof![
            "(air )?k=[1a\"é]{1,3}([,;& \n](air )?[kt]=[1a%+\"]{1,3}){0,3}[ \n&,]?",
            r#" ?\{"k":(1|"a=b c=1"|null|\[1\])(,"[tu]":(2\.50|nan|"C"|\[\{"k":1\}\])){0,3} ?\} ?"#,
        ],
    ) {
        let content_type = crate::detect_content_type(sent.as_bytes());
        let mut bytes = sent.into_bytes();
        let before = crate::decode("shop/air", content_type, &bytes, 0);
        // The invariant also holds after an error.
        let _ = mark("k", "k", content_type, &mut bytes);
        let after = crate::decode("shop/air", content_type, &bytes, 0);
        prop_assert_eq!(before.len(), after.len());
        for (before, after) in before.iter().zip(&after) {
            prop_assert_eq!(Vec::from_iter(before.leaves()), Vec::from_iter(after.leaves()));
            prop_assert_eq!(&before.text, &after.unmarked_text().or(after.text.clone()));
        }
    }

    #[test]
    fn tags_survive_their_text(
        pairs in prop::collection::vec(("[a,= \\\\é]{1,4}", "[a,= \\\\é]{0,4}"), 0..4),
    ) {
        let tags: Tags = pairs.iter().map(|(name, value)| (&**name, &**value)).collect();
        prop_assert_eq!(tags.to_string().parse(), Ok(tags));
    }
}
