//! Tests of all formats together, with the decoder of nodes as the judge.

use minicbor::Encoder;
use proptest::{prelude::*, sample::select};
use serde_json::{Value, json};
use weft_core::time::Time;
use weft_formats::check::check_content;

use super::*;
use crate::decode::{Declared, Decoded, decode};

const NOW: Time = Time::from_millis(1_760_000_000_000);

const TOKEN: &str = "5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5f6a7b8c9";

fn stored(payload: &[u8]) -> Vec<u8> {
    let mut bytes = payload.to_vec();
    remove("a/b", ContentType::RAW, &mut bytes, TOKEN.as_bytes());
    bytes
}

#[test]
fn credentials_of_common_senders_are_removed() {
    for (sender, form, kept) in [
        ("Ecowitt", "PASSKEY=A1B2C3&tempinf=70.2", "tempinf=70.2"),
        ("ThingSpeak", "api_key=XK29&field1=7", "field1=7"),
        ("Emoncms", "node=1&json={p:100}&apikey=ab12", "node=1&json={p:100}"),
        ("WOW", "siteid=9&siteAuthenticationKey=123456&tempf=4", "siteid=9&tempf=4"),
        ("WSLink", "wsid=a&wspw=garden1&t1tem=3", "wsid=a&t1tem=3"),
        ("PVOutput", "key=0a1b2c3d4e5f6a7b8c9d&v2=410", "v2=410"),
        ("Domoticz", "username=dQ==&password=cA==&svalue=9", "username=dQ==&svalue=9"),
        ("Particle", "data=3&access_token=9f8e7d6c\r\n", "data=3"),
        ("PHP form", "user%5Bpassword%5D=a%26b&t=1", "t=1"),
        (
            "unencoded form",
            "air temp=3&Pwd=a b&at=2025-10-09 8:00",
            "air temp=3&at=2025-10-09 8:00",
        ),
        ("GSM logger", "id=4;pass=garden1;level=2.5", "id=4;level=2.5"),
        ("question mark", "/up?pwd=who?me&t=1", "/up?t=1"),
        ("Base64", "id=4;password=cA==;t=1", "id=4;t=1"),
        ("empty field", "pwd=a,t=,at=2025-10-09 8:00", "t=,at=2025-10-09 8:00"),
    ] {
        assert_eq!(String::from_utf8(stored(form.as_bytes())).unwrap(), kept, "{sender}");
    }
    assert_eq!(stored(b"u=\xb0C&PASSWORD=x&t=1"), b"u=\xb0C&t=1");
}

#[test]
fn readings_that_resemble_credentials_stay() {
    for payload in [
        "pass=1200000&fail=3",
        "key=temperature&value=21",
        "bypass=closed&compass=northwest&pw=1500.25",
        "web,url=/a?b ms=4,has_password=t,note=\"enter password:\",n=1i",
        "wrong password for user 3 at http://host:80/a@b",
        r#"{"key":"living_room_2.humidity","value":48,"use_password":true,"pwd":null}"#,
        r#"{"note":"enter password:","token":12,"auth":{"state":"authenticated"},"t":nan}"#,
        r#"[{"n":"door:key:battery_voltage_level","v":3}]"#,
        r#"{"public_key":"0a1b2c3d4e5f6a7b8c9d"}"#,
        r#"{"pin":"13","Pin":"1500","spin_code":12,"transaction_code":471,"min_pin_length":4}"#,
        r#"[{"state":"UNLOCK","code":200},{"state":"armed","code":4711},{"lock":1,"code":4711}]"#,
        r#"[{"cpu":"ARM","code":1001},{"state":"open","code":"4711"}]"#,
        "\u{1}&pwd=\u{2}",
    ] {
        assert_eq!(stored(payload.as_bytes()), payload.as_bytes(), "{payload}");
    }
}

