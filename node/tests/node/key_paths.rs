//! Released paths of keys, which cargo-semver-checks cannot follow into `weft-keys`.

#[test]
fn released_paths_name_the_items_of_weft_keys() {
    let _: fn(weft_node::keys::Key) -> weft_keys::Key = |key| key;
    let _: fn(weft_node::key_file::Seed) -> weft_keys::key_file::Seed = |seed| seed;
    let _: fn(weft_node::Seed) -> weft_keys::Seed = |seed| seed;
}
