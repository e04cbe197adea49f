//! Rotation of logs.

use std::fs;

use skep_runtime::shim::LogSpec;

use crate::support::{Bundle, wait_until};

#[test]
fn a_long_log_is_rotated_while_it_is_written() {
    let mut bundle = Bundle::shell("seq 1 20000");
    let LogSpec::JsonFile(log) = &mut bundle.spec.log else {
        panic!()
    };
    (log.max_size_bytes, log.max_files) = (Some(100_000), 3);
    log.attrs.insert("tag".into(), "t".into());
    bundle.run();
    let size = |name: &str| {
        fs::metadata(bundle.dir.join(name))
            .map(|m| m.len())
            .unwrap_or(0)
    };
    assert!(size("container.log.1") > 50_000 && size("container.log.1") <= 110_000);
    assert!(size("container.log.2") > 50_000 && size("container.log.3") == 0);
    let logged = bundle.logged();
    assert_eq!(logged.last().unwrap().1, "20000\n");
    let text = fs::read_to_string(bundle.dir.join("container.log")).unwrap();
    assert!(text.contains(r#","attrs":{"tag":"t"},"time":"#));
}

#[test]
fn rotated_logs_are_compressed_when_asked() {
    let mut bundle = Bundle::shell("seq 1 20000");
    let LogSpec::JsonFile(log) = &mut bundle.spec.log else {
        panic!()
    };
    (log.max_size_bytes, log.max_files, log.compress) = (Some(100_000), 4, true);
    bundle.run();
    wait_until("the last is compressed", || {
        !bundle.dir.join("container.log.1").exists()
    });
    let mut text = String::new();
    for name in ["container.log.2.gz", "container.log.1.gz"] {
        let file = fs::File::open(bundle.dir.join(name)).unwrap();
        std::io::Read::read_to_string(&mut flate2::read::GzDecoder::new(file), &mut text).unwrap();
    }
    text += &fs::read_to_string(bundle.dir.join("container.log")).unwrap();
    let numbers: Vec<u32> = text
        .lines()
        .map(|l| {
            serde_json::from_str::<serde_json::Value>(l).unwrap()["log"]
                .as_str()
                .unwrap()
                .trim()
                .parse()
                .unwrap()
        })
        .collect();
    assert!(
        numbers.windows(2).all(|w| w[0] + 1 == w[1]),
        "no entry is lost between files"
    );
    assert_eq!(numbers.last(), Some(&20_000));
}
