//! Images travel by themselves: a service made from an image that one node has runs on all nodes, by Docker's own
//! command line and with no registry.

use std::fs;
use std::path::PathBuf;

use skep_testkit::{Cluster, Host, Registry, eventually, images};

struct Site {
    cluster: Cluster,
    registry: Option<Registry>,
    private: Registry,
    account: [&'static str; 2],
}

#[test]
fn an_image_of_one_node_runs_on_all_and_comes_into_the_swarm_once() {
    let builder = Cluster::standard();
    let builder = builder.daemon_flag("--insecure-registry=198.18.0.0/24");
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let (private, account) = registry.with_account(&client, cluster.dir()).unwrap();
    let mut site = Site {
        cluster,
        registry: Some(registry),
        private,
        account,
    };
    site.built_here();
    site.kept_for_services();
    site.with_credentials();
    site.for_two_processors();
    site.registry_away();
}

impl Site {
    fn host(&self, number: usize) -> &Host {
        &self.cluster.hosts[number]
    }

    /// Builds `shop` on the first host, with a page of this text.
    fn build(&self, page: &str) {
        let dir = self.cluster.dir().join("shop");
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("page"), page).unwrap();
        let steps =
            "FROM busybox:1\nCOPY page /page\nSTOPSIGNAL KILL\nCMD [\"sleep\", \"100000\"]\n";
        fs::write(dir.join("Dockerfile"), steps).unwrap();
        let dir = dir.to_str().unwrap().to_owned();
        self.host(0)
            .docker(&["build", "-q", "-t", "shop", &dir])
            .ok();
    }

    /// Waits until the tasks of `shop` run on all hosts and have this page.
    fn await_page(&self, page: &str, tasks: usize) {
        eventually(&format!("{tasks} tasks have page {page}"), || {
            let mut pages = Vec::new();
            for host in &self.cluster.hosts {
                let filter = "label=com.docker.swarm.service.name=shop";
                let ids = host.docker(&["ps", "-q", "-f", filter]).ok();
                if ids.trim().is_empty() {
                    return Err(format!("{} has none", host.name));
                }
                for id in ids.split_whitespace() {
                    pages.push(host.docker(&["exec", id, "cat", "/page"]).stdout);
                }
            }
            match pages.len() == tasks && pages.iter().all(|it| it == page) {
                true => Ok(()),
                false => Err(format!("{pages:?}")),
            }
        });
    }

    fn built_here(&self) {
        let first = self.host(0);
        let busybox = images::busybox().unwrap();
        first
            .docker_with_input(&["import", "-", "busybox:1"], &busybox)
            .ok();
        self.build("one");
        let create = "service create -d --name shop --replicas 6 --update-parallelism 0 shop";
        let created = first.docker(&create.split(' ').collect::<Vec<_>>());
        let (said, _) = (created.stderr.clone(), created.ok());
        assert!(!said.contains("could not be accessed"), "{said}");
        self.await_page("one", 6);
        let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
        let image = first.docker(&["service", "inspect", "shop", "-f", format]);
        assert_eq!(image.ok(), "shop:latest");
        let shown = first.docker(&["service", "ls", "--format", "{{.Image}}"]);
        assert_eq!(shown.ok().trim(), "shop:latest");
        self.build("two");
        let update = ["service", "update", "-d", "--image", "shop", "shop"];
        first.docker(&update).ok();
        self.await_page("two", 6);
    }

    /// The last copy of a service's image stays.
    fn kept_for_services(&self) {
        let first = self.host(0);
        first.docker(&["service", "scale", "-d", "shop=0"]).ok();
        for host in &self.cluster.hosts {
            eventually("no task runs", || {
                let left = host.docker(&["ps", "-q"]).ok();
                left.trim().is_empty().then_some(()).ok_or(left)
            });
            // Those of former tasks are kept for a while.
            host.docker(&["container", "prune", "-f"]).ok();
        }
        // The others have the image, but only the first has its tag.
        first.docker(&["image", "prune", "-af"]).ok();
        first.docker(&["image", "inspect", "shop"]).ok();
        for host in &self.cluster.hosts[1..] {
            let pruned = host.docker(&["image", "prune", "-af"]).ok();
            assert!(pruned.contains("deleted: sha256:"), "{pruned}");
        }
        let refused = first.docker(&["rmi", "shop"]);
        let why = "service shop needs it, and no other node has it";
        assert!(refused.stderr.contains(why), "{refused:?}");
        first.docker(&["image", "prune", "-af"]).ok();
        first.docker(&["service", "scale", "-d", "shop=5"]).ok();
        self.await_page("two", 5);
        first.docker(&["service", "rm", "shop"]).ok();
    }

