//! Options that declare the tags and the record names of payloads.

use weft_api::content::series::Declaration;
use weft_registry::InputSettings;

use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct DeclarationArgs {
    /// Member that tells the sensors of a stream apart, such as Message.ID. It becomes a tag for
    /// queries, alarms and agreements. Can be repeated; '' declares none [default for a device: a
    /// whole-number `id`, once it turns out to name probes]
    #[arg(long, value_name = "PATH")]
    tag_field: Option<Vec<String>>,
    /// Member that names each record of a list, such as measurand. Repeat it for a name of several
    /// members; '' declares none
    #[arg(long, value_name = "MEMBER")]
    name_field: Option<Vec<String>>,
}

impl DeclarationArgs {
    pub(crate) fn declaration(&self) -> Result<Declaration<'_>, Failure> {
        let declaration = Declaration {
            tags: self.tag_field.as_deref().map(paths).unwrap_or_default(),
            names: self.name_field.as_deref().map(paths).unwrap_or_default(),
        };
        declaration.check().map_err(Failure::usage)?;
        Ok(declaration)
    }

    /// Sets the lists that the user has given.
    pub(crate) fn apply(&self, settings: &mut InputSettings) {
        settings.tag_fields = self.tag_field.as_deref().map(paths).map(Vec::from);
        settings.name_fields = self.name_field.as_deref().map(paths).map(Vec::from);
    }
}

fn paths(given: &[String]) -> &[String] {
    if given == [""] { &[] } else { given }
}
