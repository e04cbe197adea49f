//! [`Part`]: one kind of data to migrate, with a hook for each phase: images, containers with volumes and networks, the
//! swarm.

use crate::error::Result;
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::journal::Step;

/// One kind of data to migrate. Its methods only plan, except for what they create in [`Host::staging`]. The journal
/// performs the steps, repeats them after a crash, and undoes them.
///
/// ```text
/// skep adopt          survey, before_stop, [dockerd stops] after_stop, [skep starts] after_start
/// skep adopt --undo   before_end, [skep stops] before_return, [steps of the migration are undone, dockerd starts] after_return
/// ```
pub trait Part {
    /// The dry run. dockerd is running, and nothing may be changed.
    fn survey(&mut self, host: &Host) -> Result<Vec<Finding>>;

    /// What can be done while dockerd and its containers run. Also fetches what is needed later from dockerd's API.
    fn before_stop(&mut self, _host: &Host) -> Result<Vec<Step>> {
        Ok(Vec::new())
    }

    /// The rest, once dockerd has stopped. Containers are stopped meanwhile.
    fn after_stop(&mut self, host: &Host) -> Result<Vec<Step>>;

    /// skep runs, with all data in place: does what needs its API, and reports remaining problems.
    fn after_start(&mut self, _skep: &Api) -> Result<Vec<Finding>> {
        Ok(Vec::new())
    }

    /// During a rollback, while skep still runs: fetches what is needed later from skep's API.
    fn before_end(&mut self, _skep: &Api) -> Result<()> {
        Ok(())
    }

    /// During a rollback, both engines stopped: brings to Docker's files what changed since, where undoing the steps of the
    /// move does not. A [`Step::Rename`] is undone by itself, with all that was written to its target.
    fn before_return(&mut self, _host: &Host) -> Result<Vec<Step>> {
        Ok(Vec::new())
    }

    /// dockerd runs again: does what needs its API, and reports what cannot be rolled back.
    fn after_return(&mut self, _host: &Host) -> Result<Vec<Finding>> {
        Ok(Vec::new())
    }
}
