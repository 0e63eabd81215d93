/** `holdfast completion bash|zsh|fish`: generates completion scripts from the definitions of the commands. */
import type { Command } from 'commander';

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

interface Word {
  readonly text: string;
  readonly description: string;
}

interface Level {
  /** `keys create`; empty for `holdfast` itself. */
  readonly path: string;
  readonly commands: readonly Word[];
  readonly flags: readonly (Word & { readonly hasValue: boolean })[];
}

export function completionOf(program: Command, shell: Shell): string {
  const levels = levelsOf(program, '');
  return { bash, zsh, fish }[shell](levels);
}

function levelsOf(command: Command, path: string): Level[] {
  const flags = command.options
    .filter(({ long }) => long !== undefined && long !== null)
    .map(({ long, description, required }) => ({ text: long!, description, hasValue: required }));
  const commands = command.commands.map((one) => ({ text: one.name(), description: one.description() }));
  const below = command.commands.flatMap((one) => levelsOf(one, `${path} ${one.name()}`.trim()));
  return [{ path, commands, flags }, ...below];
}

/**
 * Shell code that finds the subcommand in the words before the cursor. Words after `--` belong to the user's
 * command.
 */
function pathLoop(levels: readonly Level[], words: string, first: number, cursor: string): string {
  const paths = levels.filter(({ path }) => path !== '').map(({ path }) => `'${path}'`);
  return `  local path='' i
  for ((i = ${first}; i < ${cursor}; i++)); do
    [[ \${${words}[i]} == -- ]] && return 1
    case "\${path:+$path }\${${words}[i]}" in
      ${paths.join(' | ')}) path="\${path:+$path }\${${words}[i]}" ;;
    esac
  done`;
}

function bash(levels: readonly Level[]): string {
  const cases = levels.map(({ path, commands, flags }) => {
    const words = [...commands, ...flags].map(({ text }) => text).join(' ');
    return `    '${path}') words='${words}' ;;`;
  });
  return `# holdfast completion bash: source <(holdfast completion bash)
_holdfast() {
  local words=''
${pathLoop(levels, 'COMP_WORDS', 1, 'COMP_CWORD')}
  case "$path" in
${cases.join('\n')}
  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}")
}
complete -o default -F _holdfast holdfast
`;
}

function zsh(levels: readonly Level[]): string {
  const cases = levels.map(({ path, commands, flags }) => {
    const words = [...commands, ...flags].map(
      ({ text, description }) => `      ${singleQuoted(`${text}:${description.replaceAll(':', '\\:')}`)}`,
    );
    return `    '${path}') choices=(\n${words.join('\n')}\n    ) ;;`;
  });
  return `#compdef holdfast
# holdfast completion zsh: source <(holdfast completion zsh)
_holdfast() {
  local -a choices
${pathLoop(levels, 'words', 2, 'CURRENT')}
  case "$path" in
${cases.join('\n')}
  esac
  _describe 'holdfast' choices || _files
}
compdef _holdfast holdfast
`;
}

function fish(levels: readonly Level[]): string {
  const lines = levels.flatMap(({ path, commands, flags }) => {
    const seen = path.split(' ').map((word) => `__fish_seen_subcommand_from ${word}`);
    const others = commands.map(({ text }) => text).join(' ');
    const isHere = path === '' ? '__fish_use_subcommand' : seen.join('; and ');
    const isNext = path === '' ? isHere : `${isHere}; and not __fish_seen_subcommand_from ${others}`;
    return [
      ...commands.map(
        (one) => `complete -c holdfast -f -n '${isNext}' -a ${one.text} -d ${singleQuoted(one.description)}`,
      ),
      ...flags.map(({ text, description, hasValue }) => {
        const value = hasValue ? ' -r' : '';
        return `complete -c holdfast -n '${isHere}' -l ${text.slice(2)}${value} -d ${singleQuoted(description)}`;
      }),
    ];
  });
  return `# holdfast completion fish: holdfast completion fish | source\n${lines.join('\n')}\n`;
}

/** Works in all three shells: a quote character closes the string, is escaped, and reopens the string. */
function singleQuoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
