#!/bin/bash
# Stands in for systemctl on a host of a sandbox, where systemd can't run. It runs the commands of the real units, with
# their variables and assertions, but as root, and it restarts nothing. `systemctl boot` starts the enabled units.
#
#   /etc/systemctl.log     gets each call
#   /etc/systemctl.env     LOGS and MACHINE, for the names of the logs
#   /etc/systemctl.fatal   a call, after which its caller is killed, once
echo "$@" >>/etc/systemctl.log
. /etc/systemctl.env
STATE=/etc/systemctl.d
mkdir -p $STATE

# Prints the values of one of the unit's settings, each on a line.
values() {
  sed -e :a -e '/\\$/{N;s/\\\n/ /;ba}' "/opt/holdfast/deploy/systemd/$unit" | sed -n "s/^$1=//p"
}

# Replaces this shell with a command of the unit.
become() {
  set -a
  eval "$(values Environment)"
  for file in $(values EnvironmentFile); do . "${file#-}"; done
  unset $(values UnsetEnvironment)
  local line=${1#"${1%%/*}"}
  cd /
  eval "exec setsid ${line//\$\$/\$}"
}

# A process that has ended stays a zombie here, and has no exe.
main_pid() {
  local pid=$(cat "$STATE/$unit.pid" 2>/dev/null)
  [[ $pid && -e /proc/$pid/exe ]] && echo "$pid" || echo 0
}

start() {
  [[ $(main_pid) == 0 ]] || return 0
  for path in $(values AssertPathExists); do
    [[ ! -e ${path#!} ]] || { echo "Assertion failed on job for $unit."; return 1; }
  done
  while read -r line; do (become "$line") || return 1; done < <(values ExecStartPre)
  become "$(values ExecStart)" &
  MAINPID=$!
  echo $MAINPID >"$STATE/$unit.pid"
  while read -r line; do (become "$line"); done < <(values ExecStartPost)
  return 0
}

stop() {
  local pid=$(main_pid)
  [[ $pid == 0 ]] || kill "$pid"
  until [[ $(main_pid) == 0 ]]; do sleep 0.1; done
}

verb=$1
if [[ $verb == boot ]]; then
  rm -f $STATE/*.pid
  set -- boot $(cd $STATE; ls holdfast{-etcd,-restore,}.service 2>/dev/null)
fi
status=0
for word in "${@:2}"; do
  [[ $word != -* ]] || continue
  unit=$(basename "$word" .service).service
  log="$LOGS/${unit%.service}-$MACHINE.log"
  [[ $verb != enable ]] || touch "$STATE/$unit"
  [[ $verb != disable ]] || rm -f "$STATE/$unit"
  [[ $verb != show ]] || echo "MainPID=$(main_pid)"
  [[ $verb != @(stop|restart) ]] || stop
  [[ $verb != @(boot|enable|start|restart) ]] || start </dev/null >>"$log" 2>&1 || [[ $verb == boot ]] || status=1
done
if [[ $* == "$(cat /etc/systemctl.fatal 2>/dev/null)" ]]; then
  rm /etc/systemctl.fatal
  kill -KILL $PPID
fi
exit $status
