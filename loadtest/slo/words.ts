/** Formats figures and verdicts for the terminal and the report. */
import { membersText } from './members.ts';
import type { Saturation } from './cores.ts';
import type { Outcome } from './outcome.ts';
import type { TargetName } from './config.ts';
import { isOfGrants, type Verdict } from './judge.ts';
import { type Check, type Figures, isLeast } from '../verdict/decide.ts';
import { aligned, percent, whole } from '../report/text.ts';
import { diagnosisText } from '../diagnosis/limit.ts';
import { waitsText } from '../results/summary.ts';

const NAMES: Readonly<Record<TargetName, string>> = {
  achieved: 'achieved',
  errorRate: 'errors',
  p50Ms: 'P50',
  p95Ms: 'P95',
  p99Ms: 'P99',
  grantP50Ms: 'P50 from acquire to grant',
  grantP95Ms: 'P95 from acquire to grant',
  grantP99Ms: 'P99 from acquire to grant',
  handOffP50Ms: 'hand-off P50',
  handOffP95Ms: 'hand-off P95',
  overCeilingP50Ms: 'P50 over the ceiling',
  cachedP50Ms: 'P50 of cached reads',
  strongOverCached: 'P50 of forwarded strong reads ÷ P50 of cached ones',
  cacheHits: 'cache hits',
  auditLagMs: 'audit lag',
};

export function targetName(target: TargetName): string {
  return NAMES[target];
}

/** A percentile of the grants has no value if too many acquires gave up. */
export function measuredText(check: Check, waits: Verdict['waits']): string {
  const isNever = waits && isOfGrants(check) && check.measured === undefined;
  return isNever ? 'never granted' : valueText(check.target, check.measured);
}

/** Says what the first row of a profile leaves out, if any acquire waited. */
export function waitsNotes({ waits, checks }: Verdict): string[] {
  if (!waits?.waited) return [];
  const hint = checks.some(isOfGrants) ? '' : '. No target covers these waits; to judge them, set grantP95Ms';
  return [waitsText(waits) + hint];
}

/** Explains why less than the profile's rate was sent. */
export function rateNotes({ askedRate }: Verdict): string[] {
  return askedRate === undefined
    ? []
    : [
        'a rejected acquire has no release, so the expected rejections lowered the load. To send more, raise "rate"',
      ];
}

/** "2.34 ms", "99.8 %". */
export function valueText(target: TargetName, value: number | undefined): string {
  if (value === undefined) return 'not measured';
  if (target === 'achieved' || target === 'cacheHits') return percent(value);
  if (target === 'strongOverCached') return value.toFixed(1);
  if (target === 'errorRate') return value === 0 ? '0' : percent(value);
  return `${ms(value)} ms`;
}

/** "P95 ≤ 6 ms". */
export function targetText({ target, bound }: Pick<Check, 'target' | 'bound'>): string {
  if (target === 'errorRate' && bound === 0) return 'no errors';
  const sign = isLeast(target) ? '≥' : '≤';
  const isPart = target === 'achieved' || target === 'errorRate' || target === 'cacheHits';
  const value = isPart ? percent(bound) : target === 'strongOverCached' ? bound : `${bound} ms`;
  return `${NAMES[target]} ${sign} ${value}`;
}

/** Says why a profile was not met: each missed target with its measured value, or why none can be judged. */
export function missedText({
  checks,
  waits,
  died,
  unsafe,
  reasons,
  saturation,
  steal,
  diagnosis,
}: Verdict): string[] {
  return [
    ...(unsafe > 0
      ? [`NOT SAFE: ${unsafe} violations (two holders, or a fencing token that did not rise)`]
      : []),
    ...reasons.map((reason) => `inconclusive, because ${reason}`),
    ...died.map((how) => `died: ${how}`),
    ...checks
      .filter((check) => !check.met && reasons.length === 0)
      .map((check) => `${targetText(check)} (${measuredText(check, waits)})`),
    ...(diagnosis === undefined ? [] : [diagnosisText(diagnosis)]),
    ...(saturation === undefined ? [] : [saturationText(saturation)]),
    ...(steal === undefined ? [] : [`the host withheld ${percent(steal)} of the CPU time (steal)`]),
  ];
}

