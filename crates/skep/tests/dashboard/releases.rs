//! A stack's releases and logs in a browser.

use serde_json::{Value, json};
use skep_testkit::Site;

use crate::dashboard::browser::Browser;
use crate::dashboard::forms::set;

fn stack_file(image: &str, word: &str) -> Value {
    let service = |word: &str| {
        json!({
            "image": image,
            "command": ["sh", "-c", "echo says-$$WORD; exec sleep 1000"],
            "environment": {"WORD": word, "PASSWORD": format!("hidden-{word}")},
            "stop_grace_period": "1s",
        })
    };
    json!({"services": {"app": service(word), "db": service("db")}})
}

pub fn history_and_rollback(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let path = manager.dir.join("blog.yml");
    let path = path.to_str().unwrap();
    for word in ["one", "two"] {
        std::fs::write(path, stack_file(&site.image, word).to_string()).unwrap();
        manager
            .skep(&["stack", "deploy", "--detach=false", "-c", path, "blog"])
            .ok();
    }
    browser.run("location.hash = '#/stacks/blog/logs'", &[]);
    browser.see("says-two");
    browser.see("says-db");

    browser.click("Releases");
    browser.see("Changes from release 1 to 2");
    browser.see("Variable PASSWORD");
    assert!(!browser.text().contains("hidden-"));
    browser.click("Release 1");
    browser.click("Roll back to this release");
    browser.see("Compared with release 2");
    browser.click("Roll back");
    browser.see("Release 3: succeeded");
    let format = "--format={{.Spec.TaskTemplate.ContainerSpec.Env}}";
    let variables = manager
        .docker(&["service", "inspect", format, "blog_app"])
        .ok();
    assert!(variables.contains("WORD=one"), "{variables}");

    // With the health check, the task never counts as running.
    let mut file = stack_file(&site.image, "broken");
    file["services"]["app"]["command"][2] = json!("echo says-$$WORD; exit 1");
    file["services"]["app"]["healthcheck"] = json!({"test": ["CMD", "false"]});
    browser.click("File");
    browser.see("This file was deployed from the command line.");
    let has_file = "return document.querySelector('.code textarea').value.includes('hidden-two')";
    browser.until("the last deployed file is shown", has_file, "true");
    set(browser, ".code textarea", &file.to_string());
    browser.see("The file is valid.");
    browser.click("Roll back on failure");
    browser.click("Deploy");
    browser.click("Releases");
    browser.click("Release 4");
    browser.see("Release 4: failed");
    browser.see("says-broken");
    browser.see("Its rollback is release 5.");

    // A failed hook is the editor's result, also if it does not wait for tasks.
    let mut file = stack_file(&site.image, "three");
    file["services"]["app"]["deploy"] = json!({"labels": {"skep.pre-deploy": "false"}});
    browser.click("File");
    browser.click("Roll back on failure");
    set(browser, ".code textarea", &file.to_string());
    browser.click("Deploy");
    browser.see("Release 6 of stack blog did not succeed");
}
