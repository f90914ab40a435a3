//! Report file: the document, its attachments in Base64, and a script that checks both.
//!
//! Invariant: the attached verifier decides only between the fixed sentences of the script. So it
//! cannot change the document, and a later release need not know its bytes.

use data_encoding::{BASE64, HEXLOWER};
use weft_core::{digest::Hasher, epoch::Trust, keys::Verify};

use crate::{Evidence, Report, ReportError, STYLE, Settings, element::element, log::Log};

/// Maximum size of an attached proof, in bytes. A browser verifies a file of up to 64 MiB.
pub const PROOF_BYTES_MAX: usize = 45 << 20;

/// The start of the tag with the format, and the rest of that tag in this format.
const MARKER: &str = "<meta name=\"weft-report\" content=\"";
const FORMAT: &str = "1\">";

/// The page can load and send nothing.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; \
    script-src 'unsafe-inline' 'wasm-unsafe-eval'; base-uri 'none'; form-action 'none'";

const SCRIPT: &str = include_str!("self-check.js");

/// Characters that an error quotes on each side of a change.
const QUOTED_CHARS: usize = 24;

/// The inputs from which a file follows.
struct Attachments {
    settings: Vec<u8>,
    /// The committee file that the author trusts. Only the self-check relies on it.
    committee: Vec<u8>,
    /// The WebAssembly module of the self-check.
    verifier: Vec<u8>,
    proof: Vec<u8>,
}

/// A verified proof that awaits its settings.
pub struct Draft {
    pub log: Log,
    evidence: Evidence,
    committee: String,
    proof: Vec<u8>,
}

impl Draft {
    pub fn new(proof: Vec<u8>, trust: &Trust, verify: &dyn Verify) -> Result<Self, ReportError> {
        let (evidence, log) = Evidence::verify(&proof, trust, verify)?;
        Ok(Self { log, evidence, committee: trust.to_string(), proof })
    }

    /// Returns the report and its file.
    pub fn write(
        self,
        settings: Settings,
        verifier: &[u8],
    ) -> Result<(Report, String), ReportError> {
        let attachments = Attachments {
            settings: serde_json::to_vec(&settings).expect("texts and numbers are JSON"),
            committee: self.committee.into(),
            verifier: verifier.into(),
            proof: self.proof,
        };
        let mut report = Report::new(self.evidence, self.log, settings)?;
        report.id = Some(attachments.id());
        let html = attachments.file(&report);
        Ok((report, html))
    }
}

/// Whether `file` is HTML, as no other proof is. A changed or converted report counts too.
pub fn is_html(file: &[u8]) -> bool {
    let is_padding =
        |byte: &&u8| byte.is_ascii_whitespace() || b"\0\xef\xbb\xbf\xfe\xff".contains(byte);
    let start = file.iter().take(256).filter(|byte| !is_padding(byte));
    let start = Vec::from_iter(start.map(u8::to_ascii_lowercase));
    ["<!doctype", "<html", "<!--"].iter().any(|tag| start.starts_with(tag.as_bytes()))
}

/// Verifies the proof of a file under `trust`, and that all else in the file follows from it.
///
/// Mail and version control can change line ends and add a byte order mark, which no browser shows.
pub fn verify(file: &[u8], trust: &Trust, verify: &dyn Verify) -> Result<Report, ReportError> {
    let text = String::from_utf8_lossy(file).replace("\r\n", "\n").replace('\r', "\n");
    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    match text.split_once(MARKER) {
        None => return Err(ReportError::NoReport),
        Some((_, rest)) if !rest.starts_with(FORMAT) => return Err(ReportError::Format),
        Some(_) => {}
    }
    let attachments = Attachments::read(text)?;
    let stated = attachments.trust()?.genesis;
    if stated != trust.genesis {
        return Err(ReportError::OtherNetwork { stated, trusted: trust.genesis });
    }
    let report = attachments.report(trust, verify)?;
    compare(text.trim_ascii_end(), attachments.file(&report).trim_ascii_end())?;
    Ok(report)
}

