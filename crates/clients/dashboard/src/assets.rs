//! The page's static files, embedded in the program. For development, `SKEP_DASHBOARD_ASSETS` names a directory from
//! which they are read for each request.

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::{HeaderValue, StatusCode, header};

use crate::responses;

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        /// Name and content of every file.
        const FILES: &[(&str, &[u8])] = &[$(($name, include_bytes!(concat!("../assets/", $name)))),*];
    };
}

files!(
    "actions.js",
    "alerts.js",
    "api.js",
    "applications.js",
    "audit.js",
    "backups.js",
    "cache.js",
    "certificates.js",
    "container-form.js",
    "container.js",
    "containers.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "domains.js",
    "emulator.js",
    "entry-rows.js",
    "events.js",
    "exact-json.js",
    "failure.js",
    "file-listing.js",
    "file-text.js",
    "files.js",
    "form-values.js",
    "format.js",
    "graph.js",
    "highlight.js",
    "history.js",
    "icon.svg",
    "icons.js",
    "images.js",
    "index.html",
    "label-table.js",
    "live.js",
    "log-lines.js",
    "log-list.js",
    "log-reader.js",
    "log-search.js",
    "log-source.js",
    "logs.js",
    "main.js",
    "metrics.js",
    "networks.js",
    "newer-image.js",
    "no-manager.js",
    "node-actions.js",
    "node-paths.js",
    "nodes.js",
    "objects.js",
    "overview.js",
    "plugins.js",
    "problems.js",
    "proxy-form.js",
    "redraw.js",
    "registries.js",
    "requests.js",
    "route.js",
    "screen.js",
    "search.js",
    "secrets.js",
    "service-actions.js",
    "service-changes.js",
    "service-commands.js",
    "service-data.js",
    "service-domains.js",
    "service-plan.js",
    "service-runs.js",
    "service-forms.js",
    "service-lists.js",
    "service-settings.js",
    "service-traffic.js",
    "service.js",
    "services.js",
    "stack-editor.js",
    "stack-errors.js",
    "stack-git.js",
    "stack-plan.js",
    "stack-releases.js",
    "stack-switch.js",
    "stacks.js",
    "style.css",
    "swarm-forms.js",
    "swarm.js",
    "table.js",
    "tar.js",
    "tasks.js",
    "terminal-style.js",
    "terminal.js",
    "timeline.js",
    "ui.js",
    "uplot.js",
    "users.js",
    "volume-backup.js",
    "volume-form.js",
    "volume-replicas.js",
    "volumes.js",
    "watch.js",
    "yaml-lexer.js",
);

/// Serves a static file with the page's security headers.
pub(crate) fn file(name: &str) -> Response {
    let name = if name.is_empty() { "index.html" } else { name };
    let known = FILES.iter().find(|(known, _)| *known == name);
    let content = match std::env::var_os("SKEP_DASHBOARD_ASSETS") {
        Some(folder) if !name.contains('/') => {
            let read = std::fs::read(std::path::Path::new(&folder).join(name));
            read.ok().map(Bytes::from)
        }
        _ => known.map(|(_, content)| Bytes::from_static(content)),
    };
    let Some(content) = content else {
        return responses::refusal(StatusCode::NOT_FOUND, "page not found");
    };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        _ => "image/svg+xml",
    };
    let mut response = content.into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    // The files are small, and cached ones must not be mixed with those of another version.
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    responses::guard_page(headers);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_the_folder_is_in_the_program() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/assets");
        let mut there: Vec<String> = std::fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| !name.ends_with(".d.ts") && !name.ends_with(".json"))
            .collect();
        let mut known: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
        there.sort();
        known.sort_unstable();
        assert_eq!(there, known);
    }

    #[test]
    fn no_markup_is_made_of_texts_and_nothing_is_inline() {
        for (name, content) in FILES {
            let text = std::str::from_utf8(content).unwrap();
            for banned in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
            ] {
                assert!(!text.contains(banned), "{name} has {banned}");
            }
            if name.ends_with(".html") {
                assert!(
                    !text.contains("<style") && !text.contains(" style="),
                    "{name}"
                );
                assert!(
                    !text.contains("<script>") && !text.contains(" onclick="),
                    "{name}"
                );
            }
        }
    }
}
