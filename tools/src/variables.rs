//! Warning about environment variables that look like settings of Weft but have no effect.

use clap::{Command, CommandFactory as _};
use weft_sdk::{advertise, files::contexts};

use crate::{args::environment, cli::Cli, output::Output};

/// Variable with the secret of webhooks. It has no flag, because other users can see flags.
pub(crate) const WEBHOOK_SECRET: &str = "WEFT_WEBHOOK_SECRET";

/// Variable with the password of `weft forward`, which `weft-data` reads.
const TARGET_PASSWORD: &str = "WEFT_TARGET_PASSWORD";

/// Names each `WEFT_*` variable that no command reads. Values may be secret and are not printed.
pub(crate) fn warn_about_unknown(output: Output) {
    let command = Cli::command();
    for (name, _) in environment() {
        // The configuration validates names with `__`.
        let is_setting = name.starts_with("WEFT_") && !name.contains("__");
        let without_flag =
            [WEBHOOK_SECRET, TARGET_PASSWORD, contexts::VARIABLE, advertise::VARIABLE];
        if is_setting && !without_flag.contains(&name.as_str()) && !reads(&command, &name) {
            output.note(&format!(
                "warning: unknown environment variable {name} is ignored; settings have two \
                 underscores between section and key, as in WEFT_API__LISTEN"
            ));
        }
    }
}

fn reads(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|argument| argument.get_env().is_some_and(|known| known == name))
        || command.get_subcommands().any(|below| reads(below, name))
}
