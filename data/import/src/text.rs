//! Text decoding: converts files and pipes of any encoding to UTF-8 with `\n` line ends.
//!
//! Invariant: bytes that are invalid in the encoding are an error, never a replacement character.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufRead as _, BufReader, ErrorKind, Read, Seek as _, SeekFrom, Take},
    mem,
    ops::RangeInclusive,
    path::Path,
};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{
    Decoder, DecoderResult, Encoding, ISO_8859_2, UTF_8, WINDOWS_1250, WINDOWS_1252,
};
use weft_input::InputError;

use super::line_limit::{LimitedLines, LineLength};

/// Size of a read.
const CHUNK_BYTES: usize = 64 * 1024;

/// Bytes at the start of a text that show its byte-order mark, or that it is binary.
const HEAD_BYTES: u64 = 4096;

/// `°±²³´µ¶·` in Windows-1252. The detector scores words, so it takes `µg/m³` for Slovak.
const UNIT_SIGNS: RangeInclusive<u8> = 0xb0..=0xb7;

/// The signs among them that are Polish letters: `³` is `ł` in Windows-1250 and ISO-8859-2, and
/// `±` and `¶` are `ą` and `ś` in ISO-8859-2.
const CUBED: u8 = 0xb3;
const PLUS_MINUS: u8 = 0xb1;
const PILCROW: u8 = 0xb6;

/// The words that `³` can end, in any case. The empty one is a number's, and `Nm` and `Sm` are
/// those of gas volumes.
const LENGTH_UNITS: [&str; 12] =
    ["", "m", "mm", "cm", "dm", "hm", "km", "nm", "sm", "in", "ft", "yd"];

const WESTERN_NOTE: &str =
    "the text is not UTF-8; reading it as Windows-1252 (change it with --encoding)";

