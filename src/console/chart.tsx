/**
 * A chart over time. Its legend shows the newest values, or those under the pointer, as text. That also
 * serves readers who can't see the chart.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { moment } from './format.ts';

export interface Line {
  readonly label: string;
  /** The name of a colour in main.css. */
  readonly color: string;
  /** null where there is no value. */
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  readonly note: string;
  /** The ends of the time axis, and the time of each value, in ms since 1970. */
  readonly from: number;
  readonly to: number;
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly show: (value: number) => string;
}

/** With this minimum range, an idle service is a line near the bottom, and the axis has whole numbers. */
const SCALE_MIN = 4;
const HEIGHT = 150;
const AXIS_WIDTH = 62;
const TIMES_HEIGHT = 24;
const FONT = '11px system-ui, sans-serif';
/** In ms. Ticks fall on whole minutes and hours. */
const TICK_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * 60_000);

export function Chart(props: ChartProps) {
  const { title, note, times, lines, show } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const [pointedAt, setPointedAt] = useState<number>();
  useEffect(() => {
    const element = box.current!;
    const dark = matchMedia('(prefers-color-scheme: dark)');
    const draw = (): void => {
      plot.current?.destroy();
      const options = optionsOf(element, () => latest.current, setPointedAt);
      plot.current = new uPlot(options, dataOf(latest.current), element);
    };
    draw();
    const watcher = new ResizeObserver(() => {
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    watcher.observe(element);
    dark.addEventListener('change', draw);
    return () => {
      watcher.disconnect();
      dark.removeEventListener('change', draw);
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(dataOf(props)), [times]);
  const isPointed = pointedAt !== undefined && pointedAt < times.length;
  const shown = isPointed ? pointedAt : times.length - 1;
  return (
    <figure>
      <figcaption>
        <span>
          <strong>{title}</strong>{' '}
          <span class="quiet">{isPointed ? `at ${moment(times[shown])}` : note}</span>
        </span>
        <span class="keys">
          {lines.map(({ label, color, values }) => (
            <span key={label} class={`key ${color}`}>
              {label} <b>{typeof values[shown] === 'number' ? show(values[shown]) : '–'}</b>
            </span>
          ))}
        </span>
      </figcaption>
      <div ref={box} class="plot" aria-hidden="true" />
    </figure>
  );
}

function dataOf({ times, lines }: ChartProps): uPlot.AlignedData {
  return [[...times], ...lines.map(({ values }) => [...values])];
}

/** A value without neighbours has no line, so it is drawn as a point. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const has = (i: number): boolean => typeof data[series][i] === 'number';
  return Array.from(data[0], (_, i) => i).filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}

function optionsOf(
  element: Element,
  props: () => ChartProps,
  onPoint: (index: number | undefined) => void,
): uPlot.Options {
  const { lines, show } = props();
  const colors = getComputedStyle(element);
  const axis = {
    stroke: colors.getPropertyValue('--quiet'),
    grid: { stroke: colors.getPropertyValue('--line'), width: 1 },
    ticks: { show: false },
    font: FONT,
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
    scales: {
      x: { range: () => [props().from, props().to] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.1, SCALE_MIN)] },
    },
    axes: [
      { ...axis, size: TIMES_HEIGHT, values: '{HH}:{mm}', space: 60, incrs: TICK_STEPS },
      { ...axis, size: AXIS_WIDTH, values: (_, splits) => splits.map(show) },
    ],
    series: [
      {},
      ...lines.map(({ label, color }) => {
        const stroke = colors.getPropertyValue(`--${color}`);
        return { label, stroke, width: 1.5, points: { show: false, filter: isolatedPoints, fill: stroke } };
      }),
    ],
  };
}
