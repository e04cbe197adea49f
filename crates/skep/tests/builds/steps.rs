//! The classic builder goes from instruction to instruction, and each leads to an image.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use serde_json::Value;
use skep_testkit::eventually;

use super::{CommandOutput, Site, said};

impl Site {
    /// `docker build` without BuildKit.
    fn classic(&self, words: &[&str]) -> CommandOutput {
        let words = [&["build"], words, &["."]].concat();
        let mut command = self.command("docker", &words);
        command.env("DOCKER_BUILDKIT", "0");
        said(command)
    }

    /// `POST /build` with an archive of the context's folder; the lines of the answer.
    fn post(&self, query: &str) -> Vec<Value> {
        let archive = self.host().dir.join("context.tar").display().to_string();
        self.run("tar", &["cf", &archive, "."]).ok("tar");
        self.post_file(&archive, query)
    }

    fn post_file(&self, file: &str, query: &str) -> Vec<Value> {
        let socket = self.host().socket().display().to_string();
        let query = query
            .replace('"', "%22")
            .replace('{', "%7B")
            .replace('}', "%7D");
        let (url, data) = (format!("http://d/v1.48/build?{query}"), format!("@{file}"));
        let words = [
            "-sgN",
            "--unix-socket",
            &socket,
            "--data-binary",
            &data,
            &url,
        ];
        let told = self.run("curl", &words).ok("curl");
        let lines = told.lines().filter(|line| !line.trim().is_empty());
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    fn inspect(&self, image: &str, field: &str) -> String {
        let told = self.docker(&format!("image inspect -f {{{{.{field}}}}} {image}"));
        told.trim().to_owned()
    }
}

/// What a build says, without the ids in it.
fn streams(lines: &[Value]) -> String {
    let text: String = lines
        .iter()
        .filter_map(|line| line["stream"].as_str())
        .collect();
    let is_id = |word: &&str| word.len() == 12 && word.bytes().all(|b| b.is_ascii_hexdigit());
    let words = text.split_inclusive([' ', '\n']);
    let plain = words.map(|word| match is_id(&word.trim_end()) {
        true => word.replace(word.trim_end(), "ID"),
        false => word.to_owned(),
    });
    plain.collect()
}

#[test]
fn a_changed_file_gets_into_the_image_whatever_its_length_and_time() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nCOPY version /\nCMD cat /version\n",
    );
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
    for version in ["1.1", "1.2", "1.3"] {
        site.write("version", version);
        let path = site.context.path().join("version");
        fs::File::open(&path).unwrap().set_modified(time).unwrap();
        site.classic(&["-q", "-t", "v"]).ok("build");
        assert_eq!(site.output("v", "cat /version"), version);
        // The same as BuildKit's clients send it from their standard input.
        let archive = site.host().dir.join("sent.tar");
        site.run("tar", &["cf", archive.to_str().unwrap(), "."])
            .ok("tar");
        let mut command = site.command("docker", &["build", "-t", "w", "-"]);
        command.stdin(fs::File::open(archive).unwrap());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(site.output("w", "cat /version"), version);
    }

    // A copy of a file within a stage is another file.
    site.write(
        "Dockerfile",
        "FROM busybox:test AS made\nARG V\nCOPY version /v\n\
         RUN echo $V > /v && touch -d @1000000000 /v\nFROM busybox:test\nCOPY --from=made /v /v\n",
    );
    for version in ["2.1", "2.2"] {
        site.docker(&format!("build -q -t x --build-arg V={version} ."));
        assert_eq!(site.output("x", "cat /v").trim(), version);
    }
}

