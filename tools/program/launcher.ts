/** How the shell lines of src/cli/launcher.sh end where Holdfast brings its own Node. */

const START_NODE = 'exec node -- "$0" "$@"';

/**
 * The result sets no variable for Node, so children of Node need none, and the command of `holdfast run` sees none.
 *
 * @param launcher a script with the lines of src/cli/launcher.sh
 * @param node its path from the folder of the script, which may be started through a symbolic link
 * @param program the path of what Node runs, from the same folder. Default: the script itself
 */
export function withOwnNode(launcher: string, node: string, program?: string): string {
  if (!launcher.includes(START_NODE)) throw new Error(`the launcher no longer ends with ${START_NODE}`);
  const beside = (path: string): string => `"\${holdfast_script%/*}/${path}"`;
  // `command -p` works with any PATH.
  const locate = 'holdfast_script=$(command -p readlink -f -- "$0") || exit 69';
  const start = `exec ${beside(node)} -- ${program === undefined ? '"$0"' : beside(program)} "$@"`;
  return launcher.replace(START_NODE, () => `${locate}; ${start}`);
}
