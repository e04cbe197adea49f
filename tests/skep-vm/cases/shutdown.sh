# The host goes down: every container ends in its own way. A restart of the daemon ends none.

### a restart of the daemon leaves containers alone, and systemd nothing to complain of
image web
skep run -d --name web --restart unless-stopped -p 8080:80 web
pid=$(skep inspect --format '{{.State.Pid}}' web)
systemctl restart skep
[ "$(skep inspect --format '{{.State.Pid}}' web)" = "$pid" ]
silent "left-over process" journalctl -b
says skep-shim systemctl status --no-pager skep-shims.scope
says skep-shim ps -e -o comm

### databases run, each with an end of its own
end='echo ending; sleep 12; echo saved >/data/end; exit 3'
skep run -d --name slow --stop-timeout 60 -v slow:/data web sh -c "trap '$end' TERM; while :; do sleep 1; done"
skep run -d --name other --stop-signal USR1 -v other:/data web \
  sh -c "trap 'echo signal >/data/end; exit 0' USR1; while :; do sleep 1; done"
skep run -d --name deaf --stop-timeout 3 web sh -c "trap '' TERM; while :; do sleep 1; done"

### reboot

### each had its signal and its time, and its exit code is reported
says saved cat /var/lib/skep/volumes/slow/_data/end
says signal cat /var/lib/skep/volumes/other/_data/end
says "Exited (3)" skep ps -a --filter name=slow
says "Exited (0)" skep ps -a --filter name=other
says "Exited (137)" skep ps -a --filter name=deaf

### who is to come back is back
eventually 60 page
silent Exited skep ps -a --filter name=web
