//! State between calls: calls with equal settings share connections and the order of their posts.

use std::collections::VecDeque;

use parking_lot::Mutex;
use weft_sdk::{Client, Error, Settings};

use super::caller::NOTES;

/// Clients that stay open between calls. The least recently used one is closed.
const CLIENTS_MAX: usize = 256;

/// Finds or opens the client for `settings`.
pub(crate) fn find(settings: Settings) -> Result<Client, Error> {
    static OPEN: Mutex<VecDeque<Client>> = Mutex::new(VecDeque::new());
    let settings = settings.complete()?;
    let mut open = OPEN.lock();
    let index = open.iter().position(|client| *client.settings() == settings);
    let client = match index.and_then(|index| open.remove(index)) {
        Some(client) => client,
        None => Client::new(settings)?.with_notes(NOTES),
    };
    open.push_front(client.clone());
    open.truncate(CLIENTS_MAX);
    Ok(client)
}
