# Containers that name no profile have this one. It keeps a container's root from what the kernel does not
# keep apart by namespaces.
profile docker-default flags=(attach_disconnected, mediate_deleted) {
  file,
  network,
  # The kernel's ciphers, and sockets to the machine below this one.
  deny network alg,
  deny network vsock,
  capability,
  umount,
  deny mount,

  # Who looks after containers is not confined, or a runtime with a profile of its own.
  signal (receive) peer=unconfined,
  signal (receive) peer=runc,
  signal (receive) peer=crun,
  signal (send, receive) peer=docker-default,
  ptrace (readby, tracedby),
  ptrace (read, trace) peer=docker-default,
  unix,

  # Of what concerns the whole host a container reads some, and sets shared memory alone.
  deny /proc/* w,
  deny /proc/{acpi,asound,bus,driver,dynamic_debug,fs,irq,scsi,tty}/** wkl,
  deny /proc/sys/[^k]** wkl,
  deny /proc/sys/kernel/[^s]** wkl,
  deny /proc/sys/kernel/s[^h]** wkl,
  deny /proc/sys/kernel/sh[^m]** wkl,
  deny /proc/kcore rwkl,
  deny /proc/sysrq-trigger rwkl,

  # Below /sys it has its cgroups.
  deny /sys/[^f]** wkl,
  deny /sys/f[^s]** wkl,
  deny /sys/fs/[^c]** wkl,
  deny /sys/fs/c[^g]** wkl,
  deny /sys/firmware/** rwkl,
  deny /sys/kernel/security/** rwkl,
  deny /sys/devices/virtual/powercap/** rwkl,
}
