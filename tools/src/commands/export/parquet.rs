//! Parquet with one row per value. `weft-data` encodes the file.

use std::{
    io::{self, BufWriter, Write},
    process::ChildStdin,
    thread::{self, JoinHandle},
};

use weft_job::{ExportedReading, Task};

use crate::{data::DataProcess, failure::Failure, output::Output, print::table::Encoder};

pub(super) struct Parquet {
    process: DataProcess,
    /// `None` after the last reading.
    input: Option<BufWriter<ChildStdin>>,
    /// Copies the output of the process to the destination.
    copy: Option<JoinHandle<io::Result<()>>>,
}

impl Parquet {
    pub(super) fn start(mut writer: Box<dyn Write + Send>) -> Result<Self, Failure> {
        let mut process = DataProcess::start(Task::Parquet)?;
        let input = process.0.stdin.take().map(BufWriter::new);
        let file = process.0.stdout.take();
        let copy = file.map(|mut file| {
            thread::spawn(move || io::copy(&mut file, &mut writer).and_then(|_| writer.flush()))
        });
        Ok(Self { process, input, copy })
    }

    /// Waits for the process. An error of the destination ends the process too, and comes first.
    fn end(&mut self) -> io::Result<()> {
        let flushed = self.input.take().map_or(Ok(()), |mut input| input.flush());
        let ended = self.process.finish().map(drop);
        self.copy.take().map_or(Ok(()), |copy| copy.join().expect("copying does not panic"))?;
        ended.map_err(|failure| io::Error::other(failure.cause()))?;
        flushed.map_err(io::Error::other)
    }
}

impl Encoder for Parquet {
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64> {
        let mut line = serde_json::to_vec(reading)?;
        line.push(b'\n');
        match self.input.iter_mut().try_for_each(|input| input.write_all(&line)) {
            Ok(()) => Ok(reading.decoded.values.len().max(1) as u64),
            Err(error) => self.end().and(Err(io::Error::other(error))),
        }
    }

    fn finish(mut self: Box<Self>, _: Output) -> io::Result<()> {
        self.end()
    }
}
