//! Rules for the files of the explorer and the console: sizes, and no content from elsewhere.

use super::{Finding, Repo};

const EXPLORER: &str = "web/explorer/";
/// A site serves this folder as the explorer's folder `console`.
const CONSOLE: &str = "web/console/";
/// Made by a tool from sources that have their own checks.
const BUNDLE: &str = "client.js";

const LINES_MAX: usize = 400;
const LINE_CHARACTERS_MAX: usize = 100;
/// The content security policy refuses these, or they turn text into markup.
const BANNED: [&str; 6] = ["http://", "https://", "style=", "onclick=", "<script>", "innerHTML"];

/// Each file is small, and loads only files that the program serves.
pub(super) fn files(repo: &Repo) -> Vec<Finding> {
    let served = Vec::from_iter(repo.texts.keys().filter_map(|path| served_name(path)));
    let mut findings = Vec::new();
    for (path, text) in &repo.texts {
        let Some(name) = served_name(path).filter(|name| name != BUNDLE) else { continue };
        for (line, number) in text.lines().zip(1..) {
            let mut report =
                |text| findings.push(Finding { path: path.clone(), line: number, text });
            if number == LINES_MAX + 1 {
                report(format!("a page's file has at most {LINES_MAX} lines"));
            }
            if line.chars().count() > LINE_CHARACTERS_MAX {
                report(format!("a line has at most {LINE_CHARACTERS_MAX} characters"));
            }
            let line = line.replace("http://www.w3.org/2000/svg", "");
            for banned in BANNED.iter().filter(|banned| line.contains(**banned)) {
                report(format!("a page must not have `{banned}`"));
            }
            for missing in loaded_by(&name, &line).iter().filter(|it| !served.contains(it)) {
                report(format!("the program serves no file {missing}"));
            }
        }
    }
    findings
}

/// The part of a file's route after `/explorer/`.
fn served_name(path: &str) -> Option<String> {
    match path.strip_prefix(CONSOLE) {
        Some(name) => Some(format!("console/{name}")),
        None => path.strip_prefix(EXPLORER).map(str::to_owned),
    }
}

/// The served names of the files that a line of the file `name` imports or links.
fn loaded_by(name: &str, line: &str) -> Vec<String> {
    let after = |start| line.split(start).skip(1).flat_map(|rest| rest.split('"').take(1));
    let imports = after("from \".").map(|rest| resolve(name, &format!(".{rest}")));
    imports.chain(after("=\"explorer/").map(str::to_owned)).collect()
}

fn resolve(name: &str, relative: &str) -> String {
    let mut parts = Vec::from_iter(name.split('/'));
    parts.pop();
    for part in relative.split('/') {
        match part {
            "." => {}
            ".." if !parts.is_empty() => parts.truncate(parts.len() - 1),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn console_imports_from_the_explorer_and_from_nowhere_else() {
        let script =
            "import a from \"../shared/dom.js\";\nimport b from \"./dom.js\";\nx.innerHTML";
        let repo = Repo::of(&[("web/console/a.js", script), ("web/explorer/shared/dom.js", "")]);
        let expected = [
            "web/console/a.js:2: the program serves no file console/dom.js",
            "web/console/a.js:3: a page must not have `innerHTML`",
        ];
        assert_eq!(repo.shown(files), expected);
    }
}
