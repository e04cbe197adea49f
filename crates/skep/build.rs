//! What the program must have from its build wherever that happens, also by `cargo install --git`, which
//! does not read the repository's `.cargo/config.toml`: the name of its commit, and no libraries.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo names it"));
    find_commit(&out);
    link_statically(&out);
    omit_unwind_tables(&out);
}

/// Tells `src/commit.rs` where commits are noted.
fn find_commit(out: &Path) {
    let package = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo names it"));
    // A package of sources names its commit itself; a repository around it would be another's.
    let log = match fs::read_to_string(package.join(".cargo_vcs_info.json")) {
        Ok(info) => {
            let commit = info.split("\"sha1\":").nth(1).unwrap_or_default();
            let commit = commit.split('"').nth(1).unwrap_or_default();
            format!("b\"- {commit}\"")
        }
        Err(_) => match repository(&package) {
            Some(log) => format!("include_bytes!({log:?})"),
            None => "b\"\"".to_owned(),
        },
    };
    fs::write(out.join("commit_log.rs"), log).expect("OUT_DIR is writable");
}

/// The log of the repository's HEAD, where these sources are in the place that they have there.
fn repository(package: &Path) -> Option<PathBuf> {
    let root = package
        .ends_with("crates/skep")
        .then(|| package.ancestors().nth(2))??;
    let git = root.join(".git");
    // In a worktree it is a file that names the directory.
    let (git, constant) = match fs::read_to_string(&git) {
        Ok(text) => (PathBuf::from(text.strip_prefix("gitdir: ")?.trim()), git),
        Err(_) => (git.clone(), git.join("description")),
    };
    if constant.exists() {
        // It is never written to, so that this script runs again only when the repository is gone.
        println!("cargo::rerun-if-changed={}", constant.display());
    }
    Some(git.join("logs/HEAD")).filter(|log| log.is_file())
}

/// The libraries that a program of Rust's asks for, and the archives that hold the same.
const LIBRARIES: [(&str, &[&str]); 3] = [
    ("libc.a", &["libc.a"]),
    ("libm.a", &["libm.a"]),
    ("libgcc_s.a", &["libgcc_eh.a", "libgcc.a", "libc.a"]),
];

/// Links the program statically and at a fixed place where the compiler was not told to: it runs in the
/// images of others, and each container has a process of it whose memory counts.
///
/// The linker is given a directory where it finds the archives under the names of the libraries.
fn link_statically(out: &Path) {
    let is = |name: &str, value: &str| {
        env::var(name).is_ok_and(|text| text.split(',').any(|part| part == value))
    };
    let is_static = is("CARGO_CFG_TARGET_FEATURE", "crt-static");
    if is_static || !is("CARGO_CFG_TARGET_OS", "linux") || !is("CARGO_CFG_TARGET_ENV", "gnu") {
        return;
    }
    let dir = out.join("static");
    fs::create_dir_all(&dir).expect("OUT_DIR is writable");
    for (library, archives) in LIBRARIES {
        let found: Vec<String> = archives
            .iter()
            .map(|archive| archive_path(archive))
            .collect();
        let script = format!("GROUP ( {} )\n", found.join(" "));
        fs::write(dir.join(library), script).expect("OUT_DIR is writable");
    }
    for argument in [&format!("-L{}", dir.display()), "-static", "-no-pie"] {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
}

/// Where the C compiler has an archive.
fn archive_path(name: &str) -> String {
    let compiler = env::var("RUSTC_LINKER").unwrap_or_else(|_| "cc".to_owned());
    let output = Command::new(&compiler)
        .arg(format!("--print-file-name={name}"))
        .output();
    let path = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    match path {
        Ok(path) if Path::new(&path).is_absolute() => path,
        Ok(_) => panic!(
            "skep is linked statically, and {compiler} has no {name}: install the package that brings it \
             (Debian: libc6-dev; Fedora: glibc-static)"
        ),
        Err(error) => panic!("start {compiler}: {error} (Debian: gcc; Fedora: gcc)"),
    }
}

/// Leaves the Rust code's unwind tables, a twelfth of the program, out of a build for size: the profile `dist`. It
/// aborts on a panic, and has no symbols for a backtrace. A build with debug information keeps them for profilers.
///
/// The C libraries keep theirs, because the unwinder aborts if it cannot find its own frames. rustc's
/// `force-unwind-tables=no` has no effect with link-time optimisation, and LLD cannot discard the tables of single files.
fn omit_unwind_tables(out: &Path) {
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|text| text == value);
    let is_for_size = is("OPT_LEVEL", "s") && is("DEBUG", "false");
    if !is_for_size || !is("TARGET", "x86_64-unknown-linux-gnu") {
        return;
    }
    let script = out.join("omit_unwind_tables.ld");
    let text = "SECTIONS { /DISCARD/ : { *.rcgu.o(.eh_frame) } } INSERT AFTER .text;\n";
    fs::write(&script, text).expect("OUT_DIR is writable");
    println!("cargo::rustc-link-arg-bins=-fuse-ld=bfd");
    println!("cargo::rustc-link-arg-bins=-T{}", script.display());
}
