//! Start of the threads that handle inputs.

use std::sync::Arc;

use weft_core::machine::Input;
use weft_storage::Store;

use crate::{
    node::StartError,
    pipeline::{ingest::Ingest, queue::Queue, run::Runner},
    supervise::{Ended, spawn},
};

/// Starts the threads of the machine and of ingest.
pub(super) fn start_threads(
    runner: Runner,
    ingest: Ingest,
    store: &Arc<dyn Store>,
    queue: &Arc<Queue<Input>>,
) -> Result<[Ended; 2], StartError> {
    let inputs = queue.clone();
    let machine = spawn("machine", store.clone(), move || runner.run(&inputs))?;
    let ingest = spawn("ingest", store.clone(), move || {
        ingest.run();
        Ok(())
    })?;
    Ok([machine, ingest])
}
