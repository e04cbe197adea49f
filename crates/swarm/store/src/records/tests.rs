use serde::{Deserialize, Serialize};

use super::*;
use crate::Store;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Old {
    count: u8,
}

/// The same version, with one more field.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Extended {
    count: u8,
    zone: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Newer {
    count: u8,
}

/// The same version, and not compatible.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Damaged {
    count: String,
}

macro_rules! records {
    ($($type:ty = $version:literal),*) => {$(
        impl Record for $type {
            const KIND: &str = "counter";
            const VERSION: u32 = $version;
            type Encoding = Json;
        }
    )*};
}

records!(Old = 1, Extended = 1, Newer = 2, Damaged = 1);

async fn put<T: Record>(store: &Store, record: T) -> Result<(), String> {
    let stored = store.update(|tx| record.put_as(tx, "a")).await;
    stored.map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_record_is_stored_as_before_there_were_versions_and_only_when_it_changes() {
    let store = Store::in_memory();
    put(&store, Old { count: 1 }).await.unwrap();
    let view = store.view();
    let resource = view.resource("a").unwrap();
    assert_eq!(resource.annotations, Some(Annotations::named("a")));
    assert_eq!(resource.payload.as_ref().unwrap().value, br#"{"count":1}"#);
    put(&store, Old { count: 1 }).await.unwrap();
    assert_eq!(store.view().version(), view.version());
    assert_eq!(Old::get(&view, "A"), Ok(None));
    store.update(|tx| Old::remove_named(tx, "a")).await.unwrap();
    assert!(!Old::exists(&store.view(), "a"));
}

#[tokio::test]
async fn an_added_field_survives_a_change_by_an_older_manager() {
    let (store, zone) = (Store::in_memory(), || "west".to_owned());
    put(
        &store,
        Extended {
            count: 1,
            zone: zone(),
        },
    )
    .await
    .unwrap();
    put(&store, Old { count: 2 }).await.unwrap();
    let expected = Extended {
        count: 2,
        zone: zone(),
    };
    assert_eq!(Extended::get(&store.view(), "a"), Ok(Some(expected)));
}

#[tokio::test]
async fn a_newer_or_damaged_record_is_neither_read_nor_changed_nor_removed() {
    let (newer, damaged) = (Store::in_memory(), Store::in_memory());
    put(&newer, Old { count: 0 }).await.unwrap();
    put(&newer, Newer { count: 1 }).await.unwrap();
    put(
        &damaged,
        Damaged {
            count: "one".into(),
        },
    )
    .await
    .unwrap();
    for (store, cause) in [(newer, "it has version 2"), (damaged, "invalid type")] {
        let view = store.view();
        assert!(Old::get(&view, "a").unwrap_err().cause.starts_with(cause));
        assert_eq!(Old::unreadable(&view).len(), 1);
        assert!(
            put(&store, Old { count: 2 })
                .await
                .unwrap_err()
                .contains(cause)
        );
        assert!(store.update(|tx| Old::remove_named(tx, "a")).await.is_err());
        assert_eq!(store.view().version(), view.version());
    }
}
