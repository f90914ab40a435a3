//! Undeclared payloads of common firmware, network servers and controllers.

use super::*;

/// Payloads that are stored unchanged, with the detected content type.
const AS_SENT: &[(&str, &[u8], ContentType)] = &[
    ("ESPHome sensor", b"23.18750", ContentType::TEXT),
    ("ESPHome sensor without a value", b"nan", ContentType::TEXT),
    ("ESPHome binary sensor", b"OFF", ContentType::TEXT),
    ("ESPHome log", b"\x1b[0;36m[D][dht:048]: Got 23.2\xc2\xb0C\x1b[0m", ContentType::TEXT),
    ("Shelly 1 relay", b"on", ContentType::TEXT),
    ("Shelly H&T without a probe", b"999.0", ContentType::TEXT),
    ("Tasmota with a broken DS18B20", br#"{"DS18B20":{"Temperature":nan}}"#, ContentType::TEXT),
    // Event of the Protobuf marshaler: field 1 is a UUID as text.
    (
        "ChirpStack uplink in Protobuf",
        b"\x0a\x24f1b2a3c4-55d6-4e7f-8a9b-0c1d2e3f4a5b\x12\x0c\x08\x80\xf0\x9d\xc7\x06",
        ContentType::RAW,
    ),
    ("LoRaWAN frame, Cayenne LPP, humidity", b"\x02\x68\x5b", ContentType::RAW),
    ("LoRaWAN frame of ASCII digits with a line end", b"0231\r\n", ContentType::TEXT),
    ("Node-RED timestamp", b"1765432109876", ContentType::TEXT),
    ("Node-RED object in a template", b"[object Object]", ContentType::TEXT),
    ("Node-RED text with white space around it", b"  pump 2\t on \n", ContentType::TEXT),
    ("PLC, REAL 19.5, big-endian", b"\x41\x9c\x00\x00", ContentType::RAW),
    ("PLC, REAL 10.0, little-endian", b"\x00\x00\x20\x41", ContentType::RAW),
    ("PLC, three INT of printable bytes", b"\x20\x41\x0d\x0a\x09\x20", ContentType::TEXT),
    ("PLC, STRING[8] with its lengths", b"\x08\x03RUN\0\0\0\0\0", ContentType::RAW),
    ("PLC, JSON in a buffer of 16 bytes", b"{\"level\":3}\0\0\0\0\0", ContentType::RAW),
    ("PLC, decimal comma and semicolons", b"19,5;44,0;1", ContentType::TEXT),
    ("PLC, text in Windows-1252", b"F\xfcllstand 44 %", ContentType::RAW),
    ("Modbus RTU frame", b"\x01\x04\x04\x00\x00\x09\x41\x3d\xe4", ContentType::RAW),
    ("Sparkplug B, NDATA", b"\x08\xc0\xa0\xc7\xc6\xb0\x33\x18\x07", ContentType::RAW),
    ("CBOR map", b"\xa1\x61t\xf9\x4c\xe0", ContentType::RAW),
    ("signal without a payload", b"", ContentType::TEXT),
];

/// JSON with white space only at its line ends.
const JSON: &[(&str, &str)] = &[
    (
        "ESPHome light",
        r#"{"effect":"None","color_mode":"rgb","state":"ON",
            "color":{"r":255,"g":9,"b":0}}"#,
    ),
    (
        "Shelly Plus H&T status",
        r#"{"src":"shellyplusht-a1","method":"NotifyFullStatus","params":{"ts":1765432109.850,
            "temperature:0":{"id":0,"tC":19.5,"tF":67.1},
            "devicepower:0":{"battery":{"V":5.90,"percent":88}}}}"#,
    ),
    (
        "ChirpStack uplink",
        r#"{"deviceInfo":{"devEui":"70b3d57ed0001a2b","deviceName":"cellar 3"},"fCnt":12,
            "data":"AmhbAWcAww==","object":{"humidity":{"2":45.5}},
            "rxInfo":[{"rssi":-97,"snr":7.2}]}"#,
    ),
    ("Node-RED array", "[19.50,null,\"a b\"]\n"),
    ("PLC with all 64 bits", "{\r\n\t\"pulses\":18446744073709551614\r\n}\r\n"),
];

#[test]
fn payloads_without_structure_are_stored_unchanged() {
    for (device, payload, content_type) in AS_SENT {
        let expected = Some((*content_type, payload.to_vec()));
        assert_eq!(stored(payload, Declared::Nothing), expected, "{device}");
    }
}

#[test]
fn json_keeps_every_digit_and_loses_only_white_space() {
    for (device, payload) in JSON {
        let expected = payload.lines().map(str::trim).collect::<String>();
        let (content_type, bytes) = stored(payload.as_bytes(), Declared::Nothing).unwrap();
        assert_eq!(content_type, ContentType::JSON, "{device}");
        assert_eq!(String::from_utf8(bytes).unwrap(), expected, "{device}");
    }
}

#[test]
fn a_c_string_is_stored_like_its_text() {
    for (media_type, text) in [
        ("", "23.19"),
        ("", "-40"),
        ("", "OFF"),
        ("", "t=19.5&h=44"),
        ("", "1013.2\r\n"),
        ("json", r#"{"rssi": -71}"#),
        ("text/csv", "19.5,44"),
        ("text/plain", "7"),
        ("text/plain", "open\n"),
        ("application/json", "[1, 2]"),
        ("application/senml+json", r#"[{"n":"t","v":1}]"#),
    ] {
        let declared = Declared::media_type(media_type);
        let expected = stored(text.as_bytes(), declared).unwrap();
        assert_eq!(stored(format!("{text}\0").as_bytes(), declared), Some(expected), "{text}");
    }
}
