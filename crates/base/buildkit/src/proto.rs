//! Generated code; the modules are nested as the packages are, which it relies on.
#![allow(missing_debug_implementations, clippy::all)]

pub mod fsutil {
    pub mod types {
        include!("generated/files.rs");
    }
}

pub mod google {
    pub mod rpc {
        include!("generated/status.rs");
    }
}

pub mod grpc {
    pub mod health {
        pub mod v1 {
            include!("generated/health.rs");
        }
    }
}

pub mod moby {
    pub mod buildkit {
        pub mod secrets {
            pub mod v1 {
                include!("generated/secrets.rs");
            }
        }
        pub mod v1 {
            include!("generated/control.rs");
            pub mod apicaps {
                include!("generated/caps.rs");
            }
            pub mod frontend {
                include!("generated/gateway.rs");
            }
            pub mod types {
                include!("generated/worker.rs");
            }
        }
    }
    pub mod filesync {
        pub mod v1 {
            include!("generated/session.rs");
        }
    }
    pub mod sshforward {
        pub mod v1 {
            include!("generated/ssh.rs");
        }
    }
    pub mod upload {
        pub mod v1 {
            include!("generated/upload.rs");
        }
    }
}

pub mod pb {
    include!("generated/ops.rs");
}
