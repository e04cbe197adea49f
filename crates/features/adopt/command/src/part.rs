//! [`Part`]: what moves in on its own, and when it is asked: images, containers with volumes and networks, the swarm.

use crate::error::Result;
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::journal::Step;

/// One kind of things that move. Its methods only plan, but for what they make in [`Host::staging`]; the journal does the
/// steps, repeats them after a crash, and undoes them.
///
/// ```text
/// skep adopt          survey, before_stop, [dockerd stops] after_stop, [skep starts] after_start
/// skep adopt --undo   before_end, [skep stops] before_return, [steps of the move are undone, dockerd starts] after_return
/// ```
pub trait Part {
    /// What comes along and what does not. dockerd runs, and nothing may change.
    fn survey(&mut self, host: &Host) -> Result<Vec<Finding>>;

    /// What can be done while dockerd and its containers run. What has to be known later and only dockerd can tell is asked
    /// here.
    fn before_stop(&mut self, _host: &Host) -> Result<Vec<Step>> {
        Ok(Vec::new())
    }

    /// The rest, once dockerd has stopped. Containers stand still meanwhile.
    fn after_stop(&mut self, host: &Host) -> Result<Vec<Step>>;

    /// skep runs, with everything in its place: hands over what it takes by its API only, and says what is not well yet.
    fn after_start(&mut self, _skep: &Api) -> Result<Vec<Finding>> {
        Ok(Vec::new())
    }

    /// On the way back, while skep still runs: asks what has to be known later and only skep can tell.
    fn before_end(&mut self, _skep: &Api) -> Result<()> {
        Ok(())
    }

    /// On the way back, both engines stopped: brings to Docker's files what changed since, where undoing the steps of the
    /// move does not. A [`Step::Rename`] is undone by itself, with all that was written to its target.
    fn before_return(&mut self, _host: &Host) -> Result<Vec<Step>> {
        Ok(Vec::new())
    }

    /// dockerd runs again: hands over what it takes by its API only, and says what it cannot have.
    fn after_return(&mut self, _host: &Host) -> Result<Vec<Finding>> {
        Ok(Vec::new())
    }
}
