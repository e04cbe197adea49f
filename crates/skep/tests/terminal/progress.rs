//! How commands show that services converge.

use crate::terminal::Stage;

/// A user who leaves a container by the detach keys gets a message, unless it was started in the same breath.
pub fn detaching(stage: &Stage) {
    let programs = [
        "/usr/bin/env docker".to_owned(),
        stage.skep.display().to_string(),
    ];
    for (number, program) in programs.iter().enumerate() {
        let name = format!("tty{number}");
        stage.make(&format!("run -dit --name {name} web:1 sh"));
        let left = |line: &str| {
            let (shown, code) = stage.session(program, line, 80, "xy");
            let told = shown
                .iter()
                .any(|line| line.contains("read escape sequence"));
            (code, told)
        };
        let lines = [
            (format!("attach --detach-keys x,y {name}"), (Some(1), true)),
            (
                format!("exec -it --detach-keys x,y {name} sh"),
                (Some(1), true),
            ),
            (
                format!("run -it --detach-keys x,y --name {name}b web:1 sh"),
                (Some(0), false),
            ),
        ];
        for (line, expected) in lines {
            assert_eq!(left(&line), expected, "{program} {line}");
        }
        stage.make(&format!("stop -t 0 {name}"));
        let line = format!("start -ai --detach-keys x,y {name}");
        assert_eq!(left(&line), (Some(0), false), "{program} {line}");
        stage.make(&format!("rm -f {name} {name}b"));
    }
}

pub fn without_ids(line: &str) -> String {
    let id = regex::Regex::new(r"\b[a-z0-9]{25}\b").unwrap();
    id.replace_all(line, "ID").into_owned()
}

/// The lines that a terminal shows in the end.
pub fn rendered(text: &str) -> Vec<String> {
    let mut lines: Vec<Vec<char>> = vec![Vec::new()];
    let (mut row, mut column) = (0_usize, 0_usize);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\r' => column = 0,
            '\n' => row += 1,
            '\x1b' => {
                letters.next_if_eq(&'[');
                let mut count = String::new();
                while let Some(digit) = letters.next_if(char::is_ascii_digit) {
                    count.push(digit);
                }
                let count: usize = count.parse().unwrap_or(1);
                match letters.next() {
                    Some('A') => row = row.saturating_sub(count),
                    Some('B') => row += count,
                    Some('K') => lines[row].clear(),
                    Some('J') => lines.truncate(row + 1),
                    _ => {}
                }
            }
            letter => {
                let line = &mut lines[row];
                if line.len() <= column {
                    line.resize(column + 1, ' ');
                }
                line[column] = letter;
                column += 1;
            }
        }
        if lines.len() <= row {
            lines.resize(row + 1, Vec::new());
        }
    }
    let text = |line: Vec<char>| line.into_iter().collect::<String>().trim_end().to_owned();
    let mut lines: Vec<String> = lines.into_iter().map(text).collect();
    while lines.last().is_some_and(String::is_empty) {
        lines.pop();
    }
    lines
}

/// Making and scaling, on a wide terminal and on a narrow one. (Docker's ends an update when it happens to
/// see that the update has ended, with whatever it shows then.)
pub fn progress(stage: &Stage) {
    let monitor = "--update-monitor 200ms --rollback-monitor 200ms --stop-signal SIGKILL";
    let create =
        format!("service create --no-resolve-image --name NAME --replicas 3 {monitor} web:1");
    for (line, columns) in [
        (create.as_str(), 120),
        ("service scale NAME=2", 80),
        ("service scale NAME=4", 120),
    ] {
        let (docker, skep) = stage.both(line, columns);
        assert_eq!(skep, docker, "{line}");
        assert!(!skep.is_empty(), "{line}");
    }
    stage.make("service rm one two");
}

/// Updates that fail, go back and are asked back; jobs and global services.
pub fn updates(stage: &Stage) {
    let quick = "--update-monitor 200ms --rollback-monitor 200ms --restart-delay 10s --stop-signal SIGKILL --stop-grace-period 0s";
    let create =
        format!("service create --no-resolve-image --name NAME --replicas 2 {quick} web:1");
    let job = "service create --no-resolve-image --name NAME-job --mode replicated-job --replicas 3 --max-concurrent 2 --restart-condition none web:1 true";
    let update = "service update --no-resolve-image --update-monitor 3s";
    // The lines of tasks that fail are seen at different moments.
    for (line, has_tasks) in [
        (create.clone(), true),
        (format!("{update} --args false NAME"), false),
        ("service rollback NAME".to_owned(), true),
        (format!("{update} --args false --update-failure-action rollback NAME"), false),
        ("service update --quiet --args 100001 NAME".to_owned(), true),
        ("service update --detach --args 100002 NAME".to_owned(), true),
        (format!("service create --no-resolve-image --name NAME-global --mode global {quick} --constraint node.role==worker web:1"), true),
        (job.to_owned(), true),
        ("service update --force NAME-job".to_owned(), true),
        ("service create --no-resolve-image --name NAME-jobs --mode global-job --constraint node.role==worker web:1 true".to_owned(), true),
        ("service create --no-resolve-image --name NAME-many --replicas 21 --update-monitor 200ms --stop-signal SIGKILL web:1".to_owned(), true),
    ] {
        let (docker, skep) = stage.both(&line, 120);
        let kept = |shown: Vec<String>| -> Vec<String> {
            let is_kept = |line: &String| {
                let is_task = line.split_once(':').is_some_and(|(id, _)| id.contains('/'));
                let is_moment = is_task || line.starts_with("overall progress") || line.starts_with("verify");
                // Either program tells it only where the service has not converged by then.
                line != "rollback: rollback completed" && (has_tasks || !is_moment)
            };
            shown.into_iter().filter(is_kept).collect()
        };
        let (docker, skep) = (kept(docker), kept(skep));
        assert_eq!(skep, docker, "{line}");
        assert!(!skep.is_empty(), "{line}");
    }
    let paused = stage.make("service ls --format {{.Name}}");
    assert!(paused.contains("one-many"), "{paused}");
    for name in ["one", "two"] {
        stage.make(&format!(
            "service rm {name} {name}-global {name}-job {name}-jobs {name}-many"
        ));
    }
}

/// What is not there yet comes without those who asked for it.
pub fn interrupted(stage: &Stage) {
    let line = "service create --no-resolve-image --name NAME --constraint node.role==none web:1";
    let screen = |program: &str, name: &str| {
        let shown =
            stage.interrupted_screen(program, &line.replace("NAME", name), "no suitable node");
        let shown = shown.iter().map(|line| without_ids(line));
        shown.collect::<Vec<_>>()
    };
    let mut docker = screen("/usr/bin/env docker", "one");
    let skep = screen(&stage.skep.to_string_lossy(), "two");
    // Docker's program may end before its last words are out, one or both.
    let last_words = [
        "Operation continuing in background.",
        "Use `docker service ps ID` to check progress.",
    ];
    docker.retain(|line| !last_words.contains(&line.as_str()));
    docker.extend(last_words.map(str::to_owned));
    assert_eq!(skep, docker);
    stage.make("service rm one two");
}
