//! Exports: defines each function of the headers, with its own prototype, by a translated function.

use crate::Result;
use crate::object::Object;

/// Returns the definitions. The C compiler then compares them with the headers.
pub(crate) fn define_exports(object: &Object<'_>, headers: &str) -> Result<String> {
    let mut source = String::new();
    for function in &object.functions {
        for name in &function.exports {
            let Prototype { result, parameters } =
                Prototype::find(headers, name).ok_or(format!("no header declares {name}"))?;
            let typed = function.signature.parameters.iter().zip(parameter_names(parameters));
            let arguments = Vec::from_iter(typed.map(|(ty, name)| format!("({ty}){name}")));
            let call = format!("({result}){}({})", function.name, arguments.join(", "));
            source += &format!("OUTLINED {result} {name}({parameters}) {{\n");
            source += &format!("    {result} result = {call};\n");
            // The C compiler can spill parts of the seed. The signer erases such copies by itself.
            if *name == "weft_seed_new" {
                source += "    erase_frames(0, 0, 0, 0);\n";
            }
            source += "    return result;\n}\n";
        }
    }
    Ok(source)
}

struct Prototype<'a> {
    result: &'a str,
    parameters: &'a str,
}

impl<'a> Prototype<'a> {
    /// A prototype begins in the first column, unlike a call in a comment or a macro.
    fn find(headers: &'a str, name: &str) -> Option<Self> {
        headers.match_indices(name).find_map(|(start, _)| {
            let (before, rest) = headers.split_at(start);
            let result = before.rsplit('\n').next()?.trim_end();
            let (parameters, _) = rest.strip_prefix(name)?.strip_prefix('(')?.split_once(");")?;
            result.starts_with(char::is_alphabetic).then_some(Self { result, parameters })
        })
    }
}

fn parameter_names(parameters: &str) -> impl Iterator<Item = &str> {
    parameters.split(',').filter_map(|it| it.split('[').next()?.rsplit([' ', '*']).next())
}