function saturationText({ available, used, needed }: Saturation): string {
  return `the CPUs were saturated (${used.toFixed(2)} of ${available} cores); this load needs about ${needed} cores`;
}

/** Names the set of targets and what was measured. */
export function setupText({ isStretch, members = 1, target, driver, drivers }: Outcome): string {
  const share = driver && driver.of > 1 ? `, for the share of one of ${driver.of} drivers` : '';
  const load = drivers === undefined ? share : `, merged from ${drivers} drivers`;
  return `${isStretch ? 'Stretch goals' : 'Service levels'} on ${target ?? membersText(members)}${load}.`;
}

/** The verdict, with the rate that was sent if that was lower than planned: "met at 260 of 500 ops/s". */
export function verdictText(verdict: Verdict, isQuick: boolean): string {
  const { askedRate, figures, inconclusive } = verdict;
  const word = verdictWord(verdict, isQuick);
  if (askedRate === undefined || figures === undefined || inconclusive || isQuick) return word;
  return `${word} at ${whole(figures.offered)} of ${whole(askedRate)} ops/s`;
}

/** "met", "MISSED", "inconclusive" or "skipped"; for a quick run, "works" or "BROKEN". */
function verdictWord(verdict: Verdict, isQuick: boolean): string {
  if (verdict.skipped) return 'skipped';
  // A smoke test that was interrupted before its run has found nothing broken.
  const hasRun = verdict.byRun.length + verdict.died.length > 0;
  if (isQuick && hasRun) return verdict.worked ? 'works' : 'BROKEN';
  if (verdict.inconclusive) return 'inconclusive';
  return verdict.met ? 'met' : 'MISSED';
}

export const HEAD = ['profile', 'offered/s', 'achieved', 'P50 ms', 'P95 ms', 'P99 ms', 'verdict'];

/** The table for the terminal, followed by the missed targets. */
export function tableText(verdicts: readonly Verdict[], isQuick: boolean): string {
  const lines = verdicts.flatMap((verdict) => {
    const [judged, ...others] = rowsOf(verdict);
    return [
      [...judged, verdictText(verdict, isQuick)],
      ...[...others, ...runRowsOf(verdict)].map(([label, ...cells]) => [`  ${label}`, ...cells, '']),
    ];
  });
  const missed = verdicts.flatMap((verdict) =>
    missedText(verdict).map((what) => `${verdict.profile}: ${what}`),
  );
  return [
    aligned([HEAD, ...lines]),
    ...verdicts.flatMap(({ profile, skipped }) =>
      skipped ? `\n${profile} was skipped, because ${skipped}.` : [],
    ),
    ...verdicts.flatMap((verdict) =>
      [...rateNotes(verdict), ...waitsNotes(verdict)].map((text) => `\n${verdict.profile}: ${text}.`),
    ),
    ...verdicts.flatMap(({ profile, outliers }) => outliers.map((text) => `\n${profile}: ${text}.`)),
    ...(missed.length === 0
      ? []
      : ['', `${missedHeading(verdicts, isQuick)}:`, ...missed.map((m) => `  ${m}`)]),
  ].join('\n');
}

export function missedHeading(verdicts: readonly Verdict[], isQuick: boolean): string {
  if (isQuick) return 'Missed, but not judged in a quick run';
  return verdicts.some(({ inconclusive }) => inconclusive) ? 'Not met' : 'Missed';
}

function runRowsOf({ byRun }: Verdict): string[][] {
  return byRun.length < 2 ? [] : byRun.map((one) => [`run ${one.run}`, ...figuresText(one, one.share)]);
}

/**
 * The rows of a profile: a label, offered, achieved, P50, P95 and P99. The first row stands beside the verdict,
 * so if only cached reads have a latency target, it shows their latency.
 */
