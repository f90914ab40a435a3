//! Input of a capture: tells an EPCIS document from a spreadsheet.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    path::Path,
};

use encoding_rs::Encoding;
use weft_import::text::{self, TextFile};
use weft_trace::Record;

use crate::{failure::Failure, output::Output};

/// Size limit of a file, whose events are held in memory.
const FILE_BYTES_MAX: u64 = 128 << 20;

/// Content of a file.
pub(super) enum Input {
    Document(Vec<Record>),
    Table(TextFile),
}

impl Input {
    /// Reads a file or a pipe. `-` is standard input.
    pub(super) fn read(
        path: &Path,
        declared: Option<&'static Encoding>,
        output: Output,
    ) -> Result<Self, Failure> {
        let bytes =
            read_bytes(path).map_err(|error| Failure::usage(format!("cannot read it: {error}")))?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(Failure::usage("the file is larger than 128 MiB").next("split the file"));
        }
        let (encoding, note) = match declared {
            Some(encoding) => (encoding, None),
            None => text::detect(|| Ok(bytes.as_slice()), true)?,
        };
        if let Some(note) = note {
            output.note(&format!("{}: {note}", path.display()));
        }
        let (text, used, is_malformed) = encoding.decode(&bytes);
        let first = text.chars().find(|one| !one.is_whitespace() && *one != '[');
        let is_json = first == Some('{')
            || path.extension().is_some_and(|end| end == "json" || end == "jsonld");
        match first {
            None => Err(Failure::usage("the file is empty").next("select another file")),
            Some('<') => Err(Failure::usage("the file is XML or HTML")
                .next("export the events as EPCIS 2.0 JSON or as CSV")),
            Some(_) if is_json && is_malformed => {
                Err(Failure::usage(format!("the text is not valid {}", used.name()))
                    .next("set the encoding, such as --encoding windows-1252"))
            }
            Some(_) if is_json => weft_trace::parse_document(text.as_bytes())
                .map(Self::Document)
                .map_err(Failure::usage),
            Some(_) => {
                let copy = copy(&bytes).map_err(Failure::failed)?;
                let (file, _) = TextFile::open(copy, Some(encoding))?;
                Ok(Self::Table(file))
            }
        }
    }
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let input: Box<dyn io::Read> =
        if path == "-" { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut bytes = Vec::new();
    input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// A file without a name: a table is read several times, which a pipe does not allow.
pub(super) fn copy(bytes: &[u8]) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}
