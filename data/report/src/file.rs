//! Report file: the document, its attachments in Base64, and a script that checks both.
//!
//! Invariant: the attached verifier decides only between the fixed sentences of the script. So it
//! cannot change the document, and a later release need not know its bytes.

use data_encoding::{BASE64, HEXLOWER};
use serde::{Serialize, Serializer};
use weft_core::{digest::Hasher, epoch::Trust, keys::Verify};

use crate::{
    Evidence, Journal, Owner, Report, ReportError, STYLE, Settings, Signatures, Stamps,
    element::element, log::Log, report::Annexes, settings::Method,
};

/// Maximum size of an attached proof, in bytes. A browser verifies a file of up to 64 MiB.
pub const PROOF_BYTES_MAX: usize = 45 << 20;

/// The start of the tag with the format.
const MARKER: &str = "<meta name=\"weft-report\" content=\"";

/// The page can load and send nothing.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; \
    script-src 'unsafe-inline' 'wasm-unsafe-eval'; base-uri 'none'; form-action 'none'";

/// Rules that follow [`STYLE`], whose bytes belong to format 1.
const STYLE_OF_FORMAT_2: &str = include_str!("format-2.css");

const SCRIPT: &str = include_str!("self-check.js");

/// Characters that an error quotes on each side of a change.
const QUOTED_CHARS: usize = 24;

/// The format of a file. This release writes only the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    V1 = 1,
    V2 = 2,
}

/// The inputs from which a file follows.
struct Attachments {
    format: Format,
    settings: Vec<u8>,
    /// The committee file that the author trusts. Only the self-check relies on it.
    committee: Vec<u8>,
    /// The WebAssembly module of the self-check.
    verifier: Vec<u8>,
    proof: Vec<u8>,
    /// These are empty if the author has none, and in format 1.
    owner: Vec<u8>,
    journal: Vec<u8>,
    stamps: Vec<u8>,
    /// A file has this attachment only if it is not empty.
    sensors: Vec<u8>,
}

/// A verified proof that awaits its settings.
pub struct Draft {
    pub log: Log,
    pub evidence: Evidence,
    /// The state proof of the device with the Grant of its name.
    pub owner: Vec<u8>,
    /// The range proof of the device's incidents and notes.
    pub journal: Vec<u8>,
    pub stamps: Vec<u8>,
    /// The state proofs of the devices whose keys have signed readings.
    pub sensors: Vec<u8>,
    trust: Trust,
    proof: Vec<u8>,
}

impl Serialize for Format {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*self as u8)
    }
}

impl Draft {
    pub fn new(proof: Vec<u8>, trust: &Trust, verify: &dyn Verify) -> Result<Self, ReportError> {
        let (evidence, log) = Evidence::verify(&proof, trust, verify)?;
        let [owner, journal, stamps, sensors] = <_>::default();
        Ok(Self { log, evidence, owner, journal, stamps, sensors, trust: trust.clone(), proof })
    }

    /// Returns the report and its file. `verifier` is the module of the self-check.
    pub fn write(
        self,
        settings: Settings,
        verifier: &[u8],
        verify: &dyn Verify,
    ) -> Result<(Report, String), ReportError> {
        let attachments = Attachments {
            format: Format::V2,
            settings: serde_json::to_vec(&settings).expect("texts and numbers are JSON"),
            committee: self.trust.to_string().into(),
            verifier: verifier.into(),
            proof: self.proof,
            owner: self.owner,
            journal: self.journal,
            stamps: self.stamps,
            sensors: self.sensors,
        };
        let report = Report::new(self.evidence, self.log, settings)?;
        let report = attachments.complete(report, &self.trust, verify)?;
        let html = attachments.file(&report);
        Ok((report, html))
    }
}

/// Returns `report` with only its own series, and a page that has no attachment. That is no report
/// file, because a proof opens whole chunks and so cannot leave a sensor out.
pub fn without_proof(report: Report) -> (Report, String) {
    let report = report.without_proof();
    let title = format!("Measurement report without proof: {}", report.stream_name());
    let html = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         {}\n<style>\n{STYLE}{STYLE_OF_FORMAT_2}</style>\n</head>\n<body>\n\
         <main>{}</main>\n</body>\n</html>\n",
        element("title").text(&title),
        report.document()
    );
    (report, html)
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
/// The result has the latest findings, also for a file of an earlier release.
///
/// Mail and version control can change line ends and add a byte order mark, which no browser shows.
pub fn verify(file: &[u8], trust: &Trust, verify: &dyn Verify) -> Result<Report, ReportError> {
    let text = String::from_utf8_lossy(file).replace("\r\n", "\n").replace('\r', "\n");
    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    let (_, rest) = text.split_once(MARKER).ok_or(ReportError::NoReport)?;
    let format = match rest.get(..3) {
        Some("1\">") => Format::V1,
        Some("2\">") => Format::V2,
        _ => return Err(ReportError::Format),
    };
    let attachments = Attachments::read(text, format)?;
    let stated = attachments.trust()?.genesis;
    if stated != trust.genesis {
        return Err(ReportError::OtherNetwork { stated, trusted: trust.genesis });
    }
    let report = attachments.report(trust, verify)?;
    compare(text.trim_ascii_end(), attachments.file(&report).trim_ascii_end())?;
    match format {
        Format::V1 => {
            let signatures = Signatures::read(&[], &report, trust, verify)?;
            review_format_1(report, signatures)
        }
        Format::V2 => report.updated(),
    }
}

