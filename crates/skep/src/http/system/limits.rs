//! The resource limits that this host supports for containers, as `GET /info` reports them.

use skep_objects::api::system as api;
use skep_runtime::cgroup::Controllers;

/// The fields that say so.
pub(super) fn fields(kernel: Controllers) -> api::Info {
    api::Info {
        memory_limit: kernel.memory,
        swap_limit: kernel.swap,
        cpu_cfs_period: kernel.cpu_quota,
        cpu_cfs_quota: kernel.cpu_quota,
        cpu_shares: kernel.cpu_shares,
        cpu_set: kernel.cpuset,
        pids_limit: kernel.pids,
        ..api::Info::default()
    }
}

/// Docker's warnings for those that the kernel lacks.
pub(super) fn warnings(kernel: Controllers) -> impl Iterator<Item = String> {
    let known = [
        (kernel.memory, "memory limit"),
        (kernel.swap, "swap limit"),
        (kernel.cpu_quota, "cpu cfs quota"),
        (kernel.cpu_quota, "cpu cfs period"),
        (kernel.cpu_shares, "cpu shares"),
        (kernel.cpuset, "cpuset"),
    ];
    let missing = known.into_iter().filter(|(is_there, _)| !is_there);
    missing.map(|(_, what)| format!("WARNING: No {what} support"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_controller_is_a_warning_in_dockers_words() {
        let pi = Controllers {
            memory: false,
            swap: false,
            cpu_quota: true,
            cpu_shares: true,
            cpuset: true,
            pids: true,
        };
        let expect = [
            "WARNING: No memory limit support",
            "WARNING: No swap limit support",
        ];
        assert_eq!(warnings(pi).collect::<Vec<_>>(), expect);
        assert!(!fields(pi).memory_limit && fields(pi).pids_limit);
    }
}
