//! The parent of the containers of this crate's tests: `skep shim`, without the rest of skep.

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().collect();
    match &args[..] {
        [_, role, dir, rest @ ..] if role == "shim" => {
            skep_runtime::shim::main(Path::new(dir), rest.first().map(String::as_str))
        }
        _ => ExitCode::FAILURE,
    }
}
