//! `COPY` and `ADD`.

use crate::arguments::ArgumentForm;
use crate::flags::Flags;
use crate::here_documents::HereDocument;

/// The sources, destination and flags, with variables unexpanded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Copy {
    /// Whether it is `ADD`, which also accepts URLs and unpacks archives.
    pub is_add: bool,
    /// A stage, an image or a named context; empty for the build context.
    pub from: String,
    /// Owner and group; empty keeps them.
    pub chown: String,
    /// The mode; empty keeps it.
    pub chmod: String,
    /// The layer does not depend on those below.
    pub is_link: bool,
    /// Preserves the sources' parent directories.
    pub has_parents: bool,
    /// The patterns of `--exclude`.
    pub excludes: Vec<String>,
    /// The digest that a download must have.
    pub checksum: String,
    /// Whether `.git` of a repository stays, if the flag is given.
    pub keeps_git_dir: Option<bool>,
    /// Whether archives are unpacked, if the flag is given.
    pub unpacks: Option<bool>,
    /// Paths, patterns and URLs, without here-documents.
    pub sources: Vec<String>,
    /// Inline files.
    pub documents: Vec<HereDocument>,
    pub target: String,
}

impl Copy {
    pub(crate) fn parse(
        name: &str,
        text: &str,
        documents: &[HereDocument],
        escape: char,
    ) -> Result<Self, String> {
        let is_add = name == "ADD";
        let (mut flags, arguments) = Flags::take(text, escape);
        let mut copy = Self {
            is_add,
            chown: flags.text("chown")?,
            chmod: flags.text("chmod")?,
            is_link: flags.switch("link")?.unwrap_or_default(),
            excludes: flags.texts("exclude")?,
            ..Self::default()
        };
        if is_add {
            copy.checksum = flags.text("checksum")?;
            copy.keeps_git_dir = flags.switch("keep-git-dir")?;
            copy.unpacks = flags.switch("unpack")?;
        } else {
            copy.from = flags.text("from")?;
            copy.has_parents = flags.switch("parents")?.unwrap_or_default();
        }
        flags.finish()?;
        let form = ArgumentForm::parse(arguments)?;
        let may_have_documents = matches!(form, ArgumentForm::Shell(_));
        let mut words = form.into_words();
        match words.len() {
            0 => return Err(format!("{name} requires at least one argument")),
            1 => {
                return Err(format!(
                    "{name} requires at least two arguments, but only one was provided. \
                     Destination could not be determined"
                ));
            }
            _ => copy.target = words.pop().unwrap_or_default(),
        }
        for word in words {
            let named = HereDocument::parse(&word).filter(|_| may_have_documents);
            let named = named.and_then(|named| documents.iter().find(|own| own.name == named.name));
            match named {
                Some(document) => copy.documents.push(document.clone()),
                None => copy.sources.push(word),
            }
        }
        if !copy.from.is_empty() && !copy.documents.is_empty() {
            return Err(format!(
                "{name} cannot take here-documents from another stage"
            ));
        }
        Ok(copy)
    }
}
