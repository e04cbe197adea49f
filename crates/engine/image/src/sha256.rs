//! SHA-256 by `ring`, which is almost twice as fast as `sha2` on processors without SHA instructions.

use std::io::{Result, Write};

use ring::digest::{Context, Digest, SHA256};

#[derive(Clone)]
pub(crate) struct Sha256(Context);

impl Sha256 {
    pub(crate) fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    pub(crate) fn finalize(self) -> Digest {
        self.0.finish()
    }

    pub(crate) fn digest(bytes: &[u8]) -> Digest {
        ring::digest::digest(&SHA256, bytes)
    }
}

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl std::fmt::Debug for Sha256 {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Sha256")
    }
}

impl Write for Sha256 {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
