//! A stack that follows Git, in a browser.

use super::OwnPage;
use super::browser::Browser;
use crate::git::Forge;

#[test]
fn a_stack_is_created_from_a_url_and_shows_its_commits() {
    let forge = Forge::start();
    let repository = forge.shop(false);
    let browser = Browser::start(&forge.site.client);
    let page = OwnPage::start(forge.manager(), &browser);
    browser.open(&page.link);
    browser.click("Stacks");
    browser.click("From Git");
    browser.fill("stack", "shop");
    browser.fill("address", &format!("{}#other", repository.https));
    browser.click("Deploy");
    browser.see("has no branch other");
    browser.fill("address", &format!("{}#main:deploy", repository.https));
    browser.screenshot("from-git");
    browser.click("Deploy");
    browser.see("by The Author: Open the shop deployed");
    browser.see("Last check");

    repository
        .push("<b>Break</b> it", &[("deploy/compose.yaml", "services: [")])
        .unwrap();
    browser.click("Sync");
    browser.see("<b>Break</b> it failed");
    browser.screenshot("git-stack");
    browser.click("Pause");
    browser.see("by a user");
    browser.click("Resume");
    browser.see("Sync");
}
