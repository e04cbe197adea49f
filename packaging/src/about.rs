//! The names and versions of the packages, and the packages that they replace.

/// The version of this workspace.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The licence as an SPDX expression.
pub const LICENCE: &str = env!("CARGO_PKG_LICENSE");
/// Debian's formats need an address. The project has none, and `.invalid` is reserved for that case.
pub const MAINTAINER: &str = "skep <skep@skep.invalid>";
/// The version of Docker that the packages replace. The program tells its clients the same.
const DOCKER: &str = "29.9.0";
const DOCKER_CLI: &str = "28.2.2";

/// The name of a package, and its relations to others.
#[derive(Debug, Clone)]
pub struct About {
    pub name: &'static str,
    pub version: String,
    pub summary: &'static str,
    /// A description in a few lines.
    pub description: &'static str,
    /// Whether the package has the program, and so depends on the architecture.
    pub has_program: bool,
    /// The packages of Debian and Docker that it replaces, with the version that it provides.
    pub debian_names: Vec<(&'static str, String)>,
    /// The same for packages of Red Hat.
    pub redhat_names: Vec<(&'static str, String)>,
}

impl About {
    /// The package with the program, its service and its documentation.
    #[must_use]
    pub fn skep(version: &str) -> Self {
        Self {
            name: "skep",
            version: version.to_owned(),
            summary: "container engine and swarm orchestrator",
            description: "\
skep is a container engine, a swarm orchestrator and their CLI in one program.
It serves the Docker Engine API, and reads Docker's stack files and settings.
Containers keep running while the daemon is restarted or upgraded.",
            has_program: true,
            debian_names: Vec::new(),
            redhat_names: Vec::new(),
        }
    }

    /// The package with the command `docker`, which is skep's command line.
    #[must_use]
    pub fn docker(version: &str) -> Self {
        let with_epoch = |epoch: &str| format!("{epoch}{DOCKER}");
        let cli = |epoch: &str| format!("{epoch}{DOCKER_CLI}");
        Self {
            name: "skep-docker",
            version: version.to_owned(),
            summary: "skep as a replacement for Docker",
            description: "\
Provides the docker command and docker.service through skep, and satisfies
dependencies on Docker's packages.",
            has_program: false,
            debian_names: vec![
                ("docker.io", with_epoch("")),
                ("docker-cli", cli("")),
                ("docker-engine", with_epoch("")),
                ("docker-ce", with_epoch("5:")),
                ("docker-ce-cli", cli("5:")),
            ],
            redhat_names: vec![
                ("docker", with_epoch("")),
                ("docker-cli", cli("")),
                ("docker-engine", with_epoch("")),
                ("moby-engine", with_epoch("")),
                ("docker-ce", with_epoch("3:")),
                ("docker-ce-cli", cli("1:")),
            ],
        }
    }
}
