use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_dockerfile::{CacheSharing, Dockerfile};

use super::*;
use crate::plan::{
    BaseImage, BuildOptions, CopyStep, CopyText, ImageRequest, KnownImages, RunStep, compile,
};

/// Trees are texts of what was done; files come to what the context says.
#[derive(Default)]
struct FakeExecutor {
    names: Vec<String>,
    operations: Vec<Operation>,
    context: String,
    cache: Mutex<BTreeMap<String, String>>,
    digests: Mutex<BTreeMap<String, String>>,
    done: Mutex<Vec<String>>,
    fails: Option<&'static str>,
}

#[async_trait]
impl Executor for FakeExecutor {
    type Tree = String;

    fn leaf_key(&self, id: NodeId) -> Option<String> {
        match &self.operations[id] {
            Operation::Image(image) => Some(image.clone()),
            Operation::Scratch => Some("scratch".to_owned()),
            _ => None,
        }
    }

    async fn load(&self, id: NodeId) -> Result<String, BuildError> {
        Ok(match &self.operations[id] {
            Operation::Folder(_) => self.context.clone(),
            _ => self.leaf_key(id).unwrap_or_default(),
        })
    }

    fn find(&self, _id: NodeId, key: &str, _below: &String) -> Option<String> {
        self.cache.lock().get(key).cloned()
    }

    async fn execute(
        &self,
        id: NodeId,
        key: &str,
        inputs: Vec<String>,
    ) -> Result<String, BuildError> {
        let name = &self.names[id];
        self.done.lock().push(name.clone());
        tokio::task::yield_now().await;
        if self.fails.is_some_and(|fails| name.contains(fails)) {
            return Err(BuildError::invalid(name.clone()));
        }
        let tree = format!("{}>{name}", inputs.join("+"));
        self.cache.lock().insert(key.to_owned(), tree.clone());
        Ok(tree)
    }

    async fn digest(&self, tree: String, files: SourceFiles) -> Result<String, BuildError> {
        Ok(format!("{tree}{}", files.path))
    }

    fn known_digest(&self, digest_key: &str) -> Option<String> {
        self.digests.lock().get(digest_key).cloned()
    }

    fn keep_digest(&self, digest_key: String, digest: &str) {
        self.digests.lock().insert(digest_key, digest.to_owned());
    }

    fn fail(&self, _id: NodeId, error: BuildError) -> BuildError {
        error
    }

    fn skip_step(&self, _id: NodeId) {}
}

const TWO_STAGES: &str = "FROM a AS build\nCOPY . /src\nRUN make\nFROM a AS unused\nRUN never\n\
                          FROM a\nRUN setup\nCOPY --from=build /out /\n";

impl FakeExecutor {
    /// Builds; gives the steps that were done, by the last word of their names.
    async fn build(
        &mut self,
        text: &str,
        options: &BuildOptions,
    ) -> Result<Vec<String>, BuildError> {
        let file = Dockerfile::parse(text).unwrap();
        let image = BaseImage {
            id: "a".to_owned(),
            reference: "a".to_owned(),
            config: Default::default(),
            digest: String::new(),
            name: String::new(),
        };
        let request = ImageRequest {
            name: "a".to_owned(),
            platform: skep_objects::platform::Platform::host().to_string(),
        };
        let known = KnownImages::from([(request, image.into())]);
        let plan = compile(&file, options, &known).unwrap();
        self.names = plan
            .graph
            .nodes
            .iter()
            .map(|node| node.name.clone())
            .collect();
        self.operations = plan
            .graph
            .nodes
            .iter()
            .map(|node| node.operation.clone())
            .collect();
        self.done.lock().clear();
        let solver = Solver::new(&plan.graph, &*self)?;
        solver.tree(plan.images[0].node).await?;
        let last = |name: &String| name.split(' ').next_back().unwrap_or_default().to_owned();
        let mut done: Vec<String> = self.done.lock().iter().map(last).collect();
        done.sort();
        Ok(done)
    }
}

