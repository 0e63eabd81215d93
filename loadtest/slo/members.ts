/** The `--members` flag: whether a benchmark runs on one etcd member or on a quorum of three. */
import { InvalidArgumentError, Option } from 'commander';

export type Members = 1 | 3;

export function membersOption(): Option {
  return new Option('--members <n>', 'etcd members: 1, or 3 to commit through a quorum')
    .argParser((text): Members => {
      if (text !== '1' && text !== '3') throw new InvalidArgumentError('Allowed: 1 or 3.');
      return text === '1' ? 1 : 3;
    })
    .default(1);
}

export function membersText(members: Members): string {
  return members === 1 ? 'one etcd member' : 'a quorum of three etcd members';
}