export function rowsOf({ profile, figures, ceiling, checks, errors, waits }: Verdict): string[][] {
  const measured = new Map(checks.map((check) => [check.target, check.measured]));
  const has = (...targets: TargetName[]): boolean => targets.some((target) => measured.has(target));
  const cell = (target: TargetName): string => {
    const value = measured.get(target);
    return value === undefined ? '–' : valueText(target, value).replace(/ ms$/, '');
  };
  const [offered, share, ...ofAll] = figuresText(figures);
  const rates = [offered, has('achieved') ? cell('achieved') : share];
  const ofCached = [cell('cachedP50Ms'), '–', '–'];
  const rows = [[profile, ...rates, ...ofAll]];
  if (has('cachedP50Ms')) {
    if (has('p50Ms', 'p95Ms', 'p99Ms')) rows.push(['cached reads', '', '', ...ofCached]);
    else rows[0] = [`${profile} (cached reads)`, ...rates, ...ofCached];
  }
  if (waits) {
    const times = [waits.grantP50Ms, waits.grantP95Ms, waits.grantP99Ms];
    rows.push(['acquire to grant', '', '', ...times.map((time) => (time === null ? 'never' : ms(time)))]);
  }
  if (has('cacheHits')) rows.push(['cache hits', '', cell('cacheHits'), '', '', '']);
  if (has('strongOverCached'))
    rows.push(['strong ÷ cached', '', '', `${cell('strongOverCached')} ×`, '', '']);
  if (has('handOffP50Ms', 'handOffP95Ms'))
    rows.push(['release to next grant', '', '', cell('handOffP50Ms'), cell('handOffP95Ms'), '']);
  if (has('errorRate') && errors > 0) rows.push(['errors', '', cell('errorRate'), '', '', '']);
  if (ceiling !== undefined) rows.push(['its ceiling', ...figuresText(ceiling)]);
  if (has('overCeilingP50Ms')) rows.push(['over the ceiling', '', '', cell('overCeilingP50Ms'), '', '']);
  return rows;
}

/** Offered, achieved, P50, P95, P99. */
function figuresText(figures: Figures | undefined, share?: number): string[] {
  if (figures === undefined) return ['–', '–', '–', '–', '–'];
  const { offered, achieved, p50Ms, p95Ms, p99Ms } = figures;
  return [whole(offered), percent(share ?? achieved / offered), ms(p50Ms), ms(p95Ms), ms(p99Ms)];
}

export function ms(value: number): string {
  return value.toFixed(2);
}

/** "2026-01-31 12:00:00 UTC". */
export function timeText(iso: string): string {
  return iso.replace('T', ' ').replace(/(\.\d+)?Z$/, ' UTC');
}

export function summaryOf(outcome: Outcome): string {
  const { verdicts, isQuick, isInterrupted, passed } = outcome;
  const table = tableText(verdicts, isQuick);
  const met = verdicts.filter((verdict) => verdict.met).length;
  const verdict = isQuick
    ? `Smoke test only: no target was judged. ${passed ? 'It works.' : `${failureText(outcome)}.`}`
    : `${met} of ${verdicts.length} profiles met their targets${passed ? '' : `: ${failureText(outcome)}`}.`;
  return [
    setupText(outcome),
    '',
    table,
    '',
    ...(isInterrupted ? ['Interrupted: some runs are missing.'] : []),
    verdict,
  ].join('\n');
}

/** Why the outcome has not passed. */
export function failureText({ verdicts, isQuick, isInterrupted }: Outcome): string {
  const words = verdicts.map((verdict) => verdictWord(verdict, isQuick));
  if (words.includes('MISSED') || words.includes('BROKEN')) return isQuick ? 'SOMETHING IS BROKEN' : 'FAILED';
  if (isInterrupted) return 'INTERRUPTED';
  return words.includes('inconclusive') ? 'INCONCLUSIVE' : 'INCOMPLETE';
}
