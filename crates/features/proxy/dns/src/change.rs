//! The change of one TXT value, which every provider applies in its own way.

/// No provider but deSEC has a higher minimum.
pub(crate) const TTL_SECONDS: u32 = 60;
pub(crate) const NO_ZONE: &str = "the credentials give access to no zone that contains this name";

/// Held between reading an RRset and writing it back, or one of two concurrent changes would be lost. It is global
/// because each order may have its own `Provider`.
pub(crate) static RRSET_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Action {
    Add,
    Remove,
}

#[derive(Clone, Copy)]
pub(crate) struct Change<'a> {
    pub action: Action,
    /// In lower case and without the final dot, like all names in this crate.
    pub name: &'a str,
    pub value: &'a str,
}

impl<'a> Change<'a> {
    /// Providers put names into URLs and values into XML without escaping them, and a CNAME can contain any byte.
    pub fn validate(self) -> Result<(), String> {
        let is_plain = |text: &str| {
            !text.is_empty()
                && text
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
        };
        match self.name.split('.').all(is_plain) && is_plain(self.value) {
            true => Ok(()),
            false => Err("the name or the value has an unsupported character".to_owned()),
        }
    }

    pub fn quoted(self) -> String {
        format!("\"{}\"", self.value)
    }

    /// `None` at the apex of the zone, where a CNAME can lead.
    pub fn relative_name(self, zone: &str) -> Option<&'a str> {
        self.name.strip_suffix(zone)?.strip_suffix('.')
    }

    /// The quoted values of an RRset after the change, or `None` if there is nothing to do.
    pub fn applied_to(self, values: &[String]) -> Option<Vec<String>> {
        let ours = self.quoted();
        let others = values.iter().filter(|it| **it != ours).cloned();
        match (self.action, values.contains(&ours)) {
            (Action::Add, false) => Some(others.chain([self.quoted()]).collect()),
            (Action::Remove, true) => Some(others.collect()),
            (Action::Add, true) | (Action::Remove, false) => None,
        }
    }
}

/// The zones that could contain a name, longest first and without the top-level domain.
pub(crate) fn candidate_zones(mut name: &str) -> Vec<&str> {
    let mut zones = Vec::new();
    while let Some((_, parent)) = name.split_once('.') {
        zones.push(name);
        name = parent;
    }
    zones
}
