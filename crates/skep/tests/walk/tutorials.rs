//! Docker's tutorials, line by line: "Getting started with Swarm mode" and "Deploy a stack to a swarm".
//! No registry of the internet is reached from here: every host has images of the names that they use,
//! of small programs that stand in for the real ones.

use std::process::Stdio;

use skep_testkit::{Host, Lab, LabSpec, eventually, images};

use crate::walk::words;

/// Pings, for as long as it is let.
const PING: &str = "#!/bin/sh\nwhile sleep 1; do echo \"64 bytes from $1\"; done\n";

/// Counts connections.
const COUNT: &str = "#!/bin/sh\nn=$(cat /count 2>/dev/null)\necho $((n + 1)) | tee /count\n";

/// Asks the counter.
const PAGE: &str = "#!/bin/sh\nn=$(nc redis 6379 </dev/null) || exit 1\n\
printf 'Content-Type: text/plain\\r\\n\\r\\nHello World! I have been seen %s times.\\n' $n\n";

const COMPOSE: &str = r#"
services:
  web:
    image: 127.0.0.1:5000/stackdemo
    build: .
    ports:
      - "8000:8000"
  redis:
    image: redis:alpine
"#;

struct Swarm {
    lab: Lab,
}

impl Swarm {
    /// Three machines with Docker, and the images.
    fn start() -> Self {
        let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 3)).unwrap();
        for host in &mut lab.hosts {
            host.start().unwrap();
        }
        let swarm = Self { lab };
        let alpine = images::scripts(&[("usr/bin/ping", PING)]).unwrap();
        let redis = images::scripts(&[("usr/bin/count", COUNT)]).unwrap();
        let serve = r#"CMD ["nc","-ll","-p","6379","-e","/usr/bin/count"]"#;
        let registry = r#"CMD ["registry","serve","/etc/docker/registry/config.yml"]"#;
        for host in &swarm.lab.hosts {
            import(host, "alpine", r#"CMD ["sh"]"#, &alpine);
            import(host, "redis:alpine", serve, &redis);
            import(host, "redis:7.4.0", serve, &redis);
            import(host, "redis:7.4.1", serve, &redis);
            import(host, "nginx", r#"CMD ["nginx"]"#, &images::nginx().unwrap());
            import(host, "registry:2", registry, &images::registry().unwrap());
        }
        swarm
    }

    fn manager1(&self) -> &Host {
        &self.lab.hosts[0]
    }

    fn docker(&self, line: &str) -> String {
        self.manager1().docker(&words(line)).ok()
    }

    /// What a host's port says to somebody on the host.
    fn curl(&self, host: usize, url: &str) -> Result<String, String> {
        let asked = self.lab.hosts[host]
            .inside("busybox")
            .args(["wget", "-q", "-O", "-", url])
            .stdin(Stdio::null())
            .output()
            .unwrap();
        if asked.status.success() {
            Ok(String::from_utf8_lossy(&asked.stdout).into_owned())
        } else {
            Err(String::from_utf8_lossy(&asked.stderr).into_owned())
        }
    }
}

fn import(host: &Host, name: &str, change: &str, archive: &[u8]) {
    let path = "ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin";
    // Scripts that are a container's first process take no notice of SIGTERM.
    let signal = "STOPSIGNAL SIGKILL";
    let command = ["import", "-c", path, "-c", signal, "-c", change, "-", name];
    host.docker_with_input(&command, archive).ok();
}

/// A line that has all these words, in this order. An image may have its digest.
#[track_caller]
fn has_line(text: &str, wanted: &str) {
    let wanted: Vec<&str> = wanted.split_whitespace().collect();
    let found = text.lines().any(|line| {
        let mut words = line.split_whitespace();
        let is_word = |found: &str, word: &str| found.split("@sha256:").next() == Some(word);
        let finds = |word: &&str| words.any(|found| is_word(found, word));
        wanted.iter().all(finds)
    });
    assert!(found, "{wanted:?} in:\n{text}");
}

#[test]
fn docker_s_tutorials_go_through() {
    let swarm = Swarm::start();
    create_a_swarm(&swarm);
    deploy_inspect_scale_and_delete(&swarm);
    apply_rolling_updates(&swarm);
    drain_a_node(&swarm);
    use_the_routing_mesh(&swarm);
    deploy_a_stack(&swarm);
    for host in swarm.lab.hosts.iter().rev() {
        host.docker(&["swarm", "leave", "--force"]).ok();
    }
}

