//! A case: a script whose steps are run in fresh servers. `cases/README.md` tells how one is written.

use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::processor::Processor;

/// What a file of `cases/` says.
#[derive(Debug, PartialEq, Eq)]
pub struct Case {
    /// The file's name without its ending.
    pub name: String,
    /// Packages that are installed before the first step.
    pub install: Vec<String>,
    /// Whether it shows what depends on the kernel, so that this machine's will not do.
    pub needs_kernel: bool,
    /// Kernel parameters of its servers.
    pub boot: String,
    pub servers: usize,
    /// Of its servers, in their order. None: any will do.
    pub processors: Vec<Processor>,
    pub steps: Vec<Step>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    pub name: String,
    /// Which server it is done on: 0 is `a`.
    pub server: usize,
    pub action: Action,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Runs these lines with bash; the first that fails ends it.
    Run(String),
    Reboot,
}

/// The line that begins a step.
const STEP_MARK: &str = "### ";

impl Case {
    pub fn load(file: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        Self::parse(&name, &text).with_context(|| file.display().to_string())
    }

    /// The processor of a server, by its number.
    pub fn processor(&self, server: usize) -> Result<Processor> {
        let named = self.processors.get(server).or(self.processors.last());
        named.copied().map_or_else(Processor::wanted, Ok)
    }

    fn parse(name: &str, text: &str) -> Result<Self> {
        let mut case = Self {
            name: name.to_owned(),
            install: vec!["skep".to_owned()],
            needs_kernel: false,
            boot: String::new(),
            servers: 1,
            processors: Vec::new(),
            steps: Vec::new(),
        };
        for (number, line) in text.lines().enumerate() {
            if let Some(title) = line.strip_prefix(STEP_MARK) {
                case.steps.push(Step::new(title));
            } else if let Some(step) = case.steps.last_mut() {
                match &mut step.action {
                    Action::Run(lines) => *lines += &format!("{line}\n"),
                    Action::Reboot if line.trim().is_empty() || line.starts_with('#') => {}
                    Action::Reboot => bail!("line {}: a reboot has no lines", number + 1),
                }
            } else if let Some(packages) = line.strip_prefix("# install:") {
                let packages = packages.split_whitespace().map(str::to_owned);
                case.install = packages.filter(|package| package != "nothing").collect();
            } else if let Some(names) = line.strip_prefix("# processors:") {
                let names = names.split_whitespace().map(Processor::named);
                case.processors = names.collect::<Result<_>>()?;
            } else if let Some(parameters) = line.strip_prefix("# kernel:") {
                case.needs_kernel = true;
                let words = parameters.split_whitespace().filter(|word| *word != "own");
                case.boot = words.collect::<Vec<_>>().join(" ");
            } else if !line.trim().is_empty() && !line.starts_with('#') {
                bail!(
                    "line {}: no step has begun: {STEP_MARK}WHAT HOLDS",
                    number + 1
                );
            }
        }
        if case.steps.is_empty() {
            bail!("it has no steps");
        }
        let last = case.steps.iter().map(|step| step.server).max();
        case.servers = last.unwrap_or(0) + 1;
        Ok(case)
    }
}

impl Step {
    fn new(title: &str) -> Self {
        let (server, name) = match title.split_once(": ") {
            Some(("a", name)) => (0, name),
            Some(("b", name)) => (1, name),
            Some(("c", name)) => (2, name),
            _ => (0, title),
        };
        let action = match name.trim() {
            "reboot" => Action::Reboot,
            _ => Action::Run(String::new()),
        };
        Self {
            name: name.trim().to_owned(),
            server,
            action,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_divided_into_steps() {
        let text = "# About.\n# install: skep skep-docker\n# kernel: own selinux=1\n\n### one\ntrue\n### b: reboot\n\n### b: two\nls\n";
        let case = Case::parse("x", text).unwrap();
        assert_eq!(case.install, ["skep", "skep-docker"]);
        assert_eq!((case.servers, &*case.boot), (2, "selinux=1"));
        let steps: Vec<_> = case.steps.iter().map(|s| (&*s.name, s.server)).collect();
        assert_eq!(steps, [("one", 0), ("reboot", 1), ("two", 1)]);
        assert_eq!(case.steps[0].action, Action::Run("true\n".to_owned()));
        assert_eq!(case.steps[1].action, Action::Reboot);
    }

    #[test]
    fn servers_may_have_different_processors() {
        let case = Case::parse("x", "# processors: amd64 arm64\n### b: one\ntrue\n").unwrap();
        let both = [0, 1].map(|server| case.processor(server).unwrap());
        assert_eq!(both, [Processor::Amd64, Processor::Arm64]);
        assert!(Case::parse("x", "# processors: z80\n### one\ntrue\n").is_err());
    }

    #[test]
    fn what_belongs_to_no_step_is_refused() {
        assert!(Case::parse("x", "ls\n").is_err());
        assert!(Case::parse("x", "# nothing\n").is_err());
        assert!(Case::parse("x", "### reboot\nls\n").is_err());
    }

    #[test]
    fn every_case_is_well_formed() {
        let all = crate::trial::cases(&[]).unwrap();
        assert!(!all.is_empty());
    }
}
