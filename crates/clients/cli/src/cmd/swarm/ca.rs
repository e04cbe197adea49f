//! `swarm ca`: shows the root certificate, or begins the rotation to another one.

use super::{rotation, spec, update_swarm};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) async fn ca(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let files = ["ca-cert", "ca-key"].map(|flag| spec::pem_file(matches, flag));
    let [cert, key] = files;
    let files = [cert?, key?];
    if !matches.flag("rotate") {
        let alone = ["ca-cert", "ca-key", "cert-expiry", "external-ca"];
        if let Some(flag) = alone.iter().find(|flag| matches.given(flag)) {
            return Err(CliError::new(format!(
                "`--{flag}` flag requires the `--rotate` flag to update the CA"
            )));
        }
        let swarm = context.client.get("/swarm").await?;
        let root = text(&swarm, "/TLSInfo/TrustRoot");
        if root.is_empty() {
            return Err(CliError::new("No CA information available"));
        }
        println!("{}", root.trim());
        return Ok(());
    }
    let [cert, key] = files;
    update_swarm(context, &[], |spec| {
        spec::apply(spec, matches)?;
        let config = &mut spec["CAConfig"];
        if cert.is_none() && key.is_none() {
            config["ForceRotate"] = (config["ForceRotate"].as_u64().unwrap_or(0) + 1).into();
        }
        for (file, field) in [(cert, "SigningCACert"), (key, "SigningCAKey")] {
            match file {
                Some(text) => config[field] = text.into(),
                // Without a certificate, the swarm creates its new root itself.
                None => {
                    if let Some(config) = config.as_object_mut() {
                        config.shift_remove(field);
                    }
                }
            }
        }
        Ok(())
    })
    .await?;
    if matches.flag("detach") {
        return Ok(());
    }
    rotation::wait(context, matches.flag("quiet")).await
}
