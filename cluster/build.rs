//! Compiles the schemas in `proto` with protox, so that the build needs no `protoc`.

use std::error::Error;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let mut schemas = vec![];
    for entry in std::fs::read_dir("proto")? {
        schemas.push(entry?.path());
    }
    schemas.retain(|path: &PathBuf| path.extension().is_some_and(|extension| extension == "proto"));
    schemas.sort();
    let descriptors = protox::compile(schemas, ["proto"])?;
    let mut config = prost_build::Config::new();
    // `phantomdb cluster status --json` and SQL functions show these messages.
    for message in ["BlockingNode", "FailureTolerance", "LostRange", "RangeNote"] {
        config.type_attribute(format!(".admin.{message}"), "#[derive(serde::Serialize, serde::Deserialize)]");
    }
    config.bytes(["."]).include_file("proto.rs").compile_fds(descriptors)?;
    Ok(())
}
