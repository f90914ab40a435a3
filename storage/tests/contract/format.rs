//! The format mark: each earlier format opens whole, and is raised at once.

use std::{fs, path::Path};

use weft_storage::Store as _;

use super::{
    opening::open,
    support::{Model, small_world},
};

fn format(dir: &Path) -> String {
    fs::read_to_string(dir.join("format")).unwrap()
}

#[test]
fn each_earlier_format_is_raised_when_it_opens_and_keeps_its_records() {
    let dir = tempfile::tempdir().unwrap();
    let world = small_world();
    let mut model = Model::default();
    let batch = model.batch(&world[..5]);
    model.apply(&batch);
    open(dir.path()).unwrap().store.commit(&batch, true).unwrap();
    for earlier in 4..=13 {
        fs::write(dir.path().join("format"), format!("weft-store {earlier}\n")).unwrap();
        let opened = open(dir.path()).unwrap();
        assert_eq!((format(dir.path()).as_str(), opened.lost), ("weft-store 14\n", None));
        model.check_of(&opened.store, world);
    }
}

#[test]
fn a_store_that_does_not_open_keeps_its_format() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    fs::write(dir.path().join("format"), "weft-store 10\n").unwrap();
    fs::write(dir.path().join("data/version"), "garbage, longer than any header").unwrap();
    assert!(open(dir.path()).is_err());
    assert_eq!(format(dir.path()), "weft-store 10\n");
}
