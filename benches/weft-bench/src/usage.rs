//! Resource usage of a process: CPU time by thread group, memory and written bytes.
//!
//! Left out on purpose: thread groups on systems without thread statistics. There, all CPU time is
//! `other`.

use std::time::Duration;

use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessesToUpdate, System};

use weft_cli::failure::Failure;

/// Thread groups of a node.
pub(super) const GROUPS: [&str; 7] =
    ["check", "machine", "writer", "store", "net_api", "index", "other"];

/// Prefixes of thread names with the index of their group. All other threads belong to the last
/// group.
const THREADS: [(&str, usize); 9] = [
    ("weft-check", 0),
    ("weft-ingest", 0),
    ("weft-machine", 1),
    ("weft-writer", 2),
    ("fjall", 3),
    ("weft-writeback", 3),
    ("tokio", 4),
    ("weft-index", 5),
    ("weft-series", 5),
];

/// Resource usage of a process since its start.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    /// User and system time.
    pub(super) cpu: Duration,
    pub(super) by_group: [Duration; GROUPS.len()],
    /// Resident memory.
    pub(super) memory_bytes: u64,
    /// Bytes written to disk.
    pub(super) written_bytes: u64,
}

impl Usage {
    /// Reads the usage of the process `id`.
    pub(super) fn of(id: u32) -> Result<Self, Failure> {
        let pid = Pid::from_u32(id);
        let mut system = System::new().map_err(Failure::failed)?;
        let kind =
            ProcessRefreshKind::nothing().with_cpu().with_memory().with_disk_usage().with_tasks();
        // A request for a single process would list its threads without their times.
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, kind);
        let process = system.process(pid).ok_or_else(ended)?;
        let cpu = time(process);
        let mut by_group = [Duration::ZERO; GROUPS.len()];
        let tasks = process.tasks().into_iter().flatten().filter_map(|task| system.process(*task));
        for task in tasks {
            let name = task.name().to_string_lossy();
            let group = THREADS.iter().find(|(begins, _)| name.starts_with(begins));
            if let Some(of_group) = group.and_then(|(_, group)| by_group.get_mut(*group)) {
                *of_group += time(task);
            }
        }
        // Main thread and ended threads.
        let known = by_group.iter().sum();
        let [.., other] = &mut by_group;
        *other = cpu.saturating_sub(known);
        let written_bytes = process.disk_usage().total_written_bytes;
        Ok(Self { cpu, by_group, memory_bytes: process.memory(), written_bytes })
    }

    /// CPU time since `earlier`, in microseconds per item.
    pub(super) fn cpu_us(&self, earlier: &Self, count: usize) -> f64 {
        each_us(self.cpu.saturating_sub(earlier.cpu), count)
    }

    /// CPU time of a thread group since `earlier`, in microseconds per item.
    pub(super) fn group_us(&self, earlier: &Self, group: usize, count: usize) -> f64 {
        let of = |usage: &Self| usage.by_group.get(group).copied().unwrap_or_default();
        each_us(of(self).saturating_sub(of(earlier)), count)
    }
}

/// `time` in microseconds per item.
pub(super) fn each_us(time: Duration, count: usize) -> f64 {
    time.as_secs_f64() * 1e6 / count.max(1) as f64
}

/// Number of threads that can run in parallel.
pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Resident memory of the process `id`, in bytes. Faster than reading the whole usage.
pub(super) fn memory_bytes(id: u32) -> Result<u64, Failure> {
    let pid = Pid::from_u32(id);
    let mut system = System::new().map_err(Failure::failed)?;
    let kind = ProcessRefreshKind::nothing().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, kind);
    system.process(pid).map(Process::memory).ok_or_else(ended)
}

fn ended() -> Failure {
    Failure::failed("the process has ended").next("check its log")
}

fn time(process: &Process) -> Duration {
    Duration::from_millis(process.accumulated_cpu_time())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn the_time_of_a_thread_counts_for_its_group() {
        let (id, spent) = (std::process::id(), Duration::from_millis(60));
        let work = move || {
            let start = weft_benches::cpu::ThreadTime::now();
            while start.elapsed() < spent {}
            Usage::of(id).unwrap()
        };
        let thread = std::thread::Builder::new().name("weft-writer".into()).spawn(work);
        let usage = thread.unwrap().join().unwrap();
        assert!(usage.memory_bytes > 0 && memory_bytes(id).unwrap() > 0);
        // The system counts user and system time in steps of 10 ms.
        let [_, machine, writer, ..] = usage.by_group;
        assert!(machine.is_zero() && writer >= spent / 2, "{usage:?}");
    }

    #[test]
    fn every_group_except_the_last_has_threads() {
        let (last, groups) = GROUPS.split_last().unwrap();
        assert_eq!(*last, "other");
        let named = |group| THREADS.iter().any(|(_, of)| *of == group);
        assert!((0..groups.len()).all(named));
    }
}
