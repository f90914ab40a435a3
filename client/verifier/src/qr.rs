//! QR code of a device label, as JSON for web pages.

use qrcodegen::{QrCode, QrCodeEcc};

/// Returns the rows of the code as texts of `0` and `1` (dark), or `null` for too many bytes.
pub(crate) fn encode([bytes]: [&[u8]; 1]) -> String {
    let rows = QrCode::encode_binary(bytes, QrCodeEcc::Medium).ok().map(|code| {
        let module = |x, y| if code.get_module(x, y) { '1' } else { '0' };
        let row = |y| String::from_iter((0..code.size()).map(|x| module(x, y)));
        Vec::from_iter((0..code.size()).map(row))
    });
    serde_json::to_string(&rows).expect("texts are JSON")
}
