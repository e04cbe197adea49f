//! `--chown` and `USER`: names looked up in the tree itself.

use skep_image::layered_root::LayeredRoot;

use crate::BuildError;

/// Owner and group of `user[:group]`. A number stands for a group too; a name has the group of its account.
/// As with BuildKit, an unknown name maps to root.
pub(crate) fn owner(tree: &LayeredRoot, text: &str) -> Result<(u32, u32), BuildError> {
    let (user, group) = match text.split_once(':') {
        Some((user, group)) => (user, Some(group)),
        None => (text, None),
    };
    let is_name = |text: &str| !text.is_empty() && text.parse::<u32>().is_err();
    let mut names = [user, group.unwrap_or_default()].into_iter();
    if let Some(name) = names.find(|name| is_name(name))
        && tree.root().places.is_empty()
    {
        let why = format!("unable to find {name}: a stage from scratch has no users or groups");
        return Err(BuildError::Invalid(why));
    }
    let id = |file: &str, name: &str, field: usize| -> Option<u32> {
        let fields = entry(tree, file, name)?;
        fields.get(field)?.parse().ok()
    };
    let (uid, own_gid) = match user.parse() {
        Ok(number) => (number, number),
        Err(_) => (
            id("/etc/passwd", user, 2).unwrap_or_default(),
            id("/etc/passwd", user, 3).unwrap_or_default(),
        ),
    };
    let gid = match group {
        None => own_gid,
        Some("") => 0,
        Some(group) => match group.parse() {
            Ok(number) => number,
            Err(_) => id("/etc/group", group, 2).unwrap_or(own_gid),
        },
    };
    Ok((uid, gid))
}

fn entry(tree: &LayeredRoot, file: &str, name: &str) -> Option<Vec<String>> {
    let text = tree.read_to_string(file)?;
    let line = text
        .lines()
        .find(|line| line.split(':').next() == Some(name))?;
    Some(line.split(':').map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_tree() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("etc")).unwrap();
        std::fs::write(dir.path().join("etc/passwd"), "me:x:7:8::/:/bin/sh\n").unwrap();
        std::fs::write(dir.path().join("etc/group"), "us:x:9:\n").unwrap();
        let tree = LayeredRoot::new([dir.path().to_owned()]);
        let check = |text: &str, expect| assert_eq!(owner(&tree, text).unwrap(), expect, "{text}");
        check("me", (7, 8));
        check("me:us", (7, 9));
        check("5", (5, 5));
        check("5:6", (5, 6));
        check(":us", (0, 9));
        check("me:", (7, 0));
        check("you", (0, 0));
        check("you:us", (0, 9));
        check("me:them", (7, 8));
        let nothing = LayeredRoot::new([]);
        assert_eq!(owner(&nothing, "5:6").unwrap(), (5, 6));
        assert!(owner(&nothing, "me").is_err());
    }
}
