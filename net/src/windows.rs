//! Flow-control windows: applies the [`WindowBudget`] of this node to its connections.
//!
//! QUIC cannot take credit back. So a narrower window takes effect as the peer uses up the old one.

use std::{
    sync::{Mutex, MutexGuard, PoisonError, atomic::Ordering},
    time::Duration,
};

use quinn::VarInt;
use weft_core::{machine::WindowBudget, time::Span};

use crate::{config::NetConfig, peer::Peer};

/// The windows of all peers.
#[derive(Debug)]
pub(crate) struct Windows {
    receive_bytes: u32,
    send_bytes: u64,
    /// Locked while a window is applied, so that the newest budget comes last.
    budget: Mutex<WindowBudget>,
}

impl Windows {
    /// Windows of the sizes in `config`, with an empty budget.
    pub(crate) fn new(config: &NetConfig) -> Self {
        Self {
            receive_bytes: config.receive_window_bytes,
            send_bytes: config.send_window_bytes.into(),
            budget: Mutex::default(),
        }
    }

    pub(crate) fn set_budget(&self, budget: WindowBudget) {
        *self.budget() = budget;
    }

    /// Sizes the windows and the send queue of one connection.
    pub(crate) fn apply(&self, peer: &Peer) {
        let budget = self.budget();
        let connection = &peer.connection;
        let round_trip = span(connection.min_rtt());
        let window = budget.window(self.receive_bytes, &peer.id, round_trip);
        connection.set_receive_window(var_int(window.connection_bytes()));
        connection.set_max_concurrent_uni_streams(var_int(window.gossip_streams()));
        connection.set_send_window(self.send_bytes + window.extra_bytes());
        peer.queue.set_extra_bytes(window.extra_bytes());
        peer.window_bytes.store(window.connection_bytes(), Ordering::Relaxed);
    }

    fn budget(&self) -> MutexGuard<'_, WindowBudget> {
        self.budget.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

pub(crate) fn var_int(value: u64) -> VarInt {
    VarInt::from_u64(value).unwrap_or(VarInt::MAX)
}
