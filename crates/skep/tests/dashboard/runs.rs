//! The schedule and the hooks of a service, and the progress of an upgrade.

use skep_testkit::Site;

use crate::dashboard::browser::Browser;

pub fn of_a_job_with_a_hook(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let create = "service create --name report --mode replicated-job -l skep.schedule=@yearly -l";
    let more = [
        "skep.pre-deploy=echo '<b>migrated</b>'",
        &site.image,
        "false",
    ];
    manager
        .skep(&create.split(' ').chain(more).collect::<Vec<_>>())
        .ok();
    browser.run("location.hash = '#/services/report/runs'", &[]);
    browser.see("@yearly (UTC)");
    browser.see("<b>migrated</b>");
    browser.click("Pause schedule");
    browser.see("Resume schedule");
    browser.click("Run now");
    browser.click("Run");
    browser.see("The last scheduled run of report failed");
    browser.see("manual");
    browser.screenshot("runs");
    browser.click("Failures");
    browser.see(" on host");
    browser.click("Commands");
    browser.see("skep service exec report");
    browser.click("Close");
    manager.docker(&["service", "rm", "report"]).ok();
    browser.click("Nodes");
    browser.click("History");
    browser.see("Outages and elections");
    browser.click("Close");
    browser.click("Overview");
}

pub fn of_an_upgrade(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let label = "skep.upgrade.progress=node 2 of 3";
    manager
        .docker_with_input(
            &["config", "create", "-l", label, "skep-upgrade", "-"],
            b"lock",
        )
        .ok();
    browser.see("The swarm is being upgraded");
    browser.see("node 2 of 3");
    manager.docker(&["config", "rm", "skep-upgrade"]).ok();
}
