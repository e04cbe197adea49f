//! An application in a browser: its card, its graphs, and the search for an error of long ago.

use std::time::Duration;

use serde_json::json;
use skep_testkit::{Cluster, eventually_within};

use super::browser::Browser;
use super::{OwnPage, accessibility, site};
use crate::command_line::checked;
use crate::observe::app::{await_answer, clients, deploy, web};
use crate::operations::await_text;

/// Nodes take a reading twice a minute.
const READINGS_DEADLINE: Duration = Duration::from_secs(150);

#[test]
fn an_error_of_30_releases_ago_is_found_with_its_release() {
    let site = site(Cluster::standard());
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    let release = |number: usize| {
        let (code, says) = match number {
            3 => ("500", "ERROR: no column <price>".to_owned()),
            _ => ("200", format!("listening, version {number}")),
        };
        let mut web = web(&site, code, &says);
        // Releases have their times in whole seconds.
        web["deploy"]["update_config"]["monitor"] = json!("1s");
        deploy(&site, &web, &format!("--message change-{number}")).ok();
    };
    release(1);
    let _load = clients(worker);
    (2..=33).for_each(release);

    let browser = Browser::start(&site.client);
    let page = OwnPage::start(manager, &browser);
    browser.open(&page.link);
    for text in [
        "Applications",
        "http://shop.test",
        "Release 33",
        "change-33",
    ] {
        browser.see(text);
    }
    eventually_within(READINGS_DEADLINE, "the card has the errors", || {
        let text = browser.text();
        (text.contains("recent requests") && !text.contains("no errors"))
            .then_some(())
            .ok_or(text)
    });
    browser.screenshot("applications");
    browser.click("shop");
    browser.see("Roll back");
    browser.screenshot("application");

    browser.click("Search logs");
    browser.fill("logText", "no column <PRICE>");
    browser.keys("\n");
    browser.see("1 line found.");
    browser.see("ERROR: no column <price>");
    browser.screenshot("log-search");
    assert_eq!(
        accessibility::violations(&browser, "the found lines"),
        [""; 0]
    );
    browser.click("Release 3");
    browser.see("Release 3: succeeded");
    browser.see("change-3”");
    browser.screenshot("earlier-release");

    browser.click("Metrics");
    eventually_within(READINGS_DEADLINE, "the graphs are drawn", || {
        let count = browser.run(
            "return document.querySelectorAll('.graph canvas').length",
            &[],
        );
        (count == 9).then_some(()).ok_or_else(|| browser.text())
    });
    browser.see("Releases in this period");
    browser.screenshot("graphs");
    assert_eq!(accessibility::violations(&browser, "the graphs"), [""; 0]);
    browser.run("document.querySelector('.plot').focus()", &[]);
    browser.keys("\u{e012}");
    browser.until(
        "the left arrow shows a value",
        "return document.querySelector('.plot-readout').textContent.endsWith('/min')",
        "true",
    );

    checked::skep(
        manager,
        "service update -d --label-add skep.canary=manual --env-add SAYS=new shop_web",
    );
    browser.run("location.hash = '#/services/shop_web'", &[]);
    browser.see("Canary: waiting for");
    browser.screenshot("canary");
    browser.click("Promote");
    await_text(
        manager,
        "skep service inspect -f {{.UpdateStatus.State}} shop_web",
        "completed",
    );
    browser.click("Maintenance");
    browser.fill("maintenance", "Back soon");
    browser.click("Begin");
    await_answer(worker, "Back soon", "503");
    browser.click("End maintenance");
    await_answer(worker, "new", "200");
}
