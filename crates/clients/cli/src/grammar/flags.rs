//! Flags, and their notation.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlagKind {
    /// Present or not; `--flag=false` too.
    Bool,
    Text,
    /// Text. Can be repeated.
    List,
    /// A whole number.
    Int,
    /// A whole number from 0.
    Uint,
    /// A fraction.
    Float,
    /// A Go duration.
    Duration,
    /// A size with a unit.
    Bytes,
    /// Decimal CPUs.
    Cpus,
    /// `name=value`. Can be repeated.
    Filter,
}

/// What a flag needs of the daemon, and whether it is still in use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FlagNotes {
    /// The first API version with it.
    pub since: Option<&'static str>,
    /// Whether only daemons on Windows know it.
    pub windows: bool,
    /// Whether only experimental daemons know it.
    pub experimental: bool,
    pub hidden: bool,
    /// The flag for which this is another name.
    pub same_as: Option<&'static str>,
    /// The flag that replaces it. A deprecation warning names it.
    pub replaced_by: Option<&'static str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flag {
    /// `n` of `-n`.
    pub short: Option<char>,
    /// Without dashes.
    pub name: &'static str,
    pub kind: FlagKind,
    /// The placeholder for the value in help.
    pub value_name: &'static str,
    pub default: Option<&'static str>,
    pub notes: FlagNotes,
}

impl Flag {
    /// Reads `[-s, ]--name[ kind][=default]` and notes: `@1.32` (the least API version),
    /// `@windows`, `@experimental`, `@hidden`, `@as:other`, `@now:other`. Nothing for an empty line.
    pub fn decode(line: &'static str) -> Option<Self> {
        let mut parts = line.trim().split(" @");
        let line = parts.next().unwrap_or_default();
        let mut notes = FlagNotes::default();
        for note in parts {
            match note {
                "windows" => notes.windows = true,
                "experimental" => notes.experimental = true,
                "hidden" => notes.hidden = true,
                _ => match note.split_once(':') {
                    Some(("as", other)) => notes.same_as = Some(other),
                    Some(("now", other)) => notes.replaced_by = Some(other),
                    _ => notes.since = Some(note),
                },
            }
        }
        notes.hidden |= notes.same_as.is_some() || notes.replaced_by.is_some();
        let (short, rest) = match line.strip_prefix("--") {
            Some(rest) => (None, rest),
            None => {
                let (short, rest) = line.strip_prefix('-')?.split_once(", --")?;
                (short.chars().next(), rest)
            }
        };
        let (rest, default) = match rest.split_once('=') {
            Some((rest, default)) => (rest, Some(default)),
            None => (rest, None),
        };
        let (name, value_name) = rest.split_once(' ').unwrap_or((rest, ""));
        Some(Self {
            short,
            name,
            kind: kind_of(value_name),
            value_name,
            default,
            notes,
        })
    }
}

fn kind_of(value_name: &str) -> FlagKind {
    match value_name {
        "" | "bool" => FlagKind::Bool,
        "int" | "int64" => FlagKind::Int,
        "uint" | "uint64" | "uint32" | "uint16" => FlagKind::Uint,
        "float" => FlagKind::Float,
        "duration" => FlagKind::Duration,
        "bytes" => FlagKind::Bytes,
        "decimal" => FlagKind::Cpus,
        "string" | "command" | "pem-file" | "node-addr" | "network-mode" => FlagKind::Text,
        "filter" => FlagKind::Filter,
        // list, mount, port, network, secret, config, ulimit, ipNetSlice, ...
        _ => FlagKind::List,
    }
}