    /// A task has the image for its node's processor, also where the same name and digest were pulled for another.
    fn for_two_processors(&self) {
        let first = self.host(0);
        let image = format!("{}/both:1", self.registry.as_ref().unwrap().name);
        let dir = self.cluster.dir().join("both");
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("root.tar"), images::busybox().unwrap()).unwrap();
        let steps = "FROM scratch\nARG TARGETARCH\nADD root.tar /\nENV BUILT_FOR=$TARGETARCH\nSTOPSIGNAL KILL\n";
        fs::write(dir.join("Dockerfile"), steps).unwrap();
        let own = first.docker(&["version", "-f", "{{.Server.Arch}}"]).ok();
        let platforms = format!("--platform=linux/{},linux/riscv64", own.trim());
        let context = dir.to_str().unwrap();
        first
            .skep(&["build", &platforms, "--push", "-t", &image, context])
            .ok();
        for (name, flags) in [("pinned", ""), ("by-tag", " --no-resolve-image")] {
            first
                .docker(&["pull", "--platform=linux/riscv64", &image])
                .ok();
            let create = format!(
                "service create -q{flags} --update-monitor 1ms --name {name} --constraint node.hostname==host1 {image} sleep 100000"
            );
            first.docker(&create.split(' ').collect::<Vec<_>>()).ok();
            let task = first
                .docker(&["ps", "-q", "-f", &format!("name={name}")])
                .ok();
            let said = first.docker(&["exec", task.trim(), "sh", "-c", "echo $BUILT_FOR"]);
            assert_eq!(said.ok(), own, "{name}");
            first.docker(&["service", "rm", name]).ok();
        }
    }

    /// What came with credentials goes to a node for a task or to who has the credentials too, and to nobody else.
    fn with_credentials(&self) {
        let (first, second) = (self.host(0), self.host(1));
        let registry = &self.private.name;
        let image = format!("{registry}/secret:1");
        let [user, password] = self.account;
        first
            .docker(&["login", "-u", user, "-p", password, registry])
            .ok();
        let busybox = images::busybox().unwrap();
        first
            .docker_with_input(&["import", "-", "busybox:1"], &busybox)
            .ok();
        // A layer that no other image has.
        let script = "head -c 300000 /dev/urandom > /secret";
        let make = ["run", "--name", "secret", "busybox:1", "sh", "-c", script];
        first.docker(&make).ok();
        first.docker(&["commit", "secret", &image]).ok();
        first.docker(&["rm", "secret"]).ok();
        first.docker(&["push", "-q", &image]).ok();
        first.docker(&["rmi", "-f", &image]).ok();
        first.docker(&["pull", "-q", &image]).ok();
        let refused = second.docker(&["pull", &image]);
        assert!(
            refused.stderr.contains("no basic auth credentials"),
            "{refused:?}"
        );
        // The registry says who may have it. The layer comes from the first host, since the registry has lost it.
        let layer = self.layer_in_registry(300_000);
        let lost = layer.with_extension("lost");
        fs::rename(&layer, &lost).unwrap();
        second
            .docker(&["login", "-u", user, "-p", password, registry])
            .ok();
        second.docker(&["pull", "-q", &image]).ok();
        let size = ["run", "--rm", &image, "wc", "-c", "/secret"];
        assert_eq!(second.docker(&size).ok().trim(), "300000 /secret");
        fs::rename(&lost, &layer).unwrap();
        let create = [
            "service", "create", "-q", "--name", "secret", "--mode", "global",
        ];
        let command = [image.as_str(), "sleep", "100000"];
        first.docker(&[&create[..], &command[..]].concat()).ok();
        let update = ["service", "update", "-d", "--with-registry-auth", "secret"];
        first.skep(&update).ok();
        // A lookup without credentials, as of a dry run, uses those of the service.
        first.docker(&["tag", "busybox:1", &image]).ok();
        let pushed = first.docker(&["push", &image]).ok();
        first.docker(&["rmi", "-f", &image]).ok();
        let found = first
            .api("GET", &format!("/distribution/{image}/json"), None)
            .unwrap()
            .json();
        assert!(
            pushed.contains(found["Descriptor"]["digest"].as_str().unwrap()),
            "{found}"
        );
        first.docker(&["service", "rm", "secret"]).ok();
    }

    /// The file of the only blob in the registries that is a little larger than this.
    fn layer_in_registry(&self, bytes: u64) -> PathBuf {
        let blobs = "registry/data/docker/registry/v2/blobs/sha256";
        let folders = |dir: PathBuf| fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
        let blobs = folders(self.cluster.dir().join(blobs)).flat_map(folders);
        let files = blobs.map(|blob| blob.join("data"));
        let is_it = |file: &PathBuf| {
            let length = fs::metadata(file).map_or(0, |found| found.len());
            (bytes..bytes + 10_000).contains(&length)
        };
        files.into_iter().find(is_it).unwrap()
    }

    /// A registry that is away stops nobody whom a neighbour can serve.
    fn registry_away(&mut self) {
        let name = self.registry.as_ref().unwrap().name.clone();
        let image = format!("{name}/app:1");
        let (first, second) = (self.host(0), self.host(1));
        let busybox = images::busybox().unwrap();
        first
            .docker_with_input(&["import", "-", &image], &busybox)
            .ok();
        first.docker(&["push", "-q", &image]).ok();
        let digest = |host: &Host| {
            let format = "{{index .RepoDigests 0}}";
            host.docker(&["image", "inspect", &image, "-f", format])
                .ok()
        };
        let pushed = digest(first);
        second.docker(&["pull", "-q", &image]).ok();
        assert_eq!(digest(second), pushed);
        let file = format!(
            "version: '3.8'\nservices:\n  app:\n    image: {image}\n    command: sleep 100000\n    stop_signal: KILL\n    deploy: {{mode: global}}\n"
        );
        let deploy = ["stack", "deploy", "--detach=false", "-c", "-", "away"];
        first.docker_with_input(&deploy, file.as_bytes()).ok();
        let tasks = first.docker(&["stack", "ps", "-q", "away"]).ok();
        self.registry = None;
        let third = self.host(2);
        let pulled = third.docker(&["pull", &image]).ok();
        assert!(pulled.contains("from node host"), "{pulled}");
        assert_eq!(digest(third), pushed);
        // The unchanged stack keeps its tasks, also when no node has the tag.
        let deploy = ["stack", "deploy", "-c", "-", "away"];
        for host in &self.cluster.hosts[..3] {
            host.docker(&["rmi", "-f", &image]).ok();
            host.docker_with_input(&deploy, file.as_bytes()).ok();
            assert_eq!(host.docker(&["stack", "ps", "-q", "away"]).ok(), tasks);
        }
    }
}
