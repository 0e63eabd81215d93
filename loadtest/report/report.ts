/** The one way to present results: as tables for the terminal, and as a folder with a page, its charts and JSON. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Cell, figure, gallery, page, pairs, paragraphs, table } from './page.ts';
import { aligned, digits, markdownTable, whole } from './text.ts';

export interface Chart {
  /** The path of its file in the report's folder, without `.svg`. */
  readonly name: string;
  readonly svg: string;
  readonly caption: string;
}

/** The first row is the header. */
export type Table = readonly (readonly Cell[])[];

export interface Section {
  readonly heading: string;
  /** Plain text; an empty line begins a new paragraph. */
  readonly about?: string;
  readonly tables?: readonly Table[];
  readonly charts?: readonly Chart[];
  /** Details that only the page shows. */
  readonly html?: readonly string[];
}

export interface Report {
  readonly title: string;
  readonly intro: string;
  readonly sections: readonly Section[];
  readonly machine: readonly (readonly [name: string, value: string])[];
}

/** Writes `data` to NAME.json, and NAME.md, each chart, and the self-contained NAME.html, whose path it returns. */
export function writeReport(folder: string, name: string, report: Report, data: object): string {
  const write = (file: string, text: string): string => {
    const path = join(folder, file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${text}\n`);
    return path;
  };
  write(`${name}.json`, JSON.stringify(data));
  write(`${name}.md`, printed(report.sections, true));
  for (const chart of report.sections.flatMap(({ charts = [] }) => charts))
    write(`${chart.name}.svg`, chart.svg);
  const sections = report.sections.map(({ heading, about = '', tables = [], charts = [], html = [] }) => {
    const figures = gallery(charts.map(({ svg, caption }) => figure(svg, caption)));
    return { heading, html: [paragraphs(about), ...tables.map(tableHtml), figures, ...html].join('\n') };
  });
  sections.push({ heading: 'Machine', html: pairs(report.machine) });
  return write(`${name}.html`, page({ ...report, sections }));
}

export function tableHtml([head, ...rows]: Table): string {
  return table(head.map(cellText), rows);
}

/** The text and the tables of the sections, for the terminal or as Markdown. */
export function printed(sections: readonly Section[], isMarkdown = false): string {
  const parts = sections.flatMap(({ heading, about, tables = [] }) => [
    isMarkdown ? `### ${heading}` : `${heading}:`,
    ...(about ? [about] : []),
    ...tables.map((rows) => (isMarkdown ? markdownTable : aligned)(rows.map((row) => row.map(cellText)))),
  ]);
  return parts.join('\n\n');
}

/** A table with one row for each record, and one column for each field of the first. */
export function recordsText(records: readonly object[]): string {
  if (records.length === 0) return '';
  const fields = Object.keys(records[0]);
  const cells = records.map((record) => fields.map((field) => valueText(Reflect.get(record, field))));
  return aligned([fields, ...cells]);
}

/** A record on one line, for progress messages. */
export function recordText(record: object): string {
  return Object.entries(record)
    .map(([field, value]) => `${field} ${valueText(value)}`)
    .join('  ');
}

function valueText(value: unknown): string {
  if (typeof value === 'number') return Number.isInteger(value) ? whole(value) : digits(value);
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
}

function cellText(cell: Cell): string {
  return typeof cell === 'object' ? cell.text : String(cell);
}