fn create_a_swarm(swarm: &Swarm) {
    let address = swarm.manager1().address;
    let said = swarm.docker(&format!("swarm init --advertise-addr {address}"));
    assert!(said.contains("is now a manager."), "{said}");
    assert!(said.contains("To add a worker to this swarm, run the following command:"));
    let info = swarm.docker("info");
    for line in [
        "Swarm: active",
        "Is Manager: true",
        "Managers: 1",
        "Nodes: 1",
    ] {
        has_line(&info, line);
    }
    has_line(&swarm.docker("node ls"), "* host1 Ready Active Leader");
    let token = swarm.docker("swarm join-token worker");
    let join = token
        .lines()
        .find(|line| line.contains("swarm join --token"));
    let join = join
        .unwrap()
        .trim()
        .trim_start_matches("docker ")
        .to_owned();
    for worker in &swarm.lab.hosts[1..] {
        let said = worker.docker(&words(&join)).ok();
        assert_eq!(said, "This node joined a swarm as a worker.");
    }
    has_line(&swarm.docker("node ls"), "host3 Ready Active");
}

fn deploy_inspect_scale_and_delete(swarm: &Swarm) {
    swarm.docker("service create --replicas 1 --name helloworld alpine ping docker.com");
    has_line(
        &swarm.docker("service ls"),
        "helloworld replicated 1/1 alpine:latest",
    );
    let pretty = swarm.docker("service inspect --pretty helloworld");
    for line in [
        "Name: helloworld",
        "Service Mode: Replicated",
        "Replicas: 1",
        "Parallelism: 1",
        "Image: alpine:latest",
        "Args: ping docker.com",
        "Endpoint Mode: vip",
    ] {
        has_line(&pretty, line);
    }
    assert!(
        swarm
            .docker("service inspect helloworld")
            .starts_with("[\n")
    );
    has_line(
        &swarm.docker("service ps helloworld"),
        "helloworld.1 alpine:latest Running Running",
    );

    let scaled = swarm.docker("service scale helloworld=5");
    assert!(scaled.contains("helloworld scaled to 5"), "{scaled}");
    assert!(
        scaled.contains("overall progress: 5 out of 5 tasks"),
        "{scaled}"
    );
    has_line(
        &swarm.docker("service ps helloworld"),
        "helloworld.5 alpine:latest Running Running",
    );
    has_line(&swarm.docker("ps"), "alpine:latest \"ping docker.com\" Up");

    assert_eq!(swarm.docker("service rm helloworld"), "helloworld");
    let gone = swarm
        .manager1()
        .docker(&["service", "inspect", "helloworld"]);
    assert_eq!((gone.code, gone.stdout.trim()), (1, "[]"));
    assert!(
        gone.stderr.contains("no such service: helloworld"),
        "{}",
        gone.stderr
    );
    eventually("the containers are gone", || match swarm.docker("ps -q") {
        left if left.is_empty() => Ok(()),
        left => Err(left),
    });
}

fn apply_rolling_updates(swarm: &Swarm) {
    swarm.docker("service create --replicas 3 --name redis --update-delay 10s redis:7.4.0");
    let pretty = swarm.docker("service inspect --pretty redis");
    has_line(&pretty, "Delay: 10s");
    has_line(&pretty, "Image: redis:7.4.0");
    swarm.docker("service update --image redis:7.4.1 redis");
    let pretty = swarm.docker("service inspect --pretty redis");
    has_line(&pretty, "Image: redis:7.4.1");
    // The command line is content after the monitoring period, the swarm after the delay as well.
    eventually("the update is completed", || {
        match swarm.docker("service inspect --format {{.UpdateStatus.State}} redis") {
            state if state == "completed" => Ok(()),
            state => Err(state),
        }
    });
    let pretty = swarm.docker("service inspect --pretty redis");
    has_line(&pretty, "State: completed");
    let tasks = swarm.docker("service ps redis");
    for number in 1..=3 {
        has_line(
            &tasks,
            &format!("redis.{number} redis:7.4.1 Running Running"),
        );
        has_line(
            &tasks,
            &format!("redis.{number} redis:7.4.0 Shutdown Shutdown"),
        );
    }
    swarm.docker("service rm redis");
}

