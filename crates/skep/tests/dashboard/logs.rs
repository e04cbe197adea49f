//! Logs of a service in the page: thousands of lines, of which only those on the screen are drawn.

use skep_testkit::{Site, eventually};

use crate::dashboard::browser::Browser;

/// Lines that each task writes at once.
const LINES: usize = 2000;

/// Two tasks write much, and then a line now and then. Nothing of it is lost, and all is in order.
pub fn search_and_scroll(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    open_long_log(browser, site);
    the_page_shows_the_text_that_the_nodes_search(browser);

    let count = || lines(browser).len();
    assert!((1..100).contains(&count()), "{} lines are drawn", count());
    scroll_up(browser, 1);
    assert!(count() < 100, "{} lines are drawn", count());
    let times = "return [...document.querySelectorAll('.log time')].map((time) => time.title)";
    let times = browser.run(times, &[]);
    let times: Vec<&str> = times
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|at| at.as_str())
        .collect();
    assert!(times.is_sorted(), "{times:?}");

    browser.run(CHOOSE, &["select", "3", "change"]);
    eventually("only errors are shown", || {
        let all = lines(browser);
        let are_errors = all.iter().all(|line| line.contains("ERROR"));
        (are_errors && all.len() == 2)
            .then_some(())
            .ok_or(all.join("\n"))
    });
    browser.run(CHOOSE, &["select", "0", "change"]);
    search(browser);
    save_all_from_a_time_on(browser);
    // This leaves only the newest lines loaded.
    browser.run(CHOOSE, &["input[type=datetime-local]", "", "change"]);
    search(browser);
    manager.docker(&["service", "rm", "chatty"]).ok();
}

fn the_page_shows_the_text_that_the_nodes_search(browser: &Browser) {
    let cases = include_str!("../../../base/lines/src/cases.json");
    let script = "const cases = JSON.parse(arguments[0]);
        const module = new URL('log-lines.js', document.querySelector('script[type=module]').src);
        return import(module).then(({ visibleText }) => cases.filter(([line, shown]) => visibleText(line) !== shown));";
    assert_eq!(browser.run(script, &[cases]), serde_json::json!([]));
}

/// Finds one old line of each task.
fn search(browser: &Browser) {
    browser.run(CHOOSE, &["input", "line 1234.", "input"]);
    eventually("only what was searched for is shown", || {
        let all = lines(browser);
        (all.len() == 2).then_some(()).ok_or(all.join("\n"))
    });
    browser.run(CHOOSE, &["input", "", "input"]);
}

/// Docker's managers lose lines of tasks that write much, but what they have can be scrolled to.
pub fn scroll_with_docker(browser: &Browser, site: &Site) {
    open_long_log(browser, site);
    scroll_up(browser, LINES / 2);
    site.cluster.hosts[0]
        .docker(&["service", "rm", "chatty"])
        .ok();
}

/// Starts two tasks that write [`LINES`] lines, and looks at what they write.
fn open_long_log(browser: &Browser, site: &Site) {
    let script = format!(
        "i=0; while [ $i -lt {LINES} ]; do i=$((i+1)); echo DEBUG line $i.; done; \
         echo ERROR line too many.; while :; do echo INFO still here; sleep 1; done"
    );
    let flags = [
        "service",
        "create",
        "--quiet",
        "--name",
        "chatty",
        "--replicas",
        "2",
    ];
    let run = [&site.image, "sh", "-c", script.as_str()];
    let made = site.cluster.hosts[0].docker(&[&flags[..], &run].concat());
    assert_eq!(made.code, 0, "{}", made.stderr);
    browser.click("Services");
    browser.click("chatty");
    browser.click("Logs");
    browser.see("still here");
}

/// Scrolls until a line with this number, or a lower one, is there.
fn scroll_up(browser: &Browser, wanted: usize) {
    let scroll = "const lines = document.querySelector('.logs-lines'); lines.scrollTop = 0; \
                  lines.dispatchEvent(new WheelEvent('wheel', {deltaY: -100}))";
    let number = |line: &String| -> Option<usize> {
        let (_, rest) = line.split_once("DEBUG line ")?;
        rest.split('.').next()?.parse().ok()
    };
    eventually("older lines are there", || {
        browser.run(scroll, &[]);
        let all = lines(browser);
        let is_there = all.iter().filter_map(number).any(|it| it <= wanted);
        is_there.then_some(()).ok_or(all.join("\n"))
    });
}

/// Sets a field above the lines, and tells the page.
const CHOOSE: &str = "const one = document.querySelector('.logs-bar ' + arguments[0]); \
    one.value = arguments[1]; one.dispatchEvent(new Event(arguments[2]))";

fn save_all_from_a_time_on(browser: &Browser) {
    // From a time on: the first line is the first that there was.
    let hour = "return new Date(Date.now() - 3600e3 - new Date().getTimezoneOffset() * 60e3).toISOString().slice(0, 19)";
    let hour = browser.run(hour, &[]);
    browser.run(
        CHOOSE,
        &[
            "input[type=datetime-local]",
            hour.as_str().unwrap(),
            "change",
        ],
    );
    eventually("the log begins at its beginning", || {
        let all = lines(browser);
        let is_first = all
            .first()
            .is_some_and(|line| line.contains("DEBUG line 1."));
        is_first.then_some(()).ok_or(all.join("\n"))
    });

    // What is saved is all there is, not what was looked at.
    let keep = "URL.createObjectURL = (blob) => { blob.text().then((text) => (window.saved = text)); return 'data:,' }";
    browser.run(keep, &[]);
    browser.click("Save");
    eventually("everything is saved", || {
        let saved = browser.run("return window.saved ?? ''", &[]);
        let count = saved.as_str().unwrap().matches("DEBUG line").count();
        (count == 2 * LINES).then_some(()).ok_or(count.to_string())
    });
    browser.click("Newest lines");
    browser.see("still here");
}

/// The lines that are elements now.
fn lines(browser: &Browser) -> Vec<String> {
    let read = "return [...document.querySelectorAll('.log')].map((line) => line.textContent)";
    let read = browser.run(read, &[]);
    let all = read.as_array().unwrap().iter();
    all.map(|line| line.as_str().unwrap().to_owned()).collect()
}
