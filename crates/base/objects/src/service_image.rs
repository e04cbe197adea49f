//! The image of a service: the name that clients read back, and the digest that its tasks run.

use crate::swarmkit::{
    ContainerSpec, ImageRequest, ImageResolution, ServiceSpec, TaskSpec, task_spec::Runtime,
};

/// The header by which a client that creates or updates a service says where its image's digest is from: `true` for its
/// own lookup, also one that failed, and `false` for the user.
pub const RESOLVE_IMAGE_HEADER: &str = "x-skep-resolve-image";
/// The header and value with which an update keeps the service's image and digest, whatever else changes.
pub const KEEP_IMAGE: (&str, &str) = (RESOLVE_IMAGE_HEADER, "keep");
/// The header and value of `--no-resolve-image`, with which a forced update keeps a registry's digest, as other updates do.
pub const NEVER_RESOLVE: (&str, &str) = (RESOLVE_IMAGE_HEADER, "never");
/// The header and value of an update that sets no image. A registry's digest then counts as sent, also if the spec hides it.
pub const SAME_IMAGE: (&str, &str) = (RESOLVE_IMAGE_HEADER, "same");
/// The header and value with which a name means the image that this manager has just built, whatever a registry has. A client
/// sends it to `/distribution`, and then with the spec that has the digest from there.
pub const BUILT_IMAGE: (&str, &str) = ("x-skep-built-image", "true");
/// The header and value with which `/distribution` asks only the image's registry, and not the swarm's nodes.
pub const REGISTRY_ONLY: (&str, &str) = ("x-skep-registry-only", "true");

/// A service's image as its stack file has it.
pub const STACK_IMAGE_LABEL: &str = "com.docker.stack.image";
/// Part of the warning for an update whose image cannot be resolved. The command line looks for it.
pub const NOT_APPLIED: &str = "the update is not applied";
/// How the warning begins that an update or a rollback gives the service another digest.
pub const IMAGE_CHANGES: &str = "the image changes from";

const SHORT_ID_LENGTH: usize = 12;

/// Whole, or shortened as in `docker images`.
#[must_use]
pub fn is_image_id(image: &str) -> bool {
    let digits = image.strip_prefix("sha256:").unwrap_or(image);
    digits.len() >= SHORT_ID_LENGTH && digits.bytes().all(|it| it.is_ascii_hexdigit())
}

/// The warning for an image whose digest is unknown. It begins like Docker's, which scripts look for.
#[must_use]
pub fn unpinned_warning(image: &str) -> String {
    format!(
        "image {image} could not be accessed on a registry to record\nits digest. Until a deployment \
         resolves the name, nodes may run different images for it.\n"
    )
}

impl ContainerSpec {
    /// How the digest was found, if a name was resolved.
    #[must_use]
    pub fn resolved(&self) -> Option<&ImageResolution> {
        self.image_resolution
            .as_ref()
            .filter(|it| !it.name.is_empty())
    }

    /// The image as the client sent it.
    #[must_use]
    pub fn shown_image(&self) -> &str {
        let hidden = self.resolved().filter(|it| !it.shows_digest);
        hidden.map_or(&self.image, |it| &it.name)
    }

    #[must_use]
    pub fn image_digest(&self) -> Option<&str> {
        self.image.split_once('@').map(|(_, digest)| digest)
    }
}

impl ServiceSpec {
    #[must_use]
    pub fn container_spec(&self) -> Option<&ContainerSpec> {
        self.task.as_ref()?.container_spec()
    }

    pub fn container_spec_mut(&mut self) -> Option<&mut ContainerSpec> {
        self.task.as_mut()?.container_spec_mut()
    }

    /// The client's request, if the image still has to be looked up.
    #[must_use]
    pub fn pending_lookup(&self) -> Option<ImageRequest> {
        self.container_spec()?.image_resolution.as_ref()?.pending
    }

    /// Whether no node can resolve the image. The leader does not apply such an update.
    #[must_use]
    pub fn has_unresolved_image(&self) -> bool {
        self.container_spec()
            .and_then(|container| container.image_resolution.as_ref())
            .is_some_and(|resolution| resolution.has_failed)
    }
}

impl TaskSpec {
    #[must_use]
    pub fn container_spec(&self) -> Option<&ContainerSpec> {
        match self.runtime.as_ref()? {
            Runtime::Container(container) => Some(container),
            Runtime::Attachment(_) | Runtime::Generic(_) => None,
        }
    }

    pub fn container_spec_mut(&mut self) -> Option<&mut ContainerSpec> {
        match self.runtime.as_mut()? {
            Runtime::Container(container) => Some(container),
            Runtime::Attachment(_) | Runtime::Generic(_) => None,
        }
    }

    /// The digest that tasks run, if the image that clients read back does not have it.
    pub(crate) fn hidden_digest(&self) -> Option<String> {
        let container = self
            .container_spec()
            .filter(|it| it.shown_image() != it.image)?;
        container.image_digest().map(str::to_owned)
    }
}
