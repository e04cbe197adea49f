//! The entry point for the fuzzer only.

use skep_dockerfile::{Dockerfile, decode};

use crate::plan::{BuildOptions, KnownImages, compile};

/// A Dockerfile, to its plan.
pub fn dockerfile(bytes: &[u8]) {
    if let Ok(file) = Dockerfile::parse(&decode(bytes)) {
        let _ = compile(&file, &BuildOptions::default(), &KnownImages::new());
    }
}
