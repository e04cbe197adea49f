//! Keyboard use, phones, long content and low vision: `axe-core` checks each view in
//! light and dark by the rules of WCAG 2.2, level AA.

use skep_testkit::Host;

use crate::dashboard::browser::{Browser, WINDOW};

const PHONE: (u32, u32) = (375, 760);
const ESCAPE: &str = "\u{e00c}";

/// Waits until the focused element has this text.
#[track_caller]
fn has_focus(browser: &Browser, wanted: &str) {
    let focused = "const at = document.activeElement; return (at.value || at.textContent).trim()";
    browser.until(&format!("{wanted} has the focus"), focused, wanted);
}

/// Where the stack `shop` and another node are.
pub fn keyboard_navigation(browser: &Browser, other: &Host) {
    // A search leads to a page, and the focus moves with it.
    browser.click("Services");
    browser.see("New service");
    browser.keys("/");
    browser.see("Go to");
    browser.keys(&other.name);
    browser.keys("\n");
    let heading = "return document.activeElement.tagName";
    browser.until("the heading has the focus", heading, "H1");

    // A dialog focuses its submit button, unless the action is destructive.
    browser.click("Drain");
    has_focus(browser, "Drain");
    browser.keys(ESCAPE);
    browser.click("Stacks");
    browser.click("shop");
    browser.click("Remove");
    has_focus(browser, "Cancel");
    // Going back closes the dialog.
    browser.run("history.back()", &[]);
    let open = "return String(document.querySelectorAll('dialog').length)";
    browser.until("the dialog is closed", open, "0");

    // What was searched for is still there.
    browser.click("Services");
    browser.see("New service");
    let search = "const field = document.querySelector('.search'); field.focus(); return ''";
    browser.run(search, &[]);
    browser.keys("sho");
    let rows = "return [...document.querySelectorAll('.row')].length + ' ' + document.querySelector('.search')?.value";
    browser.until("services are found", rows, "2 sho");
    browser.click("shop_db");
    browser.see("Settings");
    browser.run("history.back()", &[]);
    browser.until("the search stays", rows, "2 sho");
}

/// A button beside which another appears stays itself, and one that says something else keeps the focus.
pub fn buttons_stay(browser: &Browser) {
    let draw = "
        const { h, render } = await import('/dom.js');
        const frame = document.body.appendChild(document.createElement('div'));
        const draw = (...texts) => render(frame, texts.map((text) => h('button', null, text)));
        draw('Remove');
        const held = frame.firstChild;
        draw('Stop', 'Remove');
        const beside = held.textContent + ' ' + [...frame.children].indexOf(held);
        const stop = frame.firstChild;
        draw('Start', 'Remove');
        const after = stop.textContent + ' ' + frame.textContent;
        frame.remove();
        return beside + ', ' + after;";
    let seen = browser.run(&format!("return (async () => {{ {draw} }})()"), &[]);
    assert_eq!(seen, "Remove 1, Start StartRemove");
}

/// What is typed after a selection goes to the shell.
pub fn in_a_terminal(browser: &Browser) {
    browser.click("Containers");
    browser.click("web.");
    browser.click("Terminal");
    let prompt = "return String(document.querySelector('.terminal')?.textContent.includes('#'))";
    browser.until("the terminal has a prompt", prompt, "true");
    let select = "
        const frame = document.querySelector('.terminal');
        frame.focus();
        getSelection().selectAllChildren(frame.querySelector('.terminal-row'));
        return ''";
    browser.run(select, &[]);
    browser.keys("echo $((9*9))st avenue\n");
    browser.see("81st avenue");
}

pub fn long_content(browser: &Browser) {
    browser.click("Stacks");
    browser.click("New stack");
    let long = "
        const area = document.querySelector('.code textarea');
        if (!area) return 'no field';
        area.value = 'services:\\n' + '  # nothing\\n'.repeat(800);
        area.dispatchEvent(new Event('input', {bubbles: true}));
        return ''";
    browser.until("a long file is written", long, "");
    let fits = "
        return String(document.querySelectorAll('.numbers span').length > 800 && document.querySelector('.code').clientHeight < innerHeight)";
    browser.until("the file scrolls within the page", fits, "true");
    let is_usable = "
        const text = document.querySelector('.code textarea').value;
        const isHighlighted = document.querySelector('.highlighted').textContent.trim() === text.trim() && document.querySelectorAll('.yaml-comment').length === 800;
        return isHighlighted && document.querySelector('.deploy-bar .main').getBoundingClientRect().bottom <= innerHeight";
    browser.until("it is highlighted, with Deploy in view", is_usable, "true");

    browser.resize((1400, 420));
    browser.click("Services");
    browser.click("web");
    browser.click("Settings");
    browser.click("Edit settings");
    let is_seen = "
        const box = document.querySelector('dialog [type=submit]')?.getBoundingClientRect();
        const content = document.querySelector('.dialog-content');
        return String(Boolean(box) && box.bottom <= innerHeight && content.scrollHeight > content.clientHeight)";
    browser.until("the button is in sight", is_seen, "true");
    browser.keys(ESCAPE);
    browser.resize(WINDOW);
}