/// First bytes of common binary files, with their name and the next step.
const BINARY: [(&[u8], &str, &str); 3] = [
    (b"PK\x03\x04", "a workbook or a ZIP archive", "save the sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "an old Excel workbook", "save the sheet as CSV"),
    (b"\x1f\x8b", "compressed", "decompress it with `gunzip`"),
];

/// A regular text file, which can be read more than once.
#[derive(Debug)]
pub struct TextFile {
    file: File,
    /// The range that existed when the file was opened: a logger may append to the file.
    start: u64,
    length: u64,
    encoding: &'static Encoding,
}

impl TextFile {
    /// Detects the encoding of `file`, which is read from its current position. Also returns a note
    /// for the user if the encoding is a guess.
    pub fn open(
        mut file: File,
        declared: Option<&'static Encoding>,
    ) -> Result<(Self, Option<String>), InputError> {
        let start = file.stream_position().map_err(unreadable)?;
        let length = file.metadata().map_err(unreadable)?.len().saturating_sub(start);
        let mut opened = Self { file, start, length, encoding: declared.unwrap_or(UTF_8) };
        if declared.is_some() {
            return Ok((opened, None));
        }
        let (encoding, note) = detect(|| opened.bytes(), true)?;
        opened.encoding = encoding;
        Ok((opened, note))
    }

    /// The text, from its beginning.
    pub fn text(&self) -> Result<Text<LimitedLines<Take<File>>>, InputError> {
        let bytes = self.bytes().map_err(|error| InputError::failed(format!("{error}")))?;
        Ok(Text::new(bytes, self.encoding))
    }

    /// As [`Self::text`], but UTF-8 keeps each `\r`, which can be a part of a value.
    pub(crate) fn exact_text(&self) -> Result<Box<dyn Read>, InputError> {
        let mut bytes =
            BufReader::with_capacity(CHUNK_BYTES, self.bytes().map_err(InputError::failed)?);
        let head = bytes.fill_buf().map_err(InputError::failed)?;
        if self.encoding != UTF_8 || !head.contains(&b'\n') {
            return Ok(Box::new(self.text()?));
        }
        let mark = Encoding::for_bom(head).map_or(0, |(_, length)| length);
        bytes.consume(mark);
        Ok(Box::new(bytes))
    }

    fn bytes(&self) -> io::Result<LimitedLines<Take<File>>> {
        let mut file = self.file.try_clone()?;
        file.seek(SeekFrom::Start(self.start))?;
        Ok(LimitedLines(file.take(self.length), LineLength::default()))
    }
}

/// Finds the encoding of a file or a pipe: by its byte-order mark, as valid UTF-8, or by a guess.
/// `open` reads the bytes from their start, and `is_whole` is false if more can follow them.
///
/// Returns a note for the user with a guess. Only Windows-1252 is accepted as one, because a wrong
/// guess changes names and values for good.
pub fn detect<R: Read>(
    open: impl Fn() -> io::Result<R>,
    is_whole: bool,
) -> Result<(&'static Encoding, Option<String>), InputError> {
    let mut head = Vec::new();
    open().and_then(|bytes| bytes.take(HEAD_BYTES).read_to_end(&mut head)).map_err(unreadable)?;
    if let Some((_, what, next)) = BINARY.iter().find(|(magic, ..)| head.starts_with(magic)) {
        return Err(InputError::usage(format!("the file is {what}, not text")).next(next));
    }
    if let Some((encoding, _)) = Encoding::for_bom(&head) {
        return Ok((encoding, None));
    }
    // UTF-16 without its mark would pass as UTF-8.
    if head.windows(4).any(|bytes| matches!(bytes, [1..=255, 0, 1..=255, 0])) {
        return Err(InputError::usage(
            "the text has zero bytes, as UTF-16 without a byte-order mark has",
        )
        .next("set the encoding with --encoding utf-16le or, if that fails, utf-16be"));
    }
    if open().and_then(|bytes| is_utf8(bytes, is_whole)).map_err(unreadable)? {
        return Ok((UTF_8, None));
    }
    let guessed = open().and_then(|bytes| guess(bytes, is_whole)).map_err(unreadable)?;
    if guessed == WINDOWS_1252 {
        return Ok((guessed, Some(WESTERN_NOTE.to_owned())));
    }
    let name = guessed.name();
    let cause = format!("the text is not UTF-8, and its encoding is uncertain (perhaps {name})");
    let next = format!("set the encoding, such as --encoding {name} or windows-1252");
    Err(InputError::usage(cause).next(next))
}

fn unreadable(error: io::Error) -> InputError {
    InputError::usage(format!("cannot read it: {error}"))
}

fn is_utf8(mut bytes: impl Read, is_whole: bool) -> io::Result<bool> {
    let mut kept = Vec::new();
    loop {
        let length = (&mut bytes).take(CHUNK_BYTES as u64).read_to_end(&mut kept)?;
        let valid = match str::from_utf8(&kept) {
            Ok(text) => text.len(),
            // A character that continues in the next chunk.
            Err(error) if error.error_len().is_none() && (length > 0 || !is_whole) => {
                error.valid_up_to()
            }
            Err(_) => return Ok(false),
        };
        if length == 0 {
            return Ok(true);
        }
        kept.drain(..valid);
    }
}

/// Guesses the encoding of a text that is not UTF-8. A guess that reads the same letters as
/// Windows-1252 counts as that encoding, unless a sign stands in the place of a letter.
///
/// The detector gets no top-level domain: with a Western one, Polish and Turkish pass as Western.
fn guess(mut bytes: impl Read, is_whole: bool) -> io::Result<&'static Encoding> {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    let mut letters = BTreeSet::<u8>::new();
    let mut word = Vec::new();
    let mut other = None;
    let mut is_over = false;
    while !is_over {
        let mut chunk = Vec::new();
        is_over = (&mut bytes).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? < CHUNK_BYTES;
        hide_cubic_metres(&mut chunk);
        detector.feed(&chunk, is_over && is_whole);
        letters.extend(chunk.iter().filter(|byte| !byte.is_ascii() && !UNIT_SIGNS.contains(*byte)));
        for byte in chunk {
            if byte.is_ascii_alphabetic() || matches!(byte, CUBED | PLUS_MINUS | PILCROW | 0xc0..) {
                word.push(byte);
            } else {
                other = other.or(encoding_of_misplaced_sign(&word));
                word.clear();
            }
        }
    }
    let other = other.or(encoding_of_misplaced_sign(&word));
    let guessed = detector.guess(None, Utf8Detection::Deny);
    let letters = Vec::from_iter(letters);
    let [own, western] =
        [guessed, WINDOWS_1252].map(|encoding| encoding.decode_without_bom_handling(&letters).0);
    Ok(if own == western { other.unwrap_or(WINDOWS_1252) } else { guessed })
}

/// The detector would score `m³` as Polish, and then take a French `è` for `č`. No character of
/// two bytes ends with one of the delimiters up to `?`.
fn hide_cubic_metres(bytes: &mut [u8]) {
    for at in 0..bytes.len() {
        if let Some([b'm', sign, next, ..]) = bytes.get_mut(at..)
            && *sign == CUBED
            && *next <= b'?'
        {
            *sign = b' ';
        }
    }
}

