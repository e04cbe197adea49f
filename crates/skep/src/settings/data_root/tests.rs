use super::*;

/// A host whose default data root is `default`, and on which `purged` goes with Docker's packages.
struct Host(tempfile::TempDir);

impl Host {
    fn new(dockers_root: &str, with_data: &[&str]) -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        let settings = serde_json::json!({"data-root": host.at(dockers_root)});
        fs::write(host.at("daemon.json"), settings.to_string()).unwrap();
        for root in with_data {
            host.open(&host.at(root));
            fs::create_dir_all(host.at(root).join("volumes/db")).unwrap();
        }
        host
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn open(&self, root: &Path) {
        fs::create_dir_all(root).unwrap();
        fs::write(root.join("engine.lock"), "").unwrap();
    }

    fn locations(&self) -> Locations {
        Locations {
            default: self.at("default"),
            dockers_file: self.at("daemon.json"),
            is_purged: |path| path.iter().any(|name| name == "purged"),
        }
    }

    /// Starts a daemon whose settings imply this data root; returns the one that it opens.
    fn start(&self, configured: &str) -> Result<PathBuf> {
        let chosen = self.locations().implied(&self.at(configured), false)?;
        self.open(&chosen.path);
        chosen.write_record()?;
        Ok(chosen.path)
    }
}

#[test]
fn the_data_root_is_where_the_data_are_and_stays_there() {
    // Docker's data root, those with data, what the file in effect implies, and the choice.
    for (dockers, with_data, configured, expect) in [
        ("disk", &[][..], "disk/skep", "disk/skep"),
        ("disk", &[], "default", "default"),
        ("disk", &["disk/skep"], "default", "disk/skep"),
        ("disk", &["default"], "disk/skep", "default"),
        ("disk", &["default", "disk/skep"], "default", "default"),
        ("disk", &["default", "disk/skep"], "disk/skep", "disk/skep"),
        ("purged", &[], "purged/skep", "default"),
        ("purged", &["purged/skep"], "purged/skep", "purged/skep"),
        ("purged", &["purged/skep"], "default", "purged/skep"),
    ] {
        let host = Host::new(dockers, with_data);
        let case = format!("{dockers} {with_data:?} {configured}");
        assert_eq!(host.start(configured).unwrap(), host.at(expect), "{case}");
        fs::create_dir_all(host.at(expect).join("containers/db")).unwrap();
        fs::remove_file(host.at("daemon.json")).unwrap();
        for later in ["default", "other/skep"] {
            assert_eq!(host.start(later).unwrap(), host.at(expect), "{case}");
        }
    }
}

#[test]
fn a_data_root_that_was_begun_by_mistake_gives_way_until_it_has_data() {
    let host = Host::new("disk", &["disk/skep"]);
    host.open(&host.at("default"));
    let choose = || {
        host.locations()
            .implied(&host.at("default"), false)
            .unwrap()
    };
    assert_eq!(choose().path, host.at("disk/skep"));
    fs::create_dir_all(host.at("default/containers/new")).unwrap();
    assert_eq!(choose().unused, Some(host.at("disk/skep")));
}

#[test]
fn a_copy_of_dockers_file_leads_to_the_same_data() {
    for (dockers, data) in [("disk", "disk/skep"), ("purged", "default")] {
        let host = Host::new(dockers, &[data]);
        fs::create_dir_all(host.at(dockers).join("volumes/db")).unwrap();
        let named = |root: &str| host.locations().named(&host.at(root)).unwrap().path;
        assert_eq!(named(dockers), host.at(data));
        assert_eq!(named("elsewhere"), host.at("elsewhere"));
    }
}

#[test]
fn the_daemon_does_not_start_empty_where_data_may_be_hidden() {
    let refusal = |host: &Host| host.start("default").unwrap_err().to_string();
    let host = Host::new("disk", &["disk/skep"]);
    host.start("disk/skep").unwrap();
    fs::remove_dir_all(host.at("disk")).unwrap();
    assert!(refusal(&host).contains("mount its disk"));
    fs::write(host.at("default/data-root"), "").unwrap();
    assert!(refusal(&host).contains("no absolute path"));

    let host = Host::new("disk", &["disk/skep/100000.100000"]);
    assert!(refusal(&host).contains("userns-remap"));
    fs::write(host.at("daemon.json"), "{").unwrap();
    assert!(refusal(&host).contains("daemon.json: EOF"));
}
