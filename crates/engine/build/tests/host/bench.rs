//! A builder with an engine of its own.

use std::path::PathBuf;
use std::sync::Arc;

use skep_build::request::Export;
use skep_build::{BuildError, BuildRequest, BuildResult, Builder, ProgressEvent};
use skep_engine::{DefaultBridge, Engine, EngineConfig};
use skep_image::layered_root::LayeredRoot;
use skep_image::{Image, ImportOptions};
use skep_testkit::EngineDirectory;
use tokio::sync::mpsc;

use crate::base;
use crate::client::FolderClient;

pub struct Bench {
    pub dir: EngineDirectory,
    pub engine: Engine,
    pub builder: Builder,
    bridge: String,
}

pub struct Outcome {
    pub result: Result<BuildResult, BuildError>,
    pub events: Vec<ProgressEvent>,
}

impl Outcome {
    /// Names of the steps, each with whether the cache had it.
    pub fn steps(&self) -> Vec<(String, bool)> {
        let steps = self.events.iter().filter_map(|event| match event {
            ProgressEvent::Step(step) if step.completed.is_some() => {
                Some((step.name.clone(), step.cached))
            }
            _ => None,
        });
        steps.collect()
    }

    pub fn output(&self) -> String {
        let bytes = self.events.iter().filter_map(|event| match event {
            ProgressEvent::Output { bytes, .. } => Some(bytes.as_slice()),
            _ => None,
        });
        String::from_utf8_lossy(&bytes.collect::<Vec<_>>().concat()).into_owned()
    }

    /// Names of steps of the Dockerfile that were done, not found.
    pub fn done(&self) -> Vec<String> {
        let steps = self.steps().into_iter();
        let done = steps.filter(|(name, cached)| !cached && !name.contains("internal"));
        let done = done.filter(|(name, _)| !name.contains(" FROM ") && name.starts_with('['));
        done.map(|(name, _)| name).collect()
    }
}

fn shim() -> PathBuf {
    skep_testkit::example("shim")
}

async fn open(dir: &EngineDirectory, bridge: &str) -> (Engine, Builder) {
    let config = EngineConfig {
        data_root: dir.path().join("data"),
        exec_root: dir.path().join("exec"),
        shim_program: shim(),
        cgroup_parent: dir.cgroup().to_owned(),
        default_bridge: DefaultBridge {
            name: bridge.to_owned(),
            ..DefaultBridge::default()
        },
        ..EngineConfig::default()
    };
    let engine = Engine::open(config).await.unwrap();
    let builder = Builder::open(engine.clone(), dir.path().join("data/build")).await;
    (engine, builder.unwrap())
}

impl Bench {
    /// Steps have no network: these tests share the kernel's with others.
    pub async fn new() -> Self {
        Self::with_bridge("none").await
    }

    pub async fn with_bridge(bridge: &str) -> Self {
        let dir = EngineDirectory::new().unwrap();
        let (engine, builder) = open(&dir, bridge).await;
        let images = engine.images().clone();
        let import = move || {
            let name = "busybox:latest".parse().unwrap();
            images
                .import(&base::image()[..], Some(&name), &ImportOptions::default())
                .unwrap();
        };
        skep_async::spawn_blocking(import).await.unwrap();
        Self {
            dir,
            engine,
            builder,
            bridge: bridge.to_owned(),
        }
    }

    /// The next daemon on the same directories.
    pub async fn again(self) -> Self {
        let Self {
            dir,
            engine,
            builder,
            bridge,
        } = self;
        drop(builder);
        engine.shutdown(false).await;
        drop(engine);
        let (engine, builder) = open(&dir, &bridge).await;
        Self {
            dir,
            engine,
            builder,
            bridge,
        }
    }

    /// A client whose context has these files.
    pub fn client(&self, files: &[(&str, &str)]) -> FolderClient {
        let context = self.dir.path().join("context");
        let _ = std::fs::remove_dir_all(&context);
        std::fs::create_dir_all(&context).unwrap();
        for (path, text) in files {
            let path = context.join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let out = self.dir.path().join("out");
        std::fs::create_dir_all(&out).unwrap();
        FolderClient {
            folders: [("context".to_owned(), context)].into(),
            out,
            ..FolderClient::default()
        }
    }

    pub async fn build_with(&self, client: FolderClient, request: BuildRequest) -> Outcome {
        let (sender, mut events) = mpsc::unbounded_channel();
        let result = self.builder.build(request, Arc::new(client), sender).await;
        let mut all = Vec::new();
        while let Some(event) = events.recv().await {
            all.push(event);
        }
        Outcome {
            result,
            events: all,
        }
    }

    /// Builds an image of this name.
    pub async fn build(&self, name: &str, files: &[(&str, &str)]) -> Outcome {
        self.build_with(self.client(files), request(name, &[]))
            .await
    }

    pub fn image(&self, name: &str) -> Image {
        self.engine.images().resolve(name).unwrap()
    }

    /// The files of an image.
    pub fn files(&self, name: &str) -> LayeredRoot {
        let images = self.engine.images();
        LayeredRoot::new(images.lower_dirs(&self.image(name)))
    }
}

/// For the image store, with attributes of the front end.
pub fn request(name: &str, attributes: &[(&str, &str)]) -> BuildRequest {
    let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    let export = Export {
        kind: "image".to_owned(),
        attributes: [("name".to_owned(), name.to_owned())].into(),
    };
    BuildRequest {
        attributes: attributes.iter().map(pair).collect(),
        exports: vec![export],
        ..BuildRequest::default()
    }
}
