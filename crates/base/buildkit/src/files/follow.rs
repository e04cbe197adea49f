//! Resolves the symlinks on a path within a folder, because their targets must be sent too.

use std::path::Path;

use skep_dockerfile::{PatternError, Patterns};

use super::folder::{join, names};

/// The limit for followed links, which may form a loop.
const MAX_LINKS: usize = 255;

/// The path itself, each symlink on it, and their targets.
pub(super) fn paths(root: &Path, path: &str) -> Result<Patterns, PatternError> {
    let mut follower = Follower {
        root,
        found: Patterns::default(),
        links: 0,
    };
    follower.follow("", path.trim_matches('/'))?;
    Ok(follower.found)
}

struct Follower<'a> {
    root: &'a Path,
    found: Patterns,
    links: usize,
}

impl Follower<'_> {
    /// Follows `remaining`, which may have wildcards, from a folder.
    fn follow(&mut self, folder: &str, remaining: &str) -> Result<(), PatternError> {
        let (name, remaining) = remaining.split_once('/').unwrap_or((remaining, ""));
        let remaining = remaining.trim_start_matches('/');
        if !name.contains(['*', '?', '[', '\\']) {
            return self.enter(folder, name, remaining);
        }
        let pattern = join(folder, &join(name, remaining));
        self.found.extend(Patterns::parse(&[pattern])?);
        let wanted = Patterns::parse(&[name])?;
        for entry in names(&self.root.join(folder)).unwrap_or_default() {
            let entry = entry.to_string_lossy();
            let path = self.root.join(folder).join(&*entry);
            let leads_on = std::fs::symlink_metadata(path).is_ok_and(|stat| {
                stat.file_type().is_symlink() || stat.is_dir() && !remaining.is_empty()
            });
            if leads_on && wanted.matches_path(&entry) {
                self.enter(folder, &entry, remaining)?;
            }
        }
        Ok(())
    }

    /// Descends to `name`, which is not a pattern.
    fn enter(&mut self, folder: &str, name: &str, remaining: &str) -> Result<(), PatternError> {
        let here = match name {
            "" | "." => folder.to_owned(),
            ".." => folder.rsplit_once('/').unwrap_or_default().0.to_owned(),
            name => join(folder, name),
        };
        let target = match here.is_empty() {
            true => None,
            false => std::fs::read_link(self.root.join(&here)).ok(),
        };
        if let Some(target) = target {
            self.found.push_path(&here);
            self.links += 1;
            if self.links > MAX_LINKS {
                return Ok(());
            }
            let target = target.to_string_lossy().into_owned();
            let from = if target.starts_with('/') { "" } else { folder };
            return self.follow_target(from, target.trim_matches('/'), remaining);
        }
        if !remaining.is_empty() {
            return self.follow(&here, remaining);
        }
        match here.is_empty() {
            true => self.found.extend(Patterns::parse(&["**"])?),
            false => self.found.push_path(&here),
        }
        Ok(())
    }

    /// Follows the target of a link, in which no character is a wildcard, and then `remaining`.
    fn follow_target(
        &mut self,
        from: &str,
        target: &str,
        remaining: &str,
    ) -> Result<(), PatternError> {
        let Some((name, remaining_target)) = target.split_once('/') else {
            return self.enter(from, target, remaining);
        };
        // Intermediate components are folders or, rarely, symlinks to folders. They are looked up by name.
        let mut folder = from.to_owned();
        let mut names = vec![name];
        names.extend(remaining_target.split('/'));
        let last = names.pop().unwrap_or_default();
        for name in names {
            folder = match name {
                "" | "." => folder,
                ".." => folder.rsplit_once('/').unwrap_or_default().0.to_owned(),
                name => join(&folder, name),
            };
            if std::fs::symlink_metadata(self.root.join(&folder)).is_ok_and(|s| s.is_symlink()) {
                self.found.push_path(&folder);
                let next_target = std::fs::read_link(self.root.join(&folder)).unwrap_or_default();
                let next_target = next_target.to_string_lossy().into_owned();
                let above = folder.rsplit_once('/').unwrap_or_default().0;
                folder = match next_target.strip_prefix('/') {
                    Some(absolute) => absolute.to_owned(),
                    None => join(above, &next_target),
                };
            }
        }
        self.enter(&folder, last, remaining)
    }
}
