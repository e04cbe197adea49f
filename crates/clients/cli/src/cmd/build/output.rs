//! `--output`, `--push`, `--load` and `--tag`: where results go.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::PathBuf;

use skep_buildkit::control::Exporter;
use skep_buildkit::results::Target;
use skep_objects::reference::Reference;

use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::fields;

/// What the daemon makes of the build, and where this client writes it: a target for each exporter.
#[derive(Debug, Default)]
pub(super) struct Outputs {
    pub exporters: Vec<Exporter>,
    pub targets: Vec<Option<Target>>,
}

impl Outputs {
    /// Without any of the flags, the result is an image of the daemon.
    pub fn from_flags(matches: &Matches) -> Result<Self, CliError> {
        let mut outputs = Self::default();
        for text in matches.list("output") {
            outputs.add(text)?;
        }
        if matches.flag("push") {
            outputs.add("type=image,push=true")?;
        }
        if matches.flag("load") || outputs.exporters.is_empty() {
            outputs.add("type=image")?;
        }
        let tags = matches.list("tag").iter().map(|tag| {
            let reference = Reference::parse(tag);
            let reference = reference
                .map_err(|error| CliError::new(format!("invalid tag {tag:?}: {error}")))?;
            let reference = reference.or_latest();
            let tag = reference.tag().unwrap_or("latest");
            Ok(format!("{}:{tag}", reference.canonical_name()))
        });
        let tags = tags.collect::<Result<Vec<_>, CliError>>()?.join(",");
        for exporter in &mut outputs.exporters {
            let is_image = matches!(
                exporter.r#type.as_str(),
                "moby" | "image" | "oci" | "docker"
            );
            if is_image && !tags.is_empty() {
                exporter.attrs.insert("name".to_owned(), tags.clone());
            }
            let has_name = exporter.attrs.contains_key("name");
            if exporter
                .attrs
                .get("push")
                .is_some_and(|push| push == "true")
                && !has_name
            {
                return Err(CliError::new("tag is needed when pushing to registry"));
            }
            for annotation in matches.list("annotation").iter().filter(|_| is_image) {
                let (name, value) = annotation.split_once('=').unwrap_or((annotation, ""));
                let name = match name.split_once(':') {
                    Some((level, name)) => format!("annotation-{level}.{name}"),
                    None => format!("annotation.{name}"),
                };
                exporter.attrs.insert(name, value.to_owned());
            }
        }
        Ok(outputs)
    }

    /// `type=local,dest=DIR`, or a folder alone, or `-` for an archive.
    fn add(&mut self, text: &str) -> Result<(), CliError> {
        let parts = fields(text)?;
        let mut attrs = BTreeMap::new();
        match parts.as_slice() {
            [dest] if !dest.contains('=') => {
                let kind = if dest == "-" { "tar" } else { "local" };
                attrs.insert("type".to_owned(), kind.to_owned());
                attrs.insert("dest".to_owned(), dest.clone());
            }
            parts => {
                for part in parts {
                    let pair = part.split_once('=');
                    let (name, value) =
                        pair.ok_or_else(|| CliError::new(format!("invalid value {part}")))?;
                    attrs.insert(name.trim().to_lowercase(), value.to_owned());
                }
            }
        }
        let kind = attrs.remove("type");
        let kind = kind.ok_or_else(|| CliError::new("type is required for output"))?;
        let dest = attrs.remove("dest");
        let (kind, target) = match (kind.as_str(), dest) {
            ("local", Some(dest)) => ("local", Some(Target::Folder(PathBuf::from(dest)))),
            ("local", None) => return Err(CliError::new("dest is required for local output")),
            ("tar" | "oci", dest) => (kind.as_str(), Some(file_target(dest.as_deref())?)),
            ("docker", Some(dest)) => ("docker", Some(file_target(Some(&dest))?)),
            ("registry", _) => {
                attrs.insert("push".to_owned(), "true".to_owned());
                ("image", None)
            }
            // Daemons that keep images themselves know it by this name.
            ("image" | "docker", _) if !attrs.contains_key("push") => ("moby", None),
            (kind, _) => (kind, None),
        };
        let r#type = kind.to_owned();
        self.exporters.push(Exporter { r#type, attrs });
        self.targets.push(target);
        Ok(())
    }
}

fn file_target(dest: Option<&str>) -> Result<Target, CliError> {
    match dest {
        None | Some("-") if std::io::stdout().is_terminal() => Err(CliError::new(
            "dest file is required for this output. refusing to write to console",
        )),
        None | Some("-") => Ok(Target::Stdout),
        Some(path) if std::path::Path::new(path).is_dir() => Err(CliError::new(format!(
            "destination directory {path} is not a file"
        ))),
        Some(path) => Ok(Target::File(PathBuf::from(path))),
    }
}
