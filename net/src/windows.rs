//! Flow-control windows: applies the [`WindowBudget`] of this node to its connections.
//!
//! QUIC cannot take credit back. So the window of a connection never shrinks: quinn would withhold
//! credit, also from checkpoints, until the difference was read. A smaller share only permits fewer
//! streams. A peer that loses its whole share is disconnected, and can connect again.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use quinn::VarInt;
use tokio::{runtime::Handle, time::sleep};
use weft_core::{machine::WindowBudget, time::Span};

use crate::{close::CloseFrame, config::NetConfig, peer::Peer};

/// The windows of all peers.
#[derive(Debug)]
pub(crate) struct Windows {
    receive_bytes: u32,
    send_bytes: u64,
    /// Time for which a peer without a share keeps its wide connection, to complete the handover.
    grace: Duration,
    runtime: Handle,
    /// Locked while a window is applied, so that the newest budget comes last.
    budget: Mutex<WindowBudget>,
}

impl Windows {
    /// Windows of the sizes in `config`, with an empty budget.
    pub(crate) fn new(config: &NetConfig) -> Self {
        Self {
            receive_bytes: config.receive_window_bytes,
            send_bytes: config.send_window_bytes.into(),
            grace: config.idle_time,
            runtime: Handle::current(),
            budget: Mutex::default(),
        }
    }

    pub(crate) fn set_budget(&self, budget: WindowBudget) {
        *self.budget() = budget;
    }

    /// Sizes the windows and the send queue of one connection.
    pub(crate) fn apply(&self, peer: &Arc<Peer>) {
        let budget = self.budget();
        let connection = &peer.connection;
        let round_trip = span(connection.min_rtt());
        let window = budget.window(self.receive_bytes, &peer.id, round_trip);
        let bytes = window.connection_bytes();
        let granted = peer.window_bytes.fetch_max(bytes, Ordering::Relaxed);
        if bytes > granted {
            connection.set_receive_window(var_int(bytes));
            connection.set_send_window(self.send_bytes + window.extra_bytes());
            peer.queue.set_extra_bytes(window.extra_bytes());
        }
        connection.set_max_concurrent_uni_streams(var_int(window.gossip_streams()));
        let widest = budget.window(self.receive_bytes, &peer.id, span(Duration::MAX));
        if bytes < granted && widest.extra_bytes() == 0 {
            self.close_soon(peer.clone());
        }
    }

    fn close_soon(&self, peer: Arc<Peer>) {
        let grace = self.grace;
        self.runtime.spawn(async move {
            sleep(grace).await;
            peer.close(CloseFrame::window_withdrawn());
        });
    }

    fn budget(&self) -> MutexGuard<'_, WindowBudget> {
        self.budget.lock()
    }
}

pub(crate) fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

pub(crate) fn var_int(value: u64) -> VarInt {
    VarInt::from_u64(value).unwrap_or(VarInt::MAX)
}
