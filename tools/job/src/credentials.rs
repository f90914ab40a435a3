//! Credentials file: variables for a store or a target.

/// Variable of [`Remote::credentials`](crate::Remote::credentials) with the path of their file.
/// `weft-data` reads the file again, so that renewed credentials need no restart.
pub const CREDENTIALS_FILE: &str = "credentials file";

/// Parses the files of shells and systemd, and one profile of `~/.aws/credentials`.
pub fn parse_credentials(text: &str) -> Result<Vec<(String, String)>, String> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
    if lines.clone().filter(|(_, line)| line.starts_with('[')).count() > 1 {
        return Err("the file has several profiles; copy one into a file of its own".to_owned());
    }
    let settings = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', '[']));
    let parse = |(number, line): (u32, &str)| {
        let setting = line.trim_start_matches("export ").split_once('=');
        let (name, value) = setting.ok_or(format!("line {number} is not NAME=VALUE"))?;
        let value = value.trim();
        let unquoted = ['"', '\''].iter().find_map(|it| value.strip_prefix(*it)?.strip_suffix(*it));
        Ok((name.trim().to_uppercase(), unquoted.unwrap_or(value).to_owned()))
    };
    settings.map(parse).collect()
}
