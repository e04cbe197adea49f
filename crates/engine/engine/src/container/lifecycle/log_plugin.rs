//! Notifies the log plugin when a container starts and exits.

use super::Lifecycle;
use crate::container::Container;
use crate::logs;
use skep_async::boxed;

impl Lifecycle {
    /// Counts a container that runs among the users of its log plugin.
    pub(super) fn hold_log_plugin(&self, container: &Container) {
        let driver = container.with(|record, _| record.host_config.log_config.driver.clone());
        if !logs::DRIVERS.contains(&&*driver) {
            container.live().log_plugin = Some(self.bundles.plugins.hold(&driver));
        }
    }

    /// Tells the plugin that a run has ended, once it has the last lines.
    pub(super) fn end_log(&self, container: &Container) {
        let held = container.live().log_plugin.take();
        let driver = container.with(|record, _| record.host_config.log_config.driver.clone());
        if logs::DRIVERS.contains(&&*driver) {
            return;
        }
        self.bundles.plugins.close_log(&container.id);
        if let Some(sink) = logs::plugin::sink(&container.bundle) {
            let ended = logs::plugin::end(self.bundles.plugins.clone(), sink);
            self.background.tasks.spawn(boxed(async move {
                ended.await;
                drop(held);
            }));
        }
    }
}
