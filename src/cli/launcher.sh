# The first lines of the program `holdfast` (tools/bundle.js). Node resets ignored signals and raises the
# limit of open files before any JavaScript runs, but the command of `holdfast run` must inherit both. So a
# shell records them first, together with the exact environment, which the shell itself changes.
# cli/client/run/inheritance.ts reads the record.
if [ "$1" = run ] && [ -r /proc/$$/environ ]; then
  holdfast_part=0
  # In parts, because one variable holds at most 128 KiB. The last part says that none is missing.
  for holdfast_text in $(PATH=$PATH:/usr/bin:/bin base64 -w 65536 2>/dev/null </proc/$$/environ && echo end); do
    export "HOLDFAST_CALLER_ENV_$holdfast_part=$holdfast_text"
    holdfast_part=$((holdfast_part + 1))
  done
  export HOLDFAST_CALLER_SIGNALS="$(grep SigIgn /proc/self/status 2>/dev/null)"
  export HOLDFAST_CALLER_FILES="$(ulimit -S -n)"
fi
# NODE_OPTIONS is meant for the user's programs: a preload that exits on SIGTERM would end `run` in the middle
# of its job. Only the commands that an operator tunes keep it, and `doctor`, which must find what they would.
# `run` passes it on, also without /proc.
if [ "$1" = run ] && [ -n "$NODE_OPTIONS" ]; then export HOLDFAST_CALLER_NODE_OPTIONS="$NODE_OPTIONS"; fi
case "$1 $2" in 'serve '* | 'doctor '* | 'up '* | 'audit sink' | 'load '* | 'slo '*) ;; *) [ -z "$NODE_OPTIONS" ] || unset NODE_OPTIONS ;; esac
exec node -- "$0" "$@"
