//! Values of Go's types.

use super::{check_service, check_wrong};

#[test]
fn types_are_gos() {
    check_service("{{.CreatedAt}}", "2026-11-28 09:26:21.94 +0000 UTC");
    check_service(
        "{{.Meta.Version.Index}} {{.Version}} {{.Spec.Annotations.Name}}",
        "14 14 web",
    );
    check_service(
        "{{.Spec.Mode.Replicated.Replicas}} {{.Spec.Mode.Global}}",
        "3 <no value>".replace("<no value>", "<nil>").as_str(),
    );
    check_service(
        "{{with .Spec.TaskTemplate.ContainerSpec}}{{.StopGracePeriod}} {{.Env}} {{.TTY}}{{range .Secrets}} {{.File.Mode}}{{end}}{{end}}",
        "1m30s [] false -r--------",
    );
    check_service(
        "{{.Spec.UpdateConfig.Delay}} {{.Spec.UpdateConfig.Monitor}}",
        "1.5ms 0s",
    );
    check_service("{{.Endpoint}}", "{{vip []} [{ tcp 80 81 }] []}");
    check_service(
        "{{.Spec.Labels}} {{.Spec.Labels.a}} {{.Spec.Labels.z}}",
        "map[a:b] b <no value>",
    );
    check_service(
        "{{json .Spec.Labels}}{{range .Endpoint.Ports}} {{.PublishedPort}}{{end}}",
        "{\"a\":\"b\"} 81",
    );
}

#[test]
fn times_have_their_methods() {
    for (template, expected) in [
        ("{{.CreatedAt.Unix}}", "1795857981"),
        (
            "{{.CreatedAt.UnixMilli}} {{.CreatedAt.UnixNano}}",
            "1795857981940 1795857981940000000",
        ),
        (
            "{{.CreatedAt.Format \"2006-01-02 15:04:05\"}}",
            "2026-11-28 09:26:21",
        ),
        (
            "{{.CreatedAt.Format \"Mon Jan _2 3:04PM .000 Z07:00 -0700 MST 06 002\"}}",
            "Sat Nov 28 9:26AM .940 Z +0000 UTC 26 332",
        ),
        (
            "{{.CreatedAt.Format \"January Jane Monday,99 .99 .09 é\"}}",
            "November Jane Saturday,94 .94 .09 é",
        ),
        ("{{\"2006\" | .CreatedAt.Format}}", "2026"),
        (
            "{{$t := .CreatedAt}}{{$t.Year}} {{($t).Month}}",
            "2026 November",
        ),
        (
            "{{printf \"%02d %v\" .CreatedAt.Month .CreatedAt.Weekday}}",
            "11 Saturday",
        ),
        ("{{.UpdatedAt.Sub .CreatedAt}}", "60ms"),
        ("{{(.UpdatedAt.Sub .CreatedAt).Seconds}}", "0.06"),
        (
            "{{.UpdatedAt.After .CreatedAt}} {{.CreatedAt.IsZero}}",
            "true false",
        ),
        (
            "{{.CreatedAt.AddDate 0 3 3}} {{.CreatedAt.Round 1000000000}}",
            "2027-03-03 09:26:21.94 +0000 UTC 2026-11-28 09:26:22 +0000 UTC",
        ),
        (
            "{{with .Spec.TaskTemplate.ContainerSpec}}{{.StopGracePeriod.Minutes}}{{end}}",
            "1.5",
        ),
    ] {
        check_service(template, expected);
    }
    for (template, expected) in [
        (
            "{{.CreatedAt.Format}}",
            "12: at <.CreatedAt.Format>: wrong number of args for Format: want 1 got 0",
        ),
        (
            "{{.CreatedAt.Unix 5}}",
            "12: at <.CreatedAt.Unix>: wrong number of args for Unix: want 0 got 1",
        ),
        (
            "{{.CreatedAt.Format 5}}",
            "20: at <5>: expected string; found 5",
        ),
        (
            "{{.CreatedAt.Date}}",
            "12: at <.CreatedAt.Date>: function Date has 3 return values; should be 1 or 2",
        ),
        (
            "{{.CreatedAt.Nope}}",
            "12: at <.CreatedAt.Nope>: can't evaluate field Nope in type time.Time",
        ),
    ] {
        check_wrong(template, expected);
    }
}

#[test]
fn nested_values_print_as_go_has_them() {
    for (template, expected) in [
        (
            "{{printf \"%+v\" .Endpoint.Spec}} {{printf \"%v\" .Endpoint.Spec}}",
            "{Mode:vip Ports:[]} {vip []}",
        ),
        (
            "{{printf \"%#v\" .Endpoint.Ports}}",
            "[]swarm.PortConfig{swarm.PortConfig{Name:\"\", Protocol:\"tcp\", TargetPort:0x50, PublishedPort:0x51, PublishMode:\"\"}}",
        ),
        (
            "{{printf \"%+v\" .Spec.UpdateConfig}}",
            "&{Parallelism:1 Delay:1.5ms FailureAction:pause Monitor:0s MaxFailureRatio:0 Order:}",
        ),
        (
            "{{printf \"%v %+v %#v %d\" .Version .Version .Version .Version}}",
            "14 14 swarm.Version{Index:0xe} {14}",
        ),
        (
            "{{printf \"%q %#v %v\" .Spec.Labels .Spec.Labels .UpdateStatus}}",
            "map[\"a\":\"b\"] map[string]string{\"a\":\"b\"} <nil>",
        ),
        (
            "{{printf \"%s\" .Spec.Mode}}",
            "{%!s(*swarm.ReplicatedService=&{0xc000000000}) %!s(*swarm.GlobalService=<nil>) %!s(*swarm.ReplicatedJob=<nil>) %!s(*swarm.GlobalJob=<nil>)}",
        ),
        (
            "{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{printf \"%+v %o\" .File .File.Mode}}{{else}}none{{end}}",
            "&{Name:k UID:0 GID:0 Mode:-r--------} 400",
        ),
    ] {
        check_service(template, expected);
    }
}
