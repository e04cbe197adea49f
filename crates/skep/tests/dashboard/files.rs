//! Files of containers in the page: listed by their real names, shown, and changed.

use skep_testkit::{Site, eventually};

use crate::dashboard::browser::Browser;
use crate::dashboard::forms::set;

/// Makes what is looked at: an umlaut, an emoji, Windows' line ends, and a very long file.
const SCRIPT: &str = "cd /tmp; echo seen > 'Übersicht 😀.txt'; printf 'a\\r\\nb\\r\\n' > windows.txt; chmod 640 windows.txt; \
    i=0; while [ $i -lt 70000 ]; do i=$((i+1)); echo line $i; done > long.log; touch done; \
    trap exit TERM; while :; do sleep 1; done";

/// Files that a running container has written, and the same ones when it has ended.
pub fn files_of_a_container(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let run = [
        "run",
        "--detach",
        "--name",
        "writer",
        &site.image,
        "sh",
        "-c",
        SCRIPT,
    ];
    manager.docker(&run).ok();
    eventually("the files are written", || {
        let done = manager.docker(&["exec", "writer", "ls", "/tmp/done"]);
        (done.code == 0).then_some(()).ok_or(done.stderr)
    });
    browser.click("Containers");
    browser.click("writer");
    browser.click("Files");
    browser.click("tmp/");
    browser.click("Übersicht 😀.txt");
    let shown = "return document.querySelector('[name=file-text]')?.value";
    browser.until("the file is shown", shown, "seen\n");
    browser.screenshot("file");
    browser.click("Cancel");

    browser.click("windows.txt");
    browser.until("the next file is shown", shown, "a\nb\n");
    set(browser, "[name=file-text]", "a\nc\n");
    browser.click("Save");
    browser.see("/tmp/windows.txt saved.");
    let now = "od -c /tmp/windows.txt | head -n 1; stat -c %a /tmp/windows.txt";
    let now = manager.docker(&["exec", "writer", "sh", "-c", now]).ok();
    let words: Vec<&str> = now.split_whitespace().collect();
    assert_eq!(
        words,
        ["0000000", "a", "\\r", "\\n", "c", "\\r", "\\n", "640"]
    );

    browser.click("long.log");
    browser.see("Showing the first 524 kB of");
    browser.click("Close");
    manager.docker(&["stop", "writer"]).ok();
    browser.see("exited");
    browser.see("Übersicht 😀.txt");
    manager.docker(&["rm", "writer"]).ok();
}
