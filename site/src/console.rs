//! Console: the files of `web/console`, which are part of the program.
//!
//! Their routes lie below those of the explorer, so that they import its modules by relative paths.

use axum::Router;
use rust_embed::Embed;
use weft_node::asset_routes;

/// The start of each route.
pub(crate) const PREFIX: &str = "/explorer/console/";

#[derive(Embed)]
#[folder = "../web/console"]
#[prefix = "/explorer/console/"]
struct Console;

pub(crate) fn router() -> Router {
    asset_routes::<Console, ()>(Console::iter())
}
