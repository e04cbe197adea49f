//! The program that asks for a certificate, and whether the swarm can take it.

use skep_objects::skep_v1::TunnelMode;
use skep_objects::swarmkit::NodeRole;
use skep_objects::{data_format, encryption};
use skep_store::View;
use skep_store::records::formats::DataFormat;
use tonic::metadata::MetadataMap;

use super::IssueError;
use crate::encryption::Encryption;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Joiner {
    Dockerd,
    /// skep before 0.3.0.
    Outdated,
    Skep {
        /// The newest data format that it reads.
        format: u32,
    },
}

impl Joiner {
    pub fn of(metadata: &MetadataMap) -> Self {
        let text = |key: &str| metadata.get(key)?.to_str().ok();
        if metadata.contains_key(encryption::JOIN_METADATA) {
            let format = data_format::parse(text(data_format::JOIN_METADATA));
            return Self::Skep { format };
        }
        // Before 0.3.0, only the name of its gRPC library told skep from dockerd. A forwarding manager appends its own.
        if text("user-agent").is_some_and(|agent| agent.starts_with("tonic/")) {
            Self::Outdated
        } else {
            Self::Dockerd
        }
    }

    /// `new_role` is `None` for a renewal. A member keeps its certificate, so that it can still be upgraded.
    pub fn check(self, view: &View, new_role: Option<NodeRole>) -> Result<(), IssueError> {
        match (self, new_role) {
            (Self::Outdated, Some(_)) => Err(IssueError::Outdated),
            (Self::Dockerd, _) if Encryption::mode_in(view) != TunnelMode::Off => {
                Err(IssueError::LacksEncryption)
            }
            (Self::Skep { format }, Some(NodeRole::Manager)) if format < DataFormat::of(view) => {
                Err(IssueError::EarlierFormat)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use skep_store::Store;
    use skep_store::records::NamedRecord as _;

    use super::*;

    fn joiner(pairs: &[(&'static str, &str)]) -> Joiner {
        let mut metadata = MetadataMap::new();
        for (key, value) in pairs {
            metadata.insert(*key, value.parse().unwrap());
        }
        Joiner::of(&metadata)
    }

    #[tokio::test]
    async fn an_outdated_skep_cannot_join_but_renews_its_certificate() {
        let view = Store::in_memory().view();
        let outdated = joiner(&[("user-agent", "tonic/0.14.2 tonic/0.15.0")]);
        let refusal = outdated.check(&view, Some(NodeRole::Worker)).unwrap_err();
        assert!(refusal.to_string().ends_with("upgrade it to 0.3.0 first"));
        assert!(outdated.check(&view, None).is_ok());
        let dockerd = joiner(&[("user-agent", "grpc-go/1.72.2 tonic/0.15.0")]);
        assert!(dockerd.check(&view, Some(NodeRole::Manager)).is_ok());
    }

    #[tokio::test]
    async fn only_a_manager_has_to_read_the_format_of_the_store() {
        let store = Store::in_memory();
        let released = joiner(&[(encryption::JOIN_METADATA, "true")]);
        let can_join = |joiner: Joiner, role| joiner.check(&store.view(), Some(role)).is_ok();
        assert!(can_join(released, NodeRole::Manager));
        let format = DataFormat { number: 2 };
        store.update(|tx| format.put(tx)).await.unwrap();
        assert!(!can_join(released, NodeRole::Manager));
        assert!(can_join(released, NodeRole::Worker));
        assert!(can_join(Joiner::Skep { format: 2 }, NodeRole::Manager));
    }
}
