/** The scheduled jobs with their latest firings, failed ones first. */
import { useState } from 'preact/hooks';
import { count, counted } from '../format.ts';
import { Pager } from '../pager.tsx';
import { Empty, Loaded, Name, Since, Table } from '../parts.tsx';
import { linkTo, linkToJob } from '../route.ts';
import { findJobs, hasFailures } from '../state/jobs.ts';
import { useLive } from '../state/live.ts';
import type { Job } from '../../protocol/responses.ts';
import { pageOf, readPageNumber } from '../state/sections.ts';
import { serviceTimeAt } from '../state/service.ts';
import { useTyping } from '../state/typing.ts';
import { FIRING_COLUMNS, FiringCells } from './firing.tsx';

const EVERY_MS = 10_000;

export function JobsPage({ query }: { readonly query: URLSearchParams }) {
  const prefix = query.get('prefix') ?? '';
  const typing = useTyping({ prefix }, (text) => linkTo('jobs', text));
  const [searches, setSearches] = useState(0);
  const submit = (event: Event): void => {
    event.preventDefault();
    setSearches(searches + 1);
  };
  return (
    <>
      <h1>Jobs</h1>
      <form class="search" role="search" onSubmit={submit}>
        <label class="grows">
          Name begins with
          <input
            id="prefix"
            type="search"
            autocomplete="off"
            spellcheck={false}
            value={typing.text.prefix}
            onInput={(event) => typing.setText({ prefix: event.currentTarget.value })}
          />
        </label>
        <button type="submit">Search again</button>
      </form>
      <FoundJobs
        key={searches}
        prefix={prefix}
        cursor={query.get('cursor') ?? ''}
        page={readPageNumber(query)}
      />
    </>
  );
}

interface View {
  readonly prefix: string;
  /** Where the section starts, or '' for the first. */
  readonly cursor: string;
  readonly page: number;
}

function FoundJobs(view: View) {
  const { prefix, cursor } = view;
  const list = useLive(JSON.stringify([prefix, cursor]), (age) => findJobs(prefix, cursor, age), EVERY_MS);
  const now = serviceTimeAt(list.at);
  return (
    <Loaded live={list} what="the jobs">
      {({ items, nextCursor, missing }) => (
        <>
          {missing.length > 0 && (
            <p class="state warn">The jobs of shard {missing.join(' and ')} are not listed.</p>
          )}
          {(nextCursor !== undefined || cursor !== '') && (
            <p class="state warn">
              <span>
                This is only a part of the list, and other parts may have failed jobs too. Narrow the search
                by name to see all matches.
              </span>
              {cursor !== '' && <a href={linkTo('jobs', { prefix })}>First part</a>}
              {nextCursor !== undefined && (
                <a href={linkTo('jobs', { prefix, cursor: nextCursor })}>Next part</a>
              )}
            </p>
          )}
          {items.length > 0 ? (
            <JobTable view={view} jobs={items} now={now} />
          ) : (
            <Empty>
              {prefix === '' && cursor === '' && missing.length === 0
                ? 'No job has a record. A job appears when a client runs it with once.'
                : 'No job matches.'}{' '}
              {prefix !== '' && (
                <a href={linkToJob(prefix)}>
                  Open the job <Name text={prefix} />
                </a>
              )}
            </Empty>
          )}
          {!list.rejection && (
            <p class="quiet">
              As of <Since at={list.at} />.
            </p>
          )}
        </>
      )}
    </Loaded>
  );
}

interface JobTableProps {
  readonly view: View;
  readonly jobs: readonly Job[];
  readonly now: number;
}

function JobTable({ view: { prefix, cursor, page: wanted }, jobs, now }: JobTableProps) {
  const { items, page, pages } = pageOf(jobs, wanted);
  const failing = jobs.filter(hasFailures).length;
  return (
    <>
      <Table
        caption={`${counted(jobs.length, 'job')}, ${failing === 0 ? 'none' : count(failing)} failed or lost`}
        columns={['Job', 'Latest firing', ...FIRING_COLUMNS, 'Failed in 24 h']}
      >
        {items.map(({ name, last, failing: isFailing, failed }) => (
          <tr key={name}>
            <th scope="row">
              <a href={linkToJob(name)}>
                <Name text={name} />
              </a>
            </th>
            <td>
              <Name text={last.key} />
            </td>
            <FiringCells firing={last} now={now} isFailing={isFailing} />
            <td class="bad">{failed && <FailedKeys {...failed} />}</td>
          </tr>
        ))}
      </Table>
      <Pager
        page={page}
        pages={pages}
        linkToPage={(to) => linkTo('jobs', { prefix, cursor, page: String(to) })}
      />
    </>
  );
}

function FailedKeys({ count: all, firings }: NonNullable<Job['failed']>) {
  return (
    <>
      <Name text={firings.map(({ key }) => key).join(', ')} />
      {all > firings.length && ` and ${counted(all - firings.length, 'other')}`}
    </>
  );
}