fn drain_a_node(swarm: &Swarm) {
    swarm.docker("service create --replicas 3 --name redis --update-delay 10s redis:7.4.0");
    let on_host2 = |swarm: &Swarm| {
        let running = "service ps redis --filter desired-state=running --format {{.Node}}";
        swarm.docker(running).matches("host2").count()
    };
    assert_eq!(on_host2(swarm), 1, "one task on each node");
    assert_eq!(
        swarm.docker("node update --availability drain host2"),
        "host2"
    );
    let pretty = swarm.docker("node inspect --pretty host2");
    has_line(&pretty, "State: Ready");
    has_line(&pretty, "Availability: Drain");
    eventually("host2 has no task", || match on_host2(swarm) {
        0 => Ok(()),
        left => Err(left.to_string()),
    });
    assert_eq!(
        swarm.docker("node update --availability active host2"),
        "host2"
    );
    has_line(
        &swarm.docker("node inspect --pretty host2"),
        "Availability: Active",
    );
    swarm.docker("service rm redis");
}

fn use_the_routing_mesh(swarm: &Swarm) {
    swarm.docker(
        "service create --name my-web --publish published=8080,target=80 --replicas 2 nginx",
    );
    for host in 0..3 {
        let page = eventually("any node answers", || {
            swarm.curl(host, "http://127.0.0.1:8080/")
        });
        assert!(page.contains("Welcome to nginx!"), "{page}");
    }
    swarm.docker("service update --publish-add published=8081,target=80 my-web");
    eventually("the second port answers", || {
        swarm.curl(1, "http://127.0.0.1:8081/")
    });
    let format = "--format={{json .Endpoint.Spec.Ports}}";
    let ports = swarm.manager1();
    let ports = ports.docker(&["service", "inspect", format, "my-web"]).ok();
    let port = |published: u16| {
        format!(
            r#"{{"Protocol":"tcp","TargetPort":80,"PublishedPort":{published},"PublishMode":"ingress"}}"#
        )
    };
    assert_eq!(ports, format!("[{},{}]", port(8080), port(8081)));
    swarm.docker("service rm my-web");
}

fn deploy_a_stack(swarm: &Swarm) {
    swarm.docker("service create --name registry --publish published=5000,target=5000 registry:2");
    has_line(
        &swarm.docker("service ls"),
        "registry replicated 1/1 registry:2",
    );
    let answer = eventually("the registry answers", || {
        swarm.curl(0, "http://127.0.0.1:5000/v2/")
    });
    assert_eq!(answer, "{}");
    // In place of `docker compose build`.
    let app = images::scripts(&[("www/cgi-bin/index.cgi", PAGE)]).unwrap();
    let serve = r#"CMD ["httpd","-f","-p","8000","-h","/www"]"#;
    import(swarm.manager1(), "127.0.0.1:5000/stackdemo", serve, &app);
    swarm.docker("push 127.0.0.1:5000/stackdemo");

    let file = swarm.lab.dir().join("compose.yml");
    std::fs::write(&file, COMPOSE).unwrap();
    let file = file.display();
    let said = swarm.docker(&format!("stack deploy --compose-file {file} stackdemo"));
    assert!(
        said.contains("Creating network stackdemo_default"),
        "{said}"
    );
    assert!(said.contains("Creating service stackdemo_web"), "{said}");
    eventually("the stack runs", || {
        let services = swarm.docker("stack services stackdemo --format {{.Name}}|{{.Replicas}}");
        match services.as_str() {
            "stackdemo_redis|1/1\nstackdemo_web|1/1" => Ok(()),
            other => Err(other.to_owned()),
        }
    });
    has_line(
        &swarm.docker("stack services stackdemo"),
        "stackdemo_web replicated 1/1 127.0.0.1:5000/stackdemo:latest *:8000->8000/tcp",
    );
    let first = eventually("the app answers", || {
        let page = swarm.curl(0, "http://127.0.0.1:8000/")?;
        if page.is_empty() { Err(page) } else { Ok(page) }
    });
    assert_eq!(first, "Hello World! I have been seen 1 times.\n");
    for host in 1..3 {
        let page = swarm.curl(host, "http://127.0.0.1:8000/").unwrap();
        let expect = format!("Hello World! I have been seen {} times.\n", host + 1);
        assert_eq!(page, expect);
    }
    let said = swarm.docker("stack rm stackdemo");
    for line in [
        "Removing service stackdemo_redis",
        "Removing service stackdemo_web",
        "Removing network stackdemo_default",
    ] {
        assert!(said.contains(line), "{said}");
    }
    assert_eq!(swarm.docker("service rm registry"), "registry");
}
