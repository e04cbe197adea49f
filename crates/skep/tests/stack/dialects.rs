//! A running stack changes its dialect only with `--dialect`.

use super::Site;

const FILE: &str =
    "services: {a: {image: 'IMAGE', env_file: a.env, volumes: ['/a:/a'], deploy: {replicas: 0}}}\n";

#[test]
fn a_running_stack_keeps_its_values_whichever_command_deploys_it() {
    let site = Site::start();
    site.write("a.env", "PW=pa$word9\n");
    site.write("s.yml", FILE);
    site.write("compose.yml", &format!("name: x\n{FILE}"));
    std::os::unix::fs::symlink(&site.host().program, site.path("docker")).unwrap();
    let by_link = |file: &str| {
        let args = ["stack", "deploy", "-d", "-c", &site.path(file), "s"];
        site.host().run_client(&site.path("docker"), &args)
    };
    let variables = || {
        site.docker("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} s_a")
            .ok()
    };

    site.docker("stack deploy -d -c FILES/s.yml s").ok();
    by_link("s.yml").ok();
    for output in [
        by_link("compose.yml"),
        site.skep("stack deploy -d -c FILES/s.yml s"),
        site.skep("stack deploy -d -c FILES/compose.yml s"),
        site.skep("stack deploy -d --profile p -c FILES/s.yml s"),
        site.skep("stack deploy -d --env-file FILES/a.env -c FILES/s.yml s"),
    ] {
        let error = output.refused();
        assert!(
            error.contains("variable PW of s_a") && !error.contains("word9"),
            "{error}"
        );
    }
    assert!(
        by_link("compose.yml")
            .refused()
            .contains("create_host_path of mount /a")
    );
    assert_eq!(variables(), "[PW=pa$word9]");

    site.skep("stack deploy -d --dialect compose -c FILES/s.yml s")
        .ok();
    site.skep("stack deploy -d -c FILES/s.yml s").ok();
    for file in ["s.yml", "compose.yml"] {
        by_link(file).ok();
        assert_eq!(variables(), "[PW=pa]", "{file}");
    }
    site.write("version.yml", &format!("version: '3.8'\n{FILE}"));
    site.skep("stack deploy -d -c FILES/version.yml s").ok();
    assert_eq!(variables(), "[PW=pa]");
    // As an earlier release has deployed it.
    site.docker("service update -d --label-rm skep.stack.dialect s_a")
        .ok();
    site.write("a.env", "PW='second'\n");
    by_link("s.yml").ok();
    assert_eq!(variables(), "[PW=second]");
    // Without the mount, only the label shows how the next value is meant.
    let plain = FILE.replace("'/a:/a'", "");
    site.write("s.yml", &plain);
    site.write("a.env", "PW='third'\n");
    by_link("s.yml").ok();
    assert_eq!(variables(), "[PW=third]");

    // Without a record, the running values decide.
    site.docker("stack rm --detach=false s").ok();
    site.write("a.env", "PW=plain\n");
    site.write(
        "s.yml",
        &plain.replace("deploy:", "tmpfs: [/t], privileged: true, deploy:"),
    );
    site.docker("stack deploy -d -c FILES/s.yml s").ok();
    by_link("s.yml").ok();
    site.write("a.env", "PW=ed$ited\n");
    let error = site.skep("stack deploy -d -c FILES/s.yml s").refused();
    for setting in ["mount /t of", "privileged of", "variable PW of"] {
        assert!(error.contains(setting), "{error}");
    }

    site.write(
        "s.yml",
        &plain.replace("env_file: a.env", "environment: [SKEP_T_PW]"),
    );
    for (dotenv, warns) in [("OTHER=1", false), ("SKEP_T_PW=1", true)] {
        site.write(".env", dotenv);
        assert_eq!(by_link("s.yml").stderr.contains(".env has values"), warns);
    }
}