/// The page that the attachments in `html` give under their own committee. This reveals damage,
/// but no forgery.
pub fn self_check(html: &str, verify: &dyn Verify) -> Result<String, ReportError> {
    let attachments = Attachments::read(html)?;
    Ok(page(&attachments.report(&attachments.trust()?, verify)?))
}

impl Attachments {
    fn read(html: &str) -> Result<Self, ReportError> {
        let mut rest = html;
        let mut next = |name| {
            let damaged = || ReportError::Attachment(name);
            let (_, content) = rest.split_once(opening_tag(name).as_str()).ok_or_else(damaged)?;
            let (digits, after) = content.split_once('<').ok_or_else(damaged)?;
            rest = after;
            BASE64.decode(digits.as_bytes()).map_err(|_| damaged())
        };
        Ok(Self {
            settings: next("settings")?,
            committee: next("committee")?,
            verifier: next("verifier")?,
            proof: next("proof")?,
        })
    }

    fn named(&self) -> [(&str, &[u8]); 4] {
        [
            ("settings", &self.settings),
            ("committee", &self.committee),
            ("verifier", &self.verifier),
            ("proof", &self.proof),
        ]
    }

    fn trust(&self) -> Result<Trust, ReportError> {
        let text = str::from_utf8(&self.committee).ok();
        text.and_then(|text| text.parse().ok()).ok_or(ReportError::Attachment("committee"))
    }

    fn report(&self, trust: &Trust, verify: &dyn Verify) -> Result<Report, ReportError> {
        let settings = serde_json::from_slice(&self.settings);
        let settings = settings.map_err(|_| ReportError::Attachment("settings"))?;
        let (evidence, log) = Evidence::verify(&self.proof, trust, verify)?;
        let mut report = Report::new(evidence, log, settings)?;
        report.id = Some(self.id());
        Ok(report)
    }

    fn id(&self) -> String {
        let mut hasher = Hasher::personal(b"weft.rpt");
        for (_, bytes) in self.named() {
            hasher.update(&(bytes.len() as u64).to_le_bytes());
            hasher.update(bytes);
        }
        HEXLOWER.encode(&hasher.finish())
    }

    fn file(&self, report: &Report) -> String {
        let mut html = page(report);
        for (name, bytes) in self.named() {
            html += &opening_tag(name);
            BASE64.encode_append(bytes, &mut html);
            html += "</script>\n";
        }
        html + "<script type=\"module\">\n" + SCRIPT + "</script>\n</body>\n</html>\n"
    }
}

/// The visible part of a file. It comes first, so that a browser shows it while the rest loads.
fn page(report: &Report) -> String {
    let Settings { period, clock, .. } = &report.settings;
    let title =
        format!("Measurement report: {}, {}", report.evidence.stream, clock.period(*period));
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n{MARKER}{FORMAT}\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{POLICY}\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         {}\n<style id=\"style\">\n{STYLE}</style>\n</head>\n<body>\n\
         <p id=\"self-check\" role=\"status\">The self-check of this file has not run.</p>\n\
         <main>{}</main>\n",
        element("title").text(&title),
        report.document()
    )
}

fn opening_tag(name: &str) -> String {
    format!("<script type=\"text/plain\" id=\"{name}\">")
}

/// Fails with the first difference. `expected` is ASCII.
fn compare(found: &str, expected: &str) -> Result<(), ReportError> {
    if found == expected {
        return Ok(());
    }
    let same = found.bytes().zip(expected.bytes()).take_while(|(a, b)| a == b).count();
    let before = expected.get(..same).unwrap_or_default();
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    let start = line_start.max(same.saturating_sub(QUOTED_CHARS));
    let quote = |text: &str| {
        let rest = text.get(start..).unwrap_or_default().chars().take(2 * QUOTED_CHARS);
        weft_formats::foreign::line(&String::from_iter(rest)).into_owned()
    };
    let line = before.split('\n').count();
    Err(ReportError::Changed { line, found: quote(found), expected: quote(expected) })
}

/// The range proof in a file, which is not verified.
#[doc(hidden)]
pub fn proof(file: &[u8]) -> Option<Vec<u8>> {
    Attachments::read(&String::from_utf8_lossy(file)).ok().map(|attachments| attachments.proof)
}
