//! Digests of files: posted from a folder, and checked against the proof of one or of all.

use std::fs;

use crate::support::{Dev, json};

#[test]
#[ignore = "long"]
fn a_proof_tells_which_files_are_as_they_were_posted() {
    let dev = Dev::start_with(&[]);
    let dir = dev.dir.path();
    let post = |line: &str| dev.run(&format!("post {line} --key weft-dev/demo0.key"));
    let verify =
        |line: &str| dev.local(&format!("verify {line} --committee weft-dev/genesis.toml"));
    let write = |name: &str, content: &str| fs::write(dir.join(name), content).unwrap();
    for hour in ["08", "09", "10"] {
        fs::create_dir_all(dir.join("clips").join(hour)).unwrap();
        write(
            &format!("clips/{hour}/00.mp4"),
            &hour.repeat(if hour == "10" { 300_000 } else { 600_000 }),
        );
    }
    post("door --digest clips missing.mp4").fails(2, &["cannot read missing.mp4"]);
    post("door --digest clips --names --counted --batch").ok();
    let salts =
        ["08", "09", "10"].map(|hour| dir.join(format!("clips/{hour}/00.mp4.salt")).exists());
    assert_eq!(salts, [false, false, true]);
    dev.run("proof door --out all.range --key weft-dev/demo0.key").ok();
    assert!(verify("all.range --content clips").ok().contains("3 proved, 0 changed"));
    verify("all.range --content clips/09/00.mp4").ok();
    fs::remove_file(dir.join("clips/08/00.mp4")).unwrap();
    write("clips/09/00.mp4", "cut");
    write("clips/extra.mp4", "");
    let differs = verify("all.range --content clips --json");
    let verdict = json(&differs.out);
    let states = verdict["content"]["files"].as_array().unwrap().iter().map(|it| &it["state"]);
    assert_eq!(Vec::from_iter(states), ["missing", "changed", "same", "extra"]);
    assert_eq!((differs.code, &verdict["ok"]), (6, &false.into()));

    write("report", "abc");
    // FIPS 180-2, appendix B.1.
    let sha256 = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    for (flag, is_public) in [(" --no-blind", true), ("", false)] {
        let id = post(&format!("reports --digest report{flag}")).ok();
        dev.run(&format!("proof {} --patience 60 --out {is_public}.proof", id.trim())).ok();
        let shown = verify(&format!("{is_public}.proof --content report")).ok();
        assert_eq!(shown.contains(&format!(r#"{{"size":3,"sha256":"{sha256}"}}"#)), is_public);
        verify(&format!("{is_public}.proof --content clips/extra.mp4")).fails(6, &["no digest of"]);
    }
    assert_eq!(post("reports --digest report.salt").ok(), "");
    assert!(!dir.join("report.salt.salt").exists());

    // The user's copy serves a file that has moved without its salt, and then anybody else.
    let copy = dir.join(".local/share/weft/salts").join(sha256);
    weft_durable::rename(&dir.join("report"), &dir.join("moved")).unwrap();
    fs::remove_file(dir.join("report.salt")).unwrap();
    assert!(verify("false.proof --content moved").ok().contains(r#"as "moved.salt""#));
    weft_durable::rename(&copy, &dir.join("moved.salt")).unwrap();
    assert!(!verify("false.proof --content moved").ok().contains("moved.salt"));

    // A salt that the user has asked for has no copy.
    post("reports --digest moved --blind").ok();
    fs::remove_file(dir.join("moved.salt")).unwrap();
    verify("false.proof --content moved").fails(6, &["FILE.salt"]);
}
