//! Tests of spreadsheets: the events of rows, the forms of one file, and refusals.

use serde_json::json;

use super::*;
use crate::commands::trace::input::copy;

const DELIVERY: &str = "\
time,step,gtin,lot,quantity,unit,container,to
2026-12-17 12:10+01:00,packing,09521321100015,007,1200.5,kg,095213210000000032,
2026-12-17 14:00+01:00,shipping,,,,,095213210000000032,Markt Süd
";

fn read(bytes: &[u8], args: &SheetArgs) -> Result<(Vec<Value>, Vec<String>), Failure> {
    let (file, _) = TextFile::open(copy(bytes).unwrap(), None)?;
    let sheet = EventSheet::read(&file, args)?;
    let warnings = sheet.check_cells()?;
    let (records, mut notes) = sheet.records("tweft1a", &BTreeMap::new())?;
    notes.extend(warnings);
    Ok((records.iter().filter_map(|one| Some(one.record.event()?.json().clone())).collect(), notes))
}

fn events(text: impl AsRef<[u8]>) -> Vec<Value> {
    read(text.as_ref(), &SheetArgs::default()).unwrap().0
}

/// The id is frozen: with another id, a repeated capture would store the row again.
#[test]
fn a_row_is_one_event() {
    let lot = "https://id.gs1.org/01/09521321100015/10/007";
    let expected = json!({
        "type": "AggregationEvent", "action": "ADD", "bizStep": "packing",
        "eventID": "urn:uuid:7ea8fa72-2019-8ebe-8894-ab0f1c933966",
        "eventTime": "2026-12-17T11:10:00Z", "eventTimeZoneOffset": "+01:00",
        "parentID": "https://id.gs1.org/00/095213210000000032",
        "childQuantityList": [{ "epcClass": lot, "quantity": 1200.5, "uom": "KGM" }],
    });
    assert_eq!(events(DELIVERY)[0], expected);
}

#[test]
fn each_form_of_a_file_gives_the_same_events() {
    let forms = [
        DELIVERY.replace(" Sü", "\u{a0} Su\u{308}").replace("1200", "1\u{202f}200"),
        DELIVERY.replace(',', ";").replace("1200.5", "1.200,50").replace('\n', "\r\n"),
        DELIVERY.replace(',', "\t").replace("2026-12-17", "17.12.2026"),
        DELIVERY.replace(",095", ",95").replace("007", "\"=\"\"007\"\"\""),
        DELIVERY.replace(",09521321000", ",0009521321000").replace("007", "'007"),
        DELIVERY.replace("step,gtin", " Step , GTIN").replace("packing", "Packing"),
        DELIVERY.replace("gtin", "item").replace("kg", "KGM").replace(",,,,,", ",-,N/A,,,"),
        DELIVERY.replace("time", "date,time").replace("-17 ", "-17,"),
        format!("\u{feff}Deliveries\nprinted,2026-12-18\n\n{DELIVERY},,,,,,,\n"),
    ];
    for form in forms {
        assert_eq!(events(&form), events(DELIVERY), "{form}");
    }
    assert_eq!(events(encoding_rs::WINDOWS_1252.encode(DELIVERY).0), events(DELIVERY));
    let args = SheetArgs {
        column: vec![columns::parse_meaning("Charge=lot").unwrap()],
        ..SheetArgs::default()
    };
    assert_eq!(
        read(DELIVERY.replace("lot", "CHARGE").as_bytes(), &args).unwrap().0,
        events(DELIVERY)
    );
}

#[test]
fn equal_rows_get_different_ids_and_earlier_rows_keep_theirs() {
    let joined = events(DELIVERY.repeat(3));
    assert_eq!(joined[..2], events(DELIVERY));
    assert_eq!(BTreeSet::from_iter(joined.iter().map(|one| one["eventID"].as_str())).len(), 6);
}

#[test]
fn a_refusal_names_line_and_cause() {
    for (old, new, cause) in [
        ("09521321100015", "9.52132E+12", "line 2: a spreadsheet has changed the gtin"),
        ("007", "#REF!", "line 2: a spreadsheet has changed the lot"),
        ("09521321100015", "09521321100016", "check digit"),
        ("095213210000000032", "95213210000000000", "check digit"),
        ("2026-12-17", "01/02/2026", "line 2: \"01/02/2026 12:10+01:00\" may be"),
        ("14:00+01:00", "14:00", "line 3: \"2026-12-17 14:00\" has no time zone"),
        ("1200.5", "\"1,200\"", "line 2: \"1,200\" may be a fraction"),
        ("1200.5", "-3", "line 2: the row needs a quantity above 0"),
        ("shipping", "sent", "line 3: unknown step"),
        ("packing", "input", "line 2: the row needs a process"),
        ("lot", "Charge", "no column lot"),
        ("unit", "LOT", "both are the column lot"),
        ("lot", "serial", "is a single item"),
    ] {
        let failure = read(DELIVERY.replace(old, new).as_bytes(), &SheetArgs::default());
        assert!(failure.as_ref().unwrap_err().cause().contains(cause), "{new}: {failure:?}");
    }
}