/// Applies the later rules, because a forger can still write format 1.
pub(crate) fn review_format_1(
    mut shown: Report,
    signatures: Signatures,
) -> Result<Report, ReportError> {
    let exceeded = shown.exceeds_limits();
    let settings = shown.settings.clone();
    shown.signatures = signatures;
    let report = shown.reassessed(settings, Method::Updated)?;
    if report.exceeds_limits() == exceeded && !report.is_questionable() {
        return Ok(report);
    }
    let warnings = report.findings().iter().filter(|finding| finding.is_warning);
    let warnings = Vec::from_iter(warnings.map(|finding| finding.text.as_str())).join(" ");
    Err(ReportError::Overturned(format!("{}. {warnings}", report.verdict)))
}

/// The page that the attachments in `html` give under their own committee. This reveals damage,
/// but no forgery.
pub fn self_check(html: &str, verify: &dyn Verify) -> Result<String, ReportError> {
    let attachments = Attachments::read(html, Format::of_attachments(html))?;
    Ok(page(&attachments.report(&attachments.trust()?, verify)?, attachments.format))
}

impl Format {
    /// The script of the self-check passes only the attachments.
    fn of_attachments(html: &str) -> Self {
        if html.contains(&opening_tag("owner")) { Self::V2 } else { Self::V1 }
    }
}

impl Attachments {
    fn read(html: &str, format: Format) -> Result<Self, ReportError> {
        let mut rest = html;
        let mut next = |name| {
            let damaged = || ReportError::Attachment(name);
            let (_, content) = rest.split_once(opening_tag(name).as_str()).ok_or_else(damaged)?;
            let (digits, after) = content.split_once('<').ok_or_else(damaged)?;
            rest = after;
            BASE64.decode(digits.as_bytes()).map_err(|_| damaged())
        };
        let settings = next("settings")?;
        let committee = next("committee")?;
        let verifier = next("verifier")?;
        let proof = next("proof")?;
        let [owner, journal, stamps] = match format {
            Format::V1 => <_>::default(),
            Format::V2 => [next("owner")?, next("journal")?, next("stamps")?],
        };
        let has_sensors = format == Format::V2 && html.contains(&opening_tag("sensors"));
        let sensors = if has_sensors { next("sensors")? } else { Vec::new() };
        Ok(Self { format, settings, committee, verifier, proof, owner, journal, stamps, sensors })
    }

    fn named(&self) -> Vec<(&str, &[u8])> {
        let mut all: Vec<(&str, &[u8])> = vec![
            ("settings", &self.settings),
            ("committee", &self.committee),
            ("verifier", &self.verifier),
            ("proof", &self.proof),
        ];
        if self.format == Format::V2 {
            all.push(("owner", &self.owner));
            all.push(("journal", &self.journal));
            all.push(("stamps", &self.stamps));
        }
        if !self.sensors.is_empty() {
            all.push(("sensors", &self.sensors));
        }
        all
    }

    fn trust(&self) -> Result<Trust, ReportError> {
        let text = str::from_utf8(&self.committee).ok();
        text.and_then(|text| text.parse().ok()).ok_or(ReportError::Attachment("committee"))
    }

    /// The report that the page shows.
    fn report(&self, trust: &Trust, verify: &dyn Verify) -> Result<Report, ReportError> {
        let settings = Settings::read(&self.settings, self.format)?;
        let (evidence, log) = Evidence::verify(&self.proof, trust, verify)?;
        self.complete(Report::new(evidence, log, settings)?, trust, verify)
    }

    /// Verifies the attachments besides the proof, and adds their statements.
    fn complete(
        &self,
        mut report: Report,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<Report, ReportError> {
        report.id = Some(self.id());
        report.format = Some(self.format);
        if self.format == Format::V1 {
            return Ok(report);
        }
        let owner = Owner::read(&self.owner, &report, trust, verify)?;
        let annexes = Annexes {
            journal: Journal::read(&self.journal, &report, owner.as_ref(), trust, verify)?,
            owner,
            stamps: Stamps::read(&self.stamps)?,
            signatures: Signatures::read(&self.sensors, &report, trust, verify)?,
        };
        Ok(report.reviewed(annexes))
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
        let mut html = page(report, self.format);
        for (name, bytes) in self.named() {
            html += &opening_tag(name);
            BASE64.encode_append(bytes, &mut html);
            html += "</script>\n";
        }
        html + "<script type=\"module\">\n" + SCRIPT + "</script>\n</body>\n</html>\n"
    }
}

/// The visible part of a file. It comes first, so that a browser shows it while the rest loads.
fn page(report: &Report, format: Format) -> String {
    let Settings { period, clock, .. } = &report.settings;
    let stream = match format {
        Format::V1 => report.evidence.stream.clone(),
        Format::V2 => report.stream_name(),
    };
    let title = format!("Measurement report: {stream}, {}", clock.period(*period));
    let added_style = match format {
        Format::V1 => "",
        Format::V2 => STYLE_OF_FORMAT_2,
    };
    let format = format as u8;
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         {MARKER}{format}\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{POLICY}\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         {}\n<style id=\"style\">\n{STYLE}{added_style}</style>\n</head>\n<body>\n\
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
pub fn proof(file: &[u8]) -> Option<Vec<u8>> {
    let attachments = Attachments::read(&String::from_utf8_lossy(file), Format::V1);
    attachments.ok().map(|attachments| attachments.proof)
}