/// An encoding that has a letter where Windows-1252 has a sign that makes no sense in `word`.
fn encoding_of_misplaced_sign(word: &[u8]) -> Option<&'static Encoding> {
    let is_length =
        |unit: &[u8]| LENGTH_UNITS.iter().any(|known| unit.eq_ignore_ascii_case(known.as_bytes()));
    match word {
        [unit @ .., CUBED] if is_length(unit) => None,
        [_, inner @ .., _] if inner.contains(&PLUS_MINUS) => Some(ISO_8859_2),
        [_, _, ..] if word.contains(&PILCROW) => Some(ISO_8859_2),
        _ if word.contains(&CUBED) => Some(WINDOWS_1250),
        _ => None,
    }
}

/// Decodes an input to UTF-8.
pub struct Text<R> {
    input: R,
    decoder: Decoder,
    chunk: Vec<u8>,
    text: String,
    /// Number of bytes of `text` that are already read.
    given: usize,
    /// Whether the last character was `\r`. A `\n` after it belongs to the same line end.
    after_return: bool,
    /// Whether the last line has no line end yet.
    is_open: bool,
    is_over: bool,
    line: LineLength,
}

impl<R: Read> Text<R> {
    /// Decodes `input`. Skips a byte-order mark of `encoding`.
    pub fn new(input: R, encoding: &'static Encoding) -> Self {
        Self {
            input,
            decoder: encoding.new_decoder_with_bom_removal(),
            chunk: vec![0; CHUNK_BYTES],
            text: String::new(),
            given: 0,
            after_return: false,
            is_open: false,
            is_over: false,
            line: LineLength::default(),
        }
    }

    fn fill(&mut self) -> io::Result<()> {
        let length = loop {
            match self.input.read(&mut self.chunk) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        self.is_over = length == 0;
        self.text.clear();
        self.given = 0;
        let room = self.decoder.max_utf8_buffer_length_without_replacement(length);
        self.text.reserve(room.unwrap_or(4 * CHUNK_BYTES));
        let bytes = self.chunk.get(..length).unwrap_or_default();
        let (result, _) =
            self.decoder.decode_to_string_without_replacement(bytes, &mut self.text, self.is_over);
        if result != DecoderResult::InputEmpty {
            let name = self.decoder.encoding().name();
            let cause = format!(
                "the text is not valid {name}; select another encoding with --encoding NAME"
            );
            return Err(io::Error::new(ErrorKind::InvalidData, cause));
        }
        self.unify_line_ends();
        self.line.add(self.text.as_bytes())
    }

    fn unify_line_ends(&mut self) {
        if !self.text.is_empty() {
            if mem::take(&mut self.after_return) && self.text.starts_with('\n') {
                self.text.remove(0);
            }
            if self.text.contains('\r') {
                self.after_return = self.text.ends_with('\r');
                self.text = self.text.replace("\r\n", "\n").replace('\r', "\n");
            }
            self.is_open = !self.text.is_empty() && !self.text.ends_with('\n');
        }
        if self.is_over && mem::take(&mut self.is_open) {
            self.text.push('\n');
        }
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.given == self.text.len() {
            if self.is_over {
                return Ok(0);
            }
            self.fill()?;
        }
        let mut rest = self.text.as_bytes().get(self.given..).unwrap_or_default();
        let length = rest.read(out)?;
        self.given += length;
        Ok(length)
    }
}

/// The lines of a text file in any encoding.
pub fn lines(file: &Path) -> Result<impl Iterator<Item = Result<String, InputError>>, InputError> {
    let name = file.display();
    let unreadable = |error| InputError::usage(format!("cannot read {}: {error}", file.display()));
    let open = |encoding| TextFile::open(File::open(file).map_err(unreadable)?, encoding);
    // Only ASCII fields are read, so an uncertain encoding of the other fields does not matter.
    let (text, _) = open(None).or_else(|_| open(Some(WINDOWS_1252)))?;
    let text = text.text().map_err(|failure| failure.during(name))?;
    Ok(BufReader::new(text).lines().map(move |line| line.map_err(unreadable)))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use encoding_rs::{SHIFT_JIS, WINDOWS_1251, WINDOWS_1254};

    use super::*;

    fn opened(bytes: &[u8]) -> Result<(String, Option<String>), InputError> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        file.seek(SeekFrom::Start(0)).unwrap();
        let (file, note) = TextFile::open(file, None)?;
        let mut text = String::new();
        file.text()?.read_to_string(&mut text).unwrap();
        Ok((text, note))
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_all_common_encodings_to_the_same_text() {
        let text = "Zeit;Außen °C;µg/m³\n7:00;21,5;3\n";
        let (latin, ..) = WINDOWS_1252.encode(text);
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
            utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
        ] {
            assert_eq!(opened(&bytes).unwrap(), (text.to_owned(), None));
        }
        let (read, note) = opened(&latin).unwrap();
        assert_eq!(read, text);
        assert!(note.unwrap().contains("Windows-1252"));
    }