#[test]
fn a_failed_lookup_never_empties_a_container_silently() {
    let unload = |lot: &str, place: &str| {
        let row = format!("2026-11-20 06:30Z,unloading,{lot},VAN-2,{place}");
        read(format!("time,step,lot,container,location\n{row}\n").as_bytes(), &SheetArgs::default())
    };
    for error in ["#N/A", "#NV", "#Н/Д", "#¡VALOR!", "#NAME?", "####", "#Error", "Err:502"] {
        for result in [unload(error, "Kiosk"), unload("Y88", error)] {
            assert!(result.unwrap_err().cause().contains(error), "{error}");
        }
    }
    for (lot, notes) in [("NULL", 1), ("nan", 1), ("", 0), ("#12", 0), ("#A", 0)] {
        let text = unload(lot, "Kiosk").unwrap().1.concat();
        assert_eq!(text.matches("placeholder").count(), notes, "{lot}");
    }
}

#[test]
fn cells_without_effect_get_a_note() {
    let text = DELIVERY.replace("packing", "storing").replace(",to", ",driver");
    let (_, notes) = read(text.as_bytes(), &SheetArgs::default()).unwrap();
    let unused = "line 2: container has no effect in this storing row";
    assert!(notes[0].starts_with("ignored columns: [\"driver\"]; see --column"));
    assert_eq!(notes[1..], [unused]);
}

#[test]
fn a_sortable_spreadsheet_needs_no_names_of_columns() {
    let sheet = "\
Traceability Lot Code (TLC),Event Type,Product Description,Quantity,Unit of Measure,Ship To,\
Event Date (UTC),Input TLC,Input Quantity
R1,Initial Packing,Romaine,96,cases,,2026-11-20,,
S1,Transformation,Salad,40,cases,,2026-11-21,R1,50
S1,Transformation,Salad,40,cases,,2026-11-21,T1,5
S1,Shipping,Salad,40,cases,Depot East,2026-11-22,,
";
    let (mut events, notes) = read(sheet.as_bytes(), &SheetArgs::default()).unwrap();
    let mut ids = BTreeSet::new();
    events.retain(|event| ids.insert(event["eventID"].to_string()));
    let summary = |event| Record::from_event(event).unwrap().event().unwrap().summary();
    let expected = [
        "initial_packing  96 XCS of R1",
        "transformation  50 of R1 ->",
        "transformation  -> 40 XCS of S1",
        "transformation  5 of T1 ->",
        "shipping  40 XCS of S1 to Depot East",
    ];
    assert_eq!(
        (Vec::from_iter(events.into_iter().map(summary)), notes),
        (expected.map(String::from).into(), vec![])
    );
}

#[test]
fn a_location_description_says_whose_place_it_is() {
    for (name, place) in [
        ("Location Description (Immediate Subsequent Recipient)", " to Acme"),
        ("Location Description for the Immediate Subsequent Recipient", " to Acme"),
        ("Location Description (Immediate Previous Source)", " from Acme"),
        ("Location Description (GLN)", " at Acme"),
        ("Location Description (TLC Source)", ""),
    ] {
        let sheet =
            format!("TLC,CTE,{name},Date you shipped the food\nJ,Shipping,Acme,2026-06-14 08:00Z");
        let record = Record::from_event(events(sheet).remove(0)).unwrap();
        assert_eq!(record.event().unwrap().summary(), format!("shipping  J{place}"));
    }
}

#[test]
fn the_container_of_shipped_goods_is_a_further_event_that_changes_no_id() {
    let sheet = |cell| format!("time,step,lot,container\n2026-06-14 08:00Z,shipping,J,{cell}\n");
    let (plain, named) = (events(sheet("")), events(sheet("urn:x:pallet")));
    assert_eq!((plain.as_slice(), named.len()), (&named[..1], 2));
    assert_eq!(named[1]["epcList"], json!(["urn:x:pallet"]));
}
