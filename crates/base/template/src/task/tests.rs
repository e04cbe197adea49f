use super::*;
use skep_objects::swarmkit::{Annotations, Driver, Platform, mount::VolumeOptions};

fn task() -> Task {
    let annotations = Annotations {
        name: "web".to_owned(),
        labels: [("a".to_owned(), "b".to_owned())].into(),
        ..Annotations::default()
    };
    Task {
        id: "t1".into(),
        service_id: "s1".into(),
        node_id: "n1".into(),
        slot: 3,
        service_annotations: Some(annotations.into()),
        ..Task::default()
    }
}

fn node() -> NodeDescription {
    NodeDescription {
        hostname: "host".into(),
        platform: Some(Platform {
            architecture: "x86_64".into(),
            os: "linux".into(),
        }),
        ..NodeDescription::default()
    }
}

#[track_caller]
fn check(text: &str, payload: Option<&Payload>, expected: &str) {
    let context = TaskContext {
        task: &task(),
        node: &node(),
        payload,
    };
    let shown = context.expand(text).unwrap_or_else(|e| e.to_string());
    assert_eq!(shown, expected, "{text}");
}

#[test]
fn placeholders_are_replaced() {
    for (text, expected) in [
        ("plain }}", "plain }}"),
        (
            "{{.Service.Name}}.{{.Task.Slot}} {{.Service.ID}} {{.Task.ID}} {{.Task.Name}}",
            "web.3 s1 t1 web.3.t1",
        ),
        (
            "{{.Node.ID}} {{.Node.Hostname}} {{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}",
            "n1 host linux/x86_64",
        ),
        (
            "{{index .Service.Labels \"a\"}}{{index .Service.Labels `no`}}{{.Service.Labels}}",
            "bmap[a:b]",
        ),
        (
            "{{range $k, $v := .Service.Labels}}{{$k}}={{$v}};{{end}}{{with .Node}}{{.ID}}{{end}}",
            "a=b;n1",
        ),
        ("{{join \",\" .Task.ID \"x\" \"y\"}}", "t1,x,y"),
        (
            "{{if eq .Task.Slot \"3\"}}a{{else}}b{{end}} {{printf \"%5s|\" .Task.ID}}",
            "a    t1|",
        ),
    ] {
        check(text, None, expected);
    }
}

#[test]
fn what_is_not_known_is_refused_in_gos_words() {
    for (text, expected) in [
        (
            "{{.Foo}}",
            "1:2: executing \"expansion\" at <.Foo>: can't evaluate field Foo in type *template.Context",
        ),
        (
            "{{.Node.hostname}}",
            "1:7: executing \"expansion\" at <.Node.hostname>: can't evaluate field hostname in type struct { ID string; Hostname string; Platform template.Platform }",
        ),
        (
            "{{.Service.Labels.z}}",
            "1:10: executing \"expansion\" at <.Service.Labels.z>: map has no entry for key \"z\"",
        ),
        ("{{foo 1}}", "1: function \"foo\" not defined"),
        ("{{json .Task}}", "1: function \"json\" not defined"),
        ("{{env \"A\"}}", "1: function \"env\" not defined"),
        ("a\n{{.Task", "2: unclosed action"),
    ] {
        check(text, None, &format!("template: expansion:{expected}"));
    }
}

#[test]
fn payloads_have_what_their_container_has() {
    let payload = Payload {
        env: [("A".into(), "1".into())].into(),
        secrets: [("key".into(), "k".into())].into(),
        configs: [("c".into(), "{{.X}}".into())].into(),
    };
    let text = "{{env \"A\"}}{{env \"B\"}}{{secret \"key\"}}{{config \"c\"}}{{.Task.Slot}}{{.Context.Task.ID}}";
    check(text, Some(&payload), "1k{{.X}}3t1");
    check(
        "{{secret \"no\"}}",
        Some(&payload),
        "template: expansion:1:2: executing \"expansion\" at <secret \"no\">: error calling secret: secret target no not found",
    );
    check(
        "{{.Foo}}",
        Some(&payload),
        "template: expansion:1:2: executing \"expansion\" at <.Foo>: can't evaluate field Foo in type *template.PayloadContext",
    );
}

#[test]
fn a_container_is_expanded_where_docker_expands_it() {
    let context = TaskContext {
        task: &task(),
        node: &node(),
        payload: None,
    };
    let bad = |text: &str| BTreeMap::from([("k".to_owned(), text.to_owned())]);
    let with = |change: &dyn Fn(&mut ContainerSpec)| {
        let mut spec = ContainerSpec {
            hostname: "{{.Task.ID}}".into(),
            env: vec!["{{.Foo}}".into(), "A={{.Task.ID}}=x".into()],
            mounts: vec![Mount {
                source: "{{.Service.Name}}".into(),
                target: "/{{.Task.Slot}}".into(),
                volume_options: Some(VolumeOptions {
                    labels: bad("{{.Node.ID}}"),
                    driver_config: Some(Driver::default()),
                    ..VolumeOptions::default()
                }),
                ..Mount::default()
            }],
            ..ContainerSpec::default()
        };
        change(&mut spec);
        context.expand_container(&spec)
    };
    let good = with(&|_| ()).unwrap();
    assert_eq!(good.hostname, "t1");
    assert_eq!(good.env, ["{{.Foo}}", "A=t1=x"]);
    let mount = &good.mounts[0];
    assert_eq!(
        (mount.source.as_str(), mount.target.as_str()),
        ("web", "/3")
    );
    assert_eq!(mount.volume_options.as_ref().unwrap().labels, bad("n1"));
    for (change, expected) in [
        (
            &(|spec: &mut ContainerSpec| spec.env = vec!["A={{}}".into()])
                as &dyn Fn(&mut ContainerSpec),
            "env failed: expanding env \"A={{}}\": ",
        ),
        (&|spec| spec.hostname = "{{}}".into(), "hostname failed: "),
        (
            &|spec| spec.mounts[0].source = "{{}}".into(),
            "mounts failed: expanding mount source \"{{}}\": ",
        ),
        (
            &|spec| spec.mounts[0].volume_options.as_mut().unwrap().labels = bad("{{}}"),
            "mounts failed: expanding volume labels: expanding map entry \"k\"=\"{{}}\": ",
        ),
    ] {
        let why = "template: expansion:1: missing value for command";
        assert_eq!(with(change), Err(format!("expanding {expected}{why}")));
    }
}

#[test]
fn the_texts_of_a_container_share_one_limit() {
    let context = super::TaskContext {
        task: &Default::default(),
        node: &Default::default(),
        payload: None,
    };
    let expand = |count: usize| {
        let spec = super::ContainerSpec {
            env: vec![r#"A={{range 1000}}{{printf "%4000s" ""}}{{end}}"#.to_owned(); count],
            ..Default::default()
        };
        context.expand_container(&spec).map(drop)
    };
    assert_eq!(expand(1), Ok(()));
    let error = expand(20).unwrap_err();
    assert!(error.contains("exceeded maximum template work"), "{error}");
}

#[test]
fn an_escaped_value_expands_to_itself() {
    let (task, node) = super::sample();
    let context = TaskContext {
        task: &task,
        node: &node,
        payload: None,
    };
    for text in [
        "A={{ title }}",
        "A={{.Name}} {{{x}}}",
        "A=p{{w",
        "A={{.Task.Slot}}",
    ] {
        let mut entry = text.to_owned();
        super::escape_invalid(std::iter::once(&mut entry));
        assert_eq!(
            context.expand(&entry).unwrap(),
            text.replace("{{.Task.Slot}}", "1")
        );
    }
}