    #[test]
    fn refuses_an_uncertain_encoding_and_names_it() {
        for (encoding, text) in [
            (WINDOWS_1251, "время;температура\n1;кухня\n"),
            (SHIFT_JIS, "時刻,温度\n1,台所\n"),
            (WINDOWS_1250, "čas;teplota °C;kuchyně;měření\n"),
            (WINDOWS_1250, "czas;miasto\n1;Wrocław\n"),
            (WINDOWS_1250, "t;Hala Główna\n"),
            (WINDOWS_1250, "t;łazienka\n"),
            (WINDOWS_1250, "t;stół\n"),
            (WINDOWS_1250, "t;100 zł"),
            (ISO_8859_2, "t;Dąbrowa\n"),
            (ISO_8859_2, "t;Jaśkowo\n"),
            (WINDOWS_1254, "zaman;sıcaklık;basınç;yağış\n"),
        ] {
            let failure = opened(&encoding.encode(text).0).unwrap_err();
            assert!(failure.next_step().unwrap().contains(encoding.name()), "{failure:?}");
        }
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let unmarked = opened(&utf16("Время;t\n1;2\n", order)).unwrap_err();
            assert!(unmarked.next_step().unwrap().contains("--encoding utf-16"));
        }
        let workbook = opened(b"PK\x03\x04\x14\0").unwrap_err();
        assert!(workbook.next_step().unwrap().contains("as CSV"));
    }

    #[test]
    fn units_alone_are_western_and_the_start_of_a_pipe_may_end_within_a_character() {
        let encoding = |bytes: &[u8], is_whole| detect(|| Ok(bytes), is_whole).unwrap().0;
        for text in ["t,°C\n", "t,µg/m³\n", "t;µS/cm;°F\n", "t;±0,5 °C\n", "t;m³\n", "t,café"]
        {
            assert_eq!(encoding(&WINDOWS_1252.encode(text).0, true), WINDOWS_1252, "{text}");
        }
        assert_eq!(encoding(b"t,\xb0C\n1,", false), WINDOWS_1252);
        assert_eq!(encoding(b"t,\xc2", false), UTF_8);
        assert_eq!(encoding(b"1,2\0\n\n\0\0\0", true), UTF_8, "a logger pads its file");
    }

    #[test]
    fn units_stay_western_beside_german_and_french_words() {
        for text in [
            "t;m³/h\n",
            "t;cm²\n",
            "t;Temp±0,5;10³;Nm³/h\n",
            "Zeit;Küche;m³\n",
            "Zeit;Größe cm²;Außenluft m³/h;Büro °C\n",
            "Zeit;Zähler m³;Wärme W/m²K\n",
            "heure;débit m³/h;température °C\n",
            "date;humidité;pièce;volume m³\n",
            "date;poussières µg/m³;température °C\n",
        ] {
            assert_eq!(opened(&WINDOWS_1252.encode(text).0).unwrap().0, text);
        }
    }

    #[test]
    fn a_word_is_judged_across_reads() {
        let padded = |end: &[u8]| [&b"1\n".repeat(CHUNK_BYTES / 2 - 1)[..], end].concat();
        assert!(opened(&padded(b"ze\xb3\n")).is_err());
        assert!(opened(&padded(b"cm\xb3\n")).unwrap().0.ends_with("cm³\n"));
    }

    #[test]
    fn unifies_line_ends_across_reads() {
        /// Returns one byte at a time.
        struct Slow<'a>(&'a [u8]);
        impl Read for Slow<'_> {
            fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
                let length = out.len().min(1);
                self.0.read(out.get_mut(..length).unwrap())
            }
        }
        for bytes in ["a\r\n\r\nb°\r\n", "a\r\rb°", "a\n\nb°\n", "a\r\n\nb°\r"] {
            let mut text = String::new();
            Text::new(Slow(bytes.as_bytes()), UTF_8).read_to_string(&mut text).unwrap();
            assert_eq!(text, "a\n\nb°\n", "{bytes:?}");
        }
        let mut text = String::new();
        assert!(Text::new(&b"a\xff"[..], UTF_8).read_to_string(&mut text).is_err());
    }
}
