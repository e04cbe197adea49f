//! A context that lists several managers. A script stands in for `ssh`.

use skep_testkit::Cluster;

use super::{PROGRAM, assert_has, sh};

pub fn the_first_manager_that_answers_is_used(cluster: &Cluster) {
    // One does not answer, one is a worker, and one is not the node that it was.
    let servers = [
        ("off", "host1"),
        ("host4", "host4"),
        ("host3", "host5"),
        ("host2", "host2"),
    ]
    .map(|(host, node)| {
        let id = cluster.hosts[0]
            .docker(&["node", "inspect", "-f", "{{.ID}}", node])
            .ok();
        format!(r#"{{"Url":"ssh://{host}","Node":"{id}","IsManager":true,"HasFirewall":false}}"#)
    });
    let script = format!(
        r#"mkdir bin; echo 'while [ "$1" != -- ]; do shift; done; exec {PROGRAM} -H unix://$PWD/../$2/skep.sock system dial-stdio' >bin/ssh
        sed -i '1i #!/bin/sh' bin/ssh; chmod +x bin/ssh
        skep context create all --docker host=ssh://off/run/skep/skep.sock >/dev/null
        sed -i 's|"Metadata":{{[^}}]*|"Metadata":{{"Servers":[{}]|' $DOCKER_CONFIG/contexts/meta/*/meta.json
        docker context inspect all >/dev/null
        PATH=$PWD/bin:$PATH skep --context all info --format '{{{{.Name}}}}'"#,
        servers.join(",")
    );
    let output = sh(&cluster.hosts[0], &script);
    assert_has(&output.stderr, "Using the manager ssh://host2");
    assert_eq!(output.ok(), "host2");
}