#[test]
fn each_instruction_is_reported_and_leads_to_an_image() {
    let site = Site::start();
    let dockerfile = "ARG BASE=busybox:test\nFROM $BASE AS one\nENV  A=1\nVOLUME /data\n\
        RUN echo x > /data/f; echo oops >&2\nfrom one\nCOPY f /\nCMD [\"cat\", \"/f\"]\n";
    site.write("Dockerfile", dockerfile);
    site.write("f", "text\n");
    let lines = site.post("t=all&buildargs={\"X\":\"1\"}&labels={\"l\":\"m\"}");
    let expect = "Step 1/9 : ARG BASE=busybox:test\nStep 2/9 : FROM $BASE AS one\n ---> ID\n\
        Step 3/9 : ENV  A=1\n ---> ID\nStep 4/9 : VOLUME /data\n ---> ID\n\
        Step 5/9 : RUN echo x > /data/f; echo oops >&2\n ---> Running in ID\n\
        \u{1b}[91moops\n\u{1b}[0m ---> Removed intermediate container ID\n ---> ID\n\
        Step 6/9 : from one\n ---> ID\nStep 7/9 : COPY f /\n ---> ID\n\
        Step 8/9 : CMD [\"cat\", \"/f\"]\n ---> ID\nStep 9/9 : LABEL l=m\n ---> ID\n\
        [Warning] One or more build-args [X] were not consumed\n\
        Successfully built ID\nSuccessfully tagged all:latest\n";
    assert_eq!(streams(&lines), expect);
    let ids = lines.iter().filter_map(|line| line["aux"]["ID"].as_str());
    let ids: Vec<&str> = ids.collect();
    assert_eq!(ids.len(), 2, "one for each stage: {lines:?}");
    assert_eq!(site.inspect("all", "Id"), ids[1]);
    let history = site.docker("history --no-trunc --format {{.CreatedBy}} all");
    let history: Vec<&str> = history.lines().map(str::trim_end).collect();
    let expect = [
        "/bin/sh -c #(nop)  LABEL l=m",
        "/bin/sh -c #(nop)  CMD [\"cat\" \"/f\"]",
    ];
    assert_eq!(history[..2], expect);
    assert!(history[2].starts_with("/bin/sh -c #(nop) COPY file:"));
    assert!(history[2].ends_with(" in /"), "{history:?}");
    assert_eq!(history[3], "/bin/sh -c echo x > /data/f; echo oops >&2");
    // All of them are images, of which only the results are listed.
    let steps = site.docker("history --no-trunc --format {{.ID}} all");
    assert!(steps.lines().all(|id| id.starts_with("sha256:")), "{steps}");
    assert_eq!(site.docker("images -q").lines().count(), 2);
    assert_eq!(site.docker("images -qa").lines().count(), 7);

    // The second time nothing is done.
    let lines = site.post("t=all&labels={\"l\":\"m\"}");
    assert_eq!(streams(&lines).matches(" ---> Using cache\n").count(), 6);
    let again = lines
        .iter()
        .rev()
        .find_map(|line| line["aux"]["ID"].as_str());
    assert_eq!(again, Some(ids[1]));
    assert!(!streams(&site.post("nocache=1")).contains("Using cache"));
    // Only the steps of the images that are named count.
    let taken = |from: &str| {
        let lines = site.post(&format!("labels={{\"l\":\"m\"}}&cachefrom=[\"{from}\"]"));
        streams(&lines).matches(" ---> Using cache\n").count()
    };
    assert_eq!(taken("nosuch:1"), 0);
    assert_eq!(taken("all"), 6);
}

#[test]
fn an_image_from_elsewhere_gives_its_steps_to_a_build() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nENV A=1\nRUN date +%s%N > /made\nLABEL a=b\n",
    );
    site.classic(&["-t", "old"]).ok("build");
    let made = site.output("old", "cat /made");
    let archive = site.host().dir.join("old.tar").display().to_string();
    site.docker(&format!("save -o {archive} old"));
    site.docker("rmi old");
    assert_eq!(
        site.docker("images -qa").lines().count(),
        1,
        "the steps went with it"
    );
    site.docker(&format!("load -i {archive}"));
    let told = site
        .classic(&["-t", "new", "--cache-from", "old"])
        .ok("build");
    assert_eq!(told.matches("Using cache").count(), 3, "{told}");
    assert_eq!(site.output("new", "cat /made"), made);
    assert_eq!(site.inspect("new", "Id"), site.inspect("old", "Id"));
}

