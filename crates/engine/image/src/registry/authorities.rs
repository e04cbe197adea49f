//! The system's certificate authorities. There are hundreds of files, so they are read again only after some
//! were added, removed or replaced.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use rustls::RootCertStore;

static SYSTEM_AUTHORITIES: Mutex<Option<Authorities>> = Mutex::new(None);

struct Authorities {
    places: Vec<Place>,
    roots: Arc<RootCertStore>,
}

/// A location of CA certificates, and the data that shows whether they have changed.
#[derive(PartialEq, Eq)]
struct Place {
    path: PathBuf,
    changed: Option<(SystemTime, u64)>,
}

impl Place {
    fn inspect(path: &Path) -> Self {
        let found = std::fs::metadata(path).ok();
        Self {
            path: path.to_owned(),
            changed: found.and_then(|found| Some((found.modified().ok()?, found.len()))),
        }
    }
}

/// The CAs that this host currently trusts.
pub(super) fn of_system() -> Arc<RootCertStore> {
    let found = openssl_probe::probe();
    let paths: Vec<_> = found.cert_file.into_iter().chain(found.cert_dir).collect();
    current(&mut SYSTEM_AUTHORITIES.lock(), &paths, || {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots
    })
}

/// What is known, if nothing has changed since in these places.
fn current(
    known: &mut Option<Authorities>,
    paths: &[PathBuf],
    read: impl FnOnce() -> RootCertStore,
) -> Arc<RootCertStore> {
    // Before they are read: what changes meanwhile is seen the next time.
    let places: Vec<_> = paths.iter().map(|path| Place::inspect(path)).collect();
    if let Some(known) = known.as_ref().filter(|known| known.places == places) {
        return Arc::clone(&known.roots);
    }
    let roots = Arc::new(read());
    *known = Some(Authorities {
        places,
        roots: Arc::clone(&roots),
    });
    roots
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorities_are_read_again_after_a_change() {
        let dir = tempfile::tempdir().unwrap();
        let bundle = dir.path().join("ca-certificates.crt");
        let paths = [bundle.clone(), dir.path().join("absent")];
        let (mut known, mut reads) = (None, 0);
        let mut ask = || {
            current(&mut known, &paths, || {
                reads += 1;
                RootCertStore::empty()
            });
            reads
        };
        assert_eq!((ask(), ask()), (1, 1));
        std::fs::write(&bundle, "one").unwrap();
        assert_eq!((ask(), ask()), (2, 2));
        std::fs::write(&bundle, "one, two").unwrap();
        assert_eq!((ask(), ask()), (3, 3));
    }
}
