//! The Go types of the API's answers, as far as templates depend on them: their fields, the zero values
//! of missing ones, and how values are printed.

mod host;
mod objects;
mod plugin;
mod swarm;

/// A type's name and its fields, or after `=` its underlying type. `+` marks embedded fields, and `=` in a
/// field gives its name in the API.
type Type = (&'static str, &'static str);

/// The types that templates get as a pointer.
const POINTERS: [&str; 4] = [
    "*events.Message",
    "*logger.Info",
    "*template.Context",
    "*template.PayloadContext",
];

/// A field of a structure.
#[derive(Debug, Clone, Copy)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) json: &'static str,
    pub(super) of: &'static str,
    /// Whether the field is embedded, so that the outer type also has its fields.
    pub(super) is_embedded: bool,
}

/// The structure of a type.
#[derive(Debug, Clone)]
pub(super) enum Form {
    Struct(Vec<Field>),
    Pointer(&'static str),
    List(&'static str),
    Map(&'static str),
    Text,
    Number,
    Bool,
    Bytes,
    Any,
}

pub(super) const ANY: &str = "interface {}";

fn all_types() -> impl Iterator<Item = &'static Type> {
    [swarm::TYPES, host::TYPES, objects::TYPES, plugin::TYPES]
        .into_iter()
        .flatten()
}

/// The structure of a named type.
pub(super) fn form(of: &'static str) -> Form {
    if of == "[]byte" {
        return Form::Bytes;
    }
    if let Some(inner) = of.strip_prefix('*') {
        return Form::Pointer(inner);
    }
    if let Some(item) = of.strip_prefix("[]").or_else(|| of.strip_prefix("[2]")) {
        return Form::List(item);
    }
    if let Some((_, item)) = key_and_item(of) {
        return Form::Map(item);
    }
    match of {
        "string" | "time.Time" => Form::Text,
        "bool" => Form::Bool,
        "int" | "int64" | "uint" | "uint64" | "uint32" | "uint16" | "uint8" | "float32"
        | "float64" | "time.Duration" | "time.Month" | "time.Weekday" | "os.FileMode" => {
            Form::Number
        }
        "struct {}" => Form::Struct(Vec::new()),
        _ => match definition(of) {
            Some("string") => Form::Text,
            Some(fields) => match fields.strip_prefix('=') {
                Some(made_of) => form(made_of),
                None => Form::Struct(fields_of(fields)),
            },
            None => Form::Any,
        },
    }
}

fn definition(of: &str) -> Option<&'static str> {
    let mut all = all_types();
    all.find(|(name, _)| *name == of).map(|(_, fields)| *fields)
}

/// The types of a map's keys and values.
fn key_and_item(of: &'static str) -> Option<(&'static str, &'static str)> {
    of.strip_prefix("map[")?.split_once(']')
}

/// The type of a map's keys.
pub(super) fn key_of(of: &'static str) -> &'static str {
    let made_of = definition(of).and_then(|fields| fields.strip_prefix('='));
    key_and_item(made_of.unwrap_or(of)).map_or("string", |(key, _)| key)
}

/// The type with this name, if its fields are known.
pub(super) fn known(name: &str) -> Option<&'static str> {
    if let Some(pointer) = POINTERS.iter().find(|pointer| **pointer == name) {
        return Some(pointer);
    }
    let mut all = all_types();
    all.find(|(known, _)| *known == name)
        .map(|(known, _)| *known)
}

fn fields_of(text: &'static str) -> Vec<Field> {
    let parts = text.split(',').filter(|part| !part.is_empty());
    let field = |part: &'static str| {
        let (name, of) = part.split_once(' ').unwrap_or((part, ANY));
        let is_embedded = name.starts_with('+');
        let name = name.trim_start_matches('+');
        let (name, json) = name.split_once('=').unwrap_or((name, name));
        Field {
            name,
            json,
            of,
            is_embedded,
        }
    };
    parts.map(field).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_that_a_field_has_is_known() {
        let all = all_types();
        let is_structure = |fields: &&str| *fields != "string" && !fields.starts_with('=');
        for (name, fields) in all.filter(|(_, fields)| is_structure(fields)) {
            for field in fields_of(fields) {
                let bare = key_and_item(field.of).map_or(field.of, |(_, item)| item);
                let bare = bare.trim_start_matches(['*', '[', ']', '2']);
                let is_plain = bare == ANY || bare == "byte" || !matches!(form(bare), Form::Any);
                assert!(is_plain, "{name}.{}: {}", field.name, field.of);
            }
        }
    }
}
