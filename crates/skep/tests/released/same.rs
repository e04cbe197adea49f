//! Whether an answer still says what an earlier one said. It may say more.

use serde_json::Value;

/// Whether an object of a list is of interest.
type Choice = fn(&Value) -> bool;

/// What is listed, and which objects of it are of interest: those without what only the time does to
/// them. Containers of tasks come and go, as do networks that only they need.
pub const LISTS: [(&str, Choice); 9] = [
    ("containers", |container| {
        !container["Names"][0]
            .as_str()
            .is_some_and(|name| name.contains('.'))
    }),
    ("images", |_| true),
    ("volumes", |_| true),
    ("networks", |_| true),
    ("services", |_| true),
    ("secrets", |_| true),
    // The dashboard's users are listed by `skep dashboard user ls`.
    ("configs", |config| {
        config["Spec"]["Labels"]["skep.dashboard"].is_null()
    }),
    ("nodes", |_| true),
    ("swarm", |_| true),
];

/// Fields that tell how something fares, and not what it is.
const PASSING: [&str; 10] = [
    "State",
    "Status",
    "Ports",
    "EndpointID",
    "Version",
    "UpdatedAt",
    "Resources",
    // Who uses it.
    "Containers",
    // What a node tells of itself again at each start.
    "Description",
    // Told by that release only: who sends it back without its key is refused.
    "SigningCACert",
];

/// What the old answer said and the new one does not.
pub fn differences(old: &Value, new: &Value, is_of_interest: Choice) -> Vec<String> {
    let mut found = Vec::new();
    let (old, new) = match old.get("Volumes") {
        Some(volumes) => (volumes, &new["Volumes"]),
        None => (old, new),
    };
    match old.as_array() {
        Some(objects) => {
            for object in objects.iter().filter(|object| is_of_interest(object)) {
                let today = new.as_array().into_iter().flatten();
                let today = today.into_iter().find(|other| key(other) == key(object));
                compare(
                    &key(object),
                    object,
                    today.unwrap_or(&Value::Null),
                    &mut found,
                );
            }
        }
        None => compare("", old, new, &mut found),
    }
    found
}

/// What an object is known by.
fn key(object: &Value) -> String {
    let names = ["Id", "ID", "Name"].map(|name| object[name].as_str());
    names
        .into_iter()
        .flatten()
        .next()
        .unwrap_or_default()
        .to_owned()
}

fn compare(at: &str, old: &Value, new: &Value, found: &mut Vec<String>) {
    match (old, new) {
        (Value::Object(fields), Value::Object(_)) => {
            for (name, value) in fields
                .iter()
                .filter(|(name, _)| !PASSING.contains(&name.as_str()))
            {
                compare(&format!("{at}.{name}"), value, &new[name], found);
            }
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            for (number, (item, other)) in items.iter().zip(others).enumerate() {
                compare(&format!("{at}[{number}]"), item, other, found);
            }
        }
        _ if old == new => {}
        _ => found.push(format!("{at}: was {old}, is {new}")),
    }
}
