//! Reads the log of a container.

use skep_objects::ErrorKind;

use super::Streams;
use crate::error::{EngineError, Result};
use crate::interface::{LogOptions, Logs};
use crate::logs::{self, log_path};

impl Streams {
    /// Reads the log.
    ///
    /// # Errors
    /// The log driver cannot be read.
    pub(crate) async fn logs(&self, reference: &str, options: &LogOptions) -> Result<Logs> {
        let container = self.containers.find(reference)?;
        container.refuse_removed(reference, || {
            "can not get logs from container which is dead or marked for removal".to_owned()
        })?;
        if !options.stdout && !options.stderr {
            return Err(EngineError::invalid(
                "Bad parameters: you must choose at least one stream",
            ));
        }
        let (path, tty) = container.with(|record, _| {
            let config = &record.host_config.log_config;
            (
                log_path(config, &record.id, &container.dir),
                record.config.tty,
            )
        });
        if !logs::DRIVERS.contains(&&*container.record().host_config.log_config.driver)
            && let Some(records) =
                logs::plugin::read(&self.plugins, &container.record(), options).await?
        {
            return Ok(Logs { tty, records });
        }
        let path = path.ok_or_else(|| {
            EngineError::refused(
                ErrorKind::NotImplemented,
                "configured logging driver does not support reading",
            )
        })?;
        let opened = logs::open(path, options, container.watch()).await;
        let records = opened.map_err(|error| container.explain_error(reference, error))?;
        Ok(Logs { tty, records })
    }
}