#[tokio::test]
async fn only_what_changed_is_done_again_and_unneeded_stages_never() {
    let options = BuildOptions::default();
    let mut fake = FakeExecutor {
        context: "1".to_owned(),
        ..FakeExecutor::default()
    };
    let all = fake.build(TWO_STAGES, &options).await.unwrap();
    assert_eq!(all, ["/", "/src", "make", "setup"]);
    assert!(fake.build(TWO_STAGES, &options).await.unwrap().is_empty());
    fake.context = "2".to_owned();
    let again = fake.build(TWO_STAGES, &options).await.unwrap();
    assert_eq!(again, ["/", "/src", "make"]);
    let other = TWO_STAGES.replace("make", "remake");
    assert_eq!(fake.build(&other, &options).await.unwrap(), ["/", "remake"]);
}

#[tokio::test]
async fn a_stage_is_done_whatever_the_cache_has_if_asked() {
    let mut fake = FakeExecutor::default();
    fake.build(TWO_STAGES, &BuildOptions::default())
        .await
        .unwrap();
    let options = BuildOptions {
        uncached: vec!["build".to_owned()],
        ..BuildOptions::default()
    };
    let again = fake.build(TWO_STAGES, &options).await.unwrap();
    assert_eq!(again, ["/src", "make"]);
}

#[tokio::test]
async fn after_a_failure_no_step_begins() {
    let mut fake = FakeExecutor {
        fails: Some("make"),
        ..FakeExecutor::default()
    };
    let error = fake
        .build(TWO_STAGES, &BuildOptions::default())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("RUN make"), "{error}");
    assert!(!fake.done.lock().iter().any(|name| name.contains("--from")));
}

/// Another form makes every cache cold once: say so in the release notes.
#[test]
fn steps_have_the_form_by_which_released_caches_know_them() {
    let check = |operation: Operation, expect: &str| {
        assert_eq!(serde_json::to_string(&operation).unwrap(), expect);
    };
    let mounts = [
        MountStep::Bind {
            input: 1,
            source: "/s".to_owned(),
            is_writable: false,
        },
        MountStep::Cache {
            id: "c".to_owned(),
            input: None,
            source: "/".to_owned(),
            sharing: CacheSharing::Locked,
            is_read_only: false,
            access: Some([0o755, 1, 2]),
        },
        MountStep::Tmpfs { max_bytes: 3 },
        MountStep::Secret {
            id: "s".to_owned(),
            variable: "V".to_owned(),
            is_required: true,
            access: [0o400, 0, 0],
        },
        MountStep::Ssh {
            id: "default".to_owned(),
            is_required: false,
            access: [0o600, 0, 0],
        },
        MountStep::Script("#!/x".to_owned()),
    ];
    let run = RunStep {
        args: vec!["make".to_owned()],
        env: vec!["A=b".to_owned()],
        working_dir: "/w".to_owned(),
        user: "me".to_owned(),
        network: "default",
        is_insecure: false,
        mounts: mounts.map(|mount| ("/m".to_owned(), mount)).into(),
    };
    check(
        Operation::Run(Box::new(run)),
        r##"{"Run":{"args":["make"],"env":["A=b"],"working_dir":"/w","user":"me","network":"default","is_insecure":false,"mounts":[["/m",{"Bind":{"input":1,"source":"/s","is_writable":false}}],["/m",{"Cache":{"id":"c","input":null,"source":"/","is_read_only":false,"access":[493,1,2]}}],["/m",{"Tmpfs":{"most_bytes":3}}],["/m",{"Secret":{"id":"s","variable":"V","is_required":true,"access":[256,0,0]}}],["/m",{"Ssh":{"id":"default","is_required":false,"access":[384,0,0]}}],["/m",{"Script":"#!/x"}]]}}"##,
    );
    let copy = CopyStep {
        sources: vec![SourceFiles {
            input: 1,
            path: "a".to_owned(),
            excludes: vec!["b".to_owned()],
            ..SourceFiles::default()
        }],
        texts: vec![CopyText {
            name: "n".to_owned(),
            text: "t".to_owned(),
        }],
        target: "/t".to_owned(),
        ..CopyStep::default()
    };
    check(
        Operation::Copy(Box::new(copy)),
        r#"{"Copy":{"sources":[{"has_parents":false,"unpacks":false,"is_whole":false}],"texts":[{"name":"n","text":"t"}],"target":"/t","chown":"","chmod":"","is_link":false}}"#,
    );
    let directory = Operation::Directory {
        path: "/w".to_owned(),
        user: String::new(),
    };
    check(directory, r#"{"Directory":{"path":"/w","user":""}}"#);
}
