//! `--log-opt tag`: a template of what the container is.

use std::path::Path;

use serde_json::{Value, json};
use skep_objects::ids::short_id;
use skep_template::{Template, TemplateError};

use super::options::{Options, attributes};
use crate::error::{EngineError, Result};
use crate::record::Record;

/// What names an entry unless told otherwise.
pub(super) const DEFAULT: &str = "{{.ID}}";

/// Rejects an invalid template.
pub(super) fn check(template: &str) -> Result<()> {
    compile(template).map(drop)
}

/// The template filled in; `log` is the file that the driver writes, if it writes one.
pub(super) fn render(template: &str, record: &Record, log: Option<&Path>) -> Result<String> {
    if !template.contains("{{") {
        return Ok(template.to_owned());
    }
    let compiled = compile(template)?;
    let mut info = described(record);
    info["LogPath"] = json!(log);
    compiled.render(&info, "*logger.Info").map_err(refused)
}

fn compile(template: &str) -> Result<Template> {
    // The function that it asks for would rename the keys; a template has none to give.
    let template = template.replace("(.ExtraAttributes nil)", ".ExtraAttributes");
    Template::compile(&template).map_err(refused)
}

fn refused(error: TemplateError) -> EngineError {
    EngineError::invalid(error.named("log-tag"))
}

pub(super) fn described(record: &Record) -> Value {
    let image = &record.image_id;
    let none = Options::new();
    let options = record.host_config.log_config.config.as_ref();
    let options = options.unwrap_or(&none);
    let words = std::iter::once(&record.path).chain(&record.args);
    let command: Vec<&str> = words.map(String::as_str).collect();
    let host = rustix::system::uname();
    json!({
        "Config": options,
        "ContainerID": record.id,
        "ContainerName": format!("/{}", record.name),
        "ContainerEntrypoint": record.path,
        "ContainerArgs": record.args,
        "ContainerImageID": image,
        "ContainerImageName": record.config.image,
        "ContainerCreated": record.created,
        "ContainerEnv": record.config.env,
        "ContainerLabels": record.config.labels,
        "DaemonName": "docker",
        "ID": short_id(&record.id),
        "FullID": record.id,
        "Name": record.name,
        "ImageID": short_id(image.trim_start_matches("sha256:")),
        "ImageFullID": image,
        "ImageName": record.config.image,
        "Command": command.join(" "),
        "Hostname": host.nodename().to_string_lossy(),
        "ExtraAttributes": attributes(record, options),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn record() -> Record {
        let mut record = Record {
            id: "0123456789abcdef".into(),
            name: "web".into(),
            image_id: "sha256:fedcba9876543210".into(),
            path: "sh".into(),
            args: vec!["-c".into(), "true".into()],
            ..Record::default()
        };
        let labels = BTreeMap::from([("tier".to_owned(), "front".to_owned())]);
        record.config.labels = Some(labels);
        record.config.env = Some(vec!["STAGE=test".to_owned()]);
        let options = Options::from([("env".to_owned(), "STAGE".to_owned())]);
        record.host_config.log_config.config = Some(options);
        record
    }

    #[test]
    fn templates_have_the_whole_language() {
        let check = |template: &str, expect: &str| {
            assert_eq!(render(template, &record(), None).unwrap(), expect);
        };
        check(DEFAULT, "0123456789ab");
        check("a/{{ .Name }}/{{.ImageID}}", "a/web/fedcba987654");
        check("plain", "plain");
        check("{{.Command}}", "sh -c true");
        check(
            "{{with index .ContainerLabels \"tier\"}}{{upper .}}{{end}}",
            "FRONT",
        );
        check("{{if .ContainerLabels.none}}a{{else}}b{{end}}", "b");
        check("{{slice .FullID 2 5}}", "234");
        check("{{(.ExtraAttributes nil).STAGE}}", "test");
    }

    #[test]
    fn mistakes_are_reported_as_docker_tells_them() {
        let error = check("{{.ID").unwrap_err().to_string();
        assert_eq!(error, "template: log-tag:1: unclosed action");
        let error = render("{{.Nope}}", &record(), None)
            .unwrap_err()
            .to_string();
        assert_eq!(
            error,
            "template: log-tag:1:2: executing \"log-tag\" at <.Nope>: can't evaluate field Nope in type *logger.Info"
        );
    }
}
