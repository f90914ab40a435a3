//! Regression tests: minimized plans of runs that failed once.

use std::{fs, path::Path};

use weft_sim_network::dst::Plan;

#[test]
fn recorded_plans_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("repros");
    let mut files: Vec<_> =
        fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty());
    for file in files {
        let plan: Plan = toml::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        plan.check().unwrap();
        let ended = plan.end();
        assert!(ended.is_ok(), "{}: {}", file.display(), ended.unwrap_err());
    }
}