#[test]
fn a_failed_step_can_be_looked_into() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nRUN echo one > /f\nRUN echo two > /f; exit 3\n",
    );
    let mut command = site.command("docker", &["build", "."]);
    let status = command.env("DOCKER_BUILDKIT", "0").output().unwrap().status;
    assert_eq!(status.code(), Some(3));
    let lines = site.post("");
    let message = "The command '/bin/sh -c echo two > /f; exit 3' returned a non-zero code: 3";
    let last = lines.last().unwrap();
    assert_eq!(last["error"], message);
    assert_eq!(last["errorDetail"]["code"], 3);
    let told: Vec<&str> = lines
        .iter()
        .filter_map(|line| line["stream"].as_str())
        .collect();
    let ids = told.iter().filter_map(|text| text.strip_prefix(" ---> "));
    let ids: Vec<&str> = ids.filter(|id| id.trim().len() == 12).collect();
    assert_eq!(site.output(ids.last().unwrap().trim(), "cat /f"), "one\n");
    // The container is there with what it wrote.
    let left = site.docker("ps -a --format {{.ID}}|{{.Status}}");
    assert_eq!(left.matches("Exited (3)").count(), 2, "{left}");
    let id = left.split('|').next().unwrap();
    site.docker(&format!("commit {id} broken"));
    assert_eq!(site.output("broken", "cat /f"), "two\n");
    site.docker("container prune -f");
    site.post("forcerm=1");
    assert_eq!(site.docker("ps -aq"), "");

    for (step, expect) in [
        (
            "RUN [\"sh\", \"-c\", \"exit 4\"]",
            "The command 'sh -c exit 4' returned a non-zero code: 4",
        ),
        (
            "RUN nosuch",
            "The command '/bin/sh -c nosuch' returned a non-zero code: 127",
        ),
        (
            "COPY nosuch /",
            "COPY failed: file not found in build context or excluded by .dockerignore: \
             stat nosuch: file does not exist",
        ),
    ] {
        site.write("Dockerfile", &format!("FROM busybox:test\n{step}\n"));
        assert_eq!(site.post("forcerm=1").last().unwrap()["error"], expect);
    }
    // A name that is none is reported before the first step.
    let refused = site.post("t=Shop");
    let message = refused[0]["message"].as_str().unwrap();
    assert!(message.contains("must be lowercase"), "{message}");
    assert_eq!(refused.len(), 1);
}

#[test]
fn a_build_that_is_broken_off_leaves_no_container() {
    let mut site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nRUN echo begun; sleep 1000\n",
    );
    for is_killed in [false, true] {
        let mut command = site.command("docker", &["build", "."]);
        command.env("DOCKER_BUILDKIT", "0").stdout(Stdio::piped());
        let mut client = command.spawn().unwrap();
        let mut lines = BufReader::new(client.stdout.take().unwrap()).lines();
        let begun = lines.find(|line| matches!(line, Ok(text) if text == "begun"));
        assert!(begun.is_some());
        assert_eq!(site.docker("ps -q").lines().count(), 1);
        if is_killed {
            site.lab.hosts[0].kill();
            site.lab.hosts[0].start().unwrap();
        }
        let _ = client.kill();
        client.wait().unwrap();
        eventually("the step's container goes", || {
            let left = site.docker("ps -aq");
            left.is_empty().then_some(()).ok_or(left)
        });
    }
}

