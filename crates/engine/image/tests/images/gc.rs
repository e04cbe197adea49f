//! Garbage collection removes only what was fetched for tasks.

use skep_image::{GcState, Progress, PullOptions};
use tokio::io::AsyncReadExt as _;

use crate::layer::{import, name, open};
use crate::server::Registry;
use crate::transfers::{pull, push};

#[tokio::test]
async fn an_image_that_the_user_pulled_loaded_or_tagged_is_not_collected() {
    let (registry, dir) = (Registry::start(), tempfile::tempdir().unwrap());
    let (source, quiet) = (open(dir.path()), Progress::none());
    let tag = name(&format!("{}/web:1", registry.address));
    let id = import(&source, &tag, &[("file", b"pulled")]).record.id;
    push(&source, &tag).await;
    let pinned = name(&format!("{tag}@{}", pull(&source, &tag).await.digest));
    let saved = source.save_index_as(vec![source.pinned(&id).unwrap()], Vec::new());
    let mut archive = Vec::new();
    saved.unwrap().read_to_end(&mut archive).await.unwrap();
    let for_task = PullOptions {
        gc_state: Some(GcState::Deployed),
        ..PullOptions::default()
    };
    for action in ["none", "pull first", "pull", "load", "tag", "hold"] {
        let dir = tempfile::tempdir().unwrap();
        let images = open(dir.path());
        if action == "pull first" {
            pull(&images, &pinned).await;
        }
        images.pull(&pinned, &for_task, &quiet).await.unwrap();
        match action {
            "pull" => drop(pull(&images, &pinned).await),
            "load" => drop(images.load(&archive[..], None, &quiet, &quiet).unwrap()),
            "tag" => {
                images.tag(&id, &name("mine")).unwrap();
                import(&images, &name("mine"), &[("file", b"takes the tag")]);
            }
            _ => {}
        }
        drop(images);
        let images = open(dir.path());
        let _hold = (action == "hold").then(|| images.hold(&id).unwrap());
        images.collect_unneeded(&id, true).unwrap();
        assert_eq!(images.by_id(&id).is_ok(), action != "none", "{action}");
    }
}