#[test]
fn only_the_value_of_a_credential_is_masked() {
    for (sent, kept) in [
        ("login failed, password=wrong for user 3", "login failed, password=xxxxx for user 3"),
        ("GET /\nAuthorization: Bearer a1b2c3d4\n", "GET /\nAuthorization: Bearer xxxxxxxx\n"),
        ("{'pwd': 'a\\'b', 't': 1}", "{'pwd': 'xxxx', 't': 1}"),
        ("<a><pwd>ab</pwd> c</a>", "<a><pwd>xx</pwd> c</a>"),
        ("mqtts://ann:p@ss@host/a", "mqtts://ann:xxxx@host/a"),
        (r#"{"Password1":"\ud800\"","t":1.50}"#, r#"{"Password1":"xx","t":1.50}"#),
        (r#"{"p\u0077d":[1234,{"old":"a"}],"t":nan}"#, r#"{"p\u0077d":[0,{"old":"x"}],"t":nan}"#),
        (r#"[{"bn":"a/pwd","vs":"a"},{"vs":"b"}]"#, r#"[{"bn":"a/pwd","vs":"x"},{"vs":"x"}]"#),
        ("# pwd: a\nm,pwd=a\\ b passcode=12i,t=1 5", "# pwd: x\nm,pwd=xxx passcode=0i,t=1 5"),
        ("state,entity_id=wifi_password value=\"a\"", "state,entity_id=wifi_password value=\"x\""),
        ("\u{feff}{\"passcode\":12,\"t\":nan}", "\u{feff}{\"passcode\":0,\"t\":nan}"),
        ("code=1234&state=UNLOCK", "code=xxxx&state=UNLOCK"),
        ("code=200&state=UNLOCK", "code=200&state=UNLOCK"),
        ("door,state=UNLOCK code=1234i", "door,state=UNLOCK code=0i"),
        ("door,state=UNLOCK code=200i", "door,state=UNLOCK code=200i"),
        ("door code=\"a1\",action=\"DISARM\"", "door code=\"xx\",action=\"DISARM\""),
        ("name=password&value=a%26b", "name=password&value=xxx"),
    ] {
        assert_eq!(String::from_utf8(stored(sent.as_bytes())).unwrap(), kept);
    }
    // {_ "pwd": (_ "a", "b"), "secret": 4([-1, 15]), "t": 1.5} without a declared type.
    assert_eq!(
        stored(b"\xbf\x63pwd\x7f\x61a\x61b\xff\x66secret\xc4\x82\x20\x0f\x61t\xf9\x3e\x00\xff"),
        b"\xbf\x63pwd\x62xx\x66secret\x00\x61t\xf9\x3e\x00\xff"
    );
    for (stream, content_type, sent, kept) in [
        ("a/wifi/password", ContentType::TEXT, "a b", "xxx"),
        ("a/wifi/password", ContentType::TEXT, "0123", "xxxx"),
        ("a/wifi/password", ContentType::JSON, "123456", "0"),
        ("a/wifi/password", ContentType::TEXT, "1234\n", "xxxxx"),
        ("a/pwd", ContentType::JSON, "12.5", "12.5"),
        ("a/auth", ContentType::TEXT, "accepted", "accepted"),
    ] {
        let mut bytes = sent.as_bytes().to_vec();
        remove(stream, content_type, &mut bytes, b"");
        assert_eq!(bytes, kept.as_bytes());
    }
}

fn cbor_of(value: &Value, encoder: &mut Encoder<Vec<u8>>) {
    match value {
        Value::Object(members) => {
            encoder.map(members.len() as u64).unwrap();
            members.iter().for_each(|(name, value)| cbor_of(value, encoder.str(name).unwrap()));
        }
        Value::Array(items) => {
            encoder.begin_array().unwrap();
            items.iter().for_each(|item| cbor_of(item, encoder));
            encoder.end().unwrap();
        }
        Value::String(text) => drop(encoder.str(text).unwrap()),
        number => drop(encoder.f64(number.as_f64().unwrap()).unwrap()),
    }
}

/// Returns payloads with a credential and the value 21.5 as `t`, in each format and place.
fn payloads(name: &str, secret: &str, nesting: &[bool]) -> Vec<(ContentType, Vec<u8>)> {
    let escaped = |special: &str| -> String {
        let spell = |one| special.contains(one).then_some('\\').into_iter().chain([one]);
        secret.chars().flat_map(spell).collect()
    };
    let percent = |text: &str| String::from_iter(text.bytes().map(|byte| format!("%{byte:02X}")));
    let (member, encoded) = (json!({ name: secret }), percent(secret));
    let mut payloads = Vec::new();
    for inner in [
        member.clone(),
        json!({ name: [secret] }),
        json!({ "Value": secret, "name": name }),
        json!(member.to_string()),
        json!(format!("https://host/a?{name}={encoded}&b=1")),
    ] {
        let wrap = |it, is_map: &bool| if *is_map { json!({ "a": it }) } else { json!([1, it]) };
        let document = json!({ "a": nesting.iter().fold(inner, wrap), "t": 21.5 });
        let mut encoder = Encoder::new(Vec::new());
        cbor_of(&document, &mut encoder);
        payloads.push((ContentType::CBOR, encoder.into_writer()));
        payloads.push((ContentType::JSON, format!("{document:#}").into()));
        let with_nan = document.to_string().replacen('{', r#"{"h":nan,"#, 1);
        payloads.push((ContentType::TEXT, with_nan.into()));
    }
    let pack =
        json!([{ "bn": "wifi/", "vs": secret, "n": name }, { "bn": "", "n": "t", "v": 21.5 }]);
    for content_type in [ContentType::SENML_JSON, ContentType::JSON] {
        payloads.push((content_type, pack.to_string().into()));
    }
    let texts = [
        format!("t=21.5&{name}={encoded}"),
        format!("t=21.5&json={}", percent(&member.to_string())),
        format!("m,{name}={} t=21.5", escaped(", =")),
        format!("m {name}=\"{}\",t=21.5", escaped("\"\\")),
        format!("m log={},t=21.5", json!(member.to_string())),
    ];
    payloads.extend(texts.map(|text| (ContentType::TEXT, text.into())));
    payloads
}

/// Fragments of all formats, with names of credentials.
const FRAGMENTS: [&[u8]; 22] = [
    b"pwd",
    b"key",
    b"value",
    b"=",
    b":",
    b">",
    b"<",
    b"://",
    b"@",
    b"\"",
    b"\\",
    b"{",
    b"}",
    b"[",
    b"]",
    b",",
    b" ",
    b"&",
    b"%41",
    b"1",
    b"\n",
    "ä".as_bytes(),
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// Capital Q and Z occur only in the secret.
    #[test]
    fn no_format_keeps_a_credential_or_loses_a_reading(
        name in "password|wifi_Password|X-Api-Key|client_secret|access_token|pass|appKey",
        secret in r#"Q([ ,=:&"'\\{}<ä]?[QZ]){16,20}"#,
        nesting in prop::collection::vec(any::<bool>(), 0..8),
    ) {
        for (declared, payload) in payloads(&name, &secret, &nesting) {
            let limit = crate::decode::SizeLimit::PUBLIC;
            let decoded = decode(&payload, Declared::Type(declared), None, NOW, limit).unwrap();
            let Decoded::Reading { content_type, mut bytes, .. } = decoded else { panic!() };
            let length = bytes.len();
            remove("a/m", content_type, &mut bytes, TOKEN.as_bytes());
            let rows = weft_formats::decode("a/m", content_type, &bytes, NOW.as_millis());
            let text = rows[0].text.as_deref().unwrap();
            let has_secret = ["Q", "Z", "%51", "%5A"].iter().any(|part| text.contains(part));
            prop_assert!(!has_secret && bytes.len() <= length, "{}", text);
            prop_assert_eq!(rows[0].find("t").and_then(|it| it.value), Some(21.5), "{}", text);
        }
    }

    /// The digits 7 to 9 occur only in the PIN.
    #[test]
    fn no_reading_and_no_answer_keeps_the_pin_of_a_lock(
        name in "pin_code|users-2-pin_code|last_used_pin_code|action_code|lastUserCode12",
        pin in "0?[7-9]{4,8}",
    ) {
        let number: u64 = pin.parse().unwrap();
        for message in [
            json!({ "state": "UNLOCK", "users": { "2": { &name: pin } } }),
            json!({ "state": "UNLOCK", &name: number, "pin": pin }),
            json!([{ "name": name, "value": number }, "UNLOCK"]),
            json!({ "state": { "state": "UNLOCK", "code": pin } }),
            json!({ "action": "arm_away", "code": number, "was": "UNLOCK" }),
            json!({ "action": "OPEN", "code": format!("a{pin}"), "was": "UNLOCK" }),
        ] {
            let mut reading = message.to_string().into_bytes();
            let answer = mask_answer("door", &reading);
            remove("a/door", ContentType::JSON, &mut reading, b"");
            for bytes in [reading, answer] {
                let text = String::from_utf8(bytes).unwrap();
                prop_assert!(!text.contains(['7', '8', '9']) && text.contains("UNLOCK"), "{text}");
            }
        }
    }

    #[test]
    fn any_payload_keeps_its_format(
        parts in prop::collection::vec(select(FRAGMENTS.to_vec()), 0..24),
    ) {
        let text = String::from_utf8(parts.concat()).unwrap();
        let document = json!({ "a": text, text.as_str(): [1, text] });
        let mut encoder = Encoder::new(Vec::new());
        cbor_of(&document, &mut encoder);
        for (content_type, mut bytes) in [
            (ContentType::JSON, document.to_string().into_bytes()),
            (ContentType::CBOR, encoder.into_writer()),
            (ContentType::TEXT, text.clone().into_bytes()),
        ] {
            remove("a/b", content_type, &mut bytes, TOKEN.as_bytes());
            prop_assert_eq!(check_content(content_type, &bytes, NOW), Ok(()));
        }
    }

    #[test]
    fn only_the_token_is_masked_wherever_it_is(
        parts in prop::collection::vec("[^=:>]{0,12}", 1..5),
        is_upper: bool,
    ) {
        let sent = parts.join(&if is_upper { TOKEN.to_uppercase() } else { TOKEN.into() });
        let masked = parts.join(&"x".repeat(TOKEN.len()));
        prop_assert_eq!(stored(sent.as_bytes()), masked.as_bytes());
        prop_assert_eq!(mask_text(&sent, TOKEN.as_bytes()), masked);
    }

    #[test]
    fn a_form_loses_its_credential_and_nothing_else(
        mut fields in prop::collection::vec("[a-z]{1,6}[0-9]=[a-z0-9.%+,]{0,8}", 1..6),
        secret in "(PASSWORD|passKey|X-Api-Key|client_secret)=[a-z0-9%=;]{1,12}",
        at: prop::sample::Index,
    ) {
        let kept = fields.join("&");
        fields.insert(at.index(fields.len() + 1), secret);
        prop_assert_eq!(stored(fields.join("&").as_bytes()), kept.as_bytes());
    }
}