/// Nothing is beside the edge of a phone, and nothing is left out.
pub fn on_a_phone(browser: &Browser) {
    browser.resize(PHONE);
    let service = browser.run("return location.hash.split('/')[2]", &[]);
    let service = format!("#/services/{}", service.as_str().unwrap());
    for view in [
        "#/secrets",
        "#/volumes",
        "#/nodes",
        "#/containers",
        &service,
    ] {
        browser.run("location.hash = arguments[0]", &[view]);
        let outside = "
            if (!document.querySelector('.row, .empty')) return 'no rows';
            const within = (one) => { const box = one.getBoundingClientRect(); return box.left >= 0 && box.right <= innerWidth + 0.5 };
            const cells = [...document.querySelectorAll('.row > *, .row button, .row a')].filter((one) => one.getClientRects().length);
            return cells.filter((one) => !within(one)).map((one) => one.textContent).join(', ')";
        browser.until(&format!("{view} fits"), outside, "");
    }
    let since =
        "return String(Boolean(document.querySelector('.row time')?.getClientRects().length))";
    browser.until("tasks say since when", since, "true");
    browser.resize(WINDOW);
}

/// No cell or button of these views' tables is cut off, on a laptop or a phone.
pub fn tables_fit(browser: &Browser, views: &[&str]) {
    let cut_off = "
        const table = document.querySelector('.table:not([data-checked])');
        if (!table) return 'no table';
        const sticksOut = (one) => {
            const [inner, outer] = [one, one.parentElement].map((it) => it.getBoundingClientRect());
            return inner.width > 0 && (inner.left < outer.left - 0.5 || inner.right > outer.right + 0.5) };
        const cut = [table, ...table.querySelectorAll('.row > *, .row .button')].filter(sticksOut);
        if (!cut.length) table.dataset.checked = '';
        return cut.map((one) => one.outerHTML).join()";
    for size in [(1280, 720), PHONE] {
        browser.resize(size);
        for &view in views {
            browser.run("location.hash = '/' + arguments[0]", &[view]);
            browser.until(&format!("{view} fits into {size:?}"), cut_off, "");
        }
    }
    browser.resize(WINDOW);
}

/// The addresses of the page's views.
fn views(manager: &Host) -> Vec<String> {
    let id = |path: &str, field: &str| {
        let found = manager.api("GET", path, None).unwrap().json();
        let one = if found.is_array() { &found[0] } else { &found };
        one[field].as_str().unwrap().to_owned()
    };
    let lists = [
        "",
        "services",
        "stacks",
        "nodes",
        "containers",
        "networks",
        "volumes",
        "images",
        "domains",
        "domains/certificates",
        "backups",
        "alerts",
        "plugins",
    ];
    let mut views = lists.map(str::to_owned).to_vec();
    views.extend(["secrets", "configs", "events", "stacks/shop/file"].map(str::to_owned));
    views.extend(["", "/metrics", "/search"].map(|part| format!("stacks/shop{part}")));
    let service = format!("services/{}", id("/services/web", "ID"));
    views.extend(["", "/logs", "/settings", "/versions"].map(|part| format!("{service}{part}")));
    views.push(format!("nodes/{}", id("/nodes", "ID")));
    views.push(format!("networks/{}", id("/networks", "Id")));
    let container = format!("containers/-/{}", id("/containers/json", "Id"));
    views.extend(["", "/terminal", "/files", "/settings"].map(|part| format!("{container}{part}")));
    views
}

/// Checks every view with `axe-core`.
pub fn all_views_are_accessible(browser: &Browser, manager: &Host) {
    let mut found = Vec::new();
    for view in views(manager) {
        browser.run("location.hash = '/' + arguments[0]", &[&view]);
        // Until it was drawn, and its data came.
        let drawn = "return String(Boolean(document.querySelector('main h1')) && document.querySelector('main .empty')?.textContent !== '…')";
        browser.until(&format!("{view} is drawn"), drawn, "true");
        found.extend(violations(browser, &view));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// What `axe-core` finds in the page as it is.
pub fn violations(browser: &Browser, place: &str) -> Vec<String> {
    let axe = skep_testkit::tool("clients/axe/axe_playwright_python/axe.min.js");
    let axe = std::fs::read_to_string(axe).expect("cargo xtask install brings axe-core");
    if browser.run("return typeof axe", &[]) == "undefined" {
        browser.run(&format!("{axe}; window.axe = axe;"), &[]);
    }
    let check = "
        const tags = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'];
        return axe.run(document, {runOnly: {type: 'tag', values: tags}, resultTypes: ['violations']}).then((result) =>
            result.violations.flatMap((rule) => rule.nodes.map((node) =>
                `${rule.id}: ${node.html.slice(0, 160)} ${node.any[0]?.message ?? ''}`)))";
    // What is just appearing is smaller and paler than it will be.
    let still = "
        const sheet = new CSSStyleSheet();
        sheet.replaceSync('* { animation: none !important; transition: none !important }');
        document.adoptedStyleSheets = [sheet]";
    browser.run(still, &[]);
    let mut found = Vec::new();
    for scheme in ["light", "dark"] {
        browser.prefer(scheme);
        for violation in browser.run(check, &[]).as_array().unwrap() {
            found.push(format!(
                "/{place} ({scheme}): {}",
                violation.as_str().unwrap()
            ));
        }
    }
    found
}
