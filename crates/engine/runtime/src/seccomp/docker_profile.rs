//! Docker's default profile: everything that ordinary programs need, nothing that reaches the host.

use super::profile::{Action, Compare, Condition, ENOSYS, EPERM, Profile, Rule};

/// Address families from here on are blocked, except for [`OPEN_FAMILIES`].
const FIRST_CLOSED_FAMILY: u64 = 12;

/// Blocked are those that the kernel has removed; the kernel's cryptography (AF_ALG, 38), which had
/// privilege escalation bugs; and the hypervisor's sockets (AF_VSOCK, 40), which are not namespaced. Rules
/// for one value each: other runtimes join comparisons of one argument by "or".
const OPEN_FAMILIES: [u64; 25] = [
    13, 14, 15, 16, 17, 18, 21, 22, 24, 26, 27, 28, 29, 30, 31, 32, 33, 35, 36, 39, 41, 42, 43, 44,
    45,
];

const BY_CAPABILITY: [(&str, &str); 14] = [
    ("CAP_DAC_READ_SEARCH", "open_by_handle_at"),
    (
        "CAP_SYS_ADMIN",
        "bpf clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie lsm_get_self_attr \
         lsm_set_self_attr lsm_list_modules mount mount_setattr move_mount open_tree perf_event_open quotactl \
         quotactl_fd setdomainname sethostname setns syslog umount umount2 unshare",
    ),
    ("CAP_SYS_BOOT", "reboot"),
    ("CAP_SYS_CHROOT", "chroot"),
    ("CAP_SYS_MODULE", "delete_module init_module finit_module"),
    ("CAP_SYS_PACCT", "acct"),
    (
        "CAP_SYS_PTRACE",
        "kcmp pidfd_getfd process_madvise process_vm_readv process_vm_writev ptrace",
    ),
    ("CAP_SYS_RAWIO", "iopl ioperm"),
    (
        "CAP_SYS_TIME",
        "settimeofday stime clock_settime clock_settime64",
    ),
    ("CAP_SYS_TTY_CONFIG", "vhangup"),
    (
        "CAP_SYS_NICE",
        "get_mempolicy mbind set_mempolicy set_mempolicy_home_node",
    ),
    ("CAP_SYSLOG", "syslog"),
    ("CAP_BPF", "bpf"),
    ("CAP_PERFMON", "perf_event_open"),
];

impl Profile {
    pub(super) fn docker_default(capabilities: &[&str]) -> Self {
        let allow = |names: &str| Rule {
            names: names.split_whitespace().map(str::to_owned).collect(),
            action: Action::Allow,
            conditions: Vec::new(),
        };
        let when = |names: &str, compare, value| Rule {
            conditions: vec![Condition {
                argument: 0,
                compare,
                value,
                value_two: 0,
            }],
            ..allow(names)
        };
        let mut rules = vec![allow(include_str!("default_allow.txt"))];
        rules.push(when("socket", Compare::Less, FIRST_CLOSED_FAMILY));
        for family in OPEN_FAMILIES {
            rules.push(when("socket", Compare::Equal, family));
        }
        for persona in [0, 0x8, 0x2_0000, 0x2_0008, 0xffff_ffff] {
            rules.push(when("personality", Compare::Equal, persona));
        }
        let has = |cap: &str| capabilities.contains(&cap);
        for (cap, names) in BY_CAPABILITY {
            if has(cap) {
                rules.push(allow(names));
            }
        }
        if !has("CAP_SYS_ADMIN") {
            // No new namespaces.
            rules.push(when("clone", Compare::MaskedEqual, 0x7e02_0000));
            // Its flags are behind a pointer, out of a filter's sight; programs then fall back to clone.
            rules.push(Rule {
                action: Action::Errno(ENOSYS),
                ..allow("clone3")
            });
        }
        Self {
            default: Action::Errno(EPERM),
            rules,
            allows_compat: true,
        }
    }
}