#[test]
fn an_image_knows_what_it_was_made_from() {
    let site = Site::start();
    site.write("Dockerfile", "FROM busybox:test\nRUN true > /f\n");
    site.docker("build -q -t base --build-arg SOURCE_DATE_EPOCH=86400 .");
    assert_eq!(site.inspect("base", "Created"), "1970-01-02T00:00:00Z");
    let base = site.inspect("base", "Id");
    site.write("Dockerfile", "FROM base\nLABEL a=b\n");
    site.classic(&["-t", "a1"]).ok("build");
    assert_eq!(site.inspect("a1", "Parent"), base);
    site.docker("run --name r1 --network none a1 true");
    let found = site.docker("ps -a --filter ancestor=base --format {{.Names}}");
    assert_eq!(found.trim(), "r1");
    // It is made now, though its files are old.
    site.docker("rm r1");
    site.docker("image prune -af --filter until=1h");
    site.inspect("a1", "Id");
    let refused = site.run("docker", &["rmi", "-f", &base]);
    let why = "(cannot be forced) - image has dependent child images";
    assert!(refused.error.contains(why), "{}", refused.error);
    site.docker("rmi a1");
    let gone = site.run("docker", &["image", "inspect", &base]);
    assert!(!gone.is_ok, "it had no name any more");
}

#[test]
fn programs_build_with_buildkit_and_without_a_session() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nCOPY . /all\nRUN ls -A /all > /list\n",
    );
    site.write(".dockerignore", "f\n");
    site.write("f", "x");
    let lines = site.post("version=2&t=kit");
    assert!(lines.iter().any(|line| line["id"] == "moby.buildkit.trace"));
    let last = lines.last().unwrap();
    assert_eq!(last["id"], "moby.image.id");
    assert_eq!(last["aux"]["ID"], site.inspect("kit", "Id").as_str());
    // What is sent as a whole is taken as a whole.
    assert_eq!(
        site.output("kit", "cat /list"),
        ".dockerignore\nDockerfile\nf\n"
    );
    let lines = site.post("version=2&q=1");
    assert_eq!(lines.len(), 1);
    assert!(lines[0]["stream"].as_str().unwrap().starts_with("sha256:"));
    site.write("Dockerfile", "FROM busybox:test\nRUN exit 3\n");
    let lines = site.post("version=2");
    let why = "process \"/bin/sh -c exit 3\" did not complete successfully: exit code: 3";
    assert_eq!(lines.last().unwrap()["error"], why);
}

#[test]
fn the_context_is_what_was_sent() {
    let site = Site::start();
    site.write(
        "Dockerfile",
        "FROM busybox:test\nCOPY . /all\nRUN ls -lnA /all > /list\n",
    );
    site.write("conf/a", "1");
    site.write(".dockerignore", "Dockerfile\n.dockerignore\nconf\n");
    let outside = site.context.path().join("conf");
    let archive = site.host().dir.join("dots.tar").display().to_string();
    // Names that begin above the context are within it.
    let folder = outside.display().to_string();
    let words = [
        "-C",
        &folder,
        "-Pcf",
        &archive,
        "../Dockerfile",
        "../.dockerignore",
        "../conf",
    ];
    site.run("tar", &words).ok("tar");
    site.post_file(&archive, "t=dots");
    let list = site.output("dots", "cat /list; cat /all/conf/a");
    // The files that clients send though they are to be left out are not copied.
    assert!(
        !list.contains("Dockerfile") && !list.contains(".dockerignore"),
        "{list}"
    );
    assert!(list.ends_with("conf\n1"), "{list}");
}

#[test]
fn events_tell_of_new_images() {
    let site = Site::start();
    site.write("Dockerfile", "FROM busybox:test\nRUN true > /f\n");
    let created = |image: &str| {
        let id = site.inspect(image, "Id");
        let words = ["events", "--since=0", "--until=0s", "--filter=event=create"];
        let words = [&words[..], &["--filter=type=image"]].concat();
        // Until the end of the last whole second.
        eventually("the event is reported", || {
            let told = site.run("docker", &words).ok("events");
            told.contains(&id).then_some(()).ok_or(told)
        });
    };
    site.classic(&["-t", "old"]).ok("build");
    created("old");
    site.docker("build -q -t new .");
    created("new");
    site.docker("create --name c1 old");
    site.docker("commit c1 committed");
    created("committed");
}
