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
exec node -- "$0" "$@"
