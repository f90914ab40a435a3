//! The index gives the offers that a comparison with each one gives, at a cost that hardly grows.

use std::time::Instant;

use weft_core::digest::{Domain, KeyId, digest};
use weft_formats::offer::Profile;

use super::*;

const KINDS: [(&str, &str); 4] =
    [("temperature", "Cel"), ("power", "kW"), ("pressure", "hPa"), ("level", "m")];

/// Offers all over the earth, also at the poles and at the date line.
fn offers(count: u32) -> (OfferIndex, Vec<(OfferKey, OfferTraits)>) {
    let (mut index, mut all) = (OfferIndex::default(), Vec::new());
    for number in 0..count {
        let id = digest(Domain::Content, &number.to_le_bytes());
        let degrees = |at: usize, max: f64| (f64::from(id[at]) / 127.5 - 1.0) * max;
        let (name, unit) = KINDS[usize::from(id[2]) % KINDS.len()];
        let place = serde_json::json!({ "lat": degrees(0, 90.0), "lon": degrees(1, 180.0) });
        let profile =
            serde_json::json!({ "fields": [{ "name": name, "unit": unit }], "place": place });
        let profile: Profile = serde_json::from_value(profile).unwrap();
        let traits = OfferTraits::new(&format!("site-{}/{number}", id[3]), name, "", &profile);
        let key = (StreamId(id), BodyId(id));
        index.insert(key, Address::of(KeyId([0; 32])), &traits);
        all.push((key, traits));
    }
    all.sort_by_key(|(key, _)| *key);
    (index, all)
}

fn search(words: &str, unit: Option<&str>, near: &str) -> OfferSearch {
    let mut search = OfferSearch::default();
    (search.words, search.unit, search.near) =
        (words.into(), unit.map(Into::into), near.parse().ok());
    search
}

#[test]
fn pages_have_each_selected_offer_once() {
    let (mut index, mut all) = offers(2_000);
    for (key, _) in all.drain(..300) {
        index.remove(&key.1);
    }
    let areas = ["", "0,180,2500", "-30,-179.9,2000", "89,10,900", "10,10,30000", "45,45,1500"];
    for (words, unit) in [("", None), ("temp site", None), ("", Some("kilowatt")), ("", Some("kW"))]
    {
        for search in areas.map(|near| search(words, unit, near)) {
            let (mut found, mut after) = (Vec::new(), None);
            while let (page, next) = index.candidates(&search, None, after, 70)
                && next != after
            {
                found.extend(page);
                after = next;
            }
            let selected = all.iter().filter(|(_, offer)| search.matches(offer));
            let expected: Vec<_> = selected.map(|(key, _)| *key).collect();
            assert!(found.is_sorted_by(|one, other| one < other), "{search:?}");
            found.retain(|key| expected.contains(key));
            assert_eq!(found, expected, "{search:?}");
            assert!(!expected.is_empty() || unit == Some("kilowatt"), "{search:?}");
        }
    }
    all.iter().for_each(|(key, _)| index.remove(&key.1));
    assert!(index.lists.is_empty() && index.lengths.is_empty());
}

#[test]
#[ignore = "measures"]
fn measure() {
    let searches = [
        search("temperature", None, ""),
        search("site 77", None, ""),
        search("", Some("°C"), "52.5,13.4,200"),
    ];
    for count in [1_000, 100_000] {
        let (index, _) = offers(count);
        for search in &searches {
            let start = Instant::now();
            let pages = (0..200).map(|_| index.candidates(search, None, None, 100).0.len());
            let found = pages.max().unwrap();
            println!("{count} offers, {found} candidates, {:?}: {search:?}", start.elapsed() / 200);
        }
    }
}
